#pragma once

#include <absl/container/flat_hash_map.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "consensus/log/durable_watermark.h"
#include "consensus/log/log_file.h"
#include "consensus/log/log_markers.h"
#include "consensus/log/log_record.h"
#include "consensus/raft_types.h"

namespace vectron::consensus {

// A group's log metadata: everything except the entry data.
struct GroupLogState {
  HardState hard_state;
  // The group's serialized membership, and the index of the entry that last changed it.
  std::string membership;
  LogIndex membership_index;
  LogIndex truncated_index;
  Term truncated_term;
  LogIndex last_index;
  std::vector<TermRun> term_runs;      // The entries' terms, run-length encoded.
  std::vector<LogIndex> conf_changes;  // Indexes of membership change entries.
  std::optional<PendingSnapshot> pending_snapshot;
  uint64_t bytes = 0;  // Approximate size of the untruncated entries.
  // Recovery dropped an incomplete record, and the group's peers have not yet shown that it held
  // nothing acknowledged. The replica restricts its votes meanwhile (raft_core/src/torn_log.rs).
  bool is_torn = false;
  // The machine restarted while the log was open, so a faulty disk may have dropped synced records
  // without a trace. Has the effect of `is_torn`, but for at most kPowerLossWait.
  bool has_lost_power = false;
};

// Long enough for the machines of a cluster to boot after a common power loss (ADR 13).
inline constexpr std::chrono::minutes kPowerLossWait{5};

// Entries in [first, last], encoded for EntryReader.
struct EntryBlock {
  LogIndex first;
  LogIndex last;
  std::string bytes;
};

// The Raft log shared by all groups of a node, stored as a sequence of append-only segment files
// (similar to TiKV's Raft Engine). A batch of changes to any number of groups is stored as one
// checksummed record. Writing a record takes one write call and one sync, and is atomic in a crash.
// An in-memory index holds the file location of each entry, and is rebuilt at startup.
//
// Each segment starts with the metadata of all groups, so older segments are needed only for their
// entries. The oldest segment is deleted when it has no live entries. If most of the log is
// obsolete, its live entries are first copied to the newest segment.
//
// The durable watermark is a position up to which the log is known to be synced. It is stored in a
// separate file, so that recovery can detect the loss of synced records.
//
// Thread safety: Write and PurgeStep must be called by one thread at a time, and so must Scrub. The
// other methods may be called from any thread.
class LogStore {
 public:
  struct Options {
    std::string dir;
    uint64_t segment_bytes = 64 << 20;  // A segment ends with the record that reaches this size.
    // Disk space that is preallocated past the end of the log, where no other file can take it.
    // This lets the log accept a few more writes on a full disk, such as the command that drops a
    // collection. The headroom is replenished when half of it has been used.
    uint64_t headroom_bytes = 0;
  };

  // Reads and verifies the whole log. An incomplete record at the end, after the durable watermark,
  // is a torn write. It is dropped with a warning, and a copy is saved next to the segment. Any
  // other invalid data, or missing data before the watermark, returns CORRUPTION with the file,
  // offset and group where known. Files of another format version return INCOMPATIBLE_FORMAT.
  static StatusOr<std::unique_ptr<LogStore>> Open(const Options& options,
                                                  LogFileSystem* file_system);

  // Opens a damaged log for reading, and changes no file. Skips the records that are not intact, so
  // a group may lack any of its entries. Read the entries with a `bytes_max` of 0.
  static StatusOr<std::unique_ptr<const LogStore>> OpenDamaged(const std::string& dir,
                                                               LogFileSystem* file_system);

  std::vector<GroupId> Groups() const;
  size_t GroupCount() const { return group_count_.load(std::memory_order_relaxed); }
  // Returns nullopt if the group is not in the log.
  std::optional<GroupLogState> GetState(GroupId group) const;
  // Clears GroupLogState::is_torn and has_lost_power. The next Write or Close makes that durable.
  void MarkComplete(GroupId group);
  // Bytes of the group's live entries.
  uint64_t GroupBytes(GroupId group) const;

  // Appends `batch` as one record. If the batch requires a sync, makes it and all earlier records
  // durable. After DISK_FULL, the log is unchanged and the batch may be retried. Any other error is
  // permanent: every later Write returns it too. A failed sync may have lost earlier data, so it is
  // always a permanent error, even if the cause was a full disk.
  Status Write(const LogBatch& batch);

