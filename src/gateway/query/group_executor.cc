#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "gateway/merge.h"
#include "gateway/query/groups.h"
#include "gateway/query/query_dispatch.h"
#include "gateway/query/query_plan.h"
#include "model/payload/filter_index_options.h"
#include "model/payload/filter_ref.h"
#include "model/select.h"
#include "model/validation.h"

namespace vectron::gateway {
namespace {

using Ranking = GroupCollector::Ranking;

// A grouped query groups its hits by the value of a payload field. It repeats its search until the
// best groups are full, that is, have `group_size` hits each. Each search is called a round.

// The minimum number of hits to request in the first round if HasFixedCandidates is true. It lets
// most such queries finish in one round.
constexpr uint32_t kFirstCandidateCount = 128;
// The maximum number of hits per round. Larger rounds would read more than needed, because later
// rounds can exclude the groups that are full.
constexpr uint32_t kRoundHitsMax = 16'384;
// The query stops after this many rounds have added no point to any group. Otherwise, it would scan
// the whole collection if the field's values, such as floating-point numbers, cannot be grouped.
constexpr int kEmptyRoundsMax = 12;

// A prefetch without a limit of its own first returns enough hits for max(limit, 10) groups. While
// groups are short, that number grows by this factor, up to kRoundHitsMax. Once there are enough
// groups, it grows at most kPrefetchGrowthsMax times, because a group may have no more points.
constexpr uint32_t kPrefetchGrowthFactor = 4;
constexpr int kPrefetchGrowthsMax = 2;

// Sets the limit of each prefetch, at any depth, that has none of its own. Returns whether there is
// such a prefetch.
bool SetDefaultPrefetchLimits(uint32_t limit, QueryTree* tree) {
  bool has_any = false;
  for (QueryTree& prefetch : tree->prefetches) {
    if (prefetch.has_default_limit) prefetch.limit = limit;
    has_any |= prefetch.has_default_limit;
    has_any |= SetDefaultPrefetchLimits(limit, &prefetch);
  }
  return has_any;
}

// Whether the query reranks a limited set of candidates: the hits of its subqueries (prefetches),
// or the candidates for MMR (maximal marginal relevance). Later rounds of other queries add a
// filter that excludes the full groups. Here, such a filter would change the candidates and their
// scores, so later rounds repeat the same query with a higher limit instead.
bool HasFixedCandidates(const QueryTree& tree) {
  const auto* nearest = std::get_if<NearestQuery>(&tree.query);
  return !tree.prefetches.empty() ||
         (nearest != nullptr && nearest->mmr.has_value() && nearest->mmr->candidate_count > 0);
}

// Returns how the query's scores order its hits.
Ranking RankingOf(const QueryTree& tree, const CollectionConfig& config) {
  if (IsFusionOrFormula(tree)) return Ranking::kLargerFirst;
  const auto* nearest = std::get_if<NearestQuery>(&tree.query);
  const bool is_ranked = ComparesVectors(tree) && (nearest == nullptr || !nearest->mmr.has_value());
  if (!is_ranked) return Ranking::kInsertionOrder;
  const auto* recommend = std::get_if<RecommendQuery>(&tree.query);
  const bool uses_metric_score =
      nearest != nullptr ||
      (recommend != nullptr && recommend->strategy == RecommendQuery::Strategy::kAverageVector);
  const auto vector = FindVectorConfig(config, tree.vector_name);
  const bool is_distance = vector.ok() && IsBetterScore((*vector)->metric, 0, 1);
  return uses_metric_score && is_distance ? Ranking::kSmallerFirst : Ranking::kLargerFirst;
}

uint32_t SaturatingProduct(uint32_t a, uint32_t b, uint32_t max) {
  return static_cast<uint32_t>(std::min<uint64_t>(uint64_t{a} * b, max));
}

class GroupExecutor : public std::enable_shared_from_this<GroupExecutor> {
 public:
  GroupExecutor(DataGateway* gateway, const Limits& limits, std::string collection,
                GroupQuery query, Select select, RequestOptions options,
                Callback<GroupsResult> reply)
      : gateway_(gateway),
        limits_(limits),
        collection_(std::move(collection)),
        query_(std::move(query)),
        select_(std::move(select)),
        options_(std::move(options)),
        reply_(std::move(reply)) {}

  void Start() {
    gateway_->FindCollection(
        collection_, options_,
        [self = shared_from_this()](const StatusOr<cluster::CollectionInfo>& info) {
          if (!info.ok()) return self->reply_(info.status());
          self->Begin(*info);
        });
  }

