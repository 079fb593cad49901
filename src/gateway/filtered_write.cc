#include "gateway/filtered_write.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <utility>
#include <variant>
#include <vector>

#include "base/logging.h"
#include "base/task.h"
#include "gateway/catalog_snapshot.h"
#include "gateway/merge.h"
#include "gateway/partial_write.h"
#include "model/payload/filter_ref.h"
#include "model/write_op.h"

namespace vectron::gateway {
namespace {

constexpr uint32_t kPagePoints = 1'000;
// The maximum number of consecutive conflicts. A conflict occurs when another client modifies a
// page's points between the read and the write.
constexpr int kConflictsMax = 100;

// Alternates between reading a page of matching ids and writing to them.
class FilteredWrite {
 public:
  FilteredWrite(DataGateway* gateway, std::string collection, WriteOp op, FilterRef filter,
                RequestOptions options)
      : gateway_(*gateway),
        collection_(std::move(collection)),
        has_client_left_(options.cancelled),
        options_(std::move(options)),
        op_(std::move(op)),
        filter_(std::move(filter)) {
    DetachFromClient(&options_);
  }

  Task<MergedWriteResult> Run() {
    const Status status = co_await WritePages();
    if (!status.ok()) {
      if (result_.changed_count == 0) co_return status;
      result_.status = PartialWriteError(
          status,
          fmt::format(
              "the write by filter is only partially done ({} points changed); retry it to finish",
              result_.changed_count),
          result_.changed_count);
      // The client may be gone. The log must not have the message, which may quote payloads.
      VECTRON_LOG_WARN("a write by filter in collection '{}' has stopped after {} points: {}",
                       collection_, result_.changed_count, OutcomeOf(status));
    }
    co_return std::move(result_);
  }

 private:
  // What is known about the points of the current page.
  struct PageProgress {
    uint64_t uncounted_points = 0;  // Not yet added to changed_count.
    std::set<PointId> written_ids;
    // A shard reports how many points it skipped, but not which. For each point sent to a shard
    // that skipped some, this holds the log index of the write. A point whose version equals that
    // index was written rather than skipped.
    std::map<PointId, uint64_t> write_index;
  };

  enum class Outcome { kWritten, kTooLarge, kConflict };

  Task<> WritePages() {
    std::optional<PointId> start;
    do {
      VECTRON_CO_ASSIGN_OR_RETURN(RecordsResult page, co_await Read(start, filter_));
      start = page.next;
      VECTRON_CO_RETURN_IF_ERROR(co_await WritePage(std::move(page.records)));
    } while (start.has_value());
    co_return OkStatus();
  }

  // Tries to write all points at once, and then in smaller batches, which are less likely to
  // conflict or to be too large.
  Task<> WritePage(std::vector<Record> records) {
    page_ = {.uncounted_points = records.size()};
    const std::vector<PointId> page_ids = IdsOfRecords(records);
    std::span<const PointId> remaining = page_ids;
    size_t batch_size = remaining.size();
    int conflict_count = 0;
    while (true) {
      VECTRON_CO_ASSIGN_OR_RETURN(const Outcome outcome, co_await Write(std::move(records)));
      if (outcome == Outcome::kWritten) {
        remaining = remaining.subspan(batch_size);
        if (remaining.empty()) co_return OkStatus();
        batch_size = std::min(batch_size, remaining.size());
        conflict_count = 0;
      } else if (outcome == Outcome::kConflict && ++conflict_count > kConflictsMax) {
        co_return MakeError(Reason::kUnavailable,
                            "concurrent writes keep changing the matching points");
      } else {
        batch_size = std::max<size_t>(batch_size / 4, 1);
      }
      VECTRON_CO_ASSIGN_OR_RETURN(records, co_await ReadUnwritten(remaining.first(batch_size)));
    }
  }

  Task<RecordsResult> Read(std::optional<PointId> start, FilterRef filter) {
    auto page = co_await AwaitCall<RecordsResult>([&](auto done) {
      gateway_.Scroll(collection_, {start, kPagePoints, filter}, {}, options_, std::move(done));
    });
    VECTRON_CO_RETURN_IF_ERROR(page.status());
    if (has_client_left_ == nullptr || !*has_client_left_) {
      MergeSessionToken(page->token, &seen_with_client_);
    } else {
      const auto info = co_await AwaitCall<cluster::CollectionInfo>(
          [&](auto done) { gateway_.FindCollection(collection_, options_, std::move(done)); });
      VECTRON_CO_RETURN_IF_ERROR(info.status());
      VECTRON_CO_RETURN_IF_ERROR(RemoveLaterWrites(*info, &*page));
    }
    co_return *std::move(page);
  }

