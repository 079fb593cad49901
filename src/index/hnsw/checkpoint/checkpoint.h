#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "index/hnsw/checkpoint/checkpoint_file.h"
#include "index/hnsw/index_core.h"

namespace vectron::index {

// The set of slots (internal vector ids) that were live when a snapshot was taken.
struct LiveSlots {
  uint64_t slot_count = 0;
  uint64_t live_count = 0;
  std::vector<uint64_t> live;  // One bit per slot.

  bool IsLive(uint64_t slot) const {
    return slot < slot_count && ((live[slot >> 6] >> (slot & 63)) & 1) != 0;
  }
};

// Writes a checkpoint while the index continues to be updated. Labels and fingerprints are saved
// exactly as of the snapshot, which prevents their slots from being freed. Graph links are not part
// of the snapshot: the writer saves each node's current links. Deleted nodes that are still in the
// graph are saved too, so the loaded graph can be searched without being repaired first. The
// quantized codes are saved, so that loading needs no vectors.
class CheckpointWriter {
 public:
  CheckpointWriter(const IndexCore& core, const LiveSlots& live_slots)
      : core_(core), live_slots_(live_slots) {}

  // Returns DISK_FULL, or INTERNAL for other file system errors. A partial file is not removed.
  Status Write(const std::string& path, uint64_t bytes_per_second_max);

 private:
  class File;
  struct Counts {
    uint64_t blocks = 0;
    uint64_t live = 0;
    uint64_t occupied = 0;  // Slots that hold a vector, whether live or deleted.
    uint64_t indexed = 0;
  };

  void RecordIndexedNodes();
  Status WriteQuantizer(File* file);
  Status WriteSlots(uint64_t first, uint64_t count, File* file);
  void CollectVectors(uint64_t first, uint64_t count);
  void CollectLinks(uint64_t first);

  const IndexCore& core_;
  const LiveSlots& live_slots_;
  std::shared_ptr<const CodeSet> codes_;  // The quantized codes to save, or null.
  Counts counts_;
  // One bit per slot, set if its vector was indexed in the graph when writing started.
  std::vector<uint64_t> indexed_;
  // Buffers for the block being assembled.
  std::vector<uint8_t> flags_;
  std::vector<uint64_t> labels_;
  std::vector<std::byte> rows_;
  std::vector<Slot> links_;
  std::vector<std::byte> payload_;
};

// Loads a checkpoint into an empty index, using several threads if it is large. The input is
// untrusted: every block is verified against its checksum, and every count against the file size.
class CheckpointReader {
 public:
  // `reserve` must allocate the given number of slots in all components of the index.
  CheckpointReader(IndexCore& core, std::function<Status(uint64_t slots)> reserve)
      : core_(core), reserve_(std::move(reserve)) {}

  // Returns CORRUPTION, INCOMPATIBLE_FORMAT, INVALID_ARGUMENT (mismatched options) or INTERNAL. The
  // index is unusable after an error.
  Status Read(const std::string& path);

  // The slots of deleted vectors, in ascending order.
  const std::vector<Slot>& dead() const { return dead_; }
  // The slots that hold no vector, in ascending order.
  const std::vector<Slot>& free() const { return free_; }
  bool has_codes() const { return has_codes_; }

 private:
  struct Worker;  // The state of one reader thread.
  using RunReader = Status (CheckpointReader::*)(const CheckpointFile& file,
                                                 const CheckpointFile::Run& run, Worker* worker);

  Status CheckOptions(const CheckpointFile& file) const;
  Status ReadQuantizer(const CheckpointFile& file);
  // Returns the quantizer that replaces `saved`, whose codes are wider than the options allow.
  StatusOr<std::unique_ptr<const Quantizer>> TrainNarrower(const CheckpointFile& file,
                                                           const Quantizer& saved) const;
  // Calls `read` for every run (contiguous range of slots) in the file, with one thread per worker.
  Status ForEachRun(const CheckpointFile& file, std::vector<Worker>* workers, RunReader read);
  Status ReadVectors(const CheckpointFile& file, const CheckpointFile::Run& run, Worker* worker);
  // Returns false if the row's code is invalid.
  bool RestoreRow(Slot slot, const std::byte* row);
  Status ReadLinks(const CheckpointFile& file, const CheckpointFile::Run& run, Worker* worker);
  void ReadNeighborList(Slot slot, int level, const std::byte* stored, std::vector<Slot>* list);
  // A duplicate of another vector has no links of its own and refers to that vector's graph node.
  // Marks each duplicate whose reference is invalid as not indexed. Returns how many it marked.
  uint64_t MarkOrphanedDuplicatesUnindexed();
  uint64_t RestoreSlotStates();
  void ChooseEntryPoint();

  IndexCore& core_;
  std::function<Status(uint64_t)> reserve_;
  uint64_t slot_count_ = 0;
  size_t code_bytes_ = 0;   // Of each code in the file, or 0.
  bool has_codes_ = false;  // Whether those codes are loaded.
  bool has_lossy_codes_ = false;
  // For each slot, its SlotFlags from the file, plus a bit (kSlotLostLinks) that is set if the
  // node has too few valid links and must be inserted into the graph again.
  std::unique_ptr<std::atomic<uint8_t>[]> flags_;
  std::vector<Slot> dead_;
  std::vector<Slot> free_;
};

}  // namespace vectron::index
