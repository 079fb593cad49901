#pragma once

#include <gtest/gtest.h>

#include <filesystem>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/testing/temp_dir.h"
#include "shard/maintenance/backup_export.h"
#include "shard/maintenance/expiry_scan.h"
#include "shard/maintenance/verification.h"
#include "shard/recovery/snapshot.h"
#include "shard/shard.h"
#include "storage/testing/faulty_disk.h"

namespace vectron::shard {

// An entry of the simulated Raft log. The log is kept when the shard restarts.
struct LoggedEntry {
  WriteSession session;
  std::string command;
};

// Reference model of a shard, built on plain maps.
class Model {
 public:
  // Applies a write. Returns the number of points changed, or the error that a shard should return.
  StatusOr<uint64_t> Apply(LogIndex index, const WriteOp& op);

  struct StoredPoint {
    Point point;
    uint64_t version = 0;
  };
  const std::map<PointId, StoredPoint>& points() const { return points_; }
  // An id set is a named set of point ids that filters can refer to.
  using IdSets = std::map<std::string, std::set<PointId>>;
  const IdSets& id_sets() const { return id_sets_; }

 private:
  std::map<PointId, StoredPoint> points_;
  IdSets id_sets_;
};

// Runs a shard on a fault-injecting disk, with a log to replay after restarts.
class ShardFixture : public ::testing::Test {
 protected:
  ShardFixture();
  ~ShardFixture() override;

  // Opens the shard and replays the log entries that it has not applied yet.
  void Start();
  Status TryStart();
  // Simulates a process crash. Data that the shard has not yet written to files is lost.
  void Kill() { shard_.reset(); }
  // Simulates a power loss. Like Kill, but file data that was not synced is also lost.
  void LosePower();
  void Replay();
  // Closes the shard, which saves its indexes, and opens it again.
  void Restart();
  // Declares the indexes, and waits until reads use them.
  void Declare(const DeclaredIndexes& declared);

  // Appends the write to the log and applies it to the shard and the model.
  StatusOr<uint64_t> Write(const WriteOp& op, const WriteSession& session = {});
  // Appends several writes and applies them in one call.
  std::vector<StatusOr<uint64_t>> WriteInOneBatch(const std::vector<WriteOp>& ops);
  StatusOr<uint64_t> Upsert(std::vector<Point> points) { return Write(UpsertPoints{points}); }
  StatusOr<std::vector<consensus::ApplyResult>> ApplyLog(uint64_t first, uint64_t last);
  LogIndex last() const { return LogIndex(log_.size()); }

  // Waits until the steps that are queued with this priority have run.
  void AwaitSteps(Scheduler::Priority priority);
  // Waits until all applied entries are durable.
  void MakeDurable();
  // Inserts all unindexed vectors into the HNSW graphs.
  void IndexAllVectors();

  // Checks that the shard's RocksDB store and vector indexes match the model exactly.
  void ExpectEqualToModel(const Shard& shard) const;
  void ExpectEqualToModel() const { ExpectEqualToModel(*shard_); }
  // The parts of ExpectEqualToModel that check the id sets and the sparse vector field.
  void ExpectIdSetsEqualToModel(const Shard& shard) const;
  void ExpectSparseEqualToModel(const Shard& shard) const;
  std::vector<Record> ScrollAll(const Shard& shard) const;

  Point MakePoint(PointId id, Random* random) const;
  // Returns a random write of any type, on a small range of ids.
  WriteOp RandomWrite(Random* random) const;
  std::string StateDir() const;
  // Returns the files in `dir` and below whose names end with `suffix`, in order.
  static std::vector<std::filesystem::path> FilesIn(const std::string& dir,
                                                    std::string_view suffix = "");
  static void FlipByte(const std::filesystem::path& path, size_t offset);
  ShardEnvironment Environment();

  testing::TempDir dir_;
  testing::FaultyDisk disk_;
  // Graphs are built only when a test asks for it.
  const std::shared_ptr<Scheduler> scheduler_ =
      std::make_shared<Scheduler>(&SystemRuntime(), Scheduler::Options{.low_thread_count = 0});
  std::shared_ptr<storage::SharedResources> resources_;
  const std::shared_ptr<PageCache> pages_ = std::make_shared<PageCache>(8 << 20);
  ShardOptions options_;
  std::vector<LoggedEntry> log_;  // log_[0] has log index 1.
  Model model_;
  std::shared_ptr<Shard> shard_;
};

// Each of these is one call of a ShardReader.
StatusOr<std::vector<ScoredRecord>> SearchIn(const Shard& shard, const SearchQuery& query,
                                             const Select& select, const ReadLimits& limits = {},
                                             SearchExplanation* explanation = nullptr);
StatusOr<std::vector<Record>> GetFrom(const Shard& shard, std::span<const PointId> ids,
                                      const Select& select, const ReadLimits& limits = {});
StatusOr<ScrollPage> ScrollIn(const Shard& shard, const ScrollQuery& query, const Select& select,
                              const ReadLimits& limits = {});
StatusOr<uint64_t> CountIn(const Shard& shard, const FilterRef& filter,
                           std::string_view tenant = {});
StatusOr<AggregationResult> AggregateIn(const Shard& shard, const AggregationQuery& query,
                                        const ReadLimits& limits = {});

inline constexpr Select kSelectAll{.payload = true, .vectors = true, .vector_names = {}};

}  // namespace vectron::shard
