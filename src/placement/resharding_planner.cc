#include "placement/resharding_planner.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/coverage_mark.h"
#include "base/test_config.h"
#include "model/resharding.h"
#include "model/tenant.h"
#include "placement/commands.h"

namespace vectron::placement {
namespace {

using Group = ClusterView::Group;
using Groups = std::span<const Group>;
using Replica = ClusterView::Replica;
using Step = ReshardingStep;

// Each feed scans its whole source, so one resharding gives a source at most this many targets.
constexpr size_t kTargetsPerSourceMax = 8;
constexpr double kMergedFullnessMax = 0.25;
// A target with this many unindexed vectors, beyond those of its sources, is still slow to search.
constexpr uint64_t kUnindexedCountMax = 1'000;

// The size of the shards together, as a fraction of the size at which a shard splits.
double FullnessOf(const ClusterView& view, Groups shards) {
  const Footprint max = ShardSizeMax(view);
  Footprint sum;
  for (const Group& shard : shards) sum += shard.footprint;
  return std::max(static_cast<double>(sum.memory_bytes) / static_cast<double>(max.memory_bytes),
                  static_cast<double>(sum.disk_bytes) / static_cast<double>(max.disk_bytes));
}

// Returns the collection's shards in order. During a switch, which cannot be undone, the targets
// take the place of the sources: gateways may already use them.
std::vector<Group> ShardsAfterSwitch(const ClusterView& view, cluster::CollectionInfo collection) {
  if (collection.resharding.has_value() && collection.resharding->is_switching)
    collection.ReplaceSourcesWithTargets();
  std::vector<Group> shards;
  shards.reserve(collection.shards.size());
  for (const cluster::ShardInfo& shard : collection.shards)
    shards.push_back(*view.Find(GroupOf(shard.id)));
  return shards;
}

HashRange RangeOf(Groups shards) {
  return {shards.front().shard->range.first, shards.back().shard->range.last};
}

// Returns the part of the shard's data whose hashes are in `range`, in [0, 1].
double ShareOf(const Group& shard, const HashRange& range) {
  const HashRange& whole = shard.shard->range;
  if (!whole.Overlaps(range)) return 0;
  const std::vector<uint64_t>& quantiles = shard.leader_report()->hash_quantiles;
  if (quantiles.empty()) return whole.Intersection(range).Fraction() / whole.Fraction();
  const auto count = std::count_if(quantiles.begin(), quantiles.end(),
                                   [&](uint64_t hash) { return range.Contains(hash); });
  return static_cast<double>(count) / static_cast<double>(quantiles.size());
}

// Divides a shard of a multi-tenant collection into up to `count` ranges with similar amounts of
// data. A tenant is divided only if it nearly fills a shard by itself.
std::vector<HashRange> SplitBetweenTenants(const Group& shard, double fullness, size_t count) {
  constexpr double kWholeTenantFullnessMax = 0.9;
  const std::vector<uint64_t>& quantiles = shard.leader_report()->hash_quantiles;
  std::vector<HashRange> ranges = {shard.shard->range};
  for (size_t i = 1; i < count && !quantiles.empty(); ++i) {
    uint64_t cut = quantiles[quantiles.size() * i / count];
    const HashRange tenant = TenantRangeAt(cut);
    if (ShareOf(shard, tenant) * fullness <= kWholeTenantFullnessMax) {
      cut = tenant.first > std::max(ranges.back().first, quantiles.front()) ? tenant.first
                                                                            : tenant.last + 1;
    }
    const HashRange rest = ranges.back();
    if (cut <= rest.first || cut > std::min(rest.last, quantiles.back())) continue;
    ranges.back().last = cut - 1;
    ranges.push_back({cut, rest.last});
  }
  return ranges;
}

// Whether the shard may have points in `range`.
bool MayHavePointsIn(const Group& shard, const HashRange& range) {
  const cluster::ReplicaReport* const report = shard.leader_report();
  return report == nullptr || (report->stats.point_count > 0 && ShareOf(shard, range) > 0);
}

// Equal ranges of hashes do not have equal amounts of data if the collection has tenants.
Status CheckEqualRangesFitTenants(const ClusterView& view, Groups shards, uint32_t count) {
  const std::vector<HashRange> goal = SplitHashSpace(count);
  const auto begins_at = [](const std::vector<HashRange>& ranges, uint64_t hash) {
    return std::any_of(ranges.begin(), ranges.end(),
                       [hash](const HashRange& range) { return range.first == hash; });
  };
  const std::vector<HashRange> minimum = SplitHashSpace(shards[0].collection->config.shard_count);
  for (size_t i = 1; i < shards.size() && count >= shards.size(); ++i) {
    const uint64_t bound = shards[i].shard->range.first;
    const HashRange tenant = TenantRangeAt(bound);
    if (bound == tenant.first || begins_at(minimum, bound) || begins_at(goal, bound) ||
        !MayHavePointsIn(shards[i - 1], tenant) || !MayHavePointsIn(shards[i], tenant)) {
      continue;
    }
    return InvalidArgument(
        fmt::format("a large tenant is spread over shards {} and {}, and {} equal shards would put "
                    "it into one; its shards split by themselves as it grows",
                    shards[i - 1].group.value(), shards[i].group.value(), count));
  }
  double allowed_fullness = 1;
  for (const Group& shard : shards)
    allowed_fullness = std::max(allowed_fullness, FullnessOf(view, {&shard, 1}));
  for (const HashRange& range : goal) {
    double fullness = 0;
    for (const Group& shard : shards) {
      if (shard.leader_report() == nullptr || !shard.shard->range.Overlaps(range)) continue;
      fullness += ShareOf(shard, range) * FullnessOf(view, {&shard, 1});
    }
    if (fullness <= allowed_fullness) continue;
    return InvalidArgument(fmt::format(
        "the tenants differ so much in size that one of {} equal shards would be too large",
        count));
  }
  return OkStatus();
}

// Whether `source` has had an unsafe recovery since `targets` were created. Replica ids increase.
bool IsRecoveredSince(const Group& source, Groups targets) {
  ReplicaId oldest(UINT64_MAX);
  for (const Group& target : targets) {
    for (const cluster::ShardReplica& replica : target.shard->replicas) {
      oldest = std::min(
          oldest, replica.recovered_from == ReplicaId() ? replica.replica : replica.recovered_from);
    }
  }
  return std::any_of(source.replicas.begin(), source.replicas.end(), [&](const Replica& replica) {
    return replica.info.recovered_from != ReplicaId() && replica.info.replica > oldest;
  });
}

// A resharding that should happen.
struct Wish {
  Groups sources;
  std::vector<HashRange> ranges;
  bool is_optional = false;  // If it has to wait, that is not worth reporting.
};

// Returns the first step toward `count` equal shards: the fewest adjacent shards whose outer bounds
// are right, and whose inner ones are not.
std::optional<Wish> StepToward(Groups shards, uint32_t count) {
  const std::vector<HashRange> goal = SplitHashSpace(count);
  auto source = shards.begin();
  auto range = goal.begin();
  for (; range != goal.end() && source->shard->range == *range; ++range) ++source;
  if (range == goal.end()) return std::nullopt;
  auto last_source = source;
  auto last_range = range;
  while (last_source->shard->range.last != last_range->last) {
    last_source->shard->range.last < last_range->last ? void(++last_source) : void(++last_range);
  }
  Wish wish{{source, last_source + 1}, {}};
  const std::span<const HashRange> ranges(range, last_range + 1);
  const size_t target_count = std::min(ranges.size(), kTargetsPerSourceMax * wish.sources.size());
  for (size_t i = 0; i < target_count; ++i) {
    wish.ranges.push_back({ranges[ranges.size() * i / target_count].first,
                           ranges[ranges.size() * (i + 1) / target_count - 1].last});
  }
  return wish;
}

class CollectionPlanner {
 public:
  CollectionPlanner(const ClusterView& view, Groups shards, const std::set<GroupId>& changing,
                    NodeSelector* selector, Plan* plan)
      : view_(view),
        collection_(*shards.front().collection),
        shards_(shards),
        changing_(changing),
        selector_(*selector),
        plan_(*plan) {}

