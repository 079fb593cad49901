#include "cli/standby/feed_reader.h"

#include <utility>

#include "model/change_feed.h"
#include "model/write_codec.h"
#include "standby/remote_cluster.h"

namespace vectron::cli {

StatusOr<peer::Description> DescribeCluster(Client* client) {
  return ReadFromCluster<peer::Description>(client, standby::kDescribeMethod,
                                            peer::DescribeRequest());
}

peer::ReadChangesRequest MakeFeedRequest(const peer::Description& cluster,
                                         const CollectionMessage& collection,
                                         internal::FeedRead::Start start) {
  peer::ReadChangesRequest request;
  request.set_cluster_id(cluster.cluster_id());
  request.set_collection(collection.settings().name());
  request.mutable_feed()->set_collection_id(collection.id());
  request.mutable_feed()->set_start(start);
  return request;
}

Status ReadFeed(Client* client, peer::ReadChangesRequest* request,
                absl::FunctionRef<Status(WriteOp, const HashRange&)> visit) {
  while (true) {
    VECTRON_ASSIGN_OR_RETURN(const auto page, ReadFromCluster<internal::FeedPage>(
                                                  client, standby::kReadChangesMethod, *request));
    for (const internal::FeedBatch& batch : page.batches()) {
      const HashRange range =
          DecodeRange(batch.has_id_set_range() ? batch.id_set_range() : batch.range());
      for (const internal::ShardCommand& write : batch.writes()) {
        VECTRON_ASSIGN_OR_RETURN(WriteOp op, FromProto<WriteOp>(write));
        VECTRON_RETURN_IF_ERROR(visit(std::move(op), range));
      }
    }
    Advance(page, request->mutable_feed()->mutable_positions());
    if (page.has_caught_up()) return OkStatus();
  }
}

const CollectionMessage* FindMirror(const peer::Description& standby,
                                    const peer::Description& primary,
                                    const CollectionMessage& source) {
  for (const CollectionMessage& collection : standby.collections()) {
    const model::Origin& origin = collection.settings().policies().origin();
    if (origin.cluster_id() == primary.cluster_id() && origin.collection_id() == source.id() &&
        !IsStagingName(collection.settings().name())) {
      return &collection;
    }
  }
  return nullptr;
}

}  // namespace vectron::cli
