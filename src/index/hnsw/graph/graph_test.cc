#include "index/hnsw/graph/graph.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

namespace vectron::index {
namespace {

constexpr uint64_t kSeed = 7;

// Identifies a neighbor list by its node's slot (position in the index) and its HNSW layer.
using ListId = std::pair<Slot, int>;

std::map<ListId, std::atomic<Slot>*> AllLinks(const Graph& graph, Slot slots) {
  std::map<ListId, std::atomic<Slot>*> links;
  for (Slot slot = 0; slot < slots; ++slot) {
    for (int level = 0; level <= graph.LevelOf(slot); ++level) {
      links[{slot, level}] = graph.Links(slot, level);
    }
  }
  return links;
}

// With m = 2, half of the slots are above layer 0 and a quarter are above layer 1.
TEST(Graph, NeighborListsDoNotOverlap) {
  constexpr Slot kSlots = 4096;
  Graph graph(2, kSeed);
  ASSERT_TRUE(graph.Reserve(kSlots));
  const auto links = AllLinks(graph, kSlots);
  int highest = 0;
  std::set<std::atomic<Slot>*> allocated;
  for (const auto& [id, first] : links) {
    highest = std::max(highest, id.second);
    for (uint32_t i = 0; i < graph.degree_max(id.second); ++i) {
      EXPECT_TRUE(allocated.insert(first + i).second) << id.first << " on " << id.second;
    }
  }
  EXPECT_GE(highest, 8);
  for (const auto& [id, first] : links) graph.SetLinks(id.first, id.second, {id.first});
  for (const auto& [id, first] : links) {
    std::vector<Slot> found;
    graph.CopyLinks(id.first, id.second, &found);
    EXPECT_EQ(found, std::vector<Slot>{id.first});
  }
}

TEST(Graph, GrowthDoesNotMoveLinks) {
  Graph graph(4, kSeed);
  ASSERT_TRUE(graph.Reserve(100));
  const auto before = AllLinks(graph, 100);
  // Grow both incrementally, as inserts do, and in one large step, as checkpoint loading does.
  for (const uint64_t slots : {uint64_t{128}, uint64_t{192}, uint64_t{256}, uint64_t{200'000}}) {
    ASSERT_TRUE(graph.Reserve(slots));
    EXPECT_EQ(AllLinks(graph, 100), before);
  }
  Graph bulk(4, kSeed);
  ASSERT_TRUE(bulk.Reserve(200'000));
  for (Slot slot = 0; slot < 200'000; slot += 997) {
    graph.SetLinks(slot, graph.LevelOf(slot), {slot + 1});
    bulk.SetLinks(slot, bulk.LevelOf(slot), {slot + 1});
    EXPECT_EQ(graph.Links(slot, graph.LevelOf(slot))->load(), slot + 1);
    EXPECT_EQ(bulk.Links(slot, bulk.LevelOf(slot))->load(), slot + 1);
  }
}

TEST(Graph, UpperLayersUseLittleMemory) {
  constexpr uint64_t kSlots = 100'000;
  Graph graph(16, kSeed);
  ASSERT_TRUE(graph.Reserve(kSlots));
  // Expected bytes per slot:
  // - 128 for the layer 0 neighbor list.
  // - 64/15 for the upper layers: a list has 64 bytes, and a node has 1/15 of a list on average.
  // - 1 for the node's state, and 4 for its parent in the graph's spanning tree.
  // - 0.4 for the table that locates the upper-layer lists (24 bytes per 64 slots).
  // - 21 for rounding up to a 2 MB huge page.
  EXPECT_LT(static_cast<double>(graph.memory_bytes()) / kSlots, 128 + 64.0 / 15 + 1 + 4 + 0.4 + 21);
}

}  // namespace
}  // namespace vectron::index