  // Takes the next step of the resharding in progress.
  void Advance() {
    const cluster::Resharding& resharding = *collection_.resharding;
    const Groups sources(view_.Find(GroupOf(resharding.sources.front())),
                         resharding.sources.size());
    const Groups targets(shards_.data() + shards_.size(), resharding.targets.size());
    v1::ReshardingStatus& status = AddStatus(sources);
    status.set_stage(resharding.is_switching ? v1::ReshardingStatus::STAGE_SWITCHING
                                             : v1::ReshardingStatus::STAGE_COPYING);
    for (const Group& target : targets) status.add_target_shard_ids(target.group.value());
    const bool have_leaders = std::all_of(targets.begin(), targets.end(), [](const Group& target) {
      return target.leader.has_value();
    });
    for (const Group& source : sources) {
      const cluster::FeedReport feed = FeedOf(source);
      status.set_copied_point_count(
          std::min(status.point_count(), status.copied_point_count() + feed.scanned_count));
      if (!feed.error.empty() && have_leaders) {
        status.set_blocked_reason(
            fmt::format("shard {} cannot copy its points: {}", source.group.value(), feed.error));
      }
    }
    for (const Groups groups : {sources, targets}) {
      for (const Group& group : groups) {
        // With all its replicas, a group only needs time to elect one.
        if (group.leader.has_value() || group.live_voter_count() == group.replicas.size()) continue;
        status.set_blocked_reason(fmt::format("shard {} has no leader", group.group.value()));
      }
    }
    if (const std::optional<Step> step = NextStep(sources, targets)) {
      *plan_.update.add_advanced() = commands::AdvanceResharding(collection_, *step);
    }
  }

