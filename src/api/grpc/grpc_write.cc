#include "api/grpc/grpc_write.h"

#include <fmt/format.h>

#include <utility>

#include "api/grpc/grpc_filter.h"
#include "gateway/decode_budget.h"

namespace vectron::api {
namespace {

template <typename Request>
StatusOr<gateway::WriteRequest> WithTenant(const Request& request, gateway::WriteRequest write) {
  VECTRON_ASSIGN_OR_RETURN(write.tenants, ToTenants(request.tenant()));
  return write;
}

// Returns a write that applies `op` to the request's ids, or to the points that match its filter.
template <typename Request, typename Op>
StatusOr<gateway::WriteRequest> WithSelection(const Request& request, Op op) {
  VECTRON_ASSIGN_OR_RETURN(op.ids, ToPointIds(request.ids()));
  if (!request.has_filter()) return WithTenant(request, {std::move(op)});
  if (!op.ids.empty()) return InvalidArgument("give either ids or a filter, not both");
  if (request.has_session()) {
    return InvalidArgument(
        "a write by filter cannot use a write session: it is not applied exactly once");
  }
  VECTRON_ASSIGN_OR_RETURN(FilterRef filter, ToFilter(request.filter()));
  // In the gRPC API, an empty filter matches all points. In a gateway::WriteRequest, an empty
  // filter means "select by id", so an explicit MatchAll is needed instead.
  return WithTenant(request, {std::move(op), filter.empty() ? MatchAll() : std::move(filter)});
}

template <typename Request>
StatusOr<gateway::WriteRequest> ToBatchedWrite(const Request& request) {
  if (request.collection().empty() && !request.has_session()) return ToWrite(request);
  return InvalidArgument("an operation in a batch must not set collection or session");
}

StatusOr<gateway::WriteRequest> ToOperation(const v1::WriteBatchRequest::Operation& message) {
  using M = v1::WriteBatchRequest::Operation;
  switch (message.operation_case()) {
    case M::kStore:
      return ToBatchedWrite(message.store());
    case M::kDeletePoints:
      return ToBatchedWrite(message.delete_points());
    case M::kUpdatePointVectors:
      return ToBatchedWrite(message.update_point_vectors());
    case M::kDeletePointVectors:
      return ToBatchedWrite(message.delete_point_vectors());
    case M::kSetPayload:
      return ToBatchedWrite(message.set_payload());
    case M::kOverwritePayload:
      return ToBatchedWrite(message.overwrite_payload());
    case M::kDeletePayloadKeys:
      return ToBatchedWrite(message.delete_payload_keys());
    case M::kClearPayload:
      return ToBatchedWrite(message.clear_payload());
    case M::OPERATION_NOT_SET:
      break;
  }
  return InvalidArgument("the operation is empty");
}

}  // namespace

StatusOr<gateway::WriteRequest> ToWrite(const v1::StoreVectorRequest& request) {
  VECTRON_ASSIGN_OR_RETURN(UpsertPoints op, ToUpsertPoints(request));
  return WithTenant(request, {std::move(op)});
}

StatusOr<gateway::WriteRequest> ToWrite(const v1::DeleteVectorsRequest& request) {
  return WithSelection(request, DeletePoints());
}

StatusOr<gateway::WriteRequest> ToWrite(const v1::UpdatePointVectorsRequest& request) {
  UpdateVectors op;
  VECTRON_ASSIGN_OR_RETURN(op.points, ToPoints(request.points()));
  VECTRON_ASSIGN_OR_RETURN(op.condition, ToFilter(request.condition()));
  return WithTenant(request, {std::move(op)});
}

StatusOr<gateway::WriteRequest> ToWrite(const v1::DeletePointVectorsRequest& request) {
  const auto& names = request.vector_names();
  return WithSelection(request, DeleteVectors{.names = {names.begin(), names.end()}});
}

StatusOr<gateway::WriteRequest> ToWrite(const v1::SetPayloadRequest& request) {
  SetPayload op{.payload = request.payload()};
  if (!request.key().empty()) {
    StatusOr<PayloadPath> path = gateway::DecodePayloadPath(request.key());
    if (!path.ok()) return Annotate(path.status(), "key");
    op.at = *std::move(path);
  }
  return WithSelection(request, std::move(op));
}

StatusOr<gateway::WriteRequest> ToWrite(const v1::OverwritePayloadRequest& request) {
  return WithSelection(request, OverwritePayload{.payload = request.payload()});
}

StatusOr<gateway::WriteRequest> ToWrite(const v1::DeletePayloadKeysRequest& request) {
  DeletePayloadKeys op{.keys = {request.keys().begin(), request.keys().end()}};
  VECTRON_ASSIGN_OR_RETURN(op.paths, ToPaths(request.paths(), "paths"));
  return WithSelection(request, std::move(op));
}

StatusOr<gateway::WriteRequest> ToWrite(const v1::ClearPayloadRequest& request) {
  return WithSelection(request, ClearPayload());
}

StatusOr<gateway::WriteRequest> ToWrite(const v1::ChangeIdSetRequest& request) {
  VECTRON_ASSIGN_OR_RETURN(ChangeIdSet op, ToIdSetChange(request));
  return WithTenant(request, {std::move(op)});
}

StatusOr<gateway::BatchRequest> ToWrites(const v1::WriteBatchRequest& request,
                                         const Limits& limits) {
  const auto count = static_cast<size_t>(request.operations_size());
  if (count == 0 || count > limits.batch_queries_max) {
    return InvalidArgument(fmt::format("the batch has {} operations, it must have 1 to {}", count,
                                       limits.batch_queries_max));
  }
  std::vector<gateway::WriteRequest> writes;
  for (const v1::WriteBatchRequest::Operation& operation : request.operations()) {
    StatusOr<gateway::WriteRequest> write = ToOperation(operation);
    if (!write.ok()) return Annotate(write.status(), fmt::format("operations[{}]", writes.size()));
    writes.push_back(*std::move(write));
  }
  return gateway::BatchRequest{std::move(writes), request.atomic(),
                               request.abort_on_failed_condition()};
}

}  // namespace vectron::api
