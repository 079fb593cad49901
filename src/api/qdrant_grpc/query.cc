#include "api/qdrant_grpc/query.h"

#include <fmt/format.h>

#include <cmath>
#include <utility>
#include <vector>

#include "api/qdrant_grpc/filter.h"
#include "api/qdrant_grpc/formula.h"
#include "api/rest/qdrant_json/query_vector.h"
#include "api/rest/qdrant_json/vector_json.h"
#include "gateway/decode_budget.h"

namespace vectron::api::qdrant_grpc {
namespace {

using gateway::QueryTree;
using gateway::VectorInput;

// Vector inputs -------------------------------------------------------------------------------

Status SetInput(StatusOr<NamedVector> vector, VectorInput* out) {
  VECTRON_RETURN_IF_ERROR(vector.status());
  *out = rest::ToVectorInput(*std::move(vector));
  return gateway::ChargeDecodedBytes(sizeof(*out));
}

Status ConvertInput(const pb::PointId& in, VectorInput* out) {
  StatusOr<PointId> id = ToPointId(in);
  if (!id.ok()) return in.has_uuid() ? rest::ExplainStringQuery(id.status()) : id.status();
  *out = *std::move(id);
  return gateway::ChargeDecodedBytes(sizeof(*out));
}
Status ConvertInput(const pb::Vector& in, VectorInput* out) {
  return SetInput(ToVector(in, TextRole::kQuery), out);
}
Status ConvertInput(const pb::VectorInput& in, VectorInput* out) {
  return in.has_id() ? ConvertInput(in.id(), out) : SetInput(ToVector(in), out);
}
Status ConvertInput(const pb::VectorExample& in, VectorInput* out) {
  return in.has_vector() ? ConvertInput(in.vector(), out) : ConvertInput(in.id(), out);
}

template <typename Message>
Status AddInputs(const Repeated<Message>& in, std::vector<VectorInput>* out) {
  for (const Message& element : in)
    VECTRON_RETURN_IF_ERROR(ConvertInput(element, &out->emplace_back()));
  return OkStatus();
}

template <typename Message>
Status ConvertPairs(const Repeated<Message>& in, std::vector<gateway::ContextPair>* out) {
  for (const Message& element : in) {
    gateway::ContextPair& pair = out->emplace_back();
    VECTRON_RETURN_IF_ERROR(ConvertInput(element.positive(), &pair.positive));
    VECTRON_RETURN_IF_ERROR(ConvertInput(element.negative(), &pair.negative));
  }
  return OkStatus();
}

// Query kinds ---------------------------------------------------------------------------------

// Rejects NaN and infinity. The code that runs queries does not check for these values, because it
// was written for the REST API, where JSON cannot represent them.
Status ConvertFiniteFloat(std::string_view name, float in, float* out) {
  *out = in;
  return std::isfinite(in) ? OkStatus() : InvalidArgument(fmt::format("{} is not finite", name));
}

template <typename Message>
Status ConvertRecommend(const Message& in, gateway::RecommendQuery* out) {
  using Strategy = gateway::RecommendQuery::Strategy;
  // Indexed by pb::RecommendStrategy.
  constexpr Strategy kStrategies[] = {Strategy::kAverageVector, Strategy::kBestScore,
                                      Strategy::kSumScores};
  static_assert(std::size(kStrategies) == pb::RecommendStrategy_ARRAYSIZE);
  if (!pb::RecommendStrategy_IsValid(in.strategy())) return InvalidArgument("unknown strategy");
  out->strategy = kStrategies[in.strategy()];
  VECTRON_RETURN_IF_ERROR(AddInputs(in.positive(), &out->positives));
  VECTRON_RETURN_IF_ERROR(AddInputs(in.negative(), &out->negatives));
  if constexpr (requires { in.positive_vectors(); }) {
    VECTRON_RETURN_IF_ERROR(AddInputs(in.positive_vectors(), &out->positives));
    VECTRON_RETURN_IF_ERROR(AddInputs(in.negative_vectors(), &out->negatives));
  }
  if (!out->positives.empty() || !out->negatives.empty()) return OkStatus();
  return InvalidArgument("expected at least one positive or negative example");
}

Status ConvertNearestWithMmr(const pb::NearestInputWithMmr& in, gateway::NearestQuery* out) {
  gateway::Mmr& mmr = out->mmr.emplace();
  mmr.candidate_count = in.mmr().candidates_limit();
  if (in.mmr().has_diversity()) {
    VECTRON_RETURN_IF_ERROR(ConvertFiniteFloat("diversity", in.mmr().diversity(), &mmr.diversity));
  }
  return ConvertInput(in.nearest(), &out->vector);
}

Status ConvertFeedback(const pb::RelevanceFeedbackInput& in, gateway::FeedbackQuery* out) {
  if (in.feedback().empty()) return InvalidArgument("'feedback' is empty");
  for (const pb::FeedbackItem& item : in.feedback()) {
    gateway::FeedbackQuery::Example& example = out->examples.emplace_back();
    VECTRON_RETURN_IF_ERROR(ConvertInput(item.example(), &example.vector));
    VECTRON_RETURN_IF_ERROR(ConvertFiniteFloat("a feedback score", item.score(), &example.score));
  }
  if (in.strategy().has_naive()) {
    const pb::NaiveFeedbackStrategy& naive = in.strategy().naive();
    VECTRON_RETURN_IF_ERROR(ConvertFiniteFloat("naive.a", naive.a(), &out->target_weight));
    VECTRON_RETURN_IF_ERROR(ConvertFiniteFloat("naive.b", naive.b(), &out->exponent));
    VECTRON_RETURN_IF_ERROR(ConvertFiniteFloat("naive.c", naive.c(), &out->pair_weight));
    if (naive.b() < 0) return InvalidArgument("naive.b must not be negative");
  }
  return ConvertInput(in.target(), &out->target);
}

Status ConvertRrf(const pb::Rrf& in, gateway::FusionQuery* out) {
  out->weights.assign(in.weights().begin(), in.weights().end());
  return in.has_k() ? ConvertToUint32("rrf.k", in.k(), 1, &out->rrf_k) : OkStatus();
}

Status ConvertQuery(const pb::Query& in, QueryTree* tree) {
  auto& query = tree->query;
  switch (in.variant_case()) {
    case pb::Query::kNearest:
      return ConvertInput(in.nearest(), &query.emplace<gateway::NearestQuery>().vector);
    case pb::Query::kNearestWithMmr:
      return ConvertNearestWithMmr(in.nearest_with_mmr(), &query.emplace<gateway::NearestQuery>());
    case pb::Query::kRecommend:
      return ConvertRecommend(in.recommend(), &query.emplace<gateway::RecommendQuery>());
    case pb::Query::kDiscover: {
      auto& discover = query.emplace<gateway::DiscoverQuery>();
      VECTRON_RETURN_IF_ERROR(ConvertInput(in.discover().target(), &discover.target));
      return ConvertPairs(in.discover().context().pairs(), &discover.pairs);
    }
    case pb::Query::kContext:
      return ConvertPairs(in.context().pairs(), &query.emplace<gateway::ContextQuery>().pairs);
    case pb::Query::kRelevanceFeedback:
      return ConvertFeedback(in.relevance_feedback(), &query.emplace<gateway::FeedbackQuery>());
    case pb::Query::kOrderBy: {
      VECTRON_ASSIGN_OR_RETURN(query, ToOrderBy(in.order_by()));
      return OkStatus();
    }
    case pb::Query::kFusion: {
      using Kind = gateway::FusionQuery::Kind;
      query = gateway::FusionQuery{.kind = in.fusion() == pb::DBSF ? Kind::kDbsf : Kind::kRrf};
      return pb::Fusion_IsValid(in.fusion()) ? OkStatus() : InvalidArgument("unknown fusion");
    }
    case pb::Query::kRrf:
      return ConvertRrf(in.rrf(), &query.emplace<gateway::FusionQuery>());
    case pb::Query::kDbsf:
      query =
          gateway::FusionQuery{.kind = gateway::FusionQuery::Kind::kDbsf,
                               .weights = {in.dbsf().weights().begin(), in.dbsf().weights().end()}};
      return OkStatus();
    case pb::Query::kFormula:
      return ConvertFormula(in.formula(), &query.emplace<gateway::FormulaQuery>());
    case pb::Query::kSample:
      query = gateway::SampleQuery{};
      return pb::Sample_IsValid(in.sample()) ? OkStatus() : InvalidArgument("unknown sample");
    case pb::Query::kText: {
      gateway::TextQuery text{.text = in.text().query()};
      if (in.text().bm25().has_k()) text.k = in.text().bm25().k();
      if (in.text().bm25().has_b()) text.b = in.text().bm25().b();
      query = std::move(text);
      return OkStatus();
    }
    case pb::Query::VARIANT_NOT_SET:
      break;
  }
  return InvalidArgument("the query is empty");
}

// Requests ------------------------------------------------------------------------------------

// `indexed_only` and `acorn` only tune Qdrant's engine and are ignored.
Status ConvertParams(const pb::SearchParams& in, QueryTree* tree) {
  if (in.has_hnsw_ef()) {
    uint32_t ef = 0;
    VECTRON_RETURN_IF_ERROR(ConvertToUint32("hnsw_ef", in.hnsw_ef(), 1, &ef));
    tree->params.set_ef(ef);
  }
  if (in.has_max_sparse_dims()) {
    VECTRON_RETURN_IF_ERROR(
        ConvertToUint32("max_sparse_dims", in.max_sparse_dims(), 1, &tree->sparse_values_max));
  }
  tree->params.set_exact(in.exact());
  const pb::QuantizationSearchParams& quantization = in.quantization();
  tree->params.set_ignore_quantization(quantization.ignore());
  tree->params.set_skip_rescoring(quantization.has_rescore() && !quantization.rescore());
  if (quantization.has_oversampling()) {
    if (!(quantization.oversampling() >= 1))
      return InvalidArgument("oversampling must be at least 1");
    tree->params.set_oversampling(static_cast<float>(quantization.oversampling()));
  }
  VECTRON_ASSIGN_OR_RETURN(tree->idf_corpus, ToFilter(in.idf().corpus()));
  return OkStatus();
}

Status ConvertLookup(const pb::LookupLocation& in, QueryTree* tree) {
  VECTRON_ASSIGN_OR_RETURN(Tenants tenants, TenantsIn(in));
  if (in.collection_name().empty()) return InvalidArgument("lookup_from has no collection_name");
  tree->lookup_from = {in.collection_name(), in.vector_name(), std::move(tenants)};
  rest::SetDefaultLookupVectorField(tree);
  return OkStatus();
}

// In the deprecated request messages, `limit` is required and has no has_limit() accessor, so it is
// treated as always set.
template <typename Message>
bool HasLimit(const Message& in) {
  if constexpr (requires { in.has_limit(); }) return in.has_limit();
  return true;
}

// Converts the fields that query messages have in common, skipping those that `Message` lacks.
template <typename Message>
Status ConvertCommonFields(const Message& in, QueryTree* tree) {
  VECTRON_ASSIGN_OR_RETURN(tree->tenants, TenantsIn(in));
  VECTRON_ASSIGN_OR_RETURN(tree->filter, ToFilter(in.filter()));
  VECTRON_RETURN_IF_ERROR(ConvertParams(in.params(), tree));
  tree->has_default_limit = !HasLimit(in);
  if (HasLimit(in)) VECTRON_RETURN_IF_ERROR(ConvertToUint32("limit", in.limit(), 1, &tree->limit));
  if constexpr (requires { in.offset(); }) {
    VECTRON_RETURN_IF_ERROR(ConvertToUint32("offset", in.offset(), 0, &tree->offset));
  }
  if constexpr (requires { in.score_threshold(); }) {
    float threshold = 0;
    VECTRON_RETURN_IF_ERROR(
        ConvertFiniteFloat("score_threshold", in.score_threshold(), &threshold));
    if (in.has_score_threshold()) tree->params.set_score_threshold(threshold);
  }
  if constexpr (requires { in.with_prefetch_scores(); }) {
    tree->reports_prefetch_results = in.with_prefetch_scores().enable();
  }
  if constexpr (requires { in.using_(); }) {
    tree->vector_name = in.using_();
    return in.has_lookup_from() ? ConvertLookup(in.lookup_from(), tree) : OkStatus();
  } else {
    tree->vector_name = in.vector_name();
    return OkStatus();
  }
}

// Converts the query of `in` and, recursively, its prefetches. `prefetch_count` is the running
// number of prefetches in the whole tree.
template <typename Message>
Status ConvertQueryAndPrefetches(const Message& in, size_t* prefetch_count, QueryTree* tree) {
  for (const pb::PrefetchQuery& message : in.prefetch()) {
    if (++*prefetch_count >= gateway::kQueryNodesMax) {
      return InvalidArgument(fmt::format("more than {} prefetches", gateway::kQueryNodesMax - 1));
    }
    VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(QueryTree)));
    QueryTree& prefetch = tree->prefetches.emplace_back();
    VECTRON_RETURN_IF_ERROR(ConvertCommonFields(message, &prefetch));
    VECTRON_RETURN_IF_ERROR(ConvertQueryAndPrefetches(message, prefetch_count, &prefetch));
  }
  return in.has_query() ? ConvertQuery(in.query(), tree) : OkStatus();
}