  // Begins a resharding if the collection needs one. If `may_begin` is false, only reports it.
  void Begin(bool may_begin) {
    const std::optional<Wish> wish = NextWish();
    if (!wish.has_value()) return;
    std::string reason = may_begin ? WhyNotReady(wish->sources) : "other collections go first";
    if (reason.empty()) reason = Place(*wish);
    if (reason.empty() && collection_.requested_shard_count == 0 &&
        FullnessOf(view_, wish->sources) > 1) {
      CoverageMark("split_by_size");
    }
    if (wish->is_optional && !reason.empty()) return;
    v1::ReshardingStatus& status = AddStatus(wish->sources);
    status.set_stage(v1::ReshardingStatus::STAGE_WAITING);
    status.set_blocked_reason(reason);
  }

 private:
  v1::ReshardingStatus& AddStatus(Groups sources) {
    v1::ReshardingStatus& status = plan_.reshardings.emplace_back();
    status.set_collection(collection_.config.name);
    status.set_requested_shard_count(collection_.requested_shard_count);
    for (const Group& source : sources) {
      status.add_source_shard_ids(source.group.value());
      if (const cluster::ReplicaReport* report = source.leader_report())
        status.set_point_count(status.point_count() + report->stats.point_count);
    }
    return status;
  }

  cluster::FeedReport FeedOf(const Group& source) const {
    const cluster::ReplicaReport* report = source.leader_report();
    return report != nullptr && collection_.IsTarget(report->feed.first_target)
               ? report->feed
               : cluster::FeedReport();
  }

  static size_t CountReports(const Group& group, bool cluster::ReplicaReport::* flag) {
    return static_cast<size_t>(
        std::count_if(group.replicas.begin(), group.replicas.end(), [flag](const Replica& replica) {
          return replica.report != nullptr && replica.report->*flag;
        }));
  }

