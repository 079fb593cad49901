#include "api/qdrant_grpc/write.h"

#include <fmt/format.h>

#include <utility>

#include "api/qdrant_grpc/filter.h"
#include "api/rest/qdrant_json/write_json.h"
#include "gateway/decode_budget.h"
#include "model/collection.h"

// A standalone write request and the corresponding batch operation are different messages with the
// same fields, so most converters are templates.

namespace vectron::api::qdrant_grpc {
namespace {

using gateway::WriteRequest;

Status AddVector(const std::string& name, const pb::Vector& in, Point* out) {
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(NamedVector)));
  VECTRON_ASSIGN_OR_RETURN(out->vectors.emplace_back(), ToVector(in, TextRole::kDocument));
  out->vectors.back().name = name;
  return OkStatus();
}

// `Message` is pb::PointStruct or pb::PointVectors.
template <typename Message>
Status ConvertPoint(const Message& in, Point* out) {
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(Point)));
  VECTRON_ASSIGN_OR_RETURN(out->id, ToPointId(in.id()));
  if (!in.has_vectors()) return InvalidArgument("'vectors' is missing");
  if (in.vectors().has_vector()) VECTRON_RETURN_IF_ERROR(AddVector("", in.vectors().vector(), out));
  for (const auto& named : in.vectors().vectors().vectors()) {
    VECTRON_RETURN_IF_ERROR(AddVector(named.first, named.second, out));
  }
  if constexpr (requires { in.payload(); }) {
    if (in.payload().empty()) return OkStatus();
    VECTRON_ASSIGN_OR_RETURN(out->payload, ToJsonObject(in.payload()));
  } else if (out->vectors.empty()) {
    return InvalidArgument("there are no vectors to update");
  }
  return OkStatus();
}

// `Op` is UpsertPoints or UpdateVectors.
template <typename Op, typename Message>
StatusOr<WriteRequest> ToWriteWithPoints(Op op, const Message& in) {
  for (int i = 0; i < in.points_size(); ++i) {
    const Status status = ConvertPoint(in.points(i), &op.points.emplace_back());
    if (!status.ok()) return Annotate(status, fmt::format("points[{}]", i));
  }
  VECTRON_ASSIGN_OR_RETURN(op.condition, ToFilter(in.update_filter()));
  VECTRON_ASSIGN_OR_RETURN(Tenants tenants, TenantsIn(in));
  return WriteRequest{std::move(op), {}, std::move(tenants)};
}

// Returns a request that applies `op` to the points that `selector` selects, by id or by filter.
template <typename Op, typename Message>
StatusOr<WriteRequest> WithSelection(Op op, const Message& in, const pb::PointsSelector& selector) {
  VECTRON_ASSIGN_OR_RETURN(Tenants tenants, TenantsIn(in));
  if (selector.has_points()) {
    VECTRON_ASSIGN_OR_RETURN(op.ids, ToPointIds(selector.points().ids()));
    return WriteRequest{std::move(op), {}, std::move(tenants)};
  }
  if (!selector.has_filter()) return InvalidArgument("either 'points' or 'filter' is required");
  VECTRON_ASSIGN_OR_RETURN(FilterRef filter, ToFilter(selector.filter()));
  // A client's empty filter matches all points, but in a WriteRequest an empty filter means "select
  // by id". Therefore replace an empty filter with MatchAll.
  return WriteRequest{std::move(op), filter.empty() ? MatchAll() : std::move(filter),
                      std::move(tenants)};
}

// `Op` is DeletePoints or ClearPayload.
template <typename Op, typename Message>
StatusOr<WriteRequest> ToDeleteOrClear(const Message& in) {
  return WithSelection(Op{}, in, in.points());
}

template <typename Message>
StatusOr<WriteRequest> ToUpsert(const Message& in) {
  // Indexed by pb::UpdateMode.
  constexpr UpdateMode kModes[] = {UpdateMode::kUpsert, UpdateMode::kInsertOnly,
                                   UpdateMode::kUpdateOnly};
  static_assert(std::size(kModes) == pb::UpdateMode_ARRAYSIZE);
  if (!pb::UpdateMode_IsValid(in.update_mode())) return InvalidArgument("unknown update_mode");
  return ToWriteWithPoints(UpsertPoints{.mode = kModes[in.update_mode()]}, in);
}

template <typename Message>
StatusOr<WriteRequest> ToDeleteVectors(const Message& in) {
  const Repeated<std::string>& names = in.vectors().names();
  if (names.empty() || static_cast<size_t>(names.size()) > kVectorFieldsMax) {
    return InvalidArgument(fmt::format("'vectors' must have from 1 to {} names", kVectorFieldsMax));
  }
  return WithSelection(DeleteVectors{.names = std::vector(names.begin(), names.end())}, in,
                       in.points_selector());
}

