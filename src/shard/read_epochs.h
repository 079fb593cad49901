#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace vectron::shard {

// Epoch-based reclamation (Fraser, "Practical lock-freedom", 2004, section 5.2.3). Lets a writer
// determine when no reader can still see an object that it removed.
//
// An object unlinked in epoch e can be freed once Epoch() reaches e + 2.
//
// Thread safety: any thread may call Enter, and readers never block. TryAdvance must be called by
// one thread at a time.
class ReadEpochs {
 public:
  // While a Guard exists, objects unlinked after its construction are not reclaimed. It cannot be
  // copied or moved, so it stays on the reader's stack.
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
  // Advances the epoch if all readers of the previous epoch have finished. Returns the current
  // epoch.
  uint64_t TryAdvance();

 private:
  // Reader counts for even and odd epochs, striped to avoid sharing cache lines.
  struct alignas(64) Stripe {
    std::array<std::atomic<uint64_t>, 2> active{};
  };
  static constexpr size_t kStripeCount = 16;

  mutable std::array<Stripe, kStripeCount> stripes_;
  std::atomic<uint64_t> epoch_{2};
};

}  // namespace vectron::shard