  std::optional<Step> NextStep(Groups sources, Groups targets) const {
    const auto any = [](Groups groups, const auto& is) {
      return std::any_of(groups.begin(), groups.end(), is);
    };
    if (collection_.resharding->is_switching) {
      const bool needs_sources = any(targets, [](const Group& target) {
        return 2 * CountReports(target, &cluster::ReplicaReport::is_filled) <= target.voter_count();
      });
      return needs_sources ? std::nullopt : std::optional(Step::kPublish);
    }
    // An unsafe recovery of the placement group can lose the decision to switch.
    if (any(sources, [](const Group& source) {
          return CountReports(source, &cluster::ReplicaReport::is_sealed) > 0;
        })) {
      return Step::kSwitch;
    }
    if (any(sources, [](const Group& source) { return !source.leader.has_value(); })) {
      return std::nullopt;
    }
    // The targets may have changes that a recovered source lacks. But its log may end with a seal.
    const auto is_recovered = [&](const Group& source) {
      return IsRecoveredSince(source, targets);
    };
    if (any(sources, is_recovered)) {
      const bool is_replaying = any(sources, [&](const Group& source) {
        return is_recovered(source) && !source.leader_report()->is_warm;
      });
      return is_replaying ? std::nullopt : std::optional(Step::kAbort);
    }
    const uint64_t index_max = targets.front().shard->start_index.value() - kStartIndexMargin / 2;
    if (any(targets, [&](const Group& target) { return MustGiveUp(target); }) ||
        any(sources, [&](const Group& source) {
          return FeedOf(source).is_broken || source.leader->applied.value() > index_max;
        })) {
      return Step::kAbort;
    }
    uint64_t unindexed_max = kUnindexedCountMax;
    for (const Group& source : sources) {
      if (!FeedOf(source).has_caught_up) return std::nullopt;
      unindexed_max += source.leader_report()->stats.unindexed_vector_count;
    }
    if (any(targets, [&](const Group& target) { return !CanTakeOver(target, unindexed_max); })) {
      return std::nullopt;
    }
    return Step::kSwitch;
  }

  // Whether the target has lost its quorum, or takes what clients need on one of its nodes.
  bool MustGiveUp(const Group& target) const {
    const auto is_short_of_room = [&](const Replica& replica) {
      const cluster::NodeResources& resources = view_.nodes()[replica.node].resources;
      return replica.live && resources.memory_capacity_bytes > 0 &&
             (resources.disk_free_bytes == 0 || resources.is_short_of_memory());
    };
    return !target.has_quorum_after_change() ||
           std::any_of(target.replicas.begin(), target.replicas.end(), is_short_of_room);
  }

  static bool CanTakeOver(const Group& target, uint64_t unindexed_max) {
    if (!target.leader.has_value() || target.is_changing()) return false;
    return std::all_of(target.replicas.begin(), target.replicas.end(), [&](const Replica& replica) {
      return !replica.live || (target.IsReadyToServe(replica) &&
                               replica.report->stats.unindexed_vector_count <= unindexed_max);
    });
  }

  std::optional<Wish> NextWish() const {
    const uint32_t minimum = collection_.config.shard_count;
    if (collection_.requested_shard_count != 0) {
      return StepToward(shards_, collection_.requested_shard_count);
    }
    // A restore installs its files in the shards that it has created.
    if (IsStagingName(collection_.config.name)) return std::nullopt;
    if (shards_.size() < minimum) return StepToward(shards_, minimum);
    if (view_.typical_memory_bytes() == 0) return std::nullopt;
    const std::optional<Wish> split = NextSplit();
    return split.has_value() && MaySplit(*split) ? split : NextMerge();
  }

  bool MaySplit(const Wish& split) const {
    return !collection_.is_mirror() ||
           std::all_of(split.ranges.begin() + 1, split.ranges.end(), [&](const HashRange& range) {
             return MaySplitMirrorAt(collection_.attributes.policies.origin(),
                                     collection_.config.is_multitenant, range.first);
           });
  }

  std::optional<Wish> NextSplit() const {
    const auto fullness = [&](const Group& shard) { return FullnessOf(view_, {&shard, 1}); };
    const Group& largest = *std::max_element(
        shards_.begin(), shards_.end(),
        [&](const Group& a, const Group& b) { return fullness(a) < fullness(b); });
    const size_t count = std::min({static_cast<size_t>(std::lround(2 * fullness(largest))),
                                   kTargetsPerSourceMax, kShardCountMax + 1 - shards_.size()});
    // The index of one point can be too large, for example with a huge multivector.
    const cluster::ReplicaReport* report = largest.leader_report();
    if (fullness(largest) <= 1 || count < 2 || report == nullptr ||
        report->stats.point_count < count) {
      return std::nullopt;
    }
    // On a single worker, a split only prepares for more of them. During a load, it would index
    // everything twice, for graphs that IVF indexes may soon replace.
    if (view_.CountWorkers() == 1 && report->stats.unindexed_vector_count > kUnindexedCountMax)
      return std::nullopt;
    if (collection_.config.is_multitenant) {
      Wish wish{{&largest, 1}, SplitBetweenTenants(largest, fullness(largest), count)};
      return wish.ranges.size() < 2 ? std::nullopt : std::optional(std::move(wish));
    }
    return Wish{{&largest, 1}, SplitHashRange(largest.shard->range, static_cast<uint32_t>(count))};
  }

