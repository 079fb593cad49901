#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "model/point.h"

namespace vectron {

namespace model {
class Filter;
}  // namespace model

// A handle to an immutable filter message (proto/vectron/model/filter.proto). Copies share the
// message, and may be used from any thread. The default value is empty and matches every point.
class FilterRef {
 public:
  // Size statistics of a filter. They are computed once, so that limits and budgets can be checked
  // without reading the message.
  struct Shape {
    size_t depth = 0;  // Maximum nesting depth. The outermost filter has depth 0.
    size_t condition_count = 0;
    // Total number of values and ids in all lists that have more than one element.
    size_t value_count = 0;
    size_t memory_bytes = 0;  // Estimated memory usage.
  };

  FilterRef() = default;
  // Does not validate `message`; CompileFilter does.
  static FilterRef Of(model::Filter message);

  // True if the message has no field set.
  bool empty() const { return body_ == nullptr; }
  const model::Filter& message() const;
  // The size of the serialized message.
  size_t ByteSize() const;
  Shape shape() const;

  // Compares the messages, not what they match.
  bool operator==(const FilterRef& other) const;

 private:
  struct Body;
  std::shared_ptr<const Body> body_;
};

// Conjunction and disjunction. Both drop duplicates, and return a sole operand as it is. Otherwise
// they add one level of nesting. Combine filters before AddIndexOptions, not after it.
FilterRef AllOf(FilterRef a, FilterRef b);
FilterRef AllOf(const std::vector<FilterRef>& filters);
// Returns an empty filter if there are no operands.
FilterRef AnyOf(const std::vector<FilterRef>& filters);

// Returns a non-empty filter that matches every point. Use it where an empty filter would mean that
// no filter was given.
FilterRef MatchAll();
FilterRef WithIds(const std::vector<PointId>& ids);
FilterRef WithoutIds(const std::vector<PointId>& ids);
FilterRef WithVector(const std::string& name);
// Matches points whose field at `path` is not missing, null or an empty array.
FilterRef WithField(const std::string& path);

// Match points with a value at `path` that is, or is not, among `values`. A boolean is valid only
// as the sole value of WithValueIn.
using FilterValue = std::variant<std::string, int64_t, bool, uint64_t>;
FilterRef WithValueIn(const std::string& path, const std::vector<FilterValue>& values);
FilterRef WithValueNotIn(const std::string& path, const std::vector<FilterValue>& values);

}  // namespace vectron
