#pragma once

#include <cstdint>
#include <iosfwd>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"

namespace vectron::history {

// Linearizability checker for histories of client operations. Each point (a record in a collection,
// identified by its ID) is modeled as a register with reads, writes and compare-and-set.

// The value of a point that does not exist.
inline constexpr uint64_t kAbsent = 0;
// End time of an operation with an unknown outcome. Such an operation may take effect at any time
// after it begins, or never.
inline constexpr int64_t kNever = std::numeric_limits<int64_t>::max();

// One operation on one point. `begin` and `end` come from a single clock. Operations that
// definitely failed are omitted from the history.
struct Operation {
  enum class Kind { kWrite, kRead };

  Kind kind = Kind::kRead;
  // The value written or read. A delete is a write of kAbsent. All other written values are unique.
  uint64_t value = kAbsent;
  int64_t begin = 0;
  int64_t end = kNever;
  // Makes a write a compare-and-set, which takes effect only at an instant when the point has this
  // value. Deletes cannot have one.
  std::optional<uint64_t> expected = std::nullopt;

  bool operator==(const Operation&) const = default;
};

// Operations by point ID.
using History = std::map<uint64_t, std::vector<Operation>>;

struct Violation {
  uint64_t point = 0;
  std::string what;  // Human-readable list of the operations that cannot be ordered.
};

// Returns the first point whose history is not linearizable, meaning that no valid order lets each
// operation take effect at one instant between its begin and end (Herlihy and Wing, TOPLAS 1990).
// Points are checked independently, because a history is linearizable if each point's history is.
// Uses Wing and Gong's algorithm with Lowe's memoization ("Testing for linearizability", 2017).
std::optional<Violation> FindViolation(const History& history);

// Parses a history with one JSON operation per line, as written by tests/cluster:
//   {"point": 7, "write": 12, "begin": 100, "end": 250}     "end": null if unknown
//   {"point": 7, "write": 13, "expected": 12, "begin": 250, "end": 255}
//   {"point": 7, "delete": true, "begin": 260, "end": 270}
//   {"point": 7, "read": 12, "begin": 300, "end": 310}      "read": null if absent
//   {"search": {"7": 12}, "points": [7, 8], "begin": 320, "end": 330}
// "search" maps the IDs that a search returned to their values. The search must return every point
// in "points" that exists, so it counts as a read of each point in "points".
// Returns INVALID_ARGUMENT with the line number for malformed input.
StatusOr<History> ReadHistory(std::istream& lines);

}  // namespace vectron::history
