#include "api/qdrant_grpc/fields.h"

#include <fmt/format.h>
#include <google/protobuf/util/time_util.h>

#include <algorithm>
#include <cmath>
#include <optional>
#include <utility>

#include "api/rest/qdrant_json/vector_json.h"
#include "gateway/decode_budget.h"
#include "gateway/fallback_resolver.h"
#include "gateway/tenancy.h"
#include "model/payload/datetime.h"

namespace vectron::api::qdrant_grpc {
namespace {

Status ConvertStartFrom(const pb::StartFrom& in, std::optional<OrderValue>* out) {
  switch (in.value_case()) {
    case pb::StartFrom::kInteger:
      *out = in.integer();
      break;
    case pb::StartFrom::kFloat:
      if (!std::isfinite(in.float_())) return InvalidArgument("start_from is not finite");
      *out = in.float_();
      break;
    case pb::StartFrom::kTimestamp:
    case pb::StartFrom::kDatetime: {
      const std::optional<int64_t> time = ParseTimeUs(
          in.has_datetime() ? in.datetime()
                            : google::protobuf::util::TimeUtil::ToString(in.timestamp()));
      if (!time.has_value()) return InvalidArgument("start_from is not a valid date");
      *out = *time;
      break;
    }
    case pb::StartFrom::VALUE_NOT_SET:
      break;
  }
  return OkStatus();
}

Status MultivectorDimensionError() {
  return InvalidArgument("all vectors of a multivector must have the same non-zero dimension");
}

StatusOr<NamedVector> ToMultivector(const pb::MultiDenseVector& in) {
  if (in.vectors().empty()) return InvalidArgument("a multivector has no vectors");
  NamedVector vector{.vector_count = static_cast<uint32_t>(in.vectors_size())};
  for (const pb::DenseVector& element : in.vectors()) {
    if (element.data().empty() || element.data_size() != in.vectors(0).data_size()) {
      return MultivectorDimensionError();
    }
    vector.values.insert(vector.values.end(), element.data().begin(), element.data().end());
  }
  return vector;
}

StatusOr<NamedVector> ConvertDocument(const pb::Document& document, TextRole role) {
  VECTRON_ASSIGN_OR_RETURN(const std::string options, ToJsonObject(document.options()));
  return gateway::RunDecoder(
      [&] { return rest::DecodeDocument({document.text(), document.model()}, options, role); });
}

// Converts the vector variants (dense, sparse, multivector, document) that pb::Vector and
// pb::VectorInput have in common.
template <typename Message>
StatusOr<NamedVector> ToTypedVector(const Message& in, TextRole role) {
  if (in.has_dense()) return ToVector(in.dense().data(), nullptr);
  if (in.has_sparse()) return ToVector(in.sparse().values(), &in.sparse().indices());
  if (in.has_multi_dense()) return ToMultivector(in.multi_dense());
  if (in.has_document()) return ConvertDocument(in.document(), role);
  if (in.has_image() || in.has_object())
    return MakeError(Reason::kUnsupported, rest::kOnlyTextEmbeddingMessage);
  return InvalidArgument("a vector is missing");
}

}  // namespace

StatusOr<PointId> ToPointId(const pb::PointId& id) {
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(PointId)));
  if (id.has_num()) return PointId(id.num());
  return rest::ParseStringId(id.uuid());
}

StatusOr<std::vector<PointId>> ToPointIds(const Repeated<pb::PointId>& ids) {
  std::vector<PointId> out;
  for (const pb::PointId& id : ids) {
    VECTRON_ASSIGN_OR_RETURN(out.emplace_back(), ToPointId(id));
  }
  return out;
}

StatusOr<std::string> ToTenant(const pb::ShardKey& key) {
  if (key.has_number()) return std::to_string(key.number());
  VECTRON_RETURN_IF_ERROR(ValidateTenant(key.keyword()));
  return key.keyword();
}

StatusOr<Tenants> ToTenants(const pb::ShardKeySelector& selector) {
  if (selector.shard_keys().empty()) return InvalidArgument("expected at least one shard key");
  Tenants tenants;
  for (const pb::ShardKey& key : selector.shard_keys()) {
    VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(std::string)));
    VECTRON_ASSIGN_OR_RETURN(tenants.emplace_back(), ToTenant(key));
  }
  VECTRON_RETURN_IF_ERROR(gateway::NormalizeTenants(&tenants));
  if (!selector.has_fallback()) return tenants;
  if (tenants.size() > 1) return InvalidArgument("a fallback is for exactly one shard key");
  VECTRON_ASSIGN_OR_RETURN(const std::string fallback, ToTenant(selector.fallback()));
  return gateway::TenantWithFallback(tenants.front(), fallback);
}

