#pragma once

#include "model/data_ops.h"
#include "model/payload/filter_ref.h"
#include "model/payload/index.h"
#include "model/payload/path.h"

namespace vectron {

// Copies the options of the text and UUID indexes that `filter` uses from `schema` into `filter`.
// Also rewrites the conditions on fields whose index has the option `nested`.
// Returns true if `filter` changed. A filter that already has index options is left unchanged.
//
// These options, such as the tokenizer, affect what a condition matches. Shards do not store index
// definitions, so the gateway (the server that routes the request) sends the options in the filter.
bool AddIndexOptions(const PayloadSchema& schema, FilterRef* filter);

// Returns the text index on the field `name`, or INVALID_ARGUMENT if there is none.
StatusOr<IndexedText> RequireTextIndex(const PayloadSchema& schema, std::string_view name);

// Whether the strings at `path` are compared as UUIDs.
bool HasUuidIndex(const PayloadSchema& schema, const PayloadPath& path);

// Returns a dummy filter with one condition for each field in `schema`. A shard builds the payload
// indexes that a given filter needs, so this filter makes it build every index in `schema`. The
// filter is empty if the schema is empty.
FilterRef FilterOnAllIndexedFields(const PayloadSchema& schema);

}  // namespace vectron
