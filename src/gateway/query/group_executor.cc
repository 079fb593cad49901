#include <algorithm>
#include <optional>
#include <utility>

#include "base/task.h"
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
// such a prefetch. The candidates of a reranker are too costly to be multiplied unasked.
bool SetDefaultPrefetchLimits(uint32_t limit, QueryTree* tree) {
  if (std::holds_alternative<RerankQuery>(tree->query)) return false;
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
  if (RanksPrefetches(tree)) return Ranking::kLargerFirst;
  if (std::holds_alternative<TextQuery>(tree.query)) return Ranking::kLargerFirst;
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

// Chooses how many hits each round requests, and when to stop.
class RoundPlanner {
 public:
  explicit RoundPlanner(const GroupQuery& query)
      : query_(query),
        has_fixed_candidates_(HasFixedCandidates(query.query)),
        round_limit_(SaturatingProduct(query.query.limit, query.group_size, kRoundHitsMax)),
        prefetch_limit_(SaturatingProduct(std::max(query.query.limit, QueryTree().limit),
                                          query.group_size, kRoundHitsMax)) {
    if (has_fixed_candidates_) round_limit_ = std::max(round_limit_, kFirstCandidateCount);
    // A second round would pay for the same scores again.
    if (std::holds_alternative<RerankQuery>(query.query.query)) round_limit_ = kRoundHitsMax;
  }

  QueryTree NextQuery(const GroupCollector& groups) {
    QueryTree tree = query_.query;
    has_default_prefetch_limits_ = SetDefaultPrefetchLimits(prefetch_limit_, &tree);
    if (has_default_prefetch_limits_) round_limit_ = std::max(round_limit_, prefetch_limit_);
    tree.limit = round_limit_;
    if (!has_fixed_candidates_) tree.filter = AllOf({tree.filter, groups.NextRoundFilter()});
    return tree;
  }

  // Takes the outcome of a round, and returns whether another is needed.
  bool Advance(const GroupCollector& groups, size_t hit_count, bool has_added_points) {
    is_cut_short_ = false;
    if (groups.is_complete()) return false;
    // With fewer hits than a prefetch may return, a higher prefetch limit would find no more.
    const bool needs_candidates = has_default_prefetch_limits_ && hit_count >= prefetch_limit_;
    is_cut_short_ = needs_candidates || hit_count >= round_limit_;
    if (needs_candidates && prefetch_limit_ < kRoundHitsMax &&
        prefetch_growths_ < kPrefetchGrowthsMax) {
      if (groups.has_enough_groups()) ++prefetch_growths_;
      prefetch_limit_ = SaturatingProduct(prefetch_limit_, kPrefetchGrowthFactor, kRoundHitsMax);
      return true;
    }
    if (hit_count < round_limit_) return false;
    if (!has_added_points && ++empty_rounds_ == kEmptyRoundsMax) return false;
    round_limit_ =
        SaturatingProduct(round_limit_, 2, has_fixed_candidates_ ? UINT32_MAX : kRoundHitsMax);
    return true;
  }

  // Whether the rounds have ended at one of the limits above, although more hits may exist.
  bool is_cut_short() const { return is_cut_short_; }

 private:
  const GroupQuery& query_;
  const bool has_fixed_candidates_;
  uint32_t round_limit_;     // The number of hits to request in the next round.
  uint32_t prefetch_limit_;  // For the prefetches that have no limit of their own.
  bool has_default_prefetch_limits_ = false;
  bool is_cut_short_ = false;
  int prefetch_growths_ = 0;
  int empty_rounds_ = 0;
};

Task<GroupsResult> CollectGroups(DataGateway* gateway, Limits limits, std::string collection,
                                 GroupQuery query, Select select, RequestOptions options) {
  const auto info = co_await AwaitCall<cluster::CollectionInfo>(
      [&](auto done) { gateway->FindCollection(collection, options, std::move(done)); });
  VECTRON_CO_RETURN_IF_ERROR(info.status());
  const GroupCollector::Options grouping{
      .path = query.group_by,
      .merges_uuids = HasUuidIndex(info->payload_schema, query.group_by),
      .ranking = RankingOf(query.query, info->config),
      .group_count = query.query.limit,
      .group_size = query.group_size,
      .budget = options.budget};
  std::optional<GroupCollector> groups(std::in_place, grouping);
  RoundPlanner rounds(query);
  GroupsResult result;
  while (true) {
    const auto found = co_await AwaitCall<SearchResult>([&](auto done) {
      std::vector<QueryTree> trees;
      trees.push_back(rounds.NextQuery(*groups));
      gateway->Query(collection, std::move(trees), UnionOf(select, SelectPaths({query.group_by})),
                     options, std::move(done));
    });
    VECTRON_CO_RETURN_IF_ERROR(found.status());
    const std::vector<ScoredRecord>& hits = found->results.front();
    MergeSessionToken(found->token, &result.token);
    // With fixed candidates, these hits supersede those of the last round.
    if (HasFixedCandidates(query.query)) groups.emplace(grouping);
    const size_t grouped_count = groups->point_count();
    VECTRON_CO_RETURN_IF_ERROR(
        RunWithBudget(options.budget.get(), [&] { return groups->Add(hits); }));
    result.explanations.insert(result.explanations.end(), found->explanations.begin(),
                               found->explanations.end());
    if (!rounds.Advance(*groups, hits.size(), groups->point_count() != grouped_count)) break;
  }
  if (groups->has_ungrouped_values()) AddWarning(options, kUngroupedValues);
  if (rounds.is_cut_short()) AddWarning(options, kGroupsIncomplete);
  VECTRON_CO_ASSIGN_OR_RETURN(result.groups,
                              groups->Take(select.payload, limits.response_bytes_max));
  co_return std::move(result);
}

}  // namespace

void RunGroups(DataGateway* gateway, const Limits& limits, std::string collection, GroupQuery query,
               Select select, RequestOptions options, Callback<GroupsResult> reply) {
  if (query.query.limit == 0 || query.group_size == 0) {
    return reply(InvalidArgument("limit and group_size must be at least 1"));
  }
  if (query.query.offset != 0)
    return reply(InvalidArgument("offset is not supported for group queries"));
  CollectGroups(gateway, limits, std::move(collection), std::move(query), std::move(select),
                std::move(options))
      .Start(std::move(reply));
}

}  // namespace vectron::gateway
