#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/error.h"

namespace vectron::bench {

// Records which rows of an input file were sent to a server and whether they were acknowledged.
// After a server crash, `bench verify` uses this log to check the server's data. On disk, the log
// has one line per batch of rows: "acked FIRST_ROW ROW_COUNT" or "unknown FIRST_ROW ROW_COUNT".
class AckLog {
 public:
  enum class Outcome : uint8_t {
    kNotSent = 0,
    kUnknown,  // sent but not acknowledged; may or may not be stored
    kAcked,
  };

  // Merges the log file `path` into this object; an acknowledged row stays acknowledged. If the
  // file is malformed, returns an INVALID_ARGUMENT error that identifies the bad line.
  Status Read(const std::string& path);

  // Appends the line for one batch to the log file `path`.
  static Status Append(const std::string& path, Outcome outcome, uint64_t first, uint64_t count);

  void Set(uint64_t first, uint64_t count, Outcome outcome);
  Outcome OutcomeOf(uint64_t row) const;
  std::vector<uint64_t> AckedRows() const;

 private:
  std::vector<Outcome> rows_;
};

}  // namespace vectron::bench