  // A client that has given up may write again, for example the new chunks of a document whose old
  // ones it is deleting. So this removes the points that have been written since it left. Fails if
  // that is unknown: if it left before the first read, or a shard has been split or merged since.
  Status RemoveLaterWrites(const cluster::CollectionInfo& info, RecordsResult* page) const {
    const std::map<ShardId, LogIndex> seen(seen_with_client_.seen.begin(),
                                           seen_with_client_.seen.end());
    std::vector<Record> kept;
    for (const auto& read : page->token.seen) {
      const cluster::ShardInfo* const shard = info.FindShard(read.first);
      if (shard == nullptr || !seen.contains(read.first))
        return MakeError(Reason::kCancelled, "the client has given up");
      for (const Record& record : page->records) {
        if (shard->range.Contains(record.id.ShardingHash()) &&
            record.version <= seen.at(read.first).value()) {
          kept.push_back(record);
        }
      }
    }
    page->records = std::move(kept);
    return OkStatus();
  }

  // Returns those of `ids` that still match, and that no earlier attempt has changed.
  Task<std::vector<Record>> ReadUnwritten(std::span<const PointId> ids) {
    // Restricted to these ids, the filter is cheap to evaluate.
    const FilterRef filter = AllOf(HasIdFilter({ids.begin(), ids.end()}), filter_);
    VECTRON_CO_ASSIGN_OR_RETURN(RecordsResult found, co_await Read(std::nullopt, filter));
    for (const Record& record : found.records) {
      const auto sent = page_.write_index.find(record.id);
      if (sent != page_.write_index.end() && sent->second == record.version)
        page_.written_ids.insert(record.id);
    }
    std::erase_if(found.records,
                  [this](const Record& record) { return page_.written_ids.contains(record.id); });
    co_return std::move(found.records);
  }

  // Writes the points that still have the versions in `records`.
  Task<Outcome> Write(std::vector<Record> records) {
    if (records.empty()) co_return Outcome::kWritten;
    const auto result = co_await AwaitCall<MergedWriteResult>([&](auto done) {
      auto versions = std::make_shared<std::map<PointId, uint64_t>>();
      for (const Record& record : records) versions->emplace(record.id, record.version);
      RequestOptions options = options_;
      options.expected_versions = std::move(versions);
      options.defers_embedding = result_.changed_count >= kPagePoints;
      WriteOp op = op_;
      if (std::vector<PointId>* const ids = MutableIdsOf(&op)) *ids = IdsOfRecords(records);
      gateway_.Write(collection_, std::move(op), std::move(options), std::move(done));
    });
    if (result.ok()) RecordProgress(*result);  // Some shards may have committed even if it failed.
    const Status status = result.ok() ? result->status : result.status();
    if (ReasonOf(status) == Reason::kLimitExceeded && records.size() > 1)
      co_return Outcome::kTooLarge;
    VECTRON_CO_RETURN_IF_ERROR(status);
    co_return result->changed_count >= records.size() ? Outcome::kWritten : Outcome::kConflict;
  }

  void RecordProgress(const MergedWriteResult& written) {
    MergeSessionToken(written.token, &result_.token);
    // If another client changes a point after our write, we cannot tell that our write succeeded,
    // and we write the point again. It would be counted twice, so cap the count at the page size.
    const uint64_t newly_changed = std::min(written.changed_count, page_.uncounted_points);
    result_.changed_count += newly_changed;
    page_.uncounted_points -= newly_changed;
    for (const MergedWriteResult::CommittedPart& part : written.committed_parts) {
      if (part.result.changed_count >= part.ids.size()) {
        page_.written_ids.insert(part.ids.begin(), part.ids.end());
        continue;
      }
      for (const PointId& id : part.ids) page_.write_index[id] = part.result.index.value();
    }
  }

  static std::vector<PointId> IdsOfRecords(const std::vector<Record>& records) {
    std::vector<PointId> ids;
    for (const Record& record : records) ids.push_back(record.id);
    return ids;
  }

  DataGateway& gateway_;
  const std::string collection_;
  const std::atomic<bool>* const has_client_left_;  // May be null.
  RequestOptions options_;
  const WriteOp op_;
  const FilterRef filter_;
  PageProgress page_;
  SessionToken seen_with_client_;  // What the reads had seen when the client was last there.
  MergedWriteResult result_;
};

}  // namespace

void DetachFromClient(RequestOptions* options) {
  options->cancelled = nullptr;
  if (options->step_timeout.has_value()) options->deadline = kNoDeadline;
}

void WriteByFilter(DataGateway* gateway, std::string collection, WriteOp op, FilterRef filter,
                   RequestOptions options, Callback<MergedWriteResult> done) {
  // The client's session deduplicates retries of one write. Each page is a separate write, so the
  // pages cannot use that session.
  options.write_session = {};
  options.origin = RequestOptions::Origin::kFilteredWrite;
  EnsureCatalogSnapshot(CatalogSnapshot::Pin::kAfterFirstConfirmation, &options.catalog);
  StartOwned(std::make_unique<FilteredWrite>(gateway, std::move(collection), std::move(op),
                                             std::move(filter), std::move(options)),
             std::move(done));
}

}  // namespace vectron::gateway
