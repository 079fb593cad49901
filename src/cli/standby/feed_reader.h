#pragma once

#include <absl/functional/function_ref.h>

#include <chrono>
#include <string>
#include <string_view>

#include "base/runtime.h"
#include "cli/client.h"
#include "model/data_ops.h"
#include "vectron/peer/standby.pb.h"

namespace vectron::cli {

using CollectionMessage = internal::placement::Collection;

// Calls a method of the service vectron.peer.Standby that changes nothing. Repeats it for some
// seconds while the cluster is unavailable.
template <typename Response>
StatusOr<Response> ReadFromCluster(Client* client, std::string_view method,
                                   const google::protobuf::MessageLite& request) {
  constexpr std::chrono::seconds kTimeout{60};
  const Deadline end = SystemRuntime().Now() + std::chrono::seconds(10);
  while (true) {
    Response response;
    const Status status = client->CallPath(method, request, kTimeout, &response);
    if (status.ok()) return response;
    const bool may_pass = absl::IsUnavailable(status) || ReasonOf(status) == Reason::kStaleEpoch;
    if (!may_pass || SystemRuntime().Now() >= end) return status;
    SystemRuntime().SleepFor(std::chrono::milliseconds(100));
  }
}

StatusOr<peer::Description> DescribeCluster(Client* client);

// Returns a request for the changes of a collection of `cluster`, in which `start` is for the
// hashes that get no position.
peer::ReadChangesRequest MakeFeedRequest(const peer::Description& cluster,
                                         const CollectionMessage& collection,
                                         internal::FeedRead::Start start);

// Reads the change feed until it has caught up, and moves the positions in `request` along. Calls
// `visit` with each write, and the hashes that it is for.
Status ReadFeed(Client* client, peer::ReadChangesRequest* request,
                absl::FunctionRef<Status(WriteOp, const HashRange&)> visit);

// Returns the collection of `standby` that mirrors or has mirrored `source` of `primary`, or null.
const CollectionMessage* FindMirror(const peer::Description& standby,
                                    const peer::Description& primary,
                                    const CollectionMessage& source);

}  // namespace vectron::cli
