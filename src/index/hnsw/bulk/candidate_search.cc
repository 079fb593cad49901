#include "index/hnsw/bulk/candidate_search.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/random.h"
#include "base/test_config.h"

namespace vectron::index {
namespace {

constexpr uint32_t kNoCell = Partition::kNoCell;

constexpr uint64_t kCellSizeMin = 128;
constexpr size_t kCandidatesPerShare = 8;
// The nearest leaders are selected from this many lanes (see FindLaneMinima).
constexpr size_t kLeaderLanes = 128;
// A cell ignores further members once it has this many times the mean size. Otherwise vectors that
// are all equal, and therefore join one cell, would take quadratic time.
constexpr size_t kCellSizeFactorMax = 16;
// A batch assigns at most this many nodes of the graph per new node. That costs about as much as
// inserting the new nodes one by one, so a short load into a large graph wastes little.
constexpr size_t kAssignedPerNodeMax = 32;
constexpr size_t kRowsPerAssignTask = 128;
constexpr size_t kProbesPerScanTask = 512;
constexpr size_t kLeaderCopyBytesMax = size_t{32} << 20;

// A node is compared with all leaders and with the members of some cells. Their sum is smallest if
// the cell size grows with the square root of the number of nodes.
uint64_t CellSizeFor(uint64_t slot_count) {
  constexpr uint64_t kCellsPerMemberMax = 64;
  uint64_t size = TestValueOr(&TestConfig::bulk_cell_size_min, kCellSizeMin);
  while (slot_count / size > size * kCellsPerMemberMax) size *= 2;
  return size;
}

size_t ProbeCountFor(const HnswOptions& options) {
  constexpr size_t kEfPerProbe = 6;
  constexpr size_t kProbeCountMin = 8;
  return std::clamp<size_t>(options.ef_construction / kEfPerProbe, kProbeCountMin,
                            kLeaderLanes / 2);
}

bool IsLiveGraphNode(const Graph& graph, Slot slot) {
  return (graph.State(slot) & (Graph::kIndexed | Graph::kDead)) == Graph::kIndexed;
}

}  // namespace

uint64_t CandidateSearch::EstimateBytes(const HnswOptions& options, uint64_t slot_count,
                                        uint64_t node_count) {
  // Lists that grow may have twice the capacity that they need.
  constexpr uint64_t kBytesPerSlot = sizeof(uint32_t) + 2 * sizeof(Slot);
  constexpr uint64_t kBytesPerProbe =
      sizeof(uint32_t) + 2 * sizeof(Probe) + kCandidatesPerShare * sizeof(Candidate);
  const uint64_t cell_count = slot_count / CellSizeFor(slot_count) + 1;
  return slot_count * kBytesPerSlot + cell_count * sizeof(Cell) +
         std::min<uint64_t>(cell_count * options.dimension * sizeof(int16_t), kLeaderCopyBytesMax) +
         node_count *
             (ProbeCountFor(options) * kBytesPerProbe + kAssignedPerNodeMax * sizeof(Slot));
}

CandidateSearch::CandidateSearch(const HnswOptions& options, const Graph& graph,
                                 const Scorer& scorer, uint64_t slot_count, std::vector<Slot> nodes,
                                 Partition* partition)
    : scorer_(scorer),
      nodes_(std::move(nodes)),
      partition_(*partition),
      probe_count_(ProbeCountFor(options)) {
  const uint64_t cell_size = CellSizeFor(slot_count);
  if (partition_.cell_size != cell_size) partition_ = {.cell_size = cell_size};
  partition_.cell_of.reserve(slot_count);  // Unlike resize, allocates no more than that.
  partition_.cell_of.resize(slot_count, kNoCell);
  partition_.leaders.resize((slot_count + cell_size - 1) / cell_size, kNoSlot);
  CollectMembers(graph, ChooseLeaders(graph));
  leader_matrix_.emplace(scorer_, leaders_, kLeaderCopyBytesMax);
  if (!covers_graph_) return;
  probed_cells_.resize(nodes_.size() * probe_count_, kNoCell);
  candidates_.resize(probed_cells_.size() * kCandidatesPerShare, {0, kNoSlot});
}

// Gives a leader to each cell that has none or whose leader was deleted, and returns which cells
// changed.
std::vector<bool> CandidateSearch::ChooseLeaders(const Graph& graph) {
  const uint64_t slot_count = partition_.cell_of.size();
  std::vector<bool> is_new(slot_count);
  for (const Slot slot : nodes_) is_new[slot] = true;
  std::vector<bool> changed(partition_.leaders.size());
  for (size_t cell = 0; cell < changed.size(); ++cell) {
    Slot& leader = partition_.leaders[cell];
    if (leader == kNoSlot || !IsLiveGraphNode(graph, leader)) {
      changed[cell] = true;
      leader = kNoSlot;
      const uint64_t first = cell * partition_.cell_size;
      const uint64_t count = std::min(partition_.cell_size, slot_count - first);
      const uint64_t offset = Random(cell).Below(count);
      for (uint64_t i = 0; i < count && leader == kNoSlot; ++i) {
        const auto slot = static_cast<Slot>(first + (offset + i) % count);
        if (is_new[slot] || IsLiveGraphNode(graph, slot)) leader = slot;
      }
    }
    if (leader != kNoSlot) leaders_.push_back(leader);
  }
  return changed;
}

void CandidateSearch::CollectMembers(const Graph& graph, const std::vector<bool>& has_new_leader) {
  cells_.resize(partition_.leaders.size());
  for (Slot slot = 0; slot < partition_.cell_of.size(); ++slot) {
    uint32_t& cell = partition_.cell_of[slot];
    if (!IsLiveGraphNode(graph, slot) || graph.IsDuplicate(slot)) {
      cell = kNoCell;
    } else if (cell != kNoCell && !has_new_leader[cell]) {
      AddMember(slot);
    } else if (unassigned_.size() < nodes_.size() * kAssignedPerNodeMax) {
      unassigned_.push_back(slot);
    } else {
      cell = kNoCell;
      covers_graph_ = false;
    }
  }
}

void CandidateSearch::AddMember(Slot slot) {
  std::vector<Slot>& members = cells_[partition_.cell_of[slot]].members;
  const size_t size_max =
      std::min(partition_.cell_size * kCellSizeFactorMax, kCandidatesPerShare * kLaneColumnsMax);
  if (members.size() < size_max) members.push_back(slot);
}

size_t CandidateSearch::task_count() const {
  if (!leader_matrix_.has_value()) return scan_tasks_.size();
  return (nodes_.size() + unassigned_.size() + kRowsPerAssignTask - 1) / kRowsPerAssignTask;
}

void CandidateSearch::RunTask(size_t task) {
  leader_matrix_.has_value() ? Assign(task) : Scan(scan_tasks_[task]);
}

bool CandidateSearch::StartNextPhase() {
  if (leader_matrix_.has_value() && covers_graph_) {
    leader_matrix_.reset();
    PlanScans();
    if (!scan_tasks_.empty()) return true;
  }
  leader_matrix_.reset();
  cells_.clear();
  return false;
}

// The rows of the first phase are nodes_ followed by unassigned_.
void CandidateSearch::Assign(size_t task) {
  const size_t end = std::min((task + 1) * kRowsPerAssignTask, nodes_.size() + unassigned_.size());
  const auto cell_of_leader = [this](const Candidate& column) {
    return static_cast<uint32_t>(leaders_[column.slot] / partition_.cell_size);
  };
  DistanceMatrix::Block block;
  std::array<Slot, DistanceMatrix::kRowsMax> rows;
  std::array<Candidate, kLeaderLanes> nearest;
  for (size_t first = task * kRowsPerAssignTask; first < end; first += rows.size()) {
    const size_t count = std::min(rows.size(), end - first);
    for (size_t r = 0, i = first; r < count; ++r, ++i) {
      rows[r] = i < nodes_.size() ? nodes_[i] : unassigned_[i - nodes_.size()];
    }
    leader_matrix_->Compute({rows.data(), count}, leaders_.size(), &block);
    for (size_t r = 0, i = first; r < count; ++r, ++i) {
      FindLaneMinima(block.Row(r), nearest);
      const bool probes = i < nodes_.size() && covers_graph_;
      const size_t probe_count = probes ? std::min(probe_count_, leaders_.size()) : 0;
      MoveNearestToFront(nearest, std::max<size_t>(probe_count, 1));
      std::sort(nearest.begin(), nearest.begin() + static_cast<ptrdiff_t>(probe_count),
                [](const Candidate& a, const Candidate& b) { return Nearer(a, b); });
      partition_.cell_of[rows[r]] = cell_of_leader(nearest[0]);
      for (size_t p = 0; p < probe_count; ++p) {
        probed_cells_[i * probe_count_ + p] = cell_of_leader(nearest[p]);
      }
    }
  }
}

void CandidateSearch::PlanScans() {
  for (const Slot slot : unassigned_) AddMember(slot);
  for (Cell& cell : cells_) cell.old_count = cell.members.size();
  const size_t members_per_share = partition_.cell_size * 4 / 3;
  for (size_t node = 0; node < nodes_.size(); ++node) {
    const auto own_range = static_cast<uint32_t>(nodes_[node] / partition_.cell_size);
    const bool is_leader = partition_.leaders[own_range] == nodes_[node];
    const size_t end = (node + 1) * probe_count_;
    for (size_t i = node * probe_count_, share = i; i < end && probed_cells_[i] != kNoCell; ++i) {
      Cell& cell = cells_[probed_cells_[i]];
      if (is_leader && cell.old_count > 0) cell.new_leader_cells.push_back(own_range);
      if (cell.members.empty() || share == end) continue;
      // Cells differ in size, and large ones are probed most often. Their number of shares limits
      // the members that a node sees, and keeps the number of its candidates.
      const size_t count =
          std::clamp<size_t>(cell.members.size() / members_per_share, 1, end - share);
      cell.probes.push_back({static_cast<uint32_t>(share), static_cast<uint32_t>(count),
                             static_cast<uint32_t>(cell.members.size())});
      share += count;
    }
    AddMember(nodes_[node]);
  }
  for (uint32_t cell = 0; cell < cells_.size(); ++cell) {
    for (uint32_t first = 0; first < cells_[cell].probes.size(); first += kProbesPerScanTask) {
      scan_tasks_.push_back({cell, first});
    }
  }
}

void CandidateSearch::Scan(ScanTask task) {
  const Cell& cell = cells_[task.cell];
  const std::span<const Probe> probes =
      std::span(cell.probes)
          .subspan(task.first_probe)
          .first(std::min(kProbesPerScanTask, cell.probes.size() - task.first_probe));
  // Copying the members pays only if enough rows are multiplied by the copy.
  const DistanceMatrix matrix(scorer_, std::span(cell.members).first(probes.back().member_count),
                              probes.size() >= 2 * kTileRows ? kTaskBytesMax / 2 : 0);
  const auto node_of = [this](const Probe& probe) {
    return nodes_[probe.first_share / probe_count_];
  };
  DistanceMatrix::Block block;
  std::array<Slot, DistanceMatrix::kRowsMax> rows;
  for (size_t first = 0; first < probes.size(); first += rows.size()) {
    const size_t count = std::min(rows.size(), probes.size() - first);
    for (size_t r = 0; r < count; ++r) {
      rows[r] = node_of(probes[first + r]);
      __builtin_prefetch(&candidates_[probes[first + r].first_share * kCandidatesPerShare], 1);
      const size_t ahead = std::min(first + r + rows.size(), probes.size() - 1);
      scorer_.Prefetch(scorer_.Row(node_of(probes[ahead])));
    }
    matrix.Compute({rows.data(), count}, probes[first + count - 1].member_count, &block);
    for (size_t r = 0; r < count; ++r) {
      const Probe& probe = probes[first + r];
      const std::span found(&candidates_[probe.first_share * kCandidatesPerShare],
                            probe.share_count * kCandidatesPerShare);
      FindLaneMinima(block.Row(r).first(probe.member_count), found);
      for (Candidate& candidate : found) {
        if (candidate.slot != kNoSlot) candidate.slot = cell.members[candidate.slot];
      }
    }
  }
  if (task.first_probe == 0) MoveToNewLeaders(task.cell, matrix, &block);
}

// A node is a member of one cell, so no other task writes the same elements of `cell_of`.
void CandidateSearch::MoveToNewLeaders(uint32_t cell_index, const DistanceMatrix& matrix,
                                       DistanceMatrix::Block* block) {
  const Cell& cell = cells_[cell_index];
  if (cell.new_leader_cells.empty()) return;
  std::vector<uint32_t> choices = {cell_index};
  choices.insert(choices.end(), cell.new_leader_cells.begin(), cell.new_leader_cells.end());
  std::vector<float> best(cell.old_count, HUGE_VALF);
  std::array<Slot, DistanceMatrix::kRowsMax> rows;
  for (size_t first = 0; first < choices.size(); first += rows.size()) {
    const size_t count = std::min(rows.size(), choices.size() - first);
    for (size_t r = 0; r < count; ++r) rows[r] = partition_.leaders[choices[first + r]];
    matrix.Compute({rows.data(), count}, cell.old_count, block);
    for (size_t r = 0; r < count; ++r) {
      const std::span<const float> distances = block->Row(r);
      for (size_t c = 0; c < distances.size(); ++c) {
        if (distances[c] >= best[c]) continue;
        best[c] = distances[c];
        if (first + r > 0) partition_.cell_of[cell.members[c]] = choices[first + r];
      }
    }
  }
}

std::span<const Candidate> CandidateSearch::CandidatesOf(size_t node) const {
  if (!covers_graph_) return {};
  const size_t count = probe_count_ * kCandidatesPerShare;
  return std::span(candidates_).subspan(node * count, count);
}

}  // namespace vectron::index
