#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/testing/temp_dir.h"
#include "index/hnsw/hnsw.h"

// Shared helpers for the tests in this directory.

namespace vectron::index::testing {

using Vectors = std::vector<std::vector<float>>;

// Returns points around `cluster_count` random centers, resembling real embeddings. Dimension d is
// scaled by scales[d % scales.size()].
Vectors ClusteredVectors(size_t count, size_t dimension, uint64_t seed, size_t cluster_count = 50,
                         const std::vector<float>& scales = {1.0f});
// Like ClusteredVectors, but rounded to integers in 0..255.
Vectors ByteVectors(size_t count, size_t dimension, uint64_t seed);

// Returns the first `count` images of Fashion-MNIST, which Debian's package dataset-fashion-mnist
// installs. `split` is "train" (60,000 images) or "t10k" (10,000). To save time, each image is
// halved in size, to 14 x 14 integers in 0..255.
StatusOr<Vectors> FashionMnist(const std::string& split, size_t count);

// Creates an index that uses graph search even when it is small enough for a brute-force scan,
// because most tests are meant to exercise the graph.
std::unique_ptr<Hnsw> MakeIndex(HnswOptions options);
// Creates an index with exactly the given options.
std::unique_ptr<Hnsw> CreateOrDie(HnswOptions options);
inline uint64_t LabelOf(uint64_t i) { return i * 1'000'003 + 17; }
// Adds vectors[i] with the label LabelOf(i), and returns the vectors' slots (their positions in the
// index). If the index is new, vectors[i] gets slot i.
std::vector<Slot> PutAll(Hnsw& index, const Vectors& vectors);
// Replaces the vector in `*slot` with `vector` and updates `*slot` to the new slot.
void Replace(Hnsw& index, Slot* slot, const std::vector<float>& vector, uint64_t label);
// Inserts all unindexed vectors into the graph.
void IndexAll(Hnsw& index);
// Removes deleted vectors from the graph: calls Consolidate until there is no work left, but at
// most `steps_max` times.
void ConsolidateAll(Hnsw& index, int steps_max = 100'000);

// Calls FillCache until there is no work left.
void FillAll(Hnsw& index);

// Loads a checkpoint whose live slots have the vectors vector_of(slot, label), and fills the cache.
// Unless `options` has a source, the index gets one that lacks the vectors that are put later.
StatusOr<std::unique_ptr<Hnsw>> LoadWithVectors(
    HnswOptions options, const std::string& path,
    const std::function<std::vector<float>(Slot, uint64_t)>& vector_of);
// Like LoadWithVectors, with the options and vectors of the index that wrote the checkpoint.
StatusOr<std::unique_ptr<Hnsw>> LoadCopyOf(const Hnsw& original, const std::string& path);

// Returns the number of layer 0 nodes that cannot be reached from the entry point or cannot reach
// it. This is 0 if the graph is strongly connected. The index must not be modified concurrently.
size_t CountUnreachable(const Hnsw& index);

std::vector<Hit> SearchOrDie(const Hnsw& index, const std::vector<float>& query,
                             const SearchOptions& options);
// Returns recall@10 at the given `ef`, averaged over `queries`. Fails the test unless nine in ten
// of them search the graph, because a broken graph makes searches fall back to an exact scan.
double RecallAt10(const Hnsw& index, const Vectors& queries, uint32_t ef);

// Returns the distance as defined for Hit, computed in doubles.
double TrueDistance(Metric metric, const std::vector<float>& a, const std::vector<float>& b);

// A path in a fresh directory under ${TMPDIR}, removed with the object.
class TempFile {
 public:
  const std::string& path() const { return path_; }

 private:
  const vectron::testing::TempDir directory_;
  const std::string path_ = directory_.Join("file");
};

std::string ReadFile(const std::string& path);
void WriteFile(const std::string& path, const std::string& content);

}  // namespace vectron::index::testing
