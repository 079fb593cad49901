#include "gateway/changes_request.h"

#include <algorithm>

#include "base/test_config.h"
#include "model/change_feed.h"
#include "model/write_codec.h"

namespace vectron::gateway {
namespace {

void Append(internal::FeedPage part, internal::FeedPage* page) {
  if (!part.has_caught_up()) page->set_has_caught_up(false);
  if (part.has_divided_batches()) page->set_has_divided_batches(true);
  if (part.lacks_divided_parts()) page->set_lacks_divided_parts(true);
  for (internal::FeedBatch& batch : *part.mutable_batches())
    *page->add_batches() = std::move(batch);
}

}  // namespace

ChangesOperation::ChangesOperation(std::string collection, internal::FeedRead read,
                                   RequestOptions options, Callback<ChangesResult> reply)
    : BroadcastRead{{std::move(collection), std::move(options)}},
      read_(std::move(read)),
      reply_(std::move(reply)) {}

HashRange ChangesOperation::range() const {
  return read_.has_range() ? DecodeRange(read_.range()) : TenantRange(SoleTenantOf(options));
}

Status ChangesOperation::Validate(const cluster::CollectionInfo& info, const Limits&) const {
  if (options.tenants.size() > 1)
    return InvalidArgument("the change feed is for one tenant, or for all");
  if (range().first > range().last || !range().Overlaps(TenantRange(SoleTenantOf(options))))
    return InvalidArgument("the request's hash range is invalid");
  if (read_.collection_id() != 0 && read_.collection_id() != info.id.value()) {
    return read_.map_version() != 0
               ? MakeError(Reason::kConditionFailed, "the collection was renamed or dropped")
               : CursorExpiredError("it is of another collection, which may have had this name");
  }
  return ValidatePositions(read_.positions());
}

void ChangesOperation::Begin(Core& core, const CollectionView& collection) {
  constexpr size_t kPageBytes = 4 << 20;
  constexpr size_t kShardBytesMin = 16 << 10;
  const size_t part_count = Split({}, ShardsOfTenants(*collection.info, options.tenants)).size();
  const size_t page_bytes = std::min({read_.bytes_max() != 0 ? read_.bytes_max() : kPageBytes,
                                      kPageBytes, core.limits().response_bytes_max / 8});
  read_.set_defers_large_batch(part_count > 1);
  read_.set_bytes_max(
      TestValueOr(&TestConfig::feed_page_bytes, std::max(kShardBytesMin, page_bytes / part_count)));
  read_.mutable_retention()->set_log_id(core.options().runtime->NewSeed());
  read_.mutable_retention()->set_bytes(core.options().change_log_bytes);
}

std::vector<std::pair<const cluster::ShardInfo*, std::string>> ChangesOperation::Split(
    const std::string&, const ShardPointers& shards) const {
  std::vector<std::pair<const cluster::ShardInfo*, std::string>> parts;
  for (const cluster::ShardInfo* shard : shards) {
    if (shard->range.Overlaps(range())) parts.emplace_back(shard, SoleTenantOf(options));
  }
  return parts;
}

void ChangesOperation::Send(cluster::WorkerApi& worker, const Part<ChangesOperation>& part,
                            Deadline deadline, Callback<cluster::ChangesResponse> done) const {
  const HashRange part_range = range().Intersection(part.shard().range);
  internal::FeedRead read = read_;
  ToProto(part_range, read.mutable_range());
  *read.mutable_positions() = PositionsWithin(read_.positions(), part_range);
  read.mutable_retention()->set_log_id((read_.retention().log_id() ^ part.shard().id.value()) |
                                       uint64_t{1} << 63);
  worker.ReadChanges(
      {part.Route(), ShardReadOptions(part, options, deadline, part.input), std::move(read)},
      std::move(done));
}

void ChangesOperation::Finish(Core& core, const std::vector<Part<ChangesOperation>*>& parts) {
  if (const auto* failed = FirstFailure(parts)) return reply_(failed->outcome.status());
  const CollectionView& view = parts.front()->collection();
  ChangesResult result{{}, view->config};
  result.page.set_collection_id(view->id.value());
  result.page.set_has_caught_up(true);
  std::vector<HashRange> deferred;
  for (Part<ChangesOperation>* part : parts) {
    if (part->outcome->page.has_deferred_batch())
      deferred.push_back(range().Intersection(part->shard().range));
    Append(std::move(part->outcome->page), &result.page);
  }
  if (deferred.empty() || is_second_read_) return reply_(std::move(result));

  // One shard may send its large batch. Each gets its turn, because the choice is random.
  internal::FeedRead read = read_;
  ToProto(deferred[core.options().runtime->NewSeed() % deferred.size()], read.mutable_range());
  read.set_collection_id(result.page.collection_id());
  Advance(result.page, read.mutable_positions());
  ChangesOperation second(collection, std::move(read), options,
                          [result = std::move(result),
                           reply = std::move(reply_)](StatusOr<ChangesResult> more) mutable {
                            if (!more.ok()) return reply(more.status());
                            Append(std::move(more->page), &result.page);
                            reply(std::move(result));
                          });
  second.is_second_read_ = true;
  RunOperation(&core, std::move(second));
}

}  // namespace vectron::gateway
