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
  struct SizeStats {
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
  SizeStats size_stats() const;

  // Compares the messages, not what they match.
  bool operator==(const FilterRef& other) const;

 private:
  struct Body;
  std::shared_ptr<const Body> body_;
};

// Combines filters with AND, and drops duplicate operands. If only one
// operand remains, it is returned unchanged. Otherwise the result has one more level of nesting.
// Call AddIndexOptions (filter_index_options.h) only on the combined filter, not on the operands.
FilterRef AllOf(FilterRef a, FilterRef b);
FilterRef AllOf(const std::vector<FilterRef>& filters);

// Returns a non-empty filter that matches every point. Use it where an empty filter would mean that
// no filter was given.
FilterRef MatchAll();
FilterRef HasIdFilter(const std::vector<PointId>& ids);
FilterRef ExcludeIdsFilter(const std::vector<PointId>& ids);
FilterRef HasVectorFilter(const std::string& name);
// Matches points whose field at `path` exists and is neither null nor an empty array.
FilterRef NonEmptyFieldFilter(const std::string& path);

using FilterValue = std::variant<std::string, int64_t, bool, uint64_t>;
// Matches points that have one of `values` at `path`. A boolean must be the only element of
// `values`.
FilterRef ValueInFilter(const std::string& path, const std::vector<FilterValue>& values);
// Matches points that have a value at `path` that is not in `values`. Booleans are not allowed.
FilterRef ValueNotInFilter(const std::string& path, const std::vector<FilterValue>& values);

}  // namespace vectron
