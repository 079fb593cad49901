#pragma once

#include <cstdint>
#include <cstdio>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/error.h"
#include "base/mutex.h"

namespace vectron::auth {

// Records denied requests and administrative changes, one JSON object per line. Any client can
// cause a denial, so denial records are rate-limited. After records are dropped, the next record
// that is written reports how many. Each error reason has its own limit, so a flood of
// unauthenticated requests cannot hide the denials of authenticated clients. Thread-safe.
class AuditLog {
 public:
  struct Event {
    std::string_view principal;  // Empty if the request was not authenticated.
    std::string_view peer;
    std::string_view operation;
    std::string_view subject;  // What the operation applies to. May be empty.
    std::string_view request_id = {};
  };

  // Appends to the file at `path`, or to the server's log if `path` is empty. Returns
  // INVALID_ARGUMENT if the file cannot be opened. `clock` must outlive the log.
  static StatusOr<std::unique_ptr<AuditLog>> Open(const std::string& path, const Clock* clock);
  ~AuditLog();

  void RecordDenial(const Event& event, const Status& cause);
  void RecordChange(const Event& event, const Status& outcome);
  // Records that a change will run in the background. RecordChange reports its outcome later.
  void RecordQueued(const Event& event);

 private:
  AuditLog(std::FILE* file, const Clock* clock) : file_(file), clock_(*clock) {}

  void Write(std::string_view kind, const Event& event, const Status& status,
             std::string_view success = "OK") ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  std::FILE* const file_;  // If null, records go to the server's log.
  const Clock& clock_;

  Mutex mutex_;
  TimePoint window_end_ ABSL_GUARDED_BY(mutex_);
  std::map<Reason, int> denial_counts_ ABSL_GUARDED_BY(mutex_);  // In the current second.
  uint64_t dropped_count_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::auth
