#pragma once

#include <cstdint>
#include <deque>
#include <memory>

#include "base/mutex.h"
#include "base/random.h"
#include "model/data_ops.h"

namespace vectron::gateway {

// Assigns each write a session and sequence number for exactly-once application (see WriteSession),
// and tracks which writes have finished. Each write also carries `acked_below`: all writes of the
// session with a lower sequence number have finished, so shards may forget their outcomes.
// Thread-safe.
//
// A write to several shards uses the same session and sequence on all of them. A shard
// remembers which hashes each part was for (shard/apply/write_outcome.h).
//
// One write that is retried for a long time keeps acked_below from advancing, but a shard retains
// only a bounded number of outcomes per session. To stay within that bound, a session is replaced
// by a new one once it has issued kWindow sequence numbers beyond acked_below.
class WriteSessionManager {
 public:
  // Must be below the 1,024 outcomes per session that consensus::SessionTable retains.
  static constexpr uint64_t kWindow = 512;

  explicit WriteSessionManager(uint64_t seed) : random_(seed) {}

 private:
  struct Window {
    uint64_t session = 0;
    uint64_t acked_below = 1;
    // Whether the write has finished, for each sequence number starting at acked_below.
    std::deque<bool> is_finished;
  };

 public:
  // Identifies one write. Must be passed to End exactly once.
  struct Ticket {
    WriteSession identity;  // Session 0 marks an empty ticket.
    std::shared_ptr<Window> window;
  };

  Ticket Begin();
  // Records that the write's outcome is known or that it will not be retried.
  void End(const Ticket& ticket);

 private:
  Mutex mutex_;
  Random random_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<Window> current_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::gateway
