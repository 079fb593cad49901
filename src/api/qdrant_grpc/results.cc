#include "api/qdrant_grpc/results.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <variant>

#include "base/budget.h"

namespace vectron::api::qdrant_grpc {
namespace {

// Leaves the deprecated fields `data`, `indices` and `vectors_count` empty, as Qdrant does.
void FillVector(const NamedVector& vector, pb::VectorOutput* out) {
  const float* const begin = vector.values.data();
  const float* const end = begin + vector.values.size();
  if (vector.vector_count > 0) {
    const size_t size = vector.values.size() / vector.vector_count;
    for (const float* at = begin; at != end; at += size) {
      out->mutable_multi_dense()->add_vectors()->mutable_data()->Add(at, at + size);
    }
  } else if (vector.indices.empty() && begin != end) {
    out->mutable_dense()->mutable_data()->Add(begin, end);
  } else {
    // An empty vector must be sparse, because dense vectors have a non-zero dimension.
    out->mutable_sparse()->mutable_values()->Add(begin, end);
    out->mutable_sparse()->mutable_indices()->Add(vector.indices.begin(), vector.indices.end());
  }
}

void FillVectors(const std::vector<NamedVector>& vectors, const rest::VectorSelector& selector,
                 pb::VectorsOutput* out) {
  if (vectors.size() == 1 && vectors[0].name.empty()) {
    return FillVector(vectors[0], out->mutable_vector());
  }
  auto& named = *out->mutable_vectors()->mutable_vectors();
  for (const NamedVector& vector : vectors) {
    if (selector.Includes(vector.name)) FillVector(vector, &named[vector.name]);
  }
}

void FillOrderValue(const OrderValue& value, pb::OrderValue* out) {
  if (const auto* integer = std::get_if<int64_t>(&value)) return out->set_int_(*integer);
  out->set_float_(std::visit([](auto number) { return static_cast<double>(number); }, value));
}

// Converts records to protobuf messages, applying one query's payload and vector selectors. The
// constructor's arguments must outlive this object.
class RecordConverter {
 public:
  RecordConverter(const rest::PayloadSelector& payload, const rest::VectorSelector& vectors,
                  const gateway::ResultMemory& memory)
      : payload_(payload), vectors_(vectors), memory_(memory) {}

  // `Message` is pb::RetrievedPoint or pb::ScoredPoint.
  template <typename Message>
  Status Fill(const Record& record, Message* out) const {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(MemoryBytes(record) * work::kParsedByte));
    FillPointId(record.id, out->mutable_id());
    if (record.id.has_tenant())
      FillShardKey(record.id.tenant(), record.has_string_key, out->mutable_shard_key());
    if (vectors_.enabled) {
      VECTRON_RETURN_IF_ERROR(ChargeMultivectors(record));
      FillVectors(record.vectors, vectors_, out->mutable_vectors());
    }
    if (record.order_value) FillOrderValue(*record.order_value, out->mutable_order_value());
    if (!payload_.enabled() || record.payload.empty()) return OkStatus();
    return FillPayload(record.payload, out->mutable_payload());
  }

  Status FillAll(const std::vector<ScoredRecord>& hits, Repeated<pb::ScoredPoint>* out) const {
    for (const ScoredRecord& hit : hits) {
      pb::ScoredPoint* const point = out->Add();
      point->set_score(hit.score);
      point->set_version(hit.record.version);
      VECTRON_RETURN_IF_ERROR(Fill(hit.record, point));
    }
    return OkStatus();
  }

 private:
  // Adds the per-message overhead of multivectors to the request's memory usage. Each vector of a
  // multivector becomes a protobuf message, which can take far more memory than the floats in it.
  Status ChargeMultivectors(const Record& record) const {
    constexpr size_t kMessageBytes = 80;
    size_t count = 0;
    for (const NamedVector& vector : record.vectors) count += vector.vector_count;
    return memory_ == nullptr || count == 0 ? OkStatus() : memory_->Add(count * kMessageBytes);
  }

  Status FillPayload(const std::string& payload, ValueMap* out) const {
    // Estimated memory per pb::Value. The size of the JSON text would be a poor estimate, because a
    // value can take as little as two bytes there.
    constexpr size_t kValueBytes = 64;
    VECTRON_ASSIGN_OR_RETURN(const std::string selected, rest::SelectPayload(payload, payload_));
    VECTRON_ASSIGN_OR_RETURN(const size_t value_count, ParseValueMap(selected, out));
    return memory_ == nullptr ? OkStatus() : memory_->Add(value_count * kValueBytes);
  }

  const rest::PayloadSelector& payload_;
  const rest::VectorSelector& vectors_;
  const gateway::ResultMemory& memory_;
};

// `Message` is pb::ScoredPoint or pb::PrefetchResult.
template <typename Message>
void FillPrefetchResults(const gateway::PrefetchResult& node, Message* out) {
  for (const gateway::PrefetchResult& prefetch : node.inner) {
    pb::PrefetchResult* const message = out->add_prefetch();
    if (prefetch.score.has_value()) {
      message->set_score(*prefetch.score);
    } else if (prefetch.is_found) {
      message->mutable_unscored();
    }
    FillPrefetchResults(prefetch, message);
  }
}

// A group id is always a string or an integer.
void FillGroupId(const AggregationValue& value, pb::GroupId* out) {
  if (const auto* text = std::get_if<std::string>(&value)) {
    out->set_string_value(*text);
  } else if (const auto* unsigned_integer = std::get_if<uint64_t>(&value)) {
    out->set_unsigned_value(*unsigned_integer);
  } else if (const auto* integer = std::get_if<int64_t>(&value)) {
    *integer < 0 ? out->set_integer_value(*integer) : out->set_unsigned_value(*integer);
  }
}

void FillFacetValue(const AggregationValue& value, pb::FacetValue* out) {
  if (const auto* text = std::get_if<std::string>(&value)) {
    out->set_string_value(*text);
  } else if (const auto* integer = std::get_if<int64_t>(&value)) {
    out->set_integer_value(*integer);
  } else if (const auto* boolean = std::get_if<bool>(&value)) {
    out->set_bool_value(*boolean);
  } else if (const auto* fraction = std::get_if<double>(&value)) {
    // The message has no field for a fraction, or for an integer above INT64_MAX.
    out->set_string_value(fmt::to_string(*fraction));
  } else {
    out->set_string_value(std::to_string(std::get<uint64_t>(value)));
  }
}

}  // namespace