  // Erases truncated entries from disk by deleting all segments up to segment number `last`. Each
  // call copies a few MiB of their live entries to a newer segment. Call repeatedly until it
  // returns true, which means that the segments are deleted. Has the same errors as Write and Read.
  StatusOr<bool> PurgeStep(uint64_t last);
  uint64_t newest_segment() const;
  // Whether segments may hold entries of a destroyed group, or entries that a snapshot replaced.
  bool HasDiscardedEntries() const;

  // Reads about `bytes_max` more bytes of the synced records from the disk, and verifies them.
  // Returns true once it has reached the end of the log. The next call then starts again. Errors:
  // CORRUPTION, INTERNAL.
  StatusOr<bool> Scrub(uint64_t bytes_max);
  // Syncs the durable watermark if it has changed. Does not block writes.
  Status SyncWatermark();

  // Advances the durable watermark to the end of the log, so that any later file truncation is
  // detected. No writes may follow. Errors are logged.
  void Close();

  // Reads the entries in [first, last]. Stops at about `bytes_max`, but reads at least one entry.
  // Returns CORRUPTION on a checksum mismatch, or status code NOT_FOUND if `first` was truncated.
  StatusOr<EntryBlock> Read(GroupId group, LogIndex first, LogIndex last, size_t bytes_max) const;

  // A number that increases each time the log is opened.
  uint64_t incarnation() const { return incarnation_; }
  // Bytes written to files since the log was opened.
  uint64_t bytes_written() const;
  // Bytes in all segments.
  uint64_t disk_bytes() const;
  size_t segment_count() const;

 private:
  struct Segment {
    std::string path;
    std::shared_ptr<LogFile> file;
    uint64_t size = 0;
    uint64_t live_bytes = 0;
    uint64_t live_chunks = 0;
    // The segment has a kDestroy or kInstallSnapshot op, which discards all entries of a group.
    bool discards_entries = false;
  };
  // Entries are written in blocks: consecutive entries of one group and term, with one checksum. A
  // chunk is the live (untruncated) part of a block.
  struct Chunk {
    LogIndex block_first;  // First index of the whole block.
    LogIndex first;        // First live index.
    LogIndex last;
    bool is_live_to_block_end = true;  // True if the live range extends to the end of the block.
    Term term;
    uint64_t segment = 0;
    uint64_t offset = 0;  // File offset of the block.
    uint64_t bytes = 0;   // Size of the whole block, including dead entries.
    uint64_t checksum = 0;
  };
  struct GroupLog {
    HardState hard_state;
    std::string membership;
    LogIndex membership_index;
    LogIndex truncated_index;
    Term truncated_term;
    std::deque<Chunk> chunks;
    uint64_t bytes = 0;  // Total size of `chunks`.
    std::set<LogIndex> conf_changes;
    std::optional<PendingSnapshot> pending_snapshot;

    LogIndex last_index() const { return chunks.empty() ? truncated_index : chunks.back().last; }
  };
  struct Location {
    uint64_t segment = 0;
    uint64_t offset = 0;  // File offset of the record's payload.
  };

  LogStore(const Options& options, LogFileSystem* file_system);

  std::string PathOf(uint64_t segment) const;
  // Returns the path at which recovery saves a segment's torn tail, or a whole incomplete segment.
  std::string DroppedPathOf(uint64_t segment) const;

