#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/collection.h"
#include "model/point.h"

// A *derived* vector field has a model and a TextSource, and the server computes its vectors (ADR
// 109). All parts of the feature rest on one invariant, which every replica keeps when it applies a
// write:
//
//   If a point has a vector in a derived field, it is the embedding of the point's current text by
//   the field's model.
//
// A write that changes a text removes the vector, unless it brings the new one. A vector that does
// not belong to the point's text is dropped. So "the vector is missing" is the only state that
// remains to be worked on, whatever has failed or raced.
//
// A change of model adds an *alternate* field, which is hidden from clients that do not name it.
// Once it is complete, the two fields swap their names.

namespace vectron {

// Identifies the embedding of `text` by `model`. Never 0. It is part of the storage format.
uint64_t TextHash(std::string_view model, std::string_view text);

// A vector that a gateway has derived travels under this name, which no field can have. The shard
// finds its field by its `text_hash`, so it arrives there even if the field is renamed meanwhile.
inline constexpr std::string_view kDerivedVectorName = "/";
inline bool IsDerivedVector(const NamedVector& vector) {
  return vector.text_hash != 0 && vector.name == kDerivedVectorName;
}

// Replaces the vectors for derived fields in `vectors` by those that belong to `payload`, under the
// names of their fields. Returns CORRUPTION for a payload that is not valid JSON.
Status PlaceDerivedVectors(const std::vector<VectorConfig>& fields, std::string_view payload,
                           std::vector<NamedVector>* vectors);

bool HasDerivedFields(const std::vector<VectorConfig>& fields);
// Identifies the names, models and sources of the derived fields, in any order. 0 if there is none.
uint64_t HashDerivedFields(const std::vector<VectorConfig>& fields);

inline constexpr std::string_view kAlternateSuffix = "/alternate";
inline std::string AlternateNameOf(std::string_view name) {
  return std::string(name).append(kAlternateSuffix);
}
inline bool IsAlternateName(std::string_view name) { return name.ends_with(kAlternateSuffix); }
// Undoes AlternateNameOf, and leaves other names as they are.
inline std::string_view MainNameOf(std::string_view name) {
  return name.substr(0, name.size() - (IsAlternateName(name) ? kAlternateSuffix.size() : 0));
}

// Returns the alternate of the field `name`, or the main field if `name` is an alternate, or null.
const VectorConfig* FindCounterpart(const std::vector<VectorConfig>& fields, std::string_view name);
// Returns the counterpart of `field` if it has the same vector for the same text, or null.
const VectorConfig* FindTwin(const std::vector<VectorConfig>& fields, const VectorConfig& field);

// Returns the field among `before` whose vectors `field` has after a change of the collection's
// fields, or null if it starts empty. That is the field of the same name, which may have been given
// a source since, or else the one with which it has swapped names.
const VectorConfig* FindPredecessor(const std::vector<VectorConfig>& before,
                                    const VectorConfig& field);

}  // namespace vectron
