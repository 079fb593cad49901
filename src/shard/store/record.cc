#include "shard/store/record.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <bit>
#include <cstring>

#include "index/common/components.h"
#include "model/data_ops.h"
#include "shard/store/state_hash.h"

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

// Returns the indices (if sparse) followed by the values as floats. The result points into `vector`
// or `scratch`.
std::string_view VectorBytes(const NamedVector& vector, std::string* scratch) {
  const std::string_view values = BytesOf(vector.values);
  if (vector.indices.empty()) return values;
  scratch->assign(BytesOf(vector.indices));
  scratch->append(values);
  return *scratch;
}

constexpr uint8_t kHasTextHashBit = 0x80;

// These take a stored vector that is neither sparse nor empty.
uint8_t TypeByteOf(std::string_view bytes) {
  return static_cast<uint8_t>(static_cast<uint8_t>(bytes.front()) & ~kHasTextHashBit);
}
bool HasTextHash(std::string_view bytes) {
  return (static_cast<uint8_t>(bytes.front()) & kHasTextHashBit) != 0;
}

// Returns the number of components in a stored vector that is not sparse, or 0 if it is malformed.
size_t ComponentCount(std::string_view bytes) {
  if (bytes.empty() || !index::IsDatatype(TypeByteOf(bytes))) return 0;
  const size_t component_bytes = index::ComponentBytes(static_cast<Datatype>(TypeByteOf(bytes)));
  const size_t other_bytes = 1 + (HasTextHash(bytes) ? sizeof(uint64_t) : 0);
  const size_t size = bytes.size() - std::min(bytes.size(), other_bytes);
  return size % component_bytes == 0 ? size / component_bytes : 0;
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
  std::memcpy(encoded.data() + 18, &header.vector_bytes, 4);
  std::memcpy(encoded.data() + 22, &header.written_at_s, 4);
  return encoded;
}

StatusOr<RecordView> DecodeRecord(std::string_view record) {
  if (record.size() < kRecordHeaderBytes) return Corruption("a stored point is malformed");
  RecordView view;
  std::memcpy(&view.header.version, record.data(), 8);
  std::memcpy(&view.header.vectors_hash, record.data() + 8, 8);
  std::memcpy(&view.header.vector_mask, record.data() + 16, 2);
  std::memcpy(&view.header.vector_bytes, record.data() + 18, 4);
  std::memcpy(&view.header.written_at_s, record.data() + 22, 4);
  view.payload = record.substr(kRecordHeaderBytes);
  return view;
}

FilterInput FilterInputOf(const PointId& id, const RecordView& record, const Schema& schema) {
  FilterInput input{&id, record.payload, {}};
  const RecordHeader live = LiveHeader(record.header, schema);
  for (size_t field_number = 0; field_number < schema.size(); ++field_number) {
    if (live.Has(field_number)) input.vector_names.push_back(schema.vector(field_number).name);
  }
  return input;
}

uint64_t HashVectors(const Schema& schema, std::span<const NamedVector> vectors) {
  uint64_t hash = 0;
  std::string scratch;
  for (const NamedVector& vector : vectors) {
    const std::string_view bytes = VectorBytes(vector, &scratch);
    const std::string_view name = schema.FirstNameOf(vector.name);
    hash += XXH3_64bits_withSeed(bytes.data(), bytes.size(), XXH3_64bits(name.data(), name.size()));
  }
  return hash;
}

void DescribeVectors(const Schema& schema, std::span<const NamedVector> vectors,
                     RecordHeader* header) {
  header->vectors_hash = HashVectors(schema, vectors);
  header->vector_bytes = 0;
  for (const NamedVector& vector : vectors)
    header->vector_bytes += static_cast<uint32_t>(ContentBytes(vector));
}

std::string VectorKey(size_t field_number, std::string_view point_key) {
  std::string key;
  key.reserve(1 + point_key.size());
  key.push_back(static_cast<char>(field_number));
  key.append(point_key);
  return key;
}

std::string_view EncodeVector(const VectorConfig& config, const NamedVector& vector,
                              std::string* scratch) {
  if (config.is_sparse()) return VectorBytes(vector, scratch);
  const Datatype type = index::NarrowestType(vector.values, config.datatype);
  scratch->resize(1 + vector.values.size() * index::ComponentBytes(type));
  scratch->front() = static_cast<char>(type);
  index::EncodeComponents(type, vector.values, scratch->data() + 1);
  if (vector.text_hash != 0) {
    scratch->front() = static_cast<char>(static_cast<uint8_t>(type) | kHasTextHashBit);
    scratch->append(reinterpret_cast<const char*>(&vector.text_hash), sizeof(uint64_t));
  }
  return *scratch;
}

bool DecodeValues(std::string_view bytes, std::span<float> values) {
  if (values.empty() || ComponentCount(bytes) != values.size()) return false;
  index::DecodeComponents(static_cast<Datatype>(TypeByteOf(bytes)), bytes.data() + 1, values);
  return true;
}

StatusOr<NamedVector> DecodeVector(const VectorConfig& config, std::string_view bytes) {
  NamedVector vector{config.name, {}};
  if (!config.is_sparse()) {
    if (config.is_multi()) {
      vector.vector_count = static_cast<uint32_t>(ComponentCount(bytes) / config.dimension);
    }
    vector.values.resize(size_t{config.dimension} * (config.is_multi() ? vector.vector_count : 1));
    if (DecodeValues(bytes, vector.values)) {
      if (HasTextHash(bytes))
        std::memcpy(&vector.text_hash, &bytes[bytes.size() - sizeof(uint64_t)], sizeof(uint64_t));
      return vector;
    }
    return Corruption(fmt::format("a stored vector of {} bytes does not match the dimension {}",
                                  bytes.size(), config.dimension));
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
