#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "index/hnsw/hnsw_options.h"

namespace vectron::index {

// What the distances of a graph search are computed from.
enum class Precision {
  kExact,     // Floats, or codes that represent the vectors and the query without loss.
  kEightBit,  // 8-bit codes.
  kLowBit,    // Codes of 1, 2 or 4 bits.
};

// What the planner knows about a search, besides the options of the index and of the search.
struct SearchFacts {
  size_t k = 1;             // Hits to find. Ties and pagination raise it above SearchOptions::k.
  uint64_t live_count = 0;  // Vectors that are not deleted.
  uint64_t slot_count = 0;
  uint64_t node_count = 0;  // Nodes in the graph.
  Precision precision = Precision::kExact;
  uint32_t bits = 1;                // Per dimension, for Precision::kLowBit.
  size_t row_bytes = 0;             // Size of the code or vector that distances are computed from.
  std::optional<uint64_t> matches;  // Estimated matches of the filter, if there is one.
  bool has_bitmap_filter = false;   // Whether matches can be listed without testing every vector.
  int widenings = 0;                // Earlier attempts on low-bit codes whose beam was too narrow.
  bool reads_source = false;        // Whether rescoring may have to read from disk.
};

// How to execute a search. A filtered graph search tries up to three strategies, in this order:
// inline filtering, two-hop search and a scan (see FilterPlan).
struct SearchPlan {
  bool is_scan = false;
  // Whether a scan only collects candidates, which are rescored like those of a graph search.
  // Otherwise it is a FullScan, which is more accurate but reads any number of vectors.
  bool limits_scan_reads = false;

  size_t ef = 0;      // Beam width.
  size_t ef_min = 0;  // The narrowest beam that holds the candidates to rescore.
  // Whether any search may rescore as many as one in a tight cluster. A query that is far from all
  // vectors needs that. Only a client that has set both the width and the beam gets fewer reads.
  bool favors_recall = false;
  size_t ef_factor_max = 1;   // How far adaptive ef may widen the beam (see Beam).
  size_t found_capacity = 0;  // Candidates to keep.
  size_t rescore_count = 0;   // Candidates to rescore at least.

  // Low-bit codes only: the usual limit on candidates to rescore, and whether another attempt would
  // have a wider beam.
  size_t rescore_limit = 0;
  bool can_widen = false;

  // Nodes that inline filtering expands before it may give up, or 0 to skip it.
  size_t inline_nodes_min = 0;
  // Beam widths of the two-hop search, if there are matches near the query and if there are none.
  // 0 means to scan instead.
  size_t two_hop_ef = 0;
  size_t far_two_hop_ef = 0;
};

// Chooses the cheapest plan that is expected to find the nearest vectors; see docs/adr/0012. A pure
// function, so equal searches have equal plans on every replica.
SearchPlan PlanSearch(const HnswOptions& index, const SearchOptions& search,
                      const SearchFacts& facts);

}  // namespace vectron::index
