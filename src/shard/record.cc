#include "shard/record.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <bit>
#include <cstring>

#include "shard/state_hash.h"

namespace vectron::shard {
namespace {

static_assert(std::endian::native == std::endian::little,
              "records are stored in native byte order");

template <typename T>
std::string_view BytesOf(const std::vector<T>& numbers) {
  return {reinterpret_cast<const char*>(numbers.data()), numbers.size() * sizeof(T)};
}

// The size of `bytes` must be a multiple of sizeof(T).
template <typename T>
void ReadNumbers(std::string_view bytes, std::vector<T>* numbers) {
  numbers->resize(bytes.size() / sizeof(T));
  if (!bytes.empty()) std::memcpy(numbers->data(), bytes.data(), bytes.size());
}

}  // namespace

PointHash HashPoint(std::string_view key, std::string_view record) {
  // Use the key's hash as the seed. Hashing the concatenation of key and record would be ambiguous,
  // because different pairs can concatenate to the same bytes.
  const XXH128_hash_t hash =
      XXH3_128bits_withSeed(record.data(), record.size(), XXH3_64bits(key.data(), key.size()));
  return {hash.low64, hash.high64};
}

void StateHash::Add(const PointHash& point) {
  low += point.low;
  high += point.high;
  ++point_count;
}

void StateHash::Remove(const PointHash& point) {
  low -= point.low;
  high -= point.high;
  --point_count;
}

EncodedRecordHeader EncodeRecordHeader(const RecordHeader& header) {
  EncodedRecordHeader encoded;
  std::memcpy(encoded.data(), &header.version, 8);
  std::memcpy(encoded.data() + 8, &header.vectors_hash, 8);
  std::memcpy(encoded.data() + 16, &header.vector_mask, 2);
  return encoded;
}

StatusOr<RecordView> DecodeRecord(std::string_view record) {
  if (record.size() < kRecordHeaderBytes) return Corruption("a stored point is malformed");
  RecordView view;
  std::memcpy(&view.header.version, record.data(), 8);
  std::memcpy(&view.header.vectors_hash, record.data() + 8, 8);
  std::memcpy(&view.header.vector_mask, record.data() + 16, 2);
  view.payload = record.substr(kRecordHeaderBytes);
  return view;
}

uint64_t HashVector(std::string_view name, std::string_view bytes) {
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), XXH3_64bits(name.data(), name.size()));
}

uint64_t HashVectors(std::span<const NamedVector> vectors) {
  uint64_t hash = 0;
  std::string scratch;
  for (const NamedVector& vector : vectors) {
    hash += HashVector(vector.name, VectorBytes(vector, &scratch));
  }
  return hash;
}

std::string VectorKey(size_t field_number, std::string_view point_key) {
  std::string key;
  key.reserve(1 + point_key.size());
  key.push_back(static_cast<char>(field_number));
  key.append(point_key);
  return key;
}

std::string_view VectorBytes(const NamedVector& vector, std::string* scratch) {
  const std::string_view values = BytesOf(vector.values);
  if (vector.indices.empty()) return values;
  scratch->assign(BytesOf(vector.indices));
  scratch->append(values);
  return *scratch;
}

StatusOr<NamedVector> DecodeVector(const VectorConfig& config, std::string_view bytes) {
  NamedVector vector{config.name, {}};
  if (config.is_multi()) {
    const size_t bytes_per_vector = config.dimension * sizeof(float);
    if (bytes.empty() || bytes.size() % bytes_per_vector != 0) {
      return Corruption(
          fmt::format("stored multi-vector has an invalid size of {} bytes", bytes.size()));
    }
    ReadNumbers(bytes, &vector.values);
    vector.vector_count = static_cast<uint32_t>(bytes.size() / bytes_per_vector);
    return vector;
  }
  if (!config.is_sparse()) {
    if (bytes.size() != config.dimension * sizeof(float)) {
      return Corruption(fmt::format("a stored vector has {} bytes, not {}", bytes.size(),
                                    config.dimension * sizeof(float)));
    }
    ReadNumbers(bytes, &vector.values);
    return vector;
  }
  constexpr size_t kBytesPerElement = sizeof(uint32_t) + sizeof(float);
  if (bytes.size() % kBytesPerElement != 0) {
    return Corruption(
        fmt::format("stored sparse vector has an invalid size of {} bytes", bytes.size()));
  }
  const size_t indices_bytes = bytes.size() / kBytesPerElement * sizeof(uint32_t);
  ReadNumbers(bytes.substr(0, indices_bytes), &vector.indices);
  ReadNumbers(bytes.substr(indices_bytes), &vector.values);
  return vector;
}

}  // namespace vectron::shard
