#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "index/index.h"
#include "model/collection.h"

namespace vectron::index {

// One kind of index for dense or multivector fields. The functions are static members of its class.
struct IndexKind {
  IndexDefinition::Kind id;            // Identifies the kind in a shard's index manifest.
  model::IndexSettings::Kind setting;  // The value of the setting that asks for this kind.
  const char* name;                    // For messages.
  // Whether the saved files stay useful if all points get new numbers, as they do in a restore.
  bool survives_renumbering;
  // Returns whether the kind can serve a field with these settings.
  bool (*supports)(const VectorConfig& field);
  // Returns `field` with the settings that do not affect the index reset to their defaults. A
  // change of any other setting builds the index again.
  VectorConfig (*relevant_settings)(VectorConfig field);
  // Returns the memory that an index of `count` vectors requires, without caches.
  uint64_t (*estimate_bytes)(const VectorConfig& field, uint64_t count);
  IndexPtr (*create)(std::shared_ptr<IndexContext> context, const SavedIndex& saved);
};

// Returns the kinds that can serve a field, from the fastest to the smallest. The result is empty
// only for a sparse field, whose index is an inverted one, like those of the payloads.
std::vector<const IndexKind*> KindsFor(const VectorConfig& field);
// Returns the kind that the settings of a field ask for, if that can serve it, and otherwise the
// fastest one. The field must not be sparse.
const IndexKind& KindOf(const VectorConfig& field);

// See IndexKind::survives_renumbering. `definition` may be invalid.
bool SurvivesRenumbering(const IndexDefinition& definition);
// Creates an index of any kind, which is yet to be loaded. `saved.definition` must be valid.
IndexPtr MakeIndex(std::shared_ptr<IndexContext> context, const SavedIndex& saved);

}  // namespace vectron::index
