#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "index/hnsw/bulk/distance_matrix.h"
#include "index/hnsw/graph/graph.h"

namespace vectron::index {

// A division of the graph's nodes into cells. Each range of `cell_size` consecutive slots supplies
// one random node as the leader of a cell, and every node belongs to the cell of a near leader,
// usually the nearest. CandidateSearch creates and updates the partition.
//
// The partition is only a hint. An entry that is out of date, for example because its slot was
// reused, makes the candidates worse but never invalid.
struct Partition {
  static constexpr uint32_t kNoCell = ~uint32_t{0};

  uint64_t cell_size = 0;         // The mean number of nodes in a cell.
  std::vector<Slot> leaders;      // By cell. kNoSlot if the range has no node.
  std::vector<uint32_t> cell_of;  // By slot.
};

// Finds candidate neighbors for a batch of new nodes with matrix products, instead of one graph
// search per node. The method comes from PiPNN (arXiv 2602.21247), which builds a whole graph at
// once. This version keeps its partition from one batch to the next, so that a small batch can be
// added to a large graph (ADR 78). It has two phases:
//
// 1. Assign: compare each new node with all leaders. The node joins the cell of the nearest leader
//    and probes the cells of the nearest few. Nodes of the graph that have no cell also join one.
// 2. Scan: compare the members of each cell with the nodes that probe it, and keep a few near
//    members as candidates. Old members move to the cell of a new leader if that one is nearer.
//
// A node's candidates are in the graph or precede the node in the batch, so inserting the batch in
// order builds the same kind of graph as one search per node.
//
// Thread safety: different tasks of one phase may run concurrently. All other calls that are not
// const need exclusive access to this object and the partition. One epoch guard must be held from
// before construction until the last use.
class CandidateSearch {
 public:
  // Returns the approximate memory that a search for `node_count` nodes needs, including the
  // partition. Each running task needs up to about kTaskBytesMax more.
  static uint64_t EstimateBytes(const HnswOptions& options, uint64_t slot_count,
                                uint64_t node_count);
  static constexpr size_t kTaskBytesMax = size_t{8} << 20;

  // `nodes` are distinct slots below `slot_count` that are not in the graph, in insertion order.
  // There must be at least one.
  CandidateSearch(const HnswOptions& options, const Graph& graph, const Scorer& scorer,
                  uint64_t slot_count, std::vector<Slot> nodes, Partition* partition);

  // Returns the number of tasks in the current phase.
  size_t task_count() const;
  void RunTask(size_t task);
  // Call once all tasks of the phase have finished. Returns false if it was the last phase. The
  // search no longer uses the partition then.
  bool StartNextPhase();

  // Returns the candidates for the node at position `node` of the batch, in no particular order.
  // Ignore those whose slot is kNoSlot. There are none if much of the graph still has no cell.
  std::span<const Candidate> CandidatesOf(size_t node) const;

 private:
  // A new node's visit to a cell.
  struct Probe {
    uint32_t first_share;  // The shares of candidates_ that it fills.
    uint32_t share_count;
    uint32_t member_count;  // The number of members that precede the node.
  };
  struct Cell {
    std::vector<Slot> members;  // Nodes of the graph first, then new nodes in insertion order.
    size_t old_count = 0;       // The number of members that are in the graph.
    std::vector<Probe> probes;  // In insertion order.
    std::vector<uint32_t> new_leader_cells;  // The cells whose new leaders are near this cell.
  };
  struct ScanTask {
    uint32_t cell;
    uint32_t first_probe;
  };

  std::vector<bool> ChooseLeaders(const Graph& graph);
  void CollectMembers(const Graph& graph, const std::vector<bool>& has_new_leader);
  void AddMember(Slot slot);
  void Assign(size_t task);
  void PlanScans();
  void Scan(ScanTask task);
  void MoveToNewLeaders(uint32_t cell, const DistanceMatrix& matrix, DistanceMatrix::Block* block);

  const Scorer scorer_;
  const std::vector<Slot> nodes_;
  Partition& partition_;
  const size_t probe_count_;  // The maximum number of cells that a node probes.

  std::vector<Slot> leaders_;                    // Partition::leaders without the gaps.
  std::optional<DistanceMatrix> leader_matrix_;  // Set during the first phase.
  std::vector<Slot> unassigned_;                 // Nodes of the graph that join a cell now.
  bool covers_graph_ = true;  // Whether every node of the graph has a cell after the first phase.
  // probe_count_ cells per node, nearest first, padded with kNoCell.
  std::vector<uint32_t> probed_cells_;
  std::vector<Cell> cells_;
  std::vector<ScanTask> scan_tasks_;
  // Each node has probe_count_ *shares* of a fixed size. A probe of a large cell fills several.
  std::vector<Candidate> candidates_;
};

}  // namespace vectron::index
