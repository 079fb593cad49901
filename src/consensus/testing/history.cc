#include "consensus/testing/history.h"

#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>
#include <istream>
#include <set>
#include <utility>

namespace vectron::history {
namespace {

using Kind = Operation::Kind;

std::string Describe(const Operation& operation) {
  const std::string value =
      operation.value == kAbsent ? "nothing" : std::to_string(operation.value);
  const std::string end = operation.end == kNever ? "?" : std::to_string(operation.end);
  return fmt::format("{} {} within {}..{}", operation.kind == Kind::kWrite ? "write" : "read",
                     value, operation.begin, end);
}

// Each write with an unknown outcome stays pending forever and doubles the search space. Drops such
// a write if no read saw its value. Otherwise, ends it with the first read that did.
std::vector<Operation> ResolveUnknownWrites(const std::vector<Operation>& operations) {
  std::map<uint64_t, int64_t> seen_by;  // Value -> earliest end of a read that returned it.
  for (const Operation& operation : operations) {
    if (operation.kind != Kind::kRead || operation.value == kAbsent) continue;
    const auto [pos, is_new] = seen_by.emplace(operation.value, operation.end);
    if (!is_new) pos->second = std::min(pos->second, operation.end);
  }
  std::vector<Operation> resolved;
  for (Operation operation : operations) {
    // An unfinished read constrains nothing.
    if (operation.kind == Kind::kRead && operation.end == kNever) continue;
    if (operation.kind == Kind::kWrite && operation.end == kNever && operation.value != kAbsent) {
      const auto seen = seen_by.find(operation.value);
      if (seen == seen_by.end()) continue;
      operation.end = seen->second;
    }
    resolved.push_back(operation);
  }
  return resolved;
}

// Searches for a linearization of one point's operations.
class OrderSearch {
 public:
  explicit OrderSearch(std::vector<Operation> operations) : operations_(std::move(operations)) {
    std::sort(operations_.begin(), operations_.end(),
              [](const Operation& a, const Operation& b) { return a.begin < b.begin; });
    done_.assign(operations_.size(), false);
    for (const Operation& operation : operations_) required_count_ += operation.end != kNever;
  }

  bool Succeeds() { return Search(kAbsent, 0); }

  // Describes the operations that could not be linearized at the deepest point of the search.
  std::string DescribeUnplaced() const {
    std::string text;
    for (const size_t i : stuck_) text += "\n  " + Describe(operations_[i]);
    return text;
  }

 private:
  // `value` is the point's value after the operations placed so far. `required_placed` counts the
  // placed operations that have a known outcome.
  bool Search(uint64_t value, size_t required_placed) {
    if (required_placed == required_count_) return true;
    if (!tried_.insert(Position(value)).second) return false;
    // An operation that begins after another has ended must be ordered after it.
    int64_t first_end = kNever;
    for (size_t i = first_; i < operations_.size() && operations_[i].begin <= first_end; ++i) {
      if (!done_[i]) first_end = std::min(first_end, operations_[i].end);
    }
    std::vector<size_t> candidates;
    for (size_t i = first_; i < operations_.size() && operations_[i].begin <= first_end; ++i) {
      if (!done_[i]) candidates.push_back(i);
    }
    if (required_placed >= furthest_) {
      furthest_ = required_placed;
      stuck_ = candidates;
    }
    // Deletes with an unknown outcome are interchangeable, and only help a read that finds no
    // value.
    bool may_delete =
        value != kAbsent && std::any_of(candidates.begin(), candidates.end(), [&](size_t i) {
          return operations_[i].kind == Kind::kRead && operations_[i].value == kAbsent;
        });
    for (const size_t i : candidates) {
      const Operation& operation = operations_[i];
      if (operation.kind == Kind::kRead && operation.value != value) continue;
      if (operation.end == kNever && !std::exchange(may_delete, false)) continue;
      const size_t first_before = first_;
      done_[i] = true;
      last_ = std::max(last_, i);
      while (first_ < done_.size() && done_[first_]) ++first_;
      const uint64_t after = operation.kind == Kind::kWrite ? operation.value : value;
      if (Search(after, required_placed + (operation.end != kNever))) return true;
      done_[i] = false;
      first_ = first_before;
      // A read has no effect, so if it can be placed now, placing it later cannot help.
      if (operation.kind == Kind::kRead) return false;
    }
    return false;
  }

  // Returns the memoization key: the value, the first unplaced operation and the placed operations
  // after it.
  std::vector<uint64_t> Position(uint64_t value) const {
    std::vector<uint64_t> position = {value, first_};
    for (size_t i = first_; i <= last_ && i < done_.size(); ++i) {
      if (done_[i]) position.push_back(i);
    }
    return position;
  }

  std::vector<Operation> operations_;  // Sorted by begin time.
  std::vector<bool> done_;
  size_t first_ = 0;  // First unplaced operation.
  size_t last_ = 0;   // Highest operation ever placed.
  size_t required_count_ = 0;
  std::set<std::vector<uint64_t>> tried_;
  size_t furthest_ = 0;
  std::vector<size_t> stuck_;
};

}  // namespace

std::optional<Violation> FindViolation(const History& history) {
  for (const auto& [point, operations] : history) {
    OrderSearch search(ResolveUnknownWrites(operations));
    if (search.Succeeds()) continue;
    return Violation{
        point,
        fmt::format(
            "the history of point {} is not linearizable; these operations cannot be ordered:{}",
            point, search.DescribeUnplaced())};
  }
  return std::nullopt;
}

StatusOr<History> ReadHistory(std::istream& lines) {
  History history;
  simdjson::dom::parser parser;
  std::string line;
  for (int number = 1; std::getline(lines, line); ++number) {
    const auto malformed = [&] {
      return InvalidArgument(fmt::format("line {}: {}", number, line));
    };
    simdjson::dom::object entry;
    int64_t begin = 0;
    if (parser.parse(line).get(entry) != simdjson::SUCCESS ||
        entry["begin"].get(begin) != simdjson::SUCCESS) {
      return malformed();
    }
    int64_t end = kNever;
    if (!entry["end"].is_null() && entry["end"].get(end) != simdjson::SUCCESS) return malformed();
    const auto add = [&](uint64_t point, Kind kind, uint64_t value) {
      history[point].push_back({kind, value, begin, end});
    };
    simdjson::dom::object found;
    simdjson::dom::array points;
    uint64_t point = 0;
    uint64_t value = 0;
    if (entry["search"].get(found) == simdjson::SUCCESS) {
      if (entry["points"].get(points) != simdjson::SUCCESS) return malformed();
      for (const auto point_entry : points) {
        if (point_entry.get(point) != simdjson::SUCCESS) return malformed();
        const bool is_present = found[std::to_string(point)].get(value) == simdjson::SUCCESS;
        add(point, Kind::kRead, is_present ? value : kAbsent);
      }
      continue;
    }
    if (entry["point"].get(point) != simdjson::SUCCESS) return malformed();
    if (entry["write"].get(value) == simdjson::SUCCESS) {
      add(point, Kind::kWrite, value);
    } else if (entry["delete"].error() == simdjson::SUCCESS) {
      add(point, Kind::kWrite, kAbsent);
    } else if (entry["read"].is_null()) {
      add(point, Kind::kRead, kAbsent);
    } else if (entry["read"].get(value) == simdjson::SUCCESS) {
      add(point, Kind::kRead, value);
    } else {
      return malformed();
    }
  }
  return history;
}

}  // namespace vectron::history
