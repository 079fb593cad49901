#pragma once

#include <memory>
#include <string>

#include "base/error.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "cluster/placement_api.h"
#include "server/membership/mirrored_file.h"

namespace vectron::server {

// Maintains a data directory's generation (cluster::StoreGeneration) in its `generation` file. The
// generation is a counter that the node reports to the placement driver. If a node is started from
// a stale copy of its directory, it reports an old generation, and the driver detects the copy.
//
// The generation advances at every node start and every few minutes, subject to two rules:
//
// - It advances only after the placement driver has acknowledged the current value, so the driver
//   is never more than one generation behind.
// - It is durable before it is reported, so after a crash the file never has an older generation
//   than the driver has.
//
// Thread-safe, except for `RunMaintenance`.
class GenerationFile {
 public:
  // Loads the file, and advances the generation if the stored one was acknowledged.
  // Errors: CORRUPTION, INCOMPATIBLE_FORMAT.
  static StatusOr<std::unique_ptr<GenerationFile>> Open(const std::string& dir, Runtime* runtime);

  // The durable generation to report to the placement driver.
  cluster::StoreGeneration Current() const;
  // Records that the placement driver has acknowledged `generation`. Does not block.
  void OnAcknowledged(const cluster::StoreGeneration& generation);

  // Writes any unsaved acknowledgement to the file, and advances the generation if that is due.
  // Call periodically from one thread. A failed write, for example on a full disk, is retried by
  // the next call.
  void RunMaintenance();

 private:
  struct State {
    cluster::StoreGeneration generation;
    bool is_acknowledged = false;  // by the placement driver

    bool operator==(const State&) const = default;
  };

  GenerationFile(MirroredFile file, Runtime* runtime, const State& state)
      : file_(std::move(file)), runtime_(*runtime), saved_(state), state_(state) {}

  static StatusOr<State> Load(const MirroredFile& file);
  bool Save(const State& state);

  const MirroredFile file_;
  Runtime& runtime_;
  // Accessed only by `RunMaintenance`.
  State saved_;
  TimePoint next_generation_time_;  // when the next generation is due
  mutable Mutex mutex_;
  State state_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::server