 private:
  void Begin(const cluster::CollectionInfo& info) {
    const QueryTree& tree = query_.query;
    grouping_ = {.path = query_.group_by,
                 .merges_uuids = HasUuidIndex(info.payload_schema, query_.group_by),
                 .ranking = RankingOf(tree, info.config),
                 .group_count = tree.limit,
                 .group_size = query_.group_size,
                 .budget = options_.budget};
    groups_.emplace(grouping_);
    round_limit_ = SaturatingProduct(tree.limit, query_.group_size, kRoundHitsMax);
    if (HasFixedCandidates(tree)) round_limit_ = std::max(round_limit_, kFirstCandidateCount);
    prefetch_limit_ = SaturatingProduct(std::max(tree.limit, QueryTree().limit), query_.group_size,
                                        kRoundHitsMax);
    Search();
  }

  void Search() {
    QueryTree tree = query_.query;
    has_default_prefetch_limits_ = SetDefaultPrefetchLimits(prefetch_limit_, &tree);
    if (has_default_prefetch_limits_) round_limit_ = std::max(round_limit_, prefetch_limit_);
    tree.limit = round_limit_;
    if (!HasFixedCandidates(tree)) tree.filter = AllOf({tree.filter, groups_->NextRoundFilter()});
    Select select = UnionOf(select_, SelectPaths({query_.group_by}));
    std::vector<QueryTree> trees;
    trees.push_back(std::move(tree));
    gateway_->Query(collection_, std::move(trees), std::move(select), options_,
                    [self = shared_from_this()](StatusOr<SearchResult> result) {
                      if (!result.ok()) return self->reply_(result.status());
                      self->OnHits(*std::move(result));
                    });
  }

  void OnHits(SearchResult found) {
    const std::vector<ScoredRecord>& hits = found.results.front();
    MergeSessionToken(found.token, &result_.token);
    const bool has_fixed_candidates = HasFixedCandidates(query_.query);
    if (has_fixed_candidates)
      groups_.emplace(grouping_);  // These hits supersede those of the last round.
    const size_t grouped_count = groups_->point_count();
    const Status status = RunWithBudget(options_.budget.get(), [&] { return groups_->Add(hits); });
    if (!status.ok()) return reply_(status);
    result_.explanations.insert(result_.explanations.end(), found.explanations.begin(),
                                found.explanations.end());
    if (groups_->is_complete()) return Finish();
    // With fewer hits than a prefetch may return, a higher prefetch limit would find no more.
    const bool needs_candidates = has_default_prefetch_limits_ && hits.size() >= prefetch_limit_ &&
                                  prefetch_limit_ < kRoundHitsMax &&
                                  prefetch_growths_ < kPrefetchGrowthsMax;
    if (needs_candidates) {
      if (groups_->has_enough_groups()) ++prefetch_growths_;
      prefetch_limit_ = SaturatingProduct(prefetch_limit_, kPrefetchGrowthFactor, kRoundHitsMax);
      return Search();
    }
    if (hits.size() < round_limit_) return Finish();
    if (groups_->point_count() == grouped_count && ++empty_rounds_ == kEmptyRoundsMax) {
      return Finish();
    }
    round_limit_ =
        SaturatingProduct(round_limit_, 2, has_fixed_candidates ? UINT32_MAX : kRoundHitsMax);
    Search();
  }

  void Finish() {
    auto groups = groups_->Take(select_.payload, limits_.response_bytes_max);
    if (!groups.ok()) return reply_(groups.status());
    result_.groups = *std::move(groups);
    groups_.reset();  // Frees memory budget for the response, which is charged separately.
    reply_(std::move(result_));
  }

  DataGateway* const gateway_;
  const Limits limits_;
  const std::string collection_;
  const GroupQuery query_;
  const Select select_;
  const RequestOptions options_;
  Callback<GroupsResult> reply_;
  GroupCollector::Options grouping_;
  std::optional<GroupCollector> groups_;
  uint32_t round_limit_ = 0;     // The number of hits to request in the next round.
  uint32_t prefetch_limit_ = 0;  // For the prefetches that have no limit of their own.
  bool has_default_prefetch_limits_ = false;
  int prefetch_growths_ = 0;
  int empty_rounds_ = 0;
  GroupsResult result_;
};

}  // namespace

void RunGroups(DataGateway* gateway, const Limits& limits, std::string collection, GroupQuery query,
               Select select, RequestOptions options, Callback<GroupsResult> reply) {
  if (query.query.limit == 0 || query.group_size == 0) {
    return reply(InvalidArgument("limit and group_size must be at least 1"));
  }
  if (query.query.offset != 0)
    return reply(InvalidArgument("offset is not supported for group queries"));
  std::make_shared<GroupExecutor>(gateway, limits, std::move(collection), std::move(query),
                                  std::move(select), std::move(options), std::move(reply))
      ->Start();
}

}  // namespace vectron::gateway
