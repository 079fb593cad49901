#pragma once

#include <cstddef>
#include <optional>

#include "model/collection.h"
#include "model/payload/index.h"
#include "model/payload/path.h"
#include "shard/store/schema.h"
#include "vectron/internal/shard_index.pb.h"

namespace vectron::shard {

using internal::IndexDefinition;

IndexDefinition PointsIndex();
IndexDefinition ValuesIndex(const PayloadPath& path);
IndexDefinition TextIndex(const PayloadPath& path, const TextAnalysis& analysis);
// The index of a vector field, with the index settings of `settings` if that is not null.
IndexDefinition FieldIndex(const Schema& schema, size_t field_number,
                           const VectorConfig* settings = nullptr);

// Returns whether a shard with `schema` can have such an index. `definition` is untrusted.
bool IsValidDefinition(const IndexDefinition& definition, const Schema& schema);
// For messages, such as `the text index of "title"`.
std::string Describe(const IndexDefinition& definition);

}  // namespace vectron::shard
