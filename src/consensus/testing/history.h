#pragma once

#include <cstdint>
#include <iosfwd>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "common/error.h"

namespace vectron::history {

// What clients did to a database and what it answered, for the question whether it behaved as if
// everything had happened at once, one thing after the other.

// That a point is not there.
inline constexpr uint64_t kAbsent = 0;
// The client never learnt the outcome: it may have been done at any time since, or never.
inline constexpr int64_t kNever = std::numeric_limits<int64_t>::max();

// One operation on one point, between the moments `begin` and `end` of one clock. What was surely
// not done is left out.
struct Operation {
  enum class Kind { kWrite, kRead };

  Kind kind = Kind::kRead;
  // Written, or seen. No two writes have the same, but for kAbsent, which deletes.
  uint64_t value = kAbsent;
  int64_t begin = 0;
  int64_t end = kNever;

  bool operator==(const Operation&) const = default;
};

// By point.
using History = std::map<uint64_t, std::vector<Operation>>;

struct Violation {
  uint64_t point = 0;
  std::string what;  // the operations that cannot be put in an order, for people
};

// The first point whose operations no order explains in which each takes effect at one moment
// between its begin and its end (linearizability: Herlihy and Wing, TOPLAS 1990). A point by itself
// can be looked at alone, as that is a local property. The search for an order is Wing and Gong's,
// with Lowe's memory of what was tried ("Testing for linearizability", 2017).
std::optional<Violation> FindViolation(const History& history);

// One line an operation, as tests/cluster writes them:
//   {"point": 7, "write": 12, "begin": 100, "end": 250}     "end": null: never learnt
//   {"point": 7, "delete": true, "begin": 260, "end": 270}
//   {"point": 7, "read": 12, "begin": 300, "end": 310}      "read": null: not there
//   {"search": {"7": 12}, "points": [7, 8], "begin": 320, "end": 330}
// A search that returns all there is among `points` is a read of each of them. INVALID_ARGUMENT,
// naming the line.
StatusOr<History> ReadHistory(std::istream& lines);

}  // namespace vectron::history
