#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/error.h"
#include "base/ids.h"
#include "shard/store/shard_descriptor.h"
#include "storage/shared_resources.h"

// Offline repair of a shard that has no intact replica (`vectron admin salvage`). The functions
// here only read the shard's directory `dir`, and work in the empty directory `scratch`, which must
// be on the same file system.

namespace vectron::shard {

// How far a store has applied its log.
struct StoreProgress {
  LogIndex applied;
  bool is_filling = false;  // See model/resharding.h.
  // Tables that the manifest does not list, which may be from a later flush.
  bool has_unlisted_tables = false;
};

// Verifies all files that the shard needs.
StatusOr<StoreProgress> VerifyShardFiles(
    const std::string& dir, const std::string& scratch,
    const std::shared_ptr<storage::SharedResources>& resources);

struct SalvagedShard {
  std::string dir;  // A complete shard directory, below `scratch`.
  StoreProgress progress;
  bool is_filled = false;  // It is known to have received all feeds of a resharding.
  uint64_t point_count = 0;
  std::optional<uint64_t> original_point_count = {};  // nullopt if it could not be read.
  bool has_lost_id_sets = false;
  // False if the shard's StateHash proves that all that was kept is in its latest version.
  bool may_be_outdated = false;
};

// Builds a new shard from the points whose payload and vectors pass their checksums, whichever
// other parts of the files are damaged. `descriptor` and `initial` are used if the shard's own
// descriptor and state are lost. Damage is not an error.
StatusOr<SalvagedShard> SalvageShard(const std::string& dir, const std::string& scratch,
                                     const ShardDescriptor& descriptor,
                                     const StoreProgress& initial,
                                     const std::shared_ptr<storage::SharedResources>& resources);

struct StoreDescription {
  ShardDescriptorPtr descriptor;  // Null if it is lost.
  uint64_t fence_version = 0;
  bool has_tenants = false;
};

// Reads what is intact of the store. Damage is not an error.
StatusOr<StoreDescription> DescribeStore(
    const std::string& dir, const std::string& scratch,
    const std::shared_ptr<storage::SharedResources>& resources);

}  // namespace vectron::shard
