#pragma once

#include "model/payload/filter_ref.h"
#include "model/payload/index.h"
#include "model/payload/path.h"

namespace vectron {

// Text and uuid indexes affect what a condition matches. Shards do not store a collection's index
// definitions, so the gateway attaches their options to the filter.
//
// Adds the options that the conditions of `filter` need, and returns whether it changed `filter`.
// A filter that already has options is left unchanged.
bool AddIndexOptions(const PayloadSchema& schema, FilterRef* filter);

// Whether the strings at `path` are compared as UUIDs.
bool HasUuidIndex(const PayloadSchema& schema, const PayloadPath& path);

// Returns a filter that reads every field in `schema`, using a token match for text fields.
// Evaluating it builds the payload indexes that other filters on those fields use. The filter is
// empty if the schema is empty.
FilterRef FilterOnAllIndexedFields(const PayloadSchema& schema);

}  // namespace vectron