Status ConvertLegacyDiscover(const pb::DiscoverPoints& in, QueryTree* tree) {
  if (in.target().has_single()) {
    auto& discover = tree->query.emplace<gateway::DiscoverQuery>();
    VECTRON_RETURN_IF_ERROR(ConvertInput(in.target().single(), &discover.target));
    return ConvertPairs(in.context(), &discover.pairs);
  }
  if (in.context().empty()) return InvalidArgument("'target' or 'context' is missing");
  return ConvertPairs(in.context(), &tree->query.emplace<gateway::ContextQuery>().pairs);
}

// `Message` is a query, search, recommend or discover request, or the group-by variant of one.
template <typename Message>
Status ConvertTree(const Message& in, QueryTree* tree) {
  VECTRON_RETURN_IF_ERROR(ConvertCommonFields(in, tree));
  if constexpr (requires { in.prefetch(); }) {
    size_t prefetch_count = 0;
    return ConvertQueryAndPrefetches(in, &prefetch_count, tree);
  } else if constexpr (requires { in.vector(); }) {
    return SetInput(
        ToVector(in.vector(), in.has_sparse_indices() ? &in.sparse_indices().data() : nullptr),
        &tree->query.emplace<gateway::NearestQuery>().vector);
  } else if constexpr (requires { in.positive(); }) {
    return ConvertRecommend(in, &tree->query.emplace<gateway::RecommendQuery>());
  } else {
    return ConvertLegacyDiscover(in, tree);
  }
}

