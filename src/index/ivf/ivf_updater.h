#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "base/error.h"
#include "base/runtime.h"
#include "index/ivf/ivf_search.h"
#include "index/ivf/ivf_writer.h"

namespace vectron::index {

// Inserts into an IVF index and keeps its files (ivf_files.h). New codes collect in memory, until a
// *checkpoint* appends them all. The *cleanup* then rewrites, in bounded steps, the lists that have
// many chunks or dead members, and those in files that are mostly garbage or damaged.
//
// After an error, the index stays usable unless failure() says otherwise. Not thread-safe.
class IvfUpdater {
 public:
  struct Options {
    std::shared_ptr<const IvfContext> context;
    std::shared_ptr<const VectorSource> source;  // Has the vectors by number.
    std::function<IvfEdits()> newest_edits;      // See MemberVectors.
    Runtime* runtime = nullptr;
    std::function<StatusOr<IndexFilePtr>()> new_file;
    uint64_t buffer_bytes = 16 << 20;  // Of unsaved codes. A large index takes more.
  };
  enum class Cleanup : uint8_t {
    kFiles,       // Cheap to plan.
    kDead,        // Also tests all members.
    kAllChunks,   // Also leaves one chunk per list, which is the fastest to read.
    kAllDead,     // Leaves no dead member, nor one in a centroid. Takes a pass per level.
    kAllGarbage,  // Leaves no chunk in a file that is not in use at the time of planning.
  };

  // `files` are those of a checkpoint, or none. Sets `edits` to the checkpoint's. See LoadIvfTree
  // for errors.
  static StatusOr<std::unique_ptr<IvfUpdater>> Open(Options options,
                                                    std::span<const IndexFilePtr> files,
                                                    IvfEdits* edits);

  std::shared_ptr<const IvfTree> Snapshot() { return writer_.tree().Snapshot(); }
  const std::vector<IvfFilePtr>& files() const { return files_; }
  // An error of the source, which has left the tree half changed.
  const Status& failure() const { return failure_; }

  // Inserts the vectors of consecutive batches. Here and below, `numbers` may be out of date.
  Status Insert(std::span<const std::shared_ptr<const IvfBatch>> batches,
                const LiveNumbers& numbers);
  // See IvfWriter. Their members must have been inserted. Before the next call of another method,
  // `newest_edits` must have dropped them with IvfEdits::After.
  void Renumber(const IvfEdits& edits) { writer_.Renumber(edits); }
  bool IsBufferFull() const;
  // Returns the files that hold the tree as it is now and `edits`, oldest first.
  StatusOr<std::vector<IvfFilePtr>> Checkpoint(std::span<const IvfEdits::Edit> edits);
  // Whether the cleanup has done work that only a checkpoint makes durable.
  bool has_cleaned() const { return has_cleaned_; }

  // Replaces the previous plan.
  void PlanCleanup(Cleanup cleanup, const LiveNumbers& numbers);
  bool has_plan() const { return !planned_.empty(); }
  Status CleanSome(const LiveNumbers& numbers);

 private:
  IvfUpdater(Options options, IvfTree tree, std::vector<IvfFilePtr> files);

  const IvfTree& tree() const { return writer_.tree(); }
  uint64_t BufferBytes() const;
  // Returns the bytes in use of each of `files_`, or nullopt if nothing in it is in use.
  std::vector<std::optional<uint64_t>> MeasureFiles() const;
  bool MustRecenter(const IvfNode& node, const LiveMembers& live) const {
    return cleanup_ == Cleanup::kAllDead && CountLostOriginals(node, live) > 0;
  }
  std::optional<size_t> FirstChunkToRewrite(const IvfNode& node, const LiveMembers& live) const;
  Status Write(std::vector<IvfNodeId> ids, std::span<const IvfEdits::Edit> edits = {});

  const Options options_;
  IvfWriter writer_;
  Status failure_;
  std::vector<IvfFilePtr> files_;  // Oldest first.
  bool has_cleaned_ = false;

  Cleanup cleanup_ = Cleanup::kFiles;
  std::set<uint64_t> evacuated_;  // Files, by their cache_owner.
  std::vector<IvfNodeId> planned_;
};

}  // namespace vectron::index
