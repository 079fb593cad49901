#include <algorithm>
#include <memory>
#include <utility>

#include "common/validation.h"
#include "gateway/merge.h"
#include "gateway/query/groups.h"
#include "gateway/query/query_filter.h"
#include "gateway/query/query_plan.h"
#include "gateway/query/run_query.h"

namespace vectron::gateway {
namespace {

using Ranking = GroupCollector::Ranking;

// What a fusion gives a hit depends on the others: among what earlier rounds left, the first would
// have the best score again. So each round begins anew, with longer lists. There may be too few
// groups, or too few points in one, however long these are: rounds are few.
constexpr uint32_t kFusedWidening = 4;
constexpr int kFusedRoundsMax = 3;

bool HasFusion(const QueryTree& tree) {
  return std::holds_alternative<FusionQuery>(tree.query) ||
         std::any_of(tree.prefetches.begin(), tree.prefetches.end(), HasFusion);
}

// How the hits of a query compare by their scores.
Ranking RankingOf(const QueryTree& tree, const CollectionConfig& config) {
  if (IsMerge(tree)) return Ranking::kLargerFirst;
  const auto* nearest = std::get_if<NearestQuery>(&tree.query);
  const bool is_ranked = ComparesVectors(tree) && (nearest == nullptr || !nearest->mmr.has_value());
  if (!is_ranked) return Ranking::kAsFound;
  const auto* recommend = std::get_if<RecommendQuery>(&tree.query);
  const bool is_nearness =
      nearest != nullptr ||
      (recommend != nullptr && recommend->strategy == RecommendQuery::Strategy::kAverageVector);
  const auto vector = FindVectorConfig(config, tree.vector_name);
  const bool is_distance = vector.ok() && IsBetterScore((*vector)->metric, 0, 1);
  return is_nearness && is_distance ? Ranking::kSmallerFirst : Ranking::kLargerFirst;
}

uint32_t Times(uint32_t a, uint32_t b, uint32_t max) {
  return static_cast<uint32_t>(std::min<uint64_t>(uint64_t{a} * b, max));
}

// So that enough is left for the groups.
void WidenPrefetches(uint32_t factor, uint32_t limit_max, QueryTree* tree) {
  for (QueryTree& prefetch : tree->prefetches) {
    prefetch.limit = Times(prefetch.limit, factor, limit_max);
    WidenPrefetches(factor, limit_max, &prefetch);
  }
}

class GroupRun : public std::enable_shared_from_this<GroupRun> {
 public:
  GroupRun(Gateway* gateway, const Limits& limits, std::string collection, GroupQuery query,
           Select select, RequestOptions options, Reply<GroupsReport> reply)
      : gateway_(gateway),
        limits_(limits),
        collection_(std::move(collection)),
        query_(std::move(query)),
        select_(std::move(select)),
        options_(std::move(options)),
        reply_(std::move(reply)) {}

  void Start() {
    gateway_->FindCollection(
        collection_, options_.deadline,
        [self = shared_from_this()](const StatusOr<rpc::CollectionInfo>& info) {
          if (!info.ok()) return self->reply_(info.status());
          self->ranking_ = RankingOf(self->query_.query, info->config);
          self->hit_count_ = self->query_.query.limit;
          self->Begin(self->query_.group_size);
        });
  }

 private:
  // Without any group, and with so many times as many hits.
  void Begin(uint32_t factor) {
    narrower_ = std::exchange(
        groups_, std::make_unique<GroupCollector>(query_.group_by, ranking_, query_.query.limit,
                                                  query_.group_size));
    hit_count_ = Times(hit_count_, factor, limits_.k_max);
    WidenPrefetches(factor, limits_.k_max, &query_.query);
    Search();
  }

  void Search() {
    QueryTree tree = query_.query;
    tree.limit = hit_count_;
    tree.filter = AllOf({tree.filter, groups_->NextFilter()});
    Select select = select_;
    select.payload = true;
    std::vector<QueryTree> trees;
    trees.push_back(std::move(tree));
    gateway_->Query(collection_, std::move(trees), std::move(select), options_,
                    [self = shared_from_this()](StatusOr<SearchReport> report) {
                      if (!report.ok()) return self->Fail(report.status());
                      self->TakeHits(*std::move(report));
                    });
  }

  void TakeHits(SearchReport found) {
    const std::vector<ScoredRecord>& hits = found.results.front();
    AddSeen(found.token, &report_.token);
    const Status status = groups_->Add(hits);
    if (!status.ok()) return reply_(status);
    report_.explanations.insert(report_.explanations.end(), found.explanations.begin(),
                                found.explanations.end());
    if (groups_->is_complete() || ++round_ == kGroupRoundsMax) return Finish();
    if (HasFusion(query_.query)) {
      const bool has_grown = hits.size() > std::exchange(fused_count_, hits.size());
      return has_grown && round_ < kFusedRoundsMax ? Begin(kFusedWidening) : Finish();
    }
    // Prefetches bring no more than their limits at once, whatever there is.
    const bool is_all =
        hits.empty() || (hits.size() < hit_count_ && query_.query.prefetches.empty());
    if (is_all) return Finish();
    hit_count_ = Times(hit_count_, 2, limits_.k_max);
    Search();
  }

  // Limits that only our own widening exceeds are no error of the client's.
  void Fail(const Status& status) {
    const Reason reason = ReasonOf(status);
    const bool is_too_wide =
        reason == Reason::kResponseTooLarge || reason == Reason::kLimitExceeded;
    if (narrower_ == nullptr || !is_too_wide) return reply_(status);
    groups_ = std::move(narrower_);
    Finish();
  }

  void Finish() {
    auto groups = groups_->Take(select_.payload, limits_.response_bytes_max);
    if (!groups.ok()) return reply_(groups.status());
    report_.groups = *std::move(groups);
    reply_(std::move(report_));
  }

  Gateway* const gateway_;
  const Limits limits_;
  const std::string collection_;
  GroupQuery query_;
  const Select select_;
  const RequestOptions options_;
  Reply<GroupsReport> reply_;
  Ranking ranking_ = Ranking::kAsFound;
  std::unique_ptr<GroupCollector> groups_;
  std::unique_ptr<GroupCollector> narrower_;  // of before it began anew
  uint32_t hit_count_ = 0;                    // of the next search
  size_t fused_count_ = 0;                    // hits of the last one
  int round_ = 0;
  GroupsReport report_;
};

}  // namespace

void RunGroups(Gateway* gateway, const Limits& limits, std::string collection, GroupQuery query,
               Select select, RequestOptions options, Reply<GroupsReport> reply) {
  if (query.query.limit == 0 || query.group_size == 0) {
    return reply(InvalidArgument("limit and group_size must be at least 1"));
  }
  if (query.query.offset != 0) return reply(InvalidArgument("groups have no offset"));
  std::make_shared<GroupRun>(gateway, limits, std::move(collection), std::move(query),
                             std::move(select), std::move(options), std::move(reply))
      ->Start();
}

}  // namespace vectron::gateway