template <typename Message>
StatusOr<rest::ParsedQuery> ToParsedQuery(const Message& in) {
  rest::ParsedQuery query;
  VECTRON_RETURN_IF_ERROR(ConvertTree(in, &query.tree));
  VECTRON_RETURN_IF_ERROR(ConvertSelectors(in, &query));
  return query;
}

template <typename Message>
StatusOr<rest::ParsedGroupQuery> ToParsedGroups(const Message& in, bool has_group_size) {
  rest::ParsedGroupQuery groups;
  VECTRON_RETURN_IF_ERROR(ConvertTree(in, &groups.query.query));
  VECTRON_RETURN_IF_ERROR(ConvertSelectors(in, &groups));
  VECTRON_ASSIGN_OR_RETURN(groups.query.group_by, ToPath("group_by", in.group_by()));
  if (has_group_size) {
    VECTRON_RETURN_IF_ERROR(
        ConvertToUint32("group_size", in.group_size(), 1, &groups.query.group_size));
  }
  if (!in.has_with_lookup()) return groups;
  const std::string& collection = in.with_lookup().collection();
  if (collection.empty()) return InvalidArgument("with_lookup has no collection");
  groups.query.lookup_collection = collection;
  groups.lookup = rest::ParsedGroupQuery::Lookup{.collection = collection};
  VECTRON_RETURN_IF_ERROR(ConvertSelectors(in.with_lookup(), &*groups.lookup));
  return groups;
}

}  // namespace

