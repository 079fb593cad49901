#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/data_ops.h"
#include "shard/read/read_context.h"

namespace vectron::shard {

// Each function here returns the first `count_max` of the `selected` points, which are live, in
// some order.

struct OrderedPoint {
  PointId id;
  std::optional<OrderValue> value = {};
};

// By id, starting at `from`. All selected points are of `tenant`, unless that is empty.
StatusOr<std::vector<OrderedPoint>> FirstById(ReadContext& context, std::string_view tenant,
                                              const NumberSet& selected,
                                              const std::optional<PointId>& from, size_t count_max);

// By the numbers and datetimes in these scopes of a VALUES index, and then by id.
StatusOr<std::vector<OrderedPoint>> FirstByValue(ReadContext& context,
                                                 const index::Postings& postings,
                                                 const std::vector<std::string>& scopes,
                                                 const NumberSet& selected, const OrderBy& order,
                                                 size_t count_max);

// By a pseudorandom function of `seed`, the shard and the point's number.
StatusOr<std::vector<OrderedPoint>> Sample(ReadContext& context, const NumberSet& selected,
                                           uint64_t seed, size_t count_max);

}  // namespace vectron::shard
