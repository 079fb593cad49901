#pragma once

#include <bit>
#include <cstring>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/proto_mapping.h"
#include "model/collection.h"
#include "model/data_ops.h"
#include "vectron/internal/shard.pb.h"

// The protobuf encoding of writes, used in the Raft logs of shards and in RPCs between nodes. See
// base/proto_mapping.h. FromProto checks only the encoding, so an untrusted write must also be
// checked with ValidateWrite.

namespace vectron {

// The write must be valid. Two details do not survive a round trip:
// - NamedVector::vector_count is omitted, because it can be computed from the field's dimension.
// - A point's default (unnamed) vector is moved before its named vectors.
VECTRON_DECLARE_PROTO(WriteOp, internal::ShardCommand);
VECTRON_DECLARE_PROTO(PointId, internal::PointId);
VECTRON_DECLARE_PROTO(PayloadPath, std::string);
VECTRON_DECLARE_PROTO(FilterRef, model::Filter);
VECTRON_DECLARE_PROTO(TenantUsage, internal::TenantUsage);
VECTRON_DECLARE_PROTO(HashRange, internal::HashRange);

inline HashRange DecodeRange(const internal::HashRange& message) {
  return {message.first(), message.last()};
}

static_assert(std::endian::native == std::endian::little, "vectors are sent in native byte order");

// An array of floats or of sparse vector indices is copied to a `bytes` field as it is.
template <typename T>
void ToProto(const std::vector<T>& numbers, std::string* out) {
  out->assign(reinterpret_cast<const char*>(numbers.data()), numbers.size() * sizeof(T));
}

template <typename T>
Status FromProto(const std::string& bytes, OutPointer<std::vector<T>> out) {
  if (bytes.size() % sizeof(T) != 0) return InvalidArgument("invalid vector size");
  out.pointer->resize(bytes.size() / sizeof(T));
  if (!bytes.empty()) std::memcpy(out.pointer->data(), bytes.data(), bytes.size());
  return OkStatus();
}

}  // namespace vectron
