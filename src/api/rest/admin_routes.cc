#include <fmt/format.h>

#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "api/rest/call_options.h"
#include "api/rest/qdrant_json/backup_json.h"
#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/status_json.h"
#include "api/rest/rest_api.h"
#include "vectron/v1/vectron.pb.h"

// Routes for operating the cluster, which the web console uses. Qdrant does not have them.

namespace vectron::api::rest {
namespace {

// Parses the route's first path parameter as a node id or a shard id.
StatusOr<uint64_t> NumericIdOf(const Call& call) {
  const std::string& text = call.param(0);
  const char* const end = text.data() + text.size();
  uint64_t value = 0;
  const std::from_chars_result parsed = std::from_chars(text.data(), end, value);
  if (parsed.ec == std::errc() && parsed.ptr == end) return value;
  return InvalidArgument(fmt::format("the id is '{}', but must be an unsigned integer", text));
}

StatusOr<v1::ChangeClusterRequest> ParseMoveReplica(uint64_t shard, std::string_view body) {
  std::optional<uint64_t> from;
  std::optional<uint64_t> to;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "from_node_id") return json->ReadUint(&from.emplace());
        if (key == "to_node_id") return json->ReadUint(&to.emplace());
        return json->UnknownField(key);
      }));
  if (!from.has_value()) return InvalidArgument("'from_node_id' is missing");
  if (!to.has_value()) return InvalidArgument("'to_node_id' is missing");
  v1::ChangeClusterRequest request;
  request.mutable_move_replica()->set_shard_id(shard);
  request.mutable_move_replica()->set_from_node_id(*from);
  request.mutable_move_replica()->set_to_node_id(*to);
  return request;
}

void SubmitClusterChange(const RestContext& context, const CallPtr& call,
                         cluster::ClusterChange change) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  call->session()->ChangeCluster(
      std::move(change), options.deadline,
      OnSuccess<uint64_t>(call, [call](uint64_t) { call->SendOk("true"); }));
}

void GetClusterStatus(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  call->session()->ClusterStatus(
      options.deadline,
      OnSuccess<cluster::ClusterStatus>(call, [call](const cluster::ClusterStatus& status) {
        call->SendOk(WriteClusterStatus(status, call->session()->node()));
      }));
}

void DrainNode(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const uint64_t node, NumericIdOf(*call));
  v1::ChangeClusterRequest request;
  request.mutable_drain_node()->set_node_id(node);
  SubmitClusterChange(context, call, request);
}

void UndrainNode(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const uint64_t node, NumericIdOf(*call));
  v1::ChangeClusterRequest request;
  request.mutable_undrain_node()->set_node_id(node);
  SubmitClusterChange(context, call, request);
}

void MoveShardReplica(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const uint64_t shard, NumericIdOf(*call));
  VECTRON_ASSIGN_OR_SEND(call, const v1::ChangeClusterRequest move,
                         ParseMoveReplica(shard, call->request().body));
  SubmitClusterChange(context, call, move);
}

void SubmitReshard(const RestContext& context, const CallPtr& call, uint32_t shard_count) {
  v1::ChangeClusterRequest request;
  request.mutable_reshard()->set_collection(call->param(0));
  request.mutable_reshard()->set_shard_count(shard_count);
  SubmitClusterChange(context, call, request);
}

void Reshard(const RestContext& context, const CallPtr& call) {
  uint32_t shard_count = 0;
  const Status parsed =
      ParseJsonObjectBody(call->request().body, [&](JsonReader* json, std::string_view key) {
        return key == "shard_number" ? ReadUint32(json, 1, kShardCountMax, &shard_count)
                                     : json->UnknownField(key);
      });
  if (!parsed.ok()) return call->SendError(parsed);
  if (shard_count == 0) return call->SendError(InvalidArgument("'shard_number' is missing"));
  SubmitReshard(context, call, shard_count);
}

void CancelResharding(const RestContext& context, const CallPtr& call) {
  SubmitReshard(context, call, 0);
}

// Submits a `Change` of the collection in the path. The body may have the change's other fields. It
// must be a JSON object even without them, because any web page can make a browser send an empty
// POST.
template <typename Change>
void SubmitNameChange(const RestContext& context, const CallPtr& call,
                      Change* (v1::ChangeClusterRequest::*mutable_change)()) {
  v1::ChangeClusterRequest request;
  Change& change = *(request.*mutable_change)();
  change.set_collection(call->param(0));
  const auto read = [&](JsonReader* json, std::string_view key) -> Status {
    if constexpr (requires { change.new_name(); }) {
      if (key == "new_name") return json->ReadString(change.mutable_new_name());
    }
    if constexpr (requires { change.id(); }) {
      if (key == "id") {
        uint64_t id = 0;
        VECTRON_RETURN_IF_ERROR(json->ReadUint(&id));
        change.set_id(id);
        return id == 0 ? InvalidArgument("'id' must not be 0") : OkStatus();
      }
    }
    return json->UnknownField(key);
  };
  const Status parsed = ParseJsonObjectBody(call->request().body, read);
  parsed.ok() ? SubmitClusterChange(context, call, std::move(request)) : call->SendError(parsed);
}

void RenameCollection(const RestContext& context, const CallPtr& call) {
  SubmitNameChange(context, call, &v1::ChangeClusterRequest::mutable_rename_collection);
}

void UndeleteCollection(const RestContext& context, const CallPtr& call) {
  SubmitNameChange(context, call, &v1::ChangeClusterRequest::mutable_undelete_collection);
}

void PurgeCollection(const RestContext& context, const CallPtr& call) {
  SubmitNameChange(context, call, &v1::ChangeClusterRequest::mutable_purge_collection);
}

void ListDroppedCollections(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  call->session()->ClusterStatus(
      options.deadline,
      OnSuccess<cluster::ClusterStatus>(call, [call](const cluster::ClusterStatus& status) {
        if (status.placement_error().empty()) return call->SendOk(WriteDroppedCollections(status));
        call->SendError(MakeError(Reason::kUnavailable, status.placement_error()));
      }));
}

}  // namespace

void AddAdminRoutes(const RestContext& context, Router* router) {
  const auto add = RouteAdder(context, router);
  add("GET", "/cluster/status", RouteBody::kNone, GetClusterStatus);
  // Draining uses PUT to prevent cross-site request forgery: any web page can make a browser send a
  // POST that has no body, whereas a cross-origin PUT must first pass a CORS preflight.
  constexpr char kDrainPath[] = "/cluster/nodes/{node_id}/drain";
  add("PUT", kDrainPath, RouteBody::kNone, DrainNode);
  add("DELETE", kDrainPath, RouteBody::kNone, UndrainNode);
  add("POST", "/cluster/shards/{shard_id}/move", RouteBody::kJson, MoveShardReplica);
  constexpr char kReshardPath[] = "/collections/{collection_name}/reshard";
  add("PUT", kReshardPath, RouteBody::kJson, Reshard);
  add("DELETE", kReshardPath, RouteBody::kNone, CancelResharding);
  add("POST", "/collections/{collection_name}/rename", RouteBody::kJson, RenameCollection);
  add("POST", "/collections/{collection_name}/undelete", RouteBody::kJson, UndeleteCollection);
  add("POST", "/collections/{collection_name}/purge", RouteBody::kJson, PurgeCollection);
  add("GET", "/dropped-collections", RouteBody::kNone, ListDroppedCollections);
}

}  // namespace vectron::api::rest
