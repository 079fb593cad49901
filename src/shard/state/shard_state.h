#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "consensus/session_table.h"
#include "shard/index/index_set.h"
#include "shard/shard_options.h"
#include "shard/state/id_set_cache.h"
#include "shard/state/pinned_views.h"
#include "shard/state/read_view.h"
#include "shard/state/scrub.h"

namespace vectron::shard {

class WriteStage;

// Marker file that is written when corruption is detected. It makes the next Open verify all files.
inline constexpr char kCorruptionMarkerFile[] = "/CORRUPT";

// The open files of a shard, which a snapshot restore replaces: the store, the indexes, and the
// current view of both. Used only within src/shard.
//
// Thread-safe. Lock order: save_mutex or scrub_mutex, apply_mutex, then any other.
class ShardState {
 public:
  enum class Mode {
    kCreate,
    kOpen,
    kReopen,  // After unloading, so nothing is to replay. On a full disk, the store is read-only.
    kFromSnapshot,  // A snapshot from another replica. Fully verified before use.
  };
  // All indexes start behind, except those that have nothing to index.
  static StatusOr<std::shared_ptr<ShardState>> Open(const std::string& path, Mode mode,
                                                    const ShardOptions& options,
                                                    const ShardEnvironment& environment);
  ShardState(std::string path, std::shared_ptr<const Store> store, const ShardOptions& options,
             const ShardEnvironment& environment);
  ~ShardState();

  ShardId shard_id() const { return indexes.context().options.shard; }
  const std::string& path() const { return directory_.path; }
  storage::Database& database() const { return first_store_->database(); }
  LogIndex DurableIndex() const { return first_store_->DurableAppliedIndex(); }
  // Deletes the directory once this object is destroyed.
  void MarkReplaced();

  ReadViewPtr view() const;
  // Like view()->live, but includes the batch that is being written. So a reader who misses a point
  // in the store or in a dense index will find that it has died.
  LiveNumbersPtr newest_numbers() const;

  // --- Changes. Each publishes a new view, or fails and changes nothing. ---

  // Writes a batch to the store, and passes its points to the current indexes.
  Status Commit(WriteStage* stage) ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_mutex);
  // Stores a descriptor, and deletes the vectors of the fields that it lacks.
  Status ChangeDescriptor(ShardDescriptorPtr descriptor) ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_mutex);
  // Counts the entries up to `index`, which have no commands, as applied.
  Status SkipTo(LogIndex index) ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_mutex);
  // Call after indexes were added, dropped, merged or made current.
  void PublishIndexes() ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_mutex);

  // --- Corruption of the store ---

  // Returns the first corruption detected, or OK. The OK case is cheap.
  Status CorruptionStatus() const;
  // Records the first corruption in memory and on disk, and logs it.
  void MarkCorrupt(const Status& corruption) const;
  // Returns `status`, the result of an operation on this state. If it is CORRUPTION or a disk
  // fault, also marks the state as corrupt so that the shard stops serving. A disk fault becomes
  // UNAVAILABLE.
  Status RecordIfCorrupt(Status status) const;
  // Returns CorruptionStatus(), or UNAVAILABLE if the view has no descriptor yet.
  Status CheckServeable(const ReadView& view) const;

  // Returns the hash that was recorded at log index `marker_index` for a consistency check (see
  // VerifyShard). Only the most recent hashes are kept, and only in memory.
  std::optional<StateHash> HashAt(LogIndex marker_index) const;
  std::vector<StateHash> RecordedHashes() const;
  void RecordHashes(std::span<const StateHash> hashes);
  StateHash marker_hash() const;  // The last one. Has index 0 if there is none.
  // The log index at which the target of a resharding got its last feed, or 0 if that was before
  // Open or is yet to come.
  LogIndex filled_at() const { return LogIndex(filled_at_.load()); }

 private:
  // Declared first, so that it is destroyed after the files are closed.
  struct Directory {
    ~Directory();

    const std::string path;
    std::atomic<bool> is_replaced{false};
  } directory_;
  const std::shared_ptr<const Store> first_store_;  // Its descriptor may be outdated.

 public:
  Mutex save_mutex;   // Held while indexes are saved.
  Mutex apply_mutex;  // Held by whoever changes the store or a current index.
  consensus::SessionTable sessions ABSL_GUARDED_BY(apply_mutex);
  IndexSet indexes;
  IdSetCache id_sets;
  PinnedViews pinned_views;
  Mutex scrub_mutex;  // Held while the scrub has a file open.
  ShardScrub scrub ABSL_GUARDED_BY(scrub_mutex);
  // True if an entry applied since Open carried the descriptor.
  std::atomic<bool> is_descriptor_in_log{false};
  // While this is set, no index catches up.
  std::atomic<bool> is_suspended{false};
  // These belong to the functions of index_choice.h. `memory_wait` is how long an index that does
  // not fit waits for memory before a smaller kind takes its place.
  std::atomic<Duration> memory_wait{Duration::zero()};
  std::atomic<TimePoint> short_of_memory_since{TimePoint::max()};
  std::atomic<uint64_t> point_count_before_shrinking{0};  // It is 0 if no index is shrinking.
  // An index that takes long to catch up is next listed in the manifest at this time.
  std::atomic<TimePoint> save_progress_at{TimePoint::max()};

 private:
  // Verifies all files if the state is a received snapshot or was marked corrupt.
  Status VerifyStore(Mode mode) const;
  // Makes the indexes of empty vector fields current without reading the store.
  void StartEmptyIndexes(const std::shared_ptr<const Store>& store, const StoreState& state,
                         const LiveNumbers& live) ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_mutex);
  void Publish(std::shared_ptr<const Store> store, const StoreState& state, LiveNumbersPtr live)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_mutex);
  void SetNewestNumbers(LiveNumbersPtr live);

  mutable Mutex mutex_;
  ReadViewPtr view_ ABSL_GUARDED_BY(mutex_);
  LiveNumbersPtr newest_numbers_ ABSL_GUARDED_BY(mutex_);
  std::deque<StateHash> recorded_hashes_ ABSL_GUARDED_BY(mutex_);
  std::atomic<uint64_t> filled_at_{0};

  // Mutable because const reads may detect corruption.
  mutable std::atomic<bool> is_corrupt_{false};
  mutable Mutex corruption_mutex_;
  mutable Status corruption_ ABSL_GUARDED_BY(corruption_mutex_);
};

}  // namespace vectron::shard
