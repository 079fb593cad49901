#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "data_set.h"
#include "index/vector_index.h"
#include "model/collection.h"
#include "stopwatch.h"

namespace vectron::bench {

struct SweepPoint {
  uint32_t ef = 0;
  double recall = 0;
  double qps = 0;  // Single-threaded, median over the rounds.
};

// Recall at one commonly used ef.
struct RecallSample {
  uint32_t ef = 0;
  double recall = 0;
  double outlier_recall = 0;  // Fraction of outliers that a search for their own vector finds.
};

// Throughput scaling from one search thread to several.
struct ThreadScaling {
  uint32_t ef = 0;
  double single_thread_qps = 0;
  double multi_thread_qps = 0;  // Total over all threads.
  double ratio = 0;             // Median of the per-round ratios.
};

struct BuildOptions {
  Quantization quantization = Quantization::kSq8;  // Applies to Vectron only.
  uint32_t m = 16;
  uint32_t ef_construction = 200;
  int threads = 2;
  ClockType clock_type = ClockType::kWall;
  // Whether Vectron scans an index when that is no more expensive than a graph search, as it does
  // in the database.
  bool scan_small_indexes = true;
};

// A built index that takes part in the comparison, with its measurements.
struct Contender {
  std::string name;
  double build_seconds = 0;
  double put_seconds = 0;  // Part of `build_seconds` spent inserting vectors.
  double bytes_per_vector = 0;
  // Excludes float vectors that are read only for rescoring.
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
                       std::shared_ptr<index::VectorIndex>* index);
// Builds an index with the system's hnswlib package.
Contender BuildHnswlib(const BuildOptions& options, const DataSet& data);

// Returns the QPS at `recall`, interpolated on a logarithmic scale between the two adjacent
// measurements. Returns NaN if no measurement reached `recall`.
double QpsAt(const Contender& contender, double recall);

}  // namespace vectron::bench