  // A merge never crosses a bound of the minimum's equal shards, so it ends at those.
  std::optional<Wish> NextMerge() const {
    if (shards_.size() == collection_.config.shard_count) return std::nullopt;
    const std::vector<HashRange> limits = SplitHashSpace(collection_.config.shard_count);
    for (size_t first = 0; first < shards_.size(); ++first) {
      const uint64_t start = shards_[first].shard->range.first;
      const HashRange& limit =
          *std::partition_point(limits.begin(), limits.end(),
                                [start](const HashRange& range) { return range.last < start; });
      const auto can_merge = [&](size_t count) {
        if (first + count > shards_.size()) return false;
        const Groups sources = shards_.subspan(first, count);
        return RangeOf(sources).last <= limit.last && HasKnownSize(sources.back()) &&
               shards_.size() - count + 1 >= collection_.config.shard_count &&
               FullnessOf(view_, sources) < kMergedFullnessMax;
      };
      size_t count = 0;
      while (can_merge(count + 1)) ++count;
      if (count < 2) continue;
      const Groups sources = shards_.subspan(first, count);
      return Wish{sources, {RangeOf(sources)}, /*is_optional=*/true};
    }
    return std::nullopt;
  }

  // A replica that is replaying its log looks small, and a new placement leader may not have heard
  // from all workers yet.
  bool HasKnownSize(const Group& shard) const {
    return shard.leader.has_value() && shard.leader_report()->is_warm &&
           view_.nodes()[shard.replicas[shard.leader->replica].node].stable;
  }

  std::string WhyNotReady(Groups sources) const {
    if (collection_.pending_change_scope != FenceScope::kNone) return "the collection is changing";
    for (const Group& source : sources) {
      const uint64_t id = source.group.value();
      if (!source.leader.has_value()) return fmt::format("shard {} has no leader", id);
      if (changing_.contains(source.group)) {
        return fmt::format("the replicas of shard {} are changing", id);
      }
      if (source.leader_report()->fence_version < collection_.fence_version()) {
        return "the collection is changing";
      }
    }
    return "";
  }

  // Chooses nodes for the targets, and begins. Returns why that is impossible, or "".
  std::string Place(const Wish& wish) {
    std::vector<ShardId> sources;
    LogIndex start_index;
    Footprint total;
    size_t replica_count = 0;
    for (const Group& source : wish.sources) {
      sources.push_back(source.shard->id);
      start_index =
          std::max(start_index, LogIndex(source.leader->applied.value() + kStartIndexMargin));
      total += source.footprint;
      replica_count = std::max(replica_count, source.replicas.size());
    }
    replica_count = std::min<size_t>(replica_count, collection_.config.replication_factor);

    NodeSelector selector = selector_;  // Kept only if all targets fit.
    const bool is_requested =
        collection_.requested_shard_count != 0 || shards_.size() < collection_.config.shard_count;
    if (is_requested) selector.set_room(NodeSelector::Room::kMinimum);
    for (const Group& source : wish.sources) {
      for (const Replica& replica : source.replicas) selector.OnRemoved(source, replica.node);
    }
    std::vector<size_t> leader_counts;
    for (const ClusterView::Node& node : view_.nodes()) leader_counts.push_back(node.leader_count);
    commands::Placements placements;
    for (const HashRange& range : wish.ranges) {
      Group target;
      target.collection = &collection_;
      const size_t worker_count = selector.CountCandidates(target);
      if (worker_count < replica_count) {
        return fmt::format("the new shards need {} healthy {} with room, and the cluster has {}",
                           replica_count, replica_count == 1 ? "worker" : "workers", worker_count);
      }
      for (const Group& source : wish.sources)
        target.footprint += source.footprint.Times(ShareOf(source, range));
      std::vector<size_t> nodes;
      while (nodes.size() < replica_count) {
        const std::optional<size_t> node = selector.Select(
            target, nodes, [&](size_t index) { return !view_.nodes()[index].was_short_of_memory; });
        if (!node.has_value()) {
          return fmt::format(
              "the workers have no room for the new shards, which need {} MiB of memory and {} MiB "
              "of disk for each copy: add workers, or delete data",
              (total.memory_bytes >> 20) + 1, (total.disk_bytes >> 20) + 1);
        }
        nodes.push_back(*node);
      }
      placements.push_back(WithLeaderFirst(view_, nodes, &leader_counts));
    }
    selector_ = selector;
    selector_.set_room(NodeSelector::Room::kSpare);
    *plan_.update.add_begun() =
        commands::BeginResharding(collection_, sources, wish.ranges, placements, start_index);
    return "";
  }

