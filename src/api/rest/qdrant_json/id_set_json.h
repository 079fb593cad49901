#pragma once

#include <string>
#include <string_view>

#include "base/error.h"
#include "model/data_ops.h"

// Parsers for requests on id sets. An id set is a named, stored set of point ids that filters can
// refer to. Id sets are a Vectron extension to Qdrant's API. `name` is the name of the set.

namespace vectron::api::rest {

// Parses {"ids":[...]}, the new contents of the set, or {"rename_from":"name of another set"}.
StatusOr<ChangeIdSet> ParsePutIdSet(std::string name, std::string_view body);
// Parses {"ids":[...]}, the ids to add or remove.
StatusOr<ChangeIdSet> ParseIdSetChange(std::string name, ChangeIdSet::Kind kind,
                                       std::string_view body);
// Parses {"offset":ID,"limit":N}, a request for one page of the set's ids. Both are optional.
StatusOr<ScrollQuery> ParseIdSetScroll(std::string name, std::string_view body);

}  // namespace vectron::api::rest