Status ConvertToUint32(std::string_view name, uint64_t value, uint32_t min_value, uint32_t* out) {
  if (value < min_value) {
    return InvalidArgument(
        fmt::format("{} is {}, but must be at least {}", name, value, min_value));
  }
  *out = static_cast<uint32_t>(std::min<uint64_t>(value, UINT32_MAX));
  return OkStatus();
}

StatusOr<PayloadPath> ToPath(std::string_view name, const std::string& text) {
  if (text.empty()) return InvalidArgument(fmt::format("'{}' is missing", name));
  StatusOr<PayloadPath> path = rest::PayloadPathFromText(text);
  if (!path.ok()) return Annotate(path.status(), name);
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedPath(*path));
  return path;
}

StatusOr<std::vector<PayloadPath>> ToPaths(const Repeated<std::string>& texts) {
  std::vector<PayloadPath> paths;
  for (const std::string& text : texts) {
    VECTRON_ASSIGN_OR_RETURN(paths.emplace_back(), rest::PayloadPathFromText(text));
    VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedPath(paths.back()));
  }
  return paths;
}

StatusOr<OrderBy> ToOrderBy(const pb::OrderBy& order) {
  if (!pb::Direction_IsValid(order.direction())) return InvalidArgument("unknown direction");
  OrderBy out{.is_descending = order.direction() == pb::Desc};
  VECTRON_ASSIGN_OR_RETURN(out.path, ToPath("order_by.key", order.key()));
  VECTRON_RETURN_IF_ERROR(ConvertStartFrom(order.start_from(), &out.start_from));
  return out;
}

Status ConvertSelector(const pb::WithPayloadSelector& in, rest::PayloadSelector* out) {
  using Mode = rest::PayloadSelector::Mode;
  if (in.has_enable()) out->mode = in.enable() ? Mode::kAll : Mode::kNone;
  if (!in.has_include() && !in.has_exclude()) return OkStatus();
  out->mode = in.has_include() ? Mode::kInclude : Mode::kExclude;
  VECTRON_ASSIGN_OR_RETURN(
      out->paths, ToPaths(in.has_include() ? in.include().fields() : in.exclude().fields()));
  return rest::CheckSelectorPathCount(*out);
}

Status ConvertSelector(const pb::WithVectorsSelector& in, rest::VectorSelector* out) {
  if (in.has_enable()) out->enabled = in.enable();
  for (const std::string& name : in.include().names()) {
    if (!out->Add(name)) return InvalidArgument("with_vectors has too many vector names");
  }
  return OkStatus();
}

StatusOr<NamedVector> ToVector(const pb::Vector& vector, TextRole role) {
  if (vector.vector_case() != pb::Vector::VECTOR_NOT_SET) return ToTypedVector(vector, role);
  VECTRON_ASSIGN_OR_RETURN(
      NamedVector flat,
      ToVector(vector.data(), vector.has_indices() ? &vector.indices().data() : nullptr));
  if (vector.has_indices() || !vector.has_vectors_count()) return flat;
  flat.vector_count = vector.vectors_count();
  if (flat.vector_count == 0 || flat.values.empty() ||
      flat.values.size() % flat.vector_count != 0) {
    return MultivectorDimensionError();
  }
  return flat;
}

StatusOr<NamedVector> ToVector(const pb::VectorInput& input) {
  return ToTypedVector(input, TextRole::kQuery);
}

StatusOr<NamedVector> ToVector(const google::protobuf::RepeatedField<float>& values,
                               const google::protobuf::RepeatedField<uint32_t>* indices) {
  NamedVector vector;
  vector.values.assign(values.data(), values.data() + values.size());
  if (indices == nullptr) return vector;
  if (indices->size() != values.size()) {
    return InvalidArgument(fmt::format("a sparse vector has {} indices and {} values",
                                       indices->size(), values.size()));
  }
  vector.indices.assign(indices->begin(), indices->end());
  // Reject non-finite values before sorting, because NaN would break the sort's comparisons.
  if (!std::all_of(values.begin(), values.end(), [](float x) { return std::isfinite(x); })) {
    return InvalidArgument("a sparse vector has a value that is not finite");
  }
  rest::SortByIndex(&vector.values, &vector.indices);
  if (std::adjacent_find(vector.indices.begin(), vector.indices.end()) != vector.indices.end()) {
    return InvalidArgument("the indices of a sparse vector must be unique");
  }
  return vector;
}

}  // namespace vectron::api::qdrant_grpc
