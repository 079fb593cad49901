#pragma once

#include <bit>
#include <cstring>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/collection.h"
#include "model/data_ops.h"
#include "vectron/internal/shard.pb.h"

// The protobuf encoding of writes, used in the Raft logs of shards and in RPCs between nodes. The
// decoders are safe for untrusted input and return INVALID_ARGUMENT if it is malformed. They check
// only the encoding, so an untrusted write must also be checked with ValidateWrite.

namespace vectron {

// Encodes `op`, which must be valid, into `out`. Two details do not survive a round trip:
// - NamedVector::vector_count is omitted, because it can be computed from the field's dimension.
// - A point's default (unnamed) vector is moved before its named vectors.
void EncodeWriteOp(const WriteOp& op, internal::ShardCommand* out);
StatusOr<WriteOp> DecodeWriteOp(const internal::ShardCommand& command);

// `Message` is internal::PointId or internal::Point.
template <typename Message>
void EncodePointId(const PointId& id, Message* out) {
  if (id.is_number()) {
    out->set_number(id.number());
  } else {
    out->set_text(id.text().data(), id.text().size());
  }
  if (id.has_tenant()) out->set_tenant(id.tenant().data(), id.tenant().size());
}
StatusOr<PointId> DecodePointId(const internal::PointId& message);

using TenantUsageMessages = google::protobuf::RepeatedPtrField<internal::TenantUsage>;
void EncodeTenantUsage(const std::vector<TenantUsage>& usages, TenantUsageMessages* out);
std::vector<TenantUsage> DecodeTenantUsage(const TenantUsageMessages& messages);

inline void EncodeRange(const HashRange& range, internal::HashRange* out) {
  out->set_first(range.first);
  out->set_last(range.last);
}
inline HashRange DecodeRange(const internal::HashRange& message) {
  return {message.first(), message.last()};
}

static_assert(std::endian::native == std::endian::little, "vectors are sent in native byte order");

// Copies an array of floats or sparse vector indices to a protobuf `bytes` field.
template <typename T>
void EncodeArray(const std::vector<T>& numbers, std::string* out) {
  if (numbers.empty()) return;
  out->assign(reinterpret_cast<const char*>(numbers.data()), numbers.size() * sizeof(T));
}

template <typename T>
Status DecodeArray(std::string_view bytes, std::vector<T>* numbers) {
  if (bytes.size() % sizeof(T) != 0) return InvalidArgument("invalid vector size");
  numbers->resize(bytes.size() / sizeof(T));
  if (!bytes.empty()) std::memcpy(numbers->data(), bytes.data(), bytes.size());
  return OkStatus();
}

}  // namespace vectron