void FillPointId(const PointId& id, pb::PointId* out) {
  id.is_number() ? out->set_num(id.number()) : out->set_uuid(std::string(id.text()));
}

void FillShardKey(std::string_view tenant, bool has_string_key, pb::ShardKey* out) {
  const std::optional<uint64_t> number = rest::TenantNumberOf(tenant);
  number.has_value() && !has_string_key ? out->set_number(*number)
                                        : out->set_keyword(std::string(tenant));
}

void FillUpdateResult(uint64_t operation_id, pb::UpdateResult* out) {
  out->set_operation_id(operation_id);
  out->set_status(pb::Completed);
}

Status FillRecords(const gateway::RecordsResult& result, const rest::PayloadSelector& payload,
                   const rest::VectorSelector& vectors, Repeated<pb::RetrievedPoint>* out) {
  const RecordConverter converter(payload, vectors, result.memory);
  for (const Record& record : result.records) {
    VECTRON_RETURN_IF_ERROR(converter.Fill(record, out->Add()));
  }
  return OkStatus();
}

Status FillHits(const gateway::SearchResult& result, size_t index, const rest::ParsedQuery& query,
                Repeated<pb::ScoredPoint>* out) {
  if (index >= result.results.size()) return OkStatus();
  VECTRON_RETURN_IF_ERROR(RecordConverter(query.payload, query.vectors, result.memory)
                              .FillAll(result.results[index], out));
  const auto reported = result.prefetch_results.find(index);
  if (reported == result.prefetch_results.end()) return OkStatus();
  auto point = out->begin();
  for (const gateway::PrefetchResult& root : reported->second) FillPrefetchResults(root, &*point++);
  return OkStatus();
}

void FillQueryError(const gateway::QueryError& error, pb::QueryBatchError* out) {
  out->set_code(absl::IsNotFound(error.status) ? pb::NotFound : pb::BadRequest);
  out->set_message(std::string(error.status.message()));
  if (!error.missing_point.has_value()) return;
  out->set_code(pb::PointNotFound);
  FillPointId(*error.missing_point, out->mutable_point_id());
}

Status FillGroups(const gateway::GroupsWithLookup& result, const rest::ParsedGroupQuery& request,
                  pb::GroupsResult* out) {
  const RecordConverter converter(request.payload, request.vectors, result.groups_result.memory);
  for (const gateway::GroupsResult::Group& group : result.groups_result.groups) {
    pb::PointGroup* const message = out->add_groups();
    FillGroupId(group.value, message->mutable_id());
    VECTRON_RETURN_IF_ERROR(converter.FillAll(group.hits, message->mutable_hits()));
    const Record* const found = result.LookupOf(static_cast<size_t>(out->groups_size()) - 1);
    if (found == nullptr) continue;
    const RecordConverter lookup(request.lookup->payload, request.lookup->vectors,
                                 result.lookup_result.memory);
    VECTRON_RETURN_IF_ERROR(lookup.Fill(*found, message->mutable_lookup()));
  }
  return OkStatus();
}

void FillFacets(const AggregationResult& result, pb::FacetResponse* out) {
  for (const auto& [value, count] : result.counts) {
    pb::FacetHit* const hit = out->add_hits();
    FillFacetValue(value, hit->mutable_value());
    hit->set_count(count);
  }
}

Status FillMatrix(const gateway::DistanceMatrixResult& matrix, pb::SearchMatrixPairs* out) {
  for (size_t row = 0; row < matrix.ids.size(); ++row) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(matrix.nearest[row].size() * work::kLookup));
    for (const ScoredRecord& hit : matrix.nearest[row]) {
      pb::SearchMatrixPair* const pair = out->add_pairs();
      FillPointId(matrix.ids[row], pair->mutable_a());
      FillPointId(hit.record.id, pair->mutable_b());
      pair->set_score(hit.score);
    }
  }
  return OkStatus();
}

Status FillMatrix(const gateway::DistanceMatrixResult& matrix, pb::SearchMatrixOffsets* out) {
  for (size_t row = 0; row < matrix.ids.size(); ++row) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(matrix.nearest[row].size() * work::kLookup));
    FillPointId(matrix.ids[row], out->add_ids());
    for (const ScoredRecord& hit : matrix.nearest[row]) {
      const auto column = std::lower_bound(matrix.ids.begin(), matrix.ids.end(), hit.record.id);
      out->add_offsets_row(row);
      out->add_offsets_col(column - matrix.ids.begin());
      out->add_scores(hit.score);
    }
  }
  return OkStatus();
}

}  // namespace vectron::api::qdrant_grpc
