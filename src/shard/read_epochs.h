#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace vectron::shard {

// Epoch-based reclamation (Fraser, "Practical lock-freedom", 2004, section 5.2.3). Lets a writer
// determine when no reader can still see an object that has been unlinked from a data structure.
//
// An object unlinked in epoch e can be freed once Epoch() reaches e + 2.
//
// Thread safety: any thread may call Enter, and readers never block. TryAdvance must be called by
// one thread at a time.
class ReadEpochs {
 public:
  // A reader holds a Guard while it reads. Objects unlinked after the Guard was created are not
  // freed until the Guard is destroyed.
  class Guard {
   public:
    ~Guard() { reader_count_->fetch_sub(1, std::memory_order_release); }
    Guard(const Guard&) = delete;
    Guard& operator=(const Guard&) = delete;

   private:
    friend class ReadEpochs;
    explicit Guard(std::atomic<uint64_t>* active) : reader_count_(active) {}

    std::atomic<uint64_t>* const reader_count_;
  };

  ReadEpochs() = default;
  ReadEpochs(const ReadEpochs&) = delete;
  ReadEpochs& operator=(const ReadEpochs&) = delete;

  [[nodiscard]] Guard Enter() const;

  uint64_t Epoch() const { return epoch_.load(std::memory_order_seq_cst); }
  // Advances the epoch from e to e + 1 if all readers that entered in epoch e - 1 have finished.
  // Returns the resulting epoch.
  uint64_t TryAdvance();

 private:
  // active[e % 2] counts the readers that entered in epoch e. Threads are spread over several
  // stripes so that they do not contend for one cache line.
  struct alignas(64) Stripe {
    std::array<std::atomic<uint64_t>, 2> active{};
  };
  static constexpr size_t kStripeCount = 16;

  mutable std::array<Stripe, kStripeCount> stripes_;
  std::atomic<uint64_t> epoch_{2};
};

}  // namespace vectron::shard
