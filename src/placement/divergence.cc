#include "placement/divergence.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <span>
#include <utility>

namespace vectron::placement {
namespace {

struct Ballot {
  LogIndex index;
  std::optional<uint64_t> hash;  // nullopt if the copy has failed a verification.
  const cluster::ShardReplica* copy = nullptr;
  bool is_voter = false;
};

// Returns the ballots sorted by index.
std::vector<Ballot> BallotsOf(const ClusterView::Group& shard) {
  std::vector<Ballot> ballots;
  for (const auto* copies : {&shard.replicas, &shard.read_replicas}) {
    for (const ClusterView::Replica& copy : *copies) {
      if (!copy.live || copy.report == nullptr) continue;
      const bool is_voter =
          copies == &shard.replicas && copy.info.state != cluster::ReplicaState::kJoining;
      for (const cluster::ReplicaHash& hash : copy.report->hashes) {
        Ballot& ballot = ballots.emplace_back(Ballot{hash.index, hash.value, &copy.info, is_voter});
        if (copy.report->has_failed_verification) ballot.hash.reset();
      }
    }
  }
  std::stable_sort(ballots.begin(), ballots.end(),
                   [](const Ballot& a, const Ballot& b) { return a.index < b.index; });
  return ballots;
}

// `ballots` are those of one index.
std::optional<uint64_t> WinnerOf(std::span<const Ballot> ballots, size_t voter_count) {
  struct Tally {
    size_t voter_count = 0;
    size_t copy_count = 0;
  };
  std::map<uint64_t, Tally> tallies;
  size_t copy_count_max = 0;
  for (const Ballot& ballot : ballots) {
    if (!ballot.hash.has_value()) continue;
    Tally& tally = tallies[*ballot.hash];
    tally.voter_count += ballot.is_voter ? 1 : 0;
    copy_count_max = std::max(copy_count_max, ++tally.copy_count);
  }
  for (const auto& [hash, tally] : tallies) {
    if (2 * tally.voter_count > voter_count && tally.copy_count == copy_count_max) return hash;
  }
  return std::nullopt;
}

void CompareCopies(const ClusterView::Group& shard, Divergence* divergence) {
  const std::vector<Ballot> all = BallotsOf(shard);
  bool has_difference = false;
  for (auto first = all.begin(); first != all.end();) {
    const auto last = std::find_if(
        first, all.end(), [&](const Ballot& ballot) { return ballot.index != first->index; });
    const std::span<const Ballot> ballots(std::exchange(first, last), last);
    if (std::all_of(ballots.begin(), ballots.end(), [&](const Ballot& ballot) {
          return ballot.hash.has_value() && ballot.hash == ballots.front().hash;
        })) {
      continue;
    }
    has_difference = true;
    const std::optional<uint64_t> winner = WinnerOf(ballots, shard.voter_count());
    if (!winner.has_value()) continue;
    for (const Ballot& ballot : ballots) {
      if (ballot.hash == winner) continue;
      divergence->outvoted[ballot.copy->node].push_back(
          {shard.shard->id, ballot.copy->replica, ballot.index});
    }
    return;
  }
  if (has_difference) divergence->undecided.push_back(shard.shard->id);
}

}  // namespace

std::string Divergence::Advice() const {
  if (undecided.empty()) return {};
  return fmt::format(
      "The replicas of {} differ, and no majority agrees, so none is rebuilt. To compare them, run "
      "`vectron admin verify --shard {}`.",
      undecided.size() == 1 ? "1 shard" : fmt::format("{} shards", undecided.size()),
      undecided.front().value());
}

Divergence FindDivergence(const ClusterView& view) {
  Divergence divergence;
  for (const ClusterView::Group& group : view.groups()) {
    if (!group.is_placement() && group.shard->copy_count() > 1) CompareCopies(group, &divergence);
  }
  return divergence;
}

}  // namespace vectron::placement