template <typename Message>
StatusOr<WriteRequest> ToSetPayload(const Message& in) {
  SetPayload op;
  VECTRON_ASSIGN_OR_RETURN(op.payload, ToJsonObject(in.payload()));
  if (in.has_key()) {
    VECTRON_ASSIGN_OR_RETURN(op.at, ToPath("key", in.key()));
  }
  return WithSelection(std::move(op), in, in.points_selector());
}

template <typename Message>
StatusOr<WriteRequest> ToOverwritePayload(const Message& in) {
  if (in.has_key()) return MakeError(Reason::kUnsupported, rest::kKeyInOverwriteMessage);
  OverwritePayload op;
  VECTRON_ASSIGN_OR_RETURN(op.payload, ToJsonObject(in.payload()));
  return WithSelection(std::move(op), in, in.points_selector());
}

template <typename Message>
StatusOr<WriteRequest> ToDeletePayload(const Message& in) {
  DeletePayloadKeys op;
  VECTRON_ASSIGN_OR_RETURN(op.paths, ToPaths(in.keys()));
  rest::MoveTopLevelPathsToKeys(&op);
  return WithSelection(std::move(op), in, in.points_selector());
}

StatusOr<WriteRequest> ToOperation(const pb::PointsUpdateOperation& in) {
  using Operation = pb::PointsUpdateOperation;
  switch (in.operation_case()) {
    case Operation::kUpsert:
      return ToUpsert(in.upsert());
    case Operation::kDeletePoints:
      return ToDeleteOrClear<DeletePoints>(in.delete_points());
    case Operation::kDeleteDeprecated:
      return WithSelection(DeletePoints{}, in, in.delete_deprecated());
    case Operation::kUpdateVectors:
      return ToWriteWithPoints(UpdateVectors{}, in.update_vectors());
    case Operation::kDeleteVectors:
      return ToDeleteVectors(in.delete_vectors());
    case Operation::kSetPayload:
      return ToSetPayload(in.set_payload());
    case Operation::kOverwritePayload:
      return ToOverwritePayload(in.overwrite_payload());
    case Operation::kDeletePayload:
      return ToDeletePayload(in.delete_payload());
    case Operation::kClearPayload:
      return ToDeleteOrClear<ClearPayload>(in.clear_payload());
    case Operation::kClearPayloadDeprecated:
      return WithSelection(ClearPayload{}, in, in.clear_payload_deprecated());
    case Operation::OPERATION_NOT_SET:
      break;
  }
  return InvalidArgument("the operation is missing");
}

}  // namespace

StatusOr<WriteRequest> ToWrite(const pb::UpsertPoints& request) { return ToUpsert(request); }

StatusOr<WriteRequest> ToWrite(const pb::DeletePoints& request) {
  return ToDeleteOrClear<DeletePoints>(request);
}

StatusOr<WriteRequest> ToWrite(const pb::UpdatePointVectors& request) {
  return ToWriteWithPoints(UpdateVectors{}, request);
}

StatusOr<WriteRequest> ToWrite(const pb::DeletePointVectors& request) {
  return ToDeleteVectors(request);
}

StatusOr<WriteRequest> ToWrite(const pb::SetPayloadPoints& request) {
  return ToSetPayload(request);
}

StatusOr<WriteRequest> ToWrite(const pb::DeletePayloadPoints& request) {
  return ToDeletePayload(request);
}

StatusOr<WriteRequest> ToWrite(const pb::ClearPayloadPoints& request) {
  return ToDeleteOrClear<ClearPayload>(request);
}

StatusOr<WriteRequest> ToOverwritePayloadWrite(const pb::SetPayloadPoints& request) {
  return ToOverwritePayload(request);
}

StatusOr<std::vector<WriteRequest>> ToWrites(const pb::UpdateBatchPoints& request,
                                             const Limits& limits) {
  if (static_cast<size_t>(request.operations_size()) > limits.batch_queries_max) {
    return MakeError(Reason::kLimitExceeded, fmt::format("more than {} operations in one request",
                                                         limits.batch_queries_max));
  }
  std::vector<WriteRequest> writes;
  for (int i = 0; i < request.operations_size(); ++i) {
    StatusOr<WriteRequest> write = ToOperation(request.operations(i));
    if (!write.ok()) return Annotate(write.status(), fmt::format("operations[{}]", i));
    writes.push_back(*std::move(write));
  }
  return writes;
}

}  // namespace vectron::api::qdrant_grpc
