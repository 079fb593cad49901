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

// Alternates between reading a page of matching ids and writing to them. Only one gateway call is
// in flight at a time, and the thread that delivers its response issues the next one.
class FilteredWrite : public std::enable_shared_from_this<FilteredWrite> {
 public:
  FilteredWrite(DataGateway* gateway, std::string collection, WriteOp op, FilterRef filter,
                RequestOptions options, Callback<MergedWriteResult> done)
      : gateway_(*gateway),
        collection_(std::move(collection)),
        options_(std::move(options)),
        op_(std::move(op)),
        filter_(std::move(filter)),
        done_(std::move(done)) {}

  // Issues the next call. If the response arrives synchronously, its callback re-enters Run. That
  // nested Run only increments `pending_calls_`, and the loop below issues the call, so the stack
  // does not grow.
  void Run() {
    if (pending_calls_.fetch_add(1) > 0) return;
    do {
      page_.records.empty() ? Read() : Write();
    } while (pending_calls_.fetch_sub(1) > 1);
  }

 private:
  void Read() {
    ScrollQuery query{next_page_start_, kPagePoints, filter_};
    if (!retry_ids_.empty()) {
      retry_batch_size_ = std::min(retry_batch_size_, retry_ids_.size());
      // Restricted to these ids, the filter is cheap to evaluate.
      const auto ids = std::span(retry_ids_).first(retry_batch_size_);
      query = {std::nullopt, kPagePoints, AllOf(HasIdFilter({ids.begin(), ids.end()}), filter_)};
    }
    gateway_.Scroll(collection_, std::move(query), {}, options_,
                    [self = shared_from_this()](StatusOr<RecordsResult> page) {
                      if (!page.ok()) return self->Fail(page.status());
                      if (self->retry_ids_.empty()) {
                        self->next_page_start_ = page->next;
                        self->uncounted_points_ = page->records.size();
                      }
                      self->page_ = *std::move(page);
                      self->SkipWrittenPoints();
                      self->page_.records.empty() ? self->Advance() : self->Run();
                    });
  }

  // Removes the points that an earlier attempt at this page has changed.
  void SkipWrittenPoints() {
    for (const Record& record : page_.records) {
      const auto sent = write_index_.find(record.id);
      if (sent != write_index_.end() && sent->second == record.version)
        written_ids_.insert(record.id);
    }
    std::erase_if(page_.records,
                  [this](const Record& record) { return written_ids_.contains(record.id); });
  }

  void Write() {
    std::vector<PointId> ids;
    auto versions = std::make_shared<std::map<PointId, uint64_t>>();
    for (const Record& record : std::exchange(page_.records, {})) {
      ids.push_back(record.id);
      versions->emplace(record.id, record.version);
    }
    RequestOptions options = options_;
    options.expected_versions = std::move(versions);
    WriteOp op = op_;
    if (std::vector<PointId>* const op_ids = MutableIdsOf(&op)) *op_ids = ids;
    gateway_.Write(collection_, std::move(op), std::move(options),
                   [self = shared_from_this(), ids](StatusOr<MergedWriteResult> result) {
                     self->OnWritten(ids, std::move(result));
                   });
  }

  void OnWritten(const std::vector<PointId>& ids, StatusOr<MergedWriteResult> result) {
    const Status& status = result.ok() ? result->status : result.status();
    if (result.ok()) {  // Some shards may have committed even if the page failed.
      MergeSessionToken(result->token, &result_.token);
      // If another client changes a point after our write, we cannot tell that our write succeeded,
      // and we write the point again. It would be counted twice, so cap the count at the page size.
      const uint64_t newly_changed = std::min(result->changed_count, uncounted_points_);
      result_.changed_count += newly_changed;
      uncounted_points_ -= newly_changed;
      for (const MergedWriteResult::CommittedPart& part : result->committed_parts) {
        if (part.result.changed_count >= part.ids.size()) {
          written_ids_.insert(part.ids.begin(), part.ids.end());
          continue;
        }
        for (const PointId& id : part.ids) write_index_[id] = part.result.index.value();
      }
    }
    // The payloads are too large for one write, so retry with fewer points.
    if (ReasonOf(status) == Reason::kLimitExceeded && ids.size() > 1)
      return RetryInSmallerBatches(ids);
    if (!status.ok()) return Fail(status);
    result->changed_count >= ids.size() ? Advance() : RetryAfterConflict(ids);
  }

  // Called when a shard skipped points because they were modified after we read them. They may
  // still match the filter, so retry in smaller batches, which are less likely to conflict.
  void RetryAfterConflict(const std::vector<PointId>& ids) {
    if (++conflict_count_ <= kConflictsMax) return RetryInSmallerBatches(ids);
    Fail(MakeError(Reason::kUnavailable, "concurrent writes keep changing the matching points"));
  }

  void Fail(const Status& cause) {
    if (result_.changed_count == 0) return done_(cause);
    result_.status = PartialWriteError(
        cause,
        fmt::format(
            "the write by filter is only partially done ({} points changed); retry it to finish",
            result_.changed_count),
        result_.changed_count);
    done_(std::move(result_));
  }

  void RetryInSmallerBatches(const std::vector<PointId>& ids) {
    if (retry_ids_.empty()) {
      retry_ids_ = ids;
      retry_batch_size_ = ids.size();
    }
    retry_batch_size_ = std::max<size_t>(retry_batch_size_ / 4, 1);
    Run();
  }

  void Advance() {
    conflict_count_ = 0;
    retry_ids_.erase(retry_ids_.begin(),
                     retry_ids_.begin() + static_cast<std::ptrdiff_t>(
                                              std::min(retry_batch_size_, retry_ids_.size())));
    if (retry_ids_.empty()) {
      written_ids_.clear();
      write_index_.clear();
    }
    if (retry_ids_.empty() && !next_page_start_.has_value()) return done_(std::move(result_));
    Run();
  }

  DataGateway& gateway_;
  const std::string collection_;
  const RequestOptions options_;
  const WriteOp op_;
  const FilterRef filter_;
  Callback<MergedWriteResult> done_;
  std::atomic<int> pending_calls_{0};  // Pending calls, including the one that Run is issuing.
  std::optional<PointId> next_page_start_;
  RecordsResult page_;              // The page to write next.
  std::vector<PointId> retry_ids_;  // Ids from the last page that must be retried.
  size_t retry_batch_size_ = 0;     // How many of those ids to retry together.
  std::set<PointId> written_ids_;   // Points of the page that are known to be written.
  // A shard reports how many points it skipped, but not which. For each point sent to a shard that
  // skipped some, this holds the log index of the write. A point whose version equals that index
  // was written rather than skipped.
  std::map<PointId, uint64_t> write_index_;
  uint64_t uncounted_points_ = 0;  // Points of the page not yet added to changed_count.
  int conflict_count_ = 0;
  MergedWriteResult result_;
};

}  // namespace

void WriteByFilter(DataGateway* gateway, std::string collection, WriteOp op, FilterRef filter,
                   RequestOptions options, Callback<MergedWriteResult> done) {
  // The client's session deduplicates retries of one write. Each page is a separate write, so the
  // pages cannot use that session.
  options.write_session = {};
  options.origin = RequestOptions::Origin::kFilteredWrite;
  EnsureCatalogSnapshot(CatalogSnapshot::Pin::kAfterFirstConfirmation, &options.catalog);
  std::make_shared<FilteredWrite>(gateway, std::move(collection), std::move(op), std::move(filter),
                                  std::move(options), std::move(done))
      ->Run();
}

}  // namespace vectron::gateway
