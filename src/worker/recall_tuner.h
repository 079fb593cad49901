#pragma once

#include <absl/container/flat_hash_map.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <tuple>
#include <vector>

#include "base/fair_share.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "shard/shard_options.h"

namespace vectron::worker {

// Finds the smallest ef that reaches a recall target (ADR 97). For each *class* of similar searches
// it keeps the mean recall of recent samples at each *rung* of a ladder of efs. Samples fade as the
// data changes, and a class with too few gets a generous fixed ef. Thread-safe.
class RecallTuner {
 public:
  static constexpr size_t kRungCount = 21;
  static uint32_t EfOfRung(size_t rung);  // From 4 to 4,096.
  using Curve = std::array<double, kRungCount>;
  // What is assumed without samples. The data sets of bench/ have a higher recall.
  static Curve StartingCurve(bool is_ivf);

  // One search. Searches of different clients or tenants never share a class, so none can lower the
  // effort of another's.
  struct Search {
    ShardId shard;
    std::string field;
    ClientId client;
    std::string tenant;
    uint32_t k = 0;
    uint64_t query_hash = 0;
    shard::DenseSearchFacts facts = {};
  };
  struct Advice {
    uint32_t ef = 0;
    bool is_new = false;       // No recent sample of the class has had this query.
    bool is_learning = false;  // The class needs more samples.
  };

  // `target` is in (0, 1].
  Advice Advise(const Search& search, double target);
  // Adds the recall that one search has at each rung, unless its query is not new.
  void Record(const Search& search, const Curve& recalls);

 private:
  using Key = std::tuple<uint64_t, std::string, uint64_t, std::string, int, int, uint64_t>;
  struct Class {
    double weight = 0;  // The number of samples, less what has faded.
    Curve means{};
    Curve mean_squares{};
    shard::DenseSearchFacts facts;  // At the last sample.
    std::vector<uint32_t> query_hashes;
    uint64_t used_at = 0;
  };

  static Key KeyOf(const Search& search);
  static double WeightOf(const Class& known, const shard::DenseSearchFacts& now);
  // Drops the least recently used class of the client that has the most.
  void Evict() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  Mutex mutex_;
  absl::flat_hash_map<Key, Class> classes_ ABSL_GUARDED_BY(mutex_);
  uint64_t use_count_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::worker
