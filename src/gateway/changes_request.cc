#include "gateway/changes_request.h"

#include <algorithm>

#include "base/test_config.h"
#include "model/change_feed.h"
#include "model/write_codec.h"

namespace vectron::gateway {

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
  const size_t page_bytes = std::min(kPageBytes, core.limits().response_bytes_max / 8);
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

void ChangesOperation::Finish(Core&, const std::vector<Part<ChangesOperation>*>& parts) {
  if (const auto* failed = FirstFailure(parts)) return reply_(failed->outcome.status());
  const CollectionView& view = parts.front()->collection();
  ChangesResult result{{}, view->config};
  result.page.set_collection_id(view->id.value());
  result.page.set_has_caught_up(true);
  for (Part<ChangesOperation>* part : parts) {
    internal::FeedPage& page = part->outcome->page;
    if (!page.has_caught_up()) result.page.set_has_caught_up(false);
    if (page.has_divided_batches()) result.page.set_has_divided_batches(true);
    if (page.lacks_divided_parts()) result.page.set_lacks_divided_parts(true);
    for (internal::FeedBatch& batch : *page.mutable_batches())
      *result.page.add_batches() = std::move(batch);
  }
  reply_(std::move(result));
}

}  // namespace vectron::gateway
