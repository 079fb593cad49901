#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/payload/filter.h"
#include "model/point.h"
#include "shard/store/schema.h"

// Storage format of points, by RocksDB column family:
// - "points": PointId::Key -> record (a RecordHeader followed by the point's payload)
// - "vectors": field number (1 byte) + PointId::Key -> EncodeVector
// A point can have several named vectors, one per vector field of the shard's Schema. A field
// number is the position of a vector field in that Schema.

namespace vectron::shard {

// The fixed-size fields that precede the payload in a record.
struct RecordHeader {
  uint64_t version = 0;       // Raft log index of the point's last write.
  uint64_t vectors_hash = 0;  // HashVectors of the point's vectors.
  uint16_t vector_mask = 0;   // Bit n is set if the point has a vector in field number n.
  uint32_t vector_bytes = 0;  // Total ContentBytes of the vectors.
  uint32_t written_at_s = 0;  // Time of the last write, in seconds since the Unix epoch.

  bool Has(size_t field_number) const { return (vector_mask >> field_number & 1) != 0; }
};

// Returns `header` with the mask bits cleared for the vector fields that were removed from `schema`
// after the record was written. Removing a field does not rewrite any record, so `vectors_hash` may
// still include the vectors of removed fields.
inline RecordHeader LiveHeader(RecordHeader header, const Schema& schema) {
  header.vector_mask = schema.LiveMask(header.vector_mask, header.version);
  return header;
}

struct RecordView {
  RecordHeader header;
  std::string_view payload;
};

// A record consists of the encoded header followed by the payload.
inline constexpr size_t kRecordHeaderBytes = 26;
using EncodedRecordHeader = std::array<char, kRecordHeaderBytes>;
EncodedRecordHeader EncodeRecordHeader(const RecordHeader& header);
// Returns CORRUPTION if the record is too short.
StatusOr<RecordView> DecodeRecord(std::string_view record);

// Adapts a stored point for filter evaluation. All arguments must outlive the result.
FilterInput FilterInputOf(const PointId& id, const RecordView& record, const Schema& schema);

// Hashes the first names (Schema::FirstNameOf) and the values of the vectors, in any order.
uint64_t HashVectors(const Schema& schema, std::span<const NamedVector> vectors);
// Sets the header's `vectors_hash` and `vector_bytes`.
void DescribeVectors(const Schema& schema, std::span<const NamedVector> vectors,
                     RecordHeader* header);

std::string VectorKey(size_t field_number, std::string_view point_key);

// Returns the stored form of a vector, which points into `vector` or `scratch`. For a sparse
// vector, that is its indices followed by its values. For any other, it is one byte with the
// narrowest Datatype that loses nothing (index/common/components.h), followed by the components in
// that type. If the vector has a text hash, that follows, and the first byte has its top bit set.
std::string_view EncodeVector(const VectorConfig& config, const NamedVector& vector,
                              std::string* scratch);
// Returns CORRUPTION if `bytes` does not match `config`.
StatusOr<NamedVector> DecodeVector(const VectorConfig& config, std::string_view bytes);
// Decodes a vector that is not sparse. Returns false unless `bytes` has values.size() components.
bool DecodeValues(std::string_view bytes, std::span<float> values);

}  // namespace vectron::shard
