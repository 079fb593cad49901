#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "model/point.h"

namespace vectron::shard {

// Tells searches about the atomic batches that are applied while they run. The store takes a batch
// in one step, but the vector index takes it point by point, so a search that overlaps a batch can
// see half of it. See Shard::SearchAtomically.
//
// Begin and End are for the apply thread. The rest is thread-safe.
class BatchTracker {
 public:
  using Ids = std::shared_ptr<const std::vector<PointId>>;

  // Call before the points are written to the store, and after they are in all indexes.
  void Begin(std::vector<PointId> ids);
  void End();

  // A check without locks: HasOverlap returns true if a batch of `tenant` (of anyone, if that is
  // empty) was being applied at any time since Mark. It may also return true if there was none.
  uint64_t Mark() const { return ended_count_.load(); }
  bool HasOverlap(uint64_t mark, std::string_view tenant) const;

  // Collects the points of the batches that are being applied at any time while it exists.
  class Watch {
   public:
    explicit Watch(const BatchTracker* tracker);
    ~Watch();
    Watch(const Watch&) = delete;
    Watch& operator=(const Watch&) = delete;

    // Returns those of `tenant`, or all if it is empty.
    std::vector<PointId> ChangedIds(std::string_view tenant) const;

   private:
    friend class BatchTracker;
    const BatchTracker& tracker_;
    std::vector<Ids> batches_;  // Guarded by the tracker's mutex.
  };

 private:
  static constexpr size_t kStripeCount = 64;
  static size_t StripeOf(std::string_view tenant);

  std::atomic<uint64_t> begun_count_{0};
  std::atomic<uint64_t> ended_count_{0};
  // For the tenants of each stripe, `begun_count_` as of their last batch.
  std::array<std::atomic<uint64_t>, kStripeCount> last_begun_{};

  mutable Mutex mutex_;
  Ids current_ ABSL_GUARDED_BY(mutex_);
  mutable std::vector<Watch*> watches_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::shard
