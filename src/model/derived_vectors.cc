#include "model/derived_vectors.h"

#include <absl/strings/ascii.h>
#include <xxhash.h>

#include <algorithm>
#include <functional>
#include <iterator>
#include <utility>

#include "model/vector_values.h"

namespace vectron {
namespace {

uint64_t ChainHash(uint64_t seed, std::string_view text) {
  return XXH3_64bits_withSeed(text.data(), text.size(), seed);
}

}  // namespace

uint64_t TextHash(std::string_view model, std::string_view text) {
  const uint64_t seed = ChainHash(0, absl::AsciiStrToLower(std::string(model)));
  return std::max<uint64_t>(ChainHash(seed, text), 1);
}

Status PlaceDerivedVectors(const std::vector<VectorConfig>& fields, std::string_view payload,
                           std::vector<NamedVector>* vectors) {
  std::vector<NamedVector> offered;
  std::vector<NamedVector> placed;
  for (NamedVector& vector : *vectors) {
    const VectorConfig* const field = FindVectorField(fields, vector.name);
    const bool is_derived = IsDerivedVector(vector) || (field != nullptr && field->is_derived());
    (is_derived ? offered : placed).push_back(std::move(vector));
  }
  for (const VectorConfig& field : fields) {
    if (!field.is_derived() || offered.empty()) continue;
    VECTRON_ASSIGN_OR_RETURN(const std::string text, field.source.TextOf(payload));
    const uint64_t hash = TextHash(field.model, text);
    const auto match = std::find_if(offered.begin(), offered.end(), [&](const NamedVector& vector) {
      return vector.text_hash == hash && vector.values.size() == field.dimension;
    });
    if (text.empty() || match == offered.end()) continue;
    NamedVector& vector = placed.emplace_back(*match);
    vector.name = field.name;
    RoundToDatatype(field.datatype, vector.values);
  }
  *vectors = std::move(placed);
  return OkStatus();
}

bool HasDerivedFields(const std::vector<VectorConfig>& fields) {
  return std::any_of(fields.begin(), fields.end(), std::mem_fn(&VectorConfig::is_derived));
}

uint64_t HashDerivedFields(const std::vector<VectorConfig>& fields) {
  uint64_t sum = 0;
  for (const VectorConfig& field : fields) {
    if (!field.is_derived()) continue;
    uint64_t hash = ChainHash(ChainHash(field.dimension, field.name), field.model);
    for (const PayloadPath& path : field.source.fields()) hash = ChainHash(hash, path.ToString());
    sum += ChainHash(hash, field.source.text_template());
  }
  return sum;
}

const VectorConfig* FindCounterpart(const std::vector<VectorConfig>& fields,
                                    std::string_view name) {
  return FindVectorField(
      fields, IsAlternateName(name) ? std::string(MainNameOf(name)) : AlternateNameOf(name));
}

const VectorConfig* FindTwin(const std::vector<VectorConfig>& fields, const VectorConfig& field) {
  const VectorConfig* const other = FindCounterpart(fields, field.name);
  const bool is_twin = other != nullptr && IsSameModel(other->model, field.model) &&
                       other->dimension == field.dimension;
  return is_twin ? other : nullptr;
}

const VectorConfig* FindPredecessor(const std::vector<VectorConfig>& before,
                                    const VectorConfig& field) {
  const VectorConfig* const same_name = FindVectorField(before, field.name);
  if (same_name == nullptr) return nullptr;
  const VectorConfig* const other = FindCounterpart(before, field.name);
  VectorConfig changed = field;
  if (!same_name->is_derived()) changed.source = {};
  // Otherwise a switch to an alternate with the same dimension would look like a new source.
  const bool is_switch = other != nullptr && field.is_derived() && !same_name->is_derived();
  if (!is_switch && IsSameVectorSpace(*same_name, changed)) return same_name;
  if (other == nullptr || !field.is_derived()) return nullptr;
  changed = field;
  changed.name = other->name;
  return IsSameVectorSpace(*other, changed) ? other : nullptr;
}

}  // namespace vectron
