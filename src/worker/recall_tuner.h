#pragma once

#include <absl/container/flat_hash_map.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <tuple>

#include "base/clock.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "shard/read/search_effort.h"

namespace vectron::worker {

// Raises the effort of searches whose samples miss their recall target (ADR 97).
//
// An index meets a target by itself on typical data, so this is a safeguard for unusual data. A
// sample can only raise the effort, and only time lowers it again. Therefore no query can reduce
// the recall of another one.
//
// Thread-safe.
class RecallTuner {
 public:
  // Each level halves the share of the neighbors that a search may miss.
  static constexpr int kLevelMax = 4;
  // The level falls by one if it has not been raised for this long.
  static constexpr std::chrono::hours kLevelLifetime{1};

  // The searches that share a level.
  struct Scope {
    ShardId shard;
    std::string_view field;
    std::string_view tenant;
  };

  // Returns the effort with which to run a search that has asked for `requested`.
  index::Effort Correct(const Scope& scope, index::Effort requested) const;
  // Adds the measured recall of a search that has asked for `requested`.
  void Record(const Scope& scope, index::Effort requested, double recall, TimePoint now);
  // Lowers the levels whose lifetime has ended. Call it regularly.
  void Expire(TimePoint now);

 private:
  // The last element is whether the effort is the default, whose target an index may ignore.
  using Key = std::tuple<uint64_t, std::string, std::string, bool>;
  struct State {
    int level = 0;
    double shortfall = 0;  // The sum by which recent samples were below their targets.
    TimePoint expires_at;
  };

  static Key KeyOf(const Scope& scope, index::Effort requested);

  mutable Mutex mutex_;
  // Only a sample below its target adds an entry, and entries expire. So the rate of samples bounds
  // the size.
  absl::flat_hash_map<Key, State> states_ ABSL_GUARDED_BY(mutex_);
  std::atomic<int> raised_count_{0};  // States with a level above 0. Usually there are none.
};

}  // namespace vectron::worker
