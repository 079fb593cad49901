#include "api/grpc/search_response.h"

#include <google/protobuf/io/coded_stream.h>

#include <bit>
#include <cstring>
#include <string_view>

#include "base/check.h"
#include "vectron/v1/vectron.pb.h"

// The response is written back to front, so each message's length is known by the time its length
// prefix is written. As usual in proto3, fields with default values are omitted unless they are in
// a oneof.

namespace vectron::api {
namespace {

namespace v1 = ::vectron::v1;
using google::protobuf::io::CodedOutputStream;

enum WireType : uint32_t { kVarint = 0, kLengthDelimited = 2, kFixed32 = 5 };

template <int kField, WireType kType>
constexpr uint8_t Tag() {
  static_assert(kField > 0 && kField < 16, "the tag must fit into one byte");
  return static_cast<uint8_t>(kField << 3 | kType);
}

// Returns an upper bound on the encoded size.
size_t BytesMax(const gateway::SearchReport& report) {
  constexpr size_t kVarintMax = 1 + 10;  // Includes the tag.
  size_t bytes = (report.missing_shards.size() + 2 * report.token.seen.size()) * kVarintMax;
  bytes += (report.token.seen.size() + report.results.size() + 2) * kVarintMax;
  for (const auto& hits : report.results) {
    for (const ScoredRecord& hit : hits) {
      bytes += ContentBytes(hit.record) + 6 * kVarintMax;
      if (!hit.record.id.is_number()) bytes += hit.record.id.text().size();
      for (const NamedVector& vector : hit.record.vectors) {
        // An index takes up to 5 bytes, of which ContentBytes counts 4.
        bytes += vector.name.size() + vector.indices.size() + 5 * kVarintMax;
      }
    }
  }
  return bytes;
}

// Writes toward lower addresses. The caller must provide a large enough buffer.
class BackwardWriter {
 public:
  explicit BackwardWriter(uint8_t* end) : at_(end) {}

  void Put(const gateway::SearchReport& report) {
    using M = v1::SearchResponse;
    Message<M::kTokenFieldNumber>([&] { PutShards(report.token); });
    if (!report.missing_shards.empty()) {
      Message<M::kMissingShardsFieldNumber>([&] {
        for (auto shard = report.missing_shards.rbegin(); shard != report.missing_shards.rend();
             ++shard) {
          Varint(shard->value());
        }
      });
    }
    for (auto hits = report.results.rbegin(); hits != report.results.rend(); ++hits) {
      Message<M::kResultsFieldNumber>([&] {
        for (auto hit = hits->rbegin(); hit != hits->rend(); ++hit) {
          Message<M::Result::kPointsFieldNumber>([&] { PutHit(*hit); });
        }
      });
    }
  }

  // Returns the start of the encoded data.
  const uint8_t* at() const { return at_; }

 private:
  void PutShards(const SessionToken& token) {
    using M = v1::SessionToken;
    for (auto seen = token.seen.rbegin(); seen != token.seen.rend(); ++seen) {
      Message<M::kShardsFieldNumber>([&] {
        OptionalVarint<M::Shard::kLogIndexFieldNumber>(seen->second.value());
        OptionalVarint<M::Shard::kShardIdFieldNumber>(seen->first.value());
      });
    }
  }

  void PutHit(const ScoredRecord& hit) {
    using M = v1::ScoredRecord;
    const Record& record = hit.record;
    if (const auto bits = std::bit_cast<uint32_t>(hit.score); bits != 0) {
      at_ -= sizeof(bits);
      CodedOutputStream::WriteLittleEndian32ToArray(bits, at_);
      Byte(Tag<M::kScoreFieldNumber, kFixed32>());
    }
    OptionalVarint<M::kVersionFieldNumber>(record.version);
    OptionalBytes<M::kPayloadFieldNumber>(record.payload);
    // The default vector has its own field. Named vectors keep their order in the record.
    for (auto vector = record.vectors.rbegin(); vector != record.vectors.rend(); ++vector) {
      if (vector->name.empty()) {
        OptionalFloats<M::kVectorFieldNumber>(vector->values);
      } else {
        Message<M::kVectorsFieldNumber>([&] {
          OptionalVarint<v1::NamedVector::kVectorCountFieldNumber>(vector->vector_count);
          if (!vector->indices.empty()) {
            Message<v1::NamedVector::kIndicesFieldNumber>([&] {
              for (auto i = vector->indices.rbegin(); i != vector->indices.rend(); ++i) Varint(*i);
            });
          }
          OptionalFloats<v1::NamedVector::kValuesFieldNumber>(vector->values);
          OptionalBytes<v1::NamedVector::kNameFieldNumber>(vector->name);
        });
      }
    }
    Message<M::kIdFieldNumber>([&] { PutId(record.id); });
  }

  void PutId(const PointId& id) {
    if (id.is_number()) {
      Varint(id.number());
      Byte(Tag<v1::PointId::kNumberFieldNumber, kVarint>());
    } else {
      Bytes<v1::PointId::kTextFieldNumber>(id.text().data(), id.text().size());
    }
  }

  // Writes a length-delimited field whose content is written by `put`.
  template <int kField, typename Put>
  void Message(Put&& put) {
    const uint8_t* const end = at_;
    put();
    Prefix<kField>(static_cast<size_t>(end - at_));
  }

  // Writes the tag and length prefix for the last `bytes` bytes written.
  template <int kField>
  void Prefix(size_t bytes) {
    Varint(bytes);
    Byte(Tag<kField, kLengthDelimited>());
  }
  void Byte(uint8_t byte) { *--at_ = byte; }
  void Varint(uint64_t value) {
    if (value < 0x80) return Byte(static_cast<uint8_t>(value));
    at_ -= CodedOutputStream::VarintSize64(value);
    CodedOutputStream::WriteVarint64ToArray(value, at_);
  }

  template <int kField>
  void Bytes(const void* data, size_t bytes) {
    at_ -= bytes;
    std::memcpy(at_, data, bytes);
    Prefix<kField>(bytes);
  }
  template <int kField>
  void OptionalVarint(uint64_t value) {
    if (value == 0) return;
    Varint(value);
    Byte(Tag<kField, kVarint>());
  }
  template <int kField>
  void OptionalBytes(std::string_view bytes) {
    if (!bytes.empty()) Bytes<kField>(bytes.data(), bytes.size());
  }
  template <int kField>
  void OptionalFloats(const std::vector<float>& values) {
    static_assert(std::endian::native == std::endian::little,
                  "floats are copied in native byte order");
    if (!values.empty()) Bytes<kField>(values.data(), values.size() * sizeof(float));
  }

  uint8_t* at_;
};

}  // namespace

std::string EncodeSearchResponse(const gateway::SearchReport& report) {
  std::string buffer(BytesMax(report), '\0');
  auto* const begin = reinterpret_cast<uint8_t*>(buffer.data());
  BackwardWriter writer(begin + buffer.size());
  writer.Put(report);
  VECTRON_CHECK(writer.at() >= begin);
  buffer.erase(0, static_cast<size_t>(writer.at() - begin));
  return buffer;
}

}  // namespace vectron::api
