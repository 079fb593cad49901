#include "index/testing/fixtures.h"

#include <gtest/gtest.h>
#include <zlib.h>

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string_view>

#include "base/check.h"
#include "base/runtime.h"
#include "index/common/search_trace.h"
#include "index/hnsw/hnsw.h"
#include "index/testing/fake_vector_source.h"

namespace vectron::index::testing {
namespace {

// Approximates a normal distribution with a sum of uniform variables.
float NormalFloat(Random& random) {
  double sum = 0;
  for (int i = 0; i < 6; ++i) sum += random.Uniform() - 0.5;
  return static_cast<float>(sum * std::sqrt(2.0));
}

}  // namespace

Vectors ClusteredVectors(size_t count, size_t dimension, uint64_t seed, size_t cluster_count,
                         const std::vector<float>& scales) {
  // The centers do not depend on the seed, so queries and data have the same distribution.
  Random center_random(7);
  Vectors centers(cluster_count, std::vector<float>(dimension));
  for (auto& center : centers) {
    for (float& x : center) x = NormalFloat(center_random);
  }
  Random random(seed);
  Vectors vectors(count, std::vector<float>(dimension));
  for (auto& vector : vectors) {
    const auto& center = centers[random.Below(cluster_count)];
    for (size_t d = 0; d < dimension; ++d) {
      vector[d] = (center[d] + 0.5f * NormalFloat(random)) * scales[d % scales.size()];
    }
  }
  return vectors;
}

Vectors ByteVectors(size_t count, size_t dimension, uint64_t seed) {
  Vectors vectors = ClusteredVectors(count, dimension, seed);
  for (auto& vector : vectors) {
    // Adding 0.0f converts negative zero to positive zero.
    for (float& x : vector) x = std::clamp(std::rint(x * 40 + 100), 0.0f, 255.0f) + 0.0f;
  }
  return vectors;
}

StatusOr<Vectors> FashionMnist(const std::string& split, size_t count) {
  constexpr size_t kHeaderBytes = 16;
  constexpr size_t kSide = 28;
  const std::string path = "/usr/share/datasets/fashion-mnist/" + split + "-images-idx3-ubyte.gz";
  std::vector<uint8_t> bytes(kHeaderBytes + count * kSide * kSide);
  const std::unique_ptr<gzFile_s, int (*)(gzFile)> file(gzopen(path.c_str(), "rb"), gzclose);
  if (file == nullptr || gzfread(bytes.data(), bytes.size(), 1, file.get()) != 1) {
    return Internal("cannot read " + path + ": run scripts/install-deps test");
  }
  Vectors vectors(count);
  for (size_t i = 0; i < count; ++i) {
    for (size_t y = 0; y < kSide; y += 2) {
      for (size_t x = 0; x < kSide; x += 2) {
        const uint8_t* const pixel = &bytes[kHeaderBytes + (i * kSide + y) * kSide + x];
        const int mean = (pixel[0] + pixel[1] + pixel[kSide] + pixel[kSide + 1]) / 4;
        vectors[i].push_back(static_cast<float>(mean));
      }
    }
  }
  return vectors;
}

std::unique_ptr<Hnsw> MakeIndex(HnswOptions options) {
  options.full_scan_threshold_components = 0;  // Disables the brute-force search of small indexes.
  return CreateOrDie(options);
}

std::unique_ptr<Hnsw> CreateOrDie(HnswOptions options) {
  options.runtime = &SystemRuntime();
  auto index = Hnsw::Create(options);
  VECTRON_CHECK_OK(index);
  return std::move(index).value();
}

std::vector<Slot> PutAll(Hnsw& index, const Vectors& vectors) {
  std::vector<Slot> slots;
  for (const auto& vector : vectors) {
    const auto slot = index.Put(vector, LabelOf(slots.size()));
    VECTRON_CHECK_OK(slot);
    slots.push_back(*slot);
  }
  return slots;
}

void Replace(Hnsw& index, Slot* slot, const std::vector<float>& vector, uint64_t label) {
  const auto added = index.Put(vector, label);
  VECTRON_CHECK_OK(added);
  index.Delete(*slot);
  *slot = *added;
}

void IndexAll(Hnsw& index) {
  while (index.IndexPending(1000) > 0) {
  }
}

void ConsolidateAll(Hnsw& index, int steps_max) {
  while (steps_max-- > 0 && index.Consolidate()) {
  }
}

void FillAll(Hnsw& index) {
  while (index.FillCache()) {
  }
}

StatusOr<std::unique_ptr<Hnsw>> LoadWithVectors(
    HnswOptions options, const std::string& path,
    const std::function<std::vector<float>(Slot, uint64_t)>& vector_of) {
  options.full_scan_threshold_components = 0;  // As in MakeIndex.
  options.runtime = &SystemRuntime();
  const auto source = std::make_shared<FakeVectorSource>();
  if (options.vector_source == nullptr) options.vector_source = source;
  VECTRON_ASSIGN_OR_RETURN(auto index, Hnsw::Load(options, path));
  index->ForEachLive([&](Slot slot, uint64_t label) {
    const std::vector<float> vector = vector_of(slot, label);
    source->Add(vector);
    if (index->NeedsVectors()) index->RestoreVector(slot, vector);
  });
  if (!index->FinishLoad().empty()) return Internal("a vector was not restored");
  FillAll(*index);
  return index;
}

StatusOr<std::unique_ptr<Hnsw>> LoadCopyOf(const Hnsw& original, const std::string& path) {
  HnswOptions options = original.options();
  options.vector_source = nullptr;
  return LoadWithVectors(options, path,
                         [&](Slot slot, uint64_t) { return original.GetVector(slot).value(); });
}

size_t CountUnreachable(const Hnsw& index) {
  const IndexCore& core = index.core();
  const auto slots = static_cast<Slot>(core.SlotCount());
  std::vector<std::vector<Slot>> out_edges(slots);
  std::vector<std::vector<Slot>> in_edges(slots);
  size_t indexed_count = 0;
  for (Slot slot = 0; slot < slots; ++slot) {
    if (!(core.graph.State(slot) & Graph::kIndexed)) continue;
    ++indexed_count;
    core.graph.CopyLinks(slot, 0, &out_edges[slot]);
    for (const Slot to : out_edges[slot]) in_edges[to].push_back(slot);
  }
  if (indexed_count == 0) return 0;
  // Run a breadth-first search from the entry point twice: along the edges, and against them.
  size_t reached_min = indexed_count;
  for (const auto* links : {&out_edges, &in_edges}) {
    std::vector<bool> seen(slots);
    std::vector<Slot> reached = {core.graph.entry_point().slot};
    seen[reached[0]] = true;
    for (size_t i = 0; i < reached.size(); ++i) {
      for (const Slot to : (*links)[reached[i]]) {
        if (!seen[to]) reached.push_back(to);
        seen[to] = true;
      }
    }
    reached_min = std::min(reached_min, reached.size());
  }
  return indexed_count - reached_min;
}

std::vector<Hit> SearchOrDie(const Hnsw& index, const std::vector<float>& query,
                             const SearchOptions& options) {
  auto hits = index.Search(query, options);
  VECTRON_CHECK_OK(hits);
  return std::move(hits).value();
}

double RecallAt10(const Hnsw& index, const Vectors& queries, uint32_t ef) {
  size_t expected_count = 0;
  size_t found = 0;
  size_t graph_search_count = 0;
  for (const auto& query : queries) {
    SearchOptions options;
    options.effort = {.ef = ef};
    const SearchTrace trace;
    const auto hits = SearchOrDie(index, query, options);
    graph_search_count += std::string_view(trace.plan()) == "hnsw";
    options.exact = true;
    for (const Hit& truth : SearchOrDie(index, query, options)) {
      ++expected_count;
      found += std::any_of(hits.begin(), hits.end(),
                           [&](const Hit& hit) { return hit.slot == truth.slot; });
    }
  }
  EXPECT_GE(graph_search_count * 10, queries.size() * 9) << "the recall is not that of the graph";
  return static_cast<double>(found) / static_cast<double>(expected_count);
}

double TrueDistance(Metric metric, const std::vector<float>& a, const std::vector<float>& b) {
  double squared_l2 = 0;
  double l1 = 0;
  double dot = 0;
  double a_squared_norm = 0;
  double b_squared_norm = 0;
  for (size_t d = 0; d < a.size(); ++d) {
    const double x = a[d];
    const double y = b[d];
    squared_l2 += (x - y) * (x - y);
    l1 += std::abs(x - y);
    dot += x * y;
    a_squared_norm += x * x;
    b_squared_norm += y * y;
  }
  if (metric == Metric::kL2) return std::sqrt(squared_l2);
  if (metric == Metric::kManhattan) return l1;
  if (metric == Metric::kDot) return -dot;
  return 1 - dot / std::sqrt(a_squared_norm) / std::sqrt(b_squared_norm);
}

std::string ReadFile(const std::string& path) {
  std::ifstream in(path, std::ios::binary);
  std::ostringstream content;
  content << in.rdbuf();
  VECTRON_CHECK(in.good());
  return content.str();
}

void WriteFile(const std::string& path, const std::string& content) {
  std::ofstream out(path, std::ios::binary | std::ios::trunc);
  out << content;
  out.close();
  VECTRON_CHECK(out.good());
}

}  // namespace vectron::index::testing
