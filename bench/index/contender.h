#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "data_set.h"
#include "index/hnsw/hnsw.h"
#include "model/collection.h"
#include "stopwatch.h"

namespace vectron::bench {

struct SweepPoint {
  uint32_t ef = 0;
  double recall = 0;
  double qps = 0;  // Single-threaded. The median of repeated measurements.
};

// Recall at one commonly used ef.
struct RecallSample {
  uint32_t ef = 0;
  double recall = 0;
  // Each outlier (an indexed vector that is far from all others) is used as a query. This is the
  // fraction of those queries that return the outlier itself.
  double outlier_recall = 0;
};

// Throughput scaling from one search thread to several.
struct ThreadScaling {
  uint32_t ef = 0;
  double single_thread_qps = 0;
  double multi_thread_qps = 0;  // Total over all threads.
  double ratio = 0;             // Multi-thread QPS / single-thread QPS; median of repeated runs.
};

struct BuildOptions {
  Quantization quantization = Quantization::kSq8;  // Applies to Vectron only.
  uint32_t m = 16;
  uint32_t ef_construction = 200;
  int threads = 2;
  ClockType clock_type = ClockType::kWall;
  // Whether Vectron uses brute-force search if the index is so small that a graph search would be
  // no cheaper. The database server always has this enabled.
  bool scan_small_indexes = true;
};

// A built index that takes part in the comparison, with its measurements.
struct Contender {
  std::string name;
  double build_seconds = 0;
  // The part of `build_seconds` spent storing the vectors, before the graph is built. Vectron only.
  double put_seconds = 0;
  double bytes_per_vector = 0;
  // Like `bytes_per_vector`, but excludes float vectors that are needed only for rescoring.
  double hot_bytes_per_vector = 0;
  // Sets ef for subsequent searches. Must not be called while a search is running.
  std::function<void(uint32_t ef)> set_ef;
  // Returns the labels of the k nearest vectors in any order. Thread-safe.
  std::function<void(const float* query, std::vector<uint32_t>* labels)> search;
  std::vector<SweepPoint> points;
  std::vector<RecallSample> recall_samples;
  ThreadScaling thread_scaling;
};

// Builds a Vectron index. `index` receives shared ownership of it.
Contender BuildVectron(const BuildOptions& options, const DataSet& data,
                       std::shared_ptr<index::Hnsw>* index);
// Builds an index with the system's hnswlib package.
Contender BuildHnswlib(const BuildOptions& options, const DataSet& data);

// Returns the QPS at `recall`, interpolated on a logarithmic scale between the two adjacent
// measurements. Returns NaN if no measurement reached `recall`.
double QpsAtRecall(const Contender& contender, double recall);

}  // namespace vectron::bench