StatusOr<rest::ParsedQuery> ToQuery(const pb::QueryPoints& request) {
  return ToParsedQuery(request);
}
StatusOr<rest::ParsedQuery> ToQuery(const pb::SearchPoints& request) {
  return ToParsedQuery(request);
}
StatusOr<rest::ParsedQuery> ToQuery(const pb::RecommendPoints& request) {
  return ToParsedQuery(request);
}
StatusOr<rest::ParsedQuery> ToQuery(const pb::DiscoverPoints& request) {
  return ToParsedQuery(request);
}

StatusOr<rest::ParsedGroupQuery> ToGroupQuery(const pb::QueryPointGroups& request) {
  return ToParsedGroups(request, request.has_group_size());
}
StatusOr<rest::ParsedGroupQuery> ToGroupQuery(const pb::SearchPointGroups& request) {
  return ToParsedGroups(request, /*has_group_size=*/true);
}
StatusOr<rest::ParsedGroupQuery> ToGroupQuery(const pb::RecommendPointGroups& request) {
  return ToParsedGroups(request, /*has_group_size=*/true);
}

StatusOr<gateway::MatrixQuery> ToMatrixQuery(const pb::SearchMatrixPoints& request) {
  gateway::MatrixQuery query{.vector_name = request.using_()};
  VECTRON_ASSIGN_OR_RETURN(query.filter, ToFilter(request.filter()));
  if (request.has_sample()) {
    VECTRON_RETURN_IF_ERROR(ConvertToUint32("sample", request.sample(), 2, &query.sample_count));
  }
  if (request.has_limit()) {
    VECTRON_RETURN_IF_ERROR(ConvertToUint32("limit", request.limit(), 1, &query.limit));
  }
  return query;
}

}  // namespace vectron::api::qdrant_grpc
