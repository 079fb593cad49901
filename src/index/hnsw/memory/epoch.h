#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <utility>

#include "base/mutex.h"

namespace vectron::index {

// Epoch-based reclamation (Fraser, "Practical lock-freedom", 2004, section 5.2.3). Determines when
// no reader can still access an object that was made unreachable.
//
// A reader calls Enter() and holds the Guard while it accesses shared objects. A writer makes an
// object unreachable and then calls Advance(), which returns a new epoch. CanReclaim(epoch)
// becomes true once all guards from earlier epochs have been released. The writer may then free or
// reuse the object.
//
// Thread-safe. Enter takes no lock and never blocks.
class EpochManager {
 public:
  class [[nodiscard]] Guard {
   public:
    Guard() = default;
    Guard(Guard&& other) noexcept : entry_(std::exchange(other.entry_, nullptr)) {}
    Guard& operator=(Guard&& other) noexcept {
      Leave();
      entry_ = std::exchange(other.entry_, nullptr);
      return *this;
    }
    ~Guard() { Leave(); }

   private:
    friend class EpochManager;
    explicit Guard(std::atomic<uint64_t>* entry) : entry_(entry) {}
    void Leave() {
      if (entry_ != nullptr) entry_->store(0, std::memory_order_release);
    }

    std::atomic<uint64_t>* entry_ = nullptr;
  };

  EpochManager() = default;
  ~EpochManager();
  EpochManager(const EpochManager&) = delete;
  EpochManager& operator=(const EpochManager&) = delete;

  Guard Enter() const { return Enter(0); }
  // Returns a guard that delays CanReclaim, but not Collect. It is for long work that uses no
  // object that is passed to Retire.
  Guard EnterLong() const { return Enter(kLongGuard); }
  uint64_t Advance();
  bool CanReclaim(uint64_t epoch) const { return epoch <= ReclaimableEpoch(); }
  // Returns the epoch of the oldest guard, or the current epoch if there is none. This examines all
  // guards, so call it once for a batch of objects.
  uint64_t ReclaimableEpoch() const { return OldestEpoch(~kLongGuard); }

  // Releases `object` in a later Collect(), after all current guards have been released.
  void Retire(std::shared_ptr<void> object);
  void Collect();

 private:
  static constexpr size_t kEntriesPerBlock = 64;
  static constexpr uint64_t kLongGuard = uint64_t{1} << 63;  // A flag in Entry::epoch.
  struct alignas(64) Entry {
    std::atomic<uint64_t> epoch{0};  // Epoch of the guard holding this entry, or 0 if free.
  };
  struct Block {
    std::array<Entry, kEntriesPerBlock> entries;
    std::atomic<Block*> next{nullptr};  // Allocated when all entries are in use.
  };

  Guard Enter(uint64_t flags) const;
  // Applies `mask` to each entry. An entry that keeps its flag appears newer than any epoch.
  uint64_t OldestEpoch(uint64_t mask) const;

  std::atomic<uint64_t> epoch_{1};
  mutable Block first_;
  Mutex mutex_;
  std::deque<std::pair<uint64_t, std::shared_ptr<void>>> retired_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::index
