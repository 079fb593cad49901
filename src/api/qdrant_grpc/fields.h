#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "api/qdrant_grpc/value.h"
#include "api/rest/dialect/fields.h"
#include "base/error.h"
#include "model/data_ops.h"
#include "model/text/bm25.h"
#include "qdrant/points.pb.h"

// Converters for the fields that several requests share. They follow the rules of
// api/rest/dialect. Errors are INVALID_ARGUMENT, UNSUPPORTED and those of ChargeDecoded.

namespace vectron::api::qdrant_grpc {

template <typename T>
using Repeated = google::protobuf::RepeatedPtrField<T>;

// A string must be a UUID, and is normalized.
StatusOr<PointId> ToPointId(const pb::PointId& id);
StatusOr<std::vector<PointId>> ToPointIds(const Repeated<pb::PointId>& ids);
// A pagination cursor may be any valid string id, and is not normalized.
StatusOr<PointId> ToCursorId(const pb::PointId& id);

// Rejects a `value` below `low`, and clamps it to 32 bits. `name` is the field's name.
Status CopyCount(std::string_view name, uint64_t value, uint32_t low, uint32_t* out);

// Rejects an empty `text`. `name` is the field's name.
StatusOr<PayloadPath> ToPath(std::string_view name, const std::string& text);
StatusOr<std::vector<PayloadPath>> ToPaths(const Repeated<std::string>& texts);
StatusOr<OrderBy> ToOrderBy(const pb::OrderBy& order);

// These leave `out` unchanged if the selector is not set.
Status CopySelector(const pb::WithPayloadSelector& in, rest::PayloadSelector* out);
Status CopySelector(const pb::WithVectorsSelector& in, rest::VectorSelector* out);
// Copies with_payload and with_vectors to the members `payload` and `vectors` of `out`.
template <typename Message, typename Parsed>
Status CopySelectors(const Message& in, Parsed* out) {
  VECTRON_RETURN_IF_ERROR(CopySelector(in.with_payload(), &out->payload));
  return CopySelector(in.with_vectors(), &out->vectors);
}

// Returns UNSUPPORTED if `message` has a shard_key_selector field that selects anything.
template <typename Message>
Status CheckNoShardKey(const Message& message) {
  if constexpr (requires { message.shard_key_selector(); }) {
    const pb::ShardKeySelector& selector = message.shard_key_selector();
    if (selector.shard_keys_size() > 0 || selector.has_fallback()) {
      return MakeError(Reason::kUnsupported, "shard keys are not supported");
    }
  }
  return OkStatus();
}

// The results have no name. Sparse vectors are sorted by index.
StatusOr<NamedVector> ToVector(const pb::Vector& vector, Bm25Role role);
// `input` must not be an id.
StatusOr<NamedVector> ToVector(const pb::VectorInput& input);
// The deprecated flat form, which is sparse if `indices` is not null.
StatusOr<NamedVector> ToVector(const google::protobuf::RepeatedField<float>& values,
                               const google::protobuf::RepeatedField<uint32_t>* indices);

}  // namespace vectron::api::qdrant_grpc
