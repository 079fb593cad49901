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
  const std::string condition =
      operation.expected.has_value() ? fmt::format(" in place of {}", *operation.expected) : "";
  return fmt::format("{} {}{} within {}..{}", operation.kind == Kind::kWrite ? "write" : "read",
                     value, condition, operation.begin, end);
}

// Returns, by value, the earliest end of a read or a compare-and-set that saw it.
std::map<uint64_t, int64_t> FirstObservations(const std::vector<Operation>& operations) {
  std::map<uint64_t, int64_t> ends;
  for (const Operation& operation : operations) {
    const uint64_t seen =
        operation.kind == Kind::kRead ? operation.value : operation.expected.value_or(kAbsent);
    if (seen == kAbsent || operation.end == kNever) continue;
    int64_t& end = ends.emplace(seen, operation.end).first->second;
    end = std::min(end, operation.end);
  }
  return ends;
}

// A write with an unknown outcome has no end time, so each such write doubles the search space.
// This function drops the write if nothing saw its value. Otherwise, it sets the write's end time
// to the earliest end of an operation that did. Deletes (writes of kAbsent) are left unchanged.
std::vector<Operation> ResolveUnknownWrites(std::vector<Operation> operations) {
  // A compare-and-set that turns out to have taken effect has seen a value too.
  for (bool has_new_observations = true; std::exchange(has_new_observations, false);) {
    const std::map<uint64_t, int64_t> ends = FirstObservations(operations);
    for (Operation& operation : operations) {
      if (operation.kind != Kind::kWrite || operation.end != kNever) continue;
      const auto seen = ends.find(operation.value);
      if (seen == ends.end()) continue;
      operation.end = seen->second;
      has_new_observations |= operation.expected.has_value();
    }
  }
  // An unfinished read constrains nothing either.
  std::erase_if(operations, [](const Operation& operation) {
    return operation.end == kNever && (operation.kind == Kind::kRead || operation.value != kAbsent);
  });
  return operations;
}

// Searches by backtracking for a linearization of the operations on one point (a database record,
// treated as a register). An operation is "placed" once it has been appended to the linearization
// being built.
class LinearizationSearch {
 public:
  explicit LinearizationSearch(std::vector<Operation> operations)
      : operations_(std::move(operations)) {
    std::sort(operations_.begin(), operations_.end(),
              [](const Operation& a, const Operation& b) { return a.begin < b.begin; });
    is_placed_.assign(operations_.size(), false);
    for (const Operation& operation : operations_) required_count_ += operation.end != kNever;
  }

  bool Succeeds() { return Search(kAbsent, 0); }

  // Describes the operations that could not be appended to the longest partial linearization.
  std::string DescribeUnplaced() const {
    std::string text;
    for (const size_t i : unplaceable_) text += "\n  " + Describe(operations_[i]);
    return text;
  }

 private:
  // `value` is the point's value after the operations placed so far. `required_placed` counts the
  // placed operations that have a known outcome.
  bool Search(uint64_t value, size_t required_placed) {
    if (required_placed == required_count_) return true;
    if (!visited_.insert(MemoKey(value)).second) return false;
    // An operation can be placed next only if no unplaced operation ended before it began.
    int64_t first_end = kNever;
    for (size_t i = first_unplaced_; i < operations_.size() && operations_[i].begin <= first_end;
         ++i) {
      if (!is_placed_[i]) first_end = std::min(first_end, operations_[i].end);
    }
    std::vector<size_t> candidates;
    for (size_t i = first_unplaced_; i < operations_.size() && operations_[i].begin <= first_end;
         ++i) {
      if (!is_placed_[i]) candidates.push_back(i);
    }
    if (required_placed >= max_placed_count_) {
      max_placed_count_ = required_placed;
      unplaceable_ = candidates;
    }
    // Deletes with an unknown outcome are interchangeable, so try at most one of them. Placing one
    // is useful only if one of the candidates is a read that found no value.
    bool may_delete =
        value != kAbsent && std::any_of(candidates.begin(), candidates.end(), [&](size_t i) {
          return operations_[i].kind == Kind::kRead && operations_[i].value == kAbsent;
        });
    for (const size_t i : candidates) {
      const Operation& operation = operations_[i];
      if (operation.kind == Kind::kRead && operation.value != value) continue;
      if (operation.expected.value_or(value) != value) continue;
      if (operation.end == kNever && !std::exchange(may_delete, false)) continue;
      const size_t first_before = first_unplaced_;
      is_placed_[i] = true;
      last_placed_ = std::max(last_placed_, i);
      while (first_unplaced_ < is_placed_.size() && is_placed_[first_unplaced_]) ++first_unplaced_;
      const uint64_t after = operation.kind == Kind::kWrite ? operation.value : value;
      if (Search(after, required_placed + (operation.end != kNever))) return true;
      is_placed_[i] = false;
      first_unplaced_ = first_before;
      // A read does not change the value. So if placing it first failed, every order that places
      // it later fails too, and the other candidates need not be tried.
      if (operation.kind == Kind::kRead) return false;
    }
    return false;
  }

  // Returns the memoization key: the value, the first unplaced operation and the placed operations
  // after it.
  std::vector<uint64_t> MemoKey(uint64_t value) const {
    std::vector<uint64_t> key = {value, first_unplaced_};
    for (size_t i = first_unplaced_; i <= last_placed_ && i < is_placed_.size(); ++i) {
      if (is_placed_[i]) key.push_back(i);
    }
    return key;
  }

  std::vector<Operation> operations_;  // Sorted by begin time.
  std::vector<bool> is_placed_;
  size_t first_unplaced_ = 0;  // Index of the first unplaced operation.
  size_t last_placed_ = 0;     // Highest index of any operation placed so far.
  size_t required_count_ = 0;  // Operations with a known outcome. All of them must be placed.
  std::set<std::vector<uint64_t>> visited_;
  size_t max_placed_count_ = 0;
  std::vector<size_t> unplaceable_;
};

}  // namespace

std::optional<Violation> FindViolation(const History& history) {
  for (const auto& [point, operations] : history) {
    LinearizationSearch search(ResolveUnknownWrites(operations));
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
      if (entry["expected"].error() == simdjson::NO_SUCH_FIELD) continue;
      if (entry["expected"].get(value) != simdjson::SUCCESS) return malformed();
      history[point].back().expected = value;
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
