#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/error.h"

namespace vectron::cli {

// Records which rows of an input file were sent to a server and whether they were acknowledged.
// `bench verify` checks the server against it after a crash. The file has one line per batch:
// "acked FIRST COUNT" or "unknown FIRST COUNT".
class AckLog {
 public:
  enum class Outcome : uint8_t {
    kNotSent = 0,
    kUnknown,  // sent but not acknowledged; may or may not be stored
    kAcked,
  };

  // Merges the file into this log; an acknowledged row stays acknowledged. Returns
  // INVALID_ARGUMENT, naming the line, for a malformed file.
  Status Read(const std::string& path);

  // Appends a batch to the file `path`.
  static Status Append(const std::string& path, Outcome outcome, uint64_t first, uint64_t count);

  void Set(uint64_t first, uint64_t count, Outcome outcome);
  Outcome OutcomeOf(uint64_t row) const;
  std::vector<uint64_t> AckedRows() const;

 private:
  std::vector<Outcome> rows_;
};

}  // namespace vectron::cli