  const ClusterView& view_;
  const cluster::CollectionInfo& collection_;
  const Groups shards_;
  const std::set<GroupId>& changing_;
  NodeSelector& selector_;
  Plan& plan_;
};

}  // namespace

void PlanReshardings(const ClusterView& view, size_t count_max, const std::set<GroupId>& changing,
                     NodeSelector* selector, Plan* plan) {
  size_t running_count = 0;
  for (const auto& [name, collection] : view.catalog().collections) {
    running_count += collection.resharding.has_value() ? 1 : 0;
  }
  for (const Group& group : view.groups()) {
    if (group.is_placement() || group.shard != &group.collection->shards.front()) continue;
    CollectionPlanner planner(view, {&group, group.collection->shards.size()}, changing, selector,
                              plan);
    if (group.collection->resharding.has_value()) {
      planner.Advance();
    } else {
      planner.Begin(running_count + plan->update.begun_size() < count_max);
    }
  }
}

Footprint ShardSizeMax(const ClusterView& view) {
  constexpr uint64_t kProcessBytes = 96 << 20;  // What a node uses without data.
  constexpr uint64_t kMemoryBytesMin = 16 << 20;
  // Larger shards would take too long to move, repair or back up. With smaller ones, each search of
  // a billion vectors would visit a hundred.
  constexpr uint64_t kMemoryBytesMax = uint64_t{16} << 30;
  constexpr uint64_t kDiskBytesMax = uint64_t{256} << 30;
  const uint64_t capacity = view.typical_memory_bytes();
  if (capacity == 0) return {kMemoryBytesMax, kDiskBytesMax};
  const uint64_t usable_bytes = capacity - std::min(capacity, kProcessBytes);
  const uint64_t memory_bytes = std::clamp(usable_bytes / 4, kMemoryBytesMin, kMemoryBytesMax);
  return {memory_bytes / TestValueOr(&TestConfig::shard_memory_divisor, 1), kDiskBytesMax};
}

Status CheckShardCountFits(const ClusterView& view, const cluster::CollectionInfo& collection,
                           uint32_t shard_count) {
  // An empty replica takes up to 1 MiB. They must leave the room to merge them again.
  uint64_t capacity_bytes = 0;
  for (const ClusterView::Node& node : view.nodes()) {
    if (node.IsEligible(/*for_placement=*/false))
      capacity_bytes += node.resources.memory_capacity_bytes;
  }
  const uint64_t count_max = (capacity_bytes >> 20) / 4 / collection.shards.front().replicas.size();
  if (capacity_bytes > 0 && shard_count > std::max<uint64_t>(count_max, collection.shards.size())) {
    return InvalidArgument(fmt::format("the workers have memory for at most {} shards", count_max));
  }
  if (shard_count == 0 || shard_count > kShardCountMax) return OkStatus();  // See the catalog.
  const std::vector<Group> shards = ShardsAfterSwitch(view, collection);
  const double fullness = FullnessOf(view, shards);
  if (shard_count >= fullness || shard_count >= shards.size()) {
    return collection.config.is_multitenant ? CheckEqualRangesFitTenants(view, shards, shard_count)
                                            : OkStatus();
  }
  return InvalidArgument(
      fmt::format("the collection needs at least {} shards on workers with this much memory",
                  std::ceil(fullness)));
}

}  // namespace vectron::placement