  // Recovery, which reads and verifies all segments when the log is opened.
  Status Recover();
  StatusOr<std::vector<uint64_t>> ListSegments() const;
  Status RecoverSegment(uint64_t id, bool is_last);
  // If a crash interrupted the segment's creation, drops the segment and returns false.
  StatusOr<bool> RecoverHeader(uint64_t id, bool is_last, const LogFile& file);
  StatusOr<bool> MayBeIncompleteSegment(uint64_t id, const LogFile& file) const;
  struct ParsedRecord {
    std::optional<RecordHeader> header;
    std::string payload;
    std::string problem;  // Empty if the record is valid.
  };
  StatusOr<ParsedRecord> ReadRecord(uint64_t id, const LogFile& file, uint64_t offset,
                                    uint64_t end) const;
  Status RecoverTail(uint64_t id, const LogFile& file, uint64_t offset, uint64_t end,
                     std::string_view what);
  Status DropSegment(uint64_t id, uint64_t bytes, std::string_view what);
  // Saves a copy of the bytes that recovery drops. Returns a message that gives the copy's path, or
  // the reason why the copy could not be saved.
  std::string SaveDroppedBytes(uint64_t id, std::string_view bytes) const;
  // Returns how many bytes of the segment the watermark guarantees to be synced.
  uint64_t SyncedBytes(uint64_t id) const;
  // Used when recovery finds the next record (number `next_sequence_`) invalid. Returns true if
  // `bytes` contains a later record whose header shows that the invalid record had been synced. The
  // invalid record is then corrupt, not a torn write.
  bool HasRecordWrittenAfterSync(uint64_t id, std::string_view bytes) const;
  Status VerifyGroups() const;
  Status OpenMarkers();
  // For OpenDamaged. Adds the segment's intact records to the in-memory index.
  void RecoverIntactRecords(uint64_t id);
  // Checks that the segment's file exists and that its header is intact.
  Status ScrubSegmentStart(uint64_t id, const LogFile& file) const;
  // Sets incarnation(), and writes an empty record so that the next Open gets a higher number.
  Status StartIncarnation();

  // In-memory index updates, shared by recovery and writes.
  Status ApplyPayload(std::string_view payload, Location location)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Status ApplyOp(const LogOpView& op, Location location) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Status ApplyBlock(const LogOpView& op, Location location, GroupLog* log)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void TruncateSuffix(LogIndex index, GroupLog* log) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void TruncatePrefix(LogIndex index, Term term, GroupLog* log)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Retain adds a chunk to the live size counters of its group and segment. Release subtracts it.
  void Retain(const Chunk& chunk, GroupLog* log) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Release(const Chunk& chunk, GroupLog* log) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  Status WriteRecord(const LogBatch& batch);
  // Appends `parts` to current_file_, XORed with a pseudorandom stream (see XorScramble) so that a
  // written sector is never all zeros. Writer thread only.
  Status AppendScrambled(uint64_t segment, std::span<const std::string_view> parts);
  Status SyncCurrent();  // Any error is permanent.
  Status StartSegment();
  // Whether the disk would still have enough free space for a restart after preallocating
  // `headroom_bytes`.
  bool HasSpaceForHeadroom() const;
  void RenewHeadroom();
  // Moves the watermark into the newest segment. Must be called before any batch is written to a
  // new segment, because recovery may drop a segment that lies beyond the watermark.
  Status AdvanceWatermarkToSegment();
  Status AdvanceWatermark();
  Status OpenWatermarkFile();
  // Returns the first record of a new segment, which holds the metadata of all groups.
  LogBatch CheckpointBatch() const;
  bool ShouldCompactOldestSegment() const;
  // Copies the oldest segment's live entries into `batch`, stopping once it holds `bytes_max`.
  Status CopyOldestSegmentEntries(LogBatch* batch, uint64_t bytes_max = UINT64_MAX) const;
  // Stops at the first file that cannot be deleted. The next call retries that file.
  Status DeleteDeadSegments();
  StatusOr<std::string> ReadChunk(GroupId group, const Chunk& chunk, const LogFile& file) const;

  const Options options_;
  LogFileSystem* const file_system_;
  uint64_t incarnation_ = 0;
  LogMarkers markers_;

  // Accessed only by the writer thread.
  uint64_t next_sequence_ = 1;
  uint32_t unsynced_count_ = 0;  // Records written since the last sync.
  std::shared_ptr<LogFile> current_file_;
  uint64_t headroom_end_ = 0;             // The offset up to which current_file_ is preallocated.
  std::optional<LogPosition> watermark_;  // As of Open or the last AdvanceWatermark.
  std::deque<uint64_t> dead_segments_;    // No longer in segments_, but still on disk.
  Status permanent_error_;                // Once set, every later write returns this error.
  std::string scramble_buffer_;           // Scratch buffer for AppendScrambled.

  LogPosition scrub_position_;  // Accessed only by Scrub.

  mutable Mutex mutex_;
  LogPosition synced_end_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<LogFile> watermark_file_ ABSL_GUARDED_BY(mutex_);  // Null if there is no file.
  std::atomic<bool> is_watermark_unsynced_{false};
  std::map<uint64_t, Segment> segments_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<GroupId, GroupLog> groups_ ABSL_GUARDED_BY(mutex_);
  std::atomic<size_t> group_count_{0};  // Size of groups_, readable without the lock.
  uint64_t bytes_written_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::consensus
