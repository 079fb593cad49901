#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>

#include "base/error.h"
#include "base/json_object.h"
#include "model/payload/path.h"

namespace vectron {

// Merges `patch` into the object at `path` in `payload`, as MergeJsonObjects does. An empty path
// refers to the payload itself, and "[]" applies the patch to every array element. Missing objects
// along the path are created and values of another type are replaced, but arrays are never
// extended: an index past the end changes nothing.
//
// Both texts must be valid objects; an empty `payload` counts as {}. Because "[]" can apply the
// patch many times, this fails with LIMIT_EXCEEDED as soon as the result exceeds `bytes_max`.
StatusOr<std::string> MergeIntoPayload(std::string_view payload, const PayloadPath& path,
                                       std::string_view patch, NullMember null_member,
                                       size_t bytes_max);

// Returns `payload` without the values at `paths`. An empty `payload` counts as {}. A path that
// ends in an array index removes nothing, because that would not be idempotent. A path that ends in
// "[]" empties the array.
StatusOr<std::string> RemoveFromPayload(std::string_view payload,
                                        std::span<const PayloadPath> paths);

// Returns only the values at `paths`, with their enclosing objects and arrays. A scalar that is
// reached before the end of a path is included.
StatusOr<std::string> SelectFromPayload(std::string_view payload,
                                        std::span<const PayloadPath> paths);

}  // namespace vectron
