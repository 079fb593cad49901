#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "api/qdrant_grpc/value.h"
#include "api/rest/qdrant_json/fields.h"
#include "base/error.h"
#include "model/data_ops.h"
#include "model/text/bm25.h"
#include "qdrant/points.pb.h"

// Converters for the protobuf fields that several Qdrant gRPC requests share. They apply the same
// defaults and validation as the REST parsers in api/rest/qdrant_json. Errors: INVALID_ARGUMENT,
// UNSUPPORTED, and those of gateway::ChargeDecodedBytes, which enforces the request's memory limit.

namespace vectron::api::qdrant_grpc {

template <typename T>
using Repeated = google::protobuf::RepeatedPtrField<T>;

// The `uuid` field may hold any string id (see rest::ParseStringId).
StatusOr<PointId> ToPointId(const pb::PointId& id);
StatusOr<std::vector<PointId>> ToPointIds(const Repeated<pb::PointId>& ids);

// Stores `value` in `out`, clamped to UINT32_MAX. Fails if it is below `min_value`. `name` is the
// field's name, for the error message.
Status ConvertToUint32(std::string_view name, uint64_t value, uint32_t min_value, uint32_t* out);

// Parses a payload path. Fails if `text` is empty. `name` is the field's name, for error messages.
StatusOr<PayloadPath> ToPath(std::string_view name, const std::string& text);
StatusOr<std::vector<PayloadPath>> ToPaths(const Repeated<std::string>& texts);
StatusOr<OrderBy> ToOrderBy(const pb::OrderBy& order);

// Both overloads leave `out` unchanged if the selector is not set.
Status ConvertSelector(const pb::WithPayloadSelector& in, rest::PayloadSelector* out);
Status ConvertSelector(const pb::WithVectorsSelector& in, rest::VectorSelector* out);
// Converts with_payload and with_vectors into the members `payload` and `vectors` of `out`.
template <typename Message, typename Parsed>
Status ConvertSelectors(const Message& in, Parsed* out) {
  VECTRON_RETURN_IF_ERROR(ConvertSelector(in.with_payload(), &out->payload));
  return ConvertSelector(in.with_vectors(), &out->vectors);
}

StatusOr<std::string> ToTenant(const pb::ShardKey& key);
StatusOr<Tenants> ToTenants(const pb::ShardKeySelector& selector);

// Returns the tenants in the shard_key_selector of `message`, if it has one.
template <typename Message>
StatusOr<Tenants> TenantsIn(const Message& message) {
  if constexpr (requires { message.shard_key_selector(); }) {
    if (message.has_shard_key_selector()) return ToTenants(message.shard_key_selector());
  }
  return Tenants();
}

// The ToVector overloads leave NamedVector::name empty and sort a sparse vector's elements by
// index.
StatusOr<NamedVector> ToVector(const pb::Vector& vector, TextRole role);
// A VectorInput holds either a vector or a point id. `input` must not hold a point id.
StatusOr<NamedVector> ToVector(const pb::VectorInput& input);
// Converts a vector in the deprecated flat form, which is sparse if `indices` is not null.
StatusOr<NamedVector> ToVector(const google::protobuf::RepeatedField<float>& values,
                               const google::protobuf::RepeatedField<uint32_t>* indices);

}  // namespace vectron::api::qdrant_grpc
