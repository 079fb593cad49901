#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/error.h"
#include "base/mutex.h"
#include "shard/shard.h"
#include "shard/state/applier.h"

namespace vectron::shard {

// A *seed* is a snapshot (recovery/snapshot.h) from which a replica of a clone starts (ADR 108). It
// shares all large files with the replica that wrote it. Every replica of a shard writes its seed
// at the same marker in the log, so the clone's replicas begin with equal data and need no
// transfer. Thread-safe.
class CloneSeed {
 public:
  // Writes the shard's indexes into the new directory `dir`. The store follows when the shard
  // applies a marker with this `id` (see EncodeDescriptorCommand).
  static StatusOr<std::shared_ptr<CloneSeed>> Begin(const Shard& shard, uint64_t id,
                                                    std::string dir);

  // Makes the directory fit for ShardOptions::seed_dir, and returns the marker's log index. Returns
  // UNAVAILABLE if the replica did not apply the marker, or had handed its points over to other
  // shards by then.
  StatusOr<LogIndex> Finish(std::shared_ptr<storage::SharedResources> resources);

 private:
  CloneSeed(std::string dir, std::string state_path)
      : dir_(std::move(dir)), state_path_(std::move(state_path)) {}
  void WriteStore(ShardState& state);

  const std::string dir_;
  const std::string state_path_;  // Of the state whose indexes are in `dir_`.
  MarkerHook hook_ = [this](ShardState& state) { WriteStore(state); };
  Mutex mutex_;
  StatusOr<StateHash> written_ ABSL_GUARDED_BY(mutex_) =
      MakeError(Reason::kUnavailable, "the replica was reopened or replaced during the clone");
  ShardDescriptorPtr descriptor_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::shard
