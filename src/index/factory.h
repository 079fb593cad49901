#pragma once

#include <cstdint>
#include <functional>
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

// Checks the files of an index from a backup, as far as Index::Load does not. Returns CORRUPTION if
// they must not be used. `saved.definition` may be invalid. An error of `on_progress` stops it.
Status CheckImportedFiles(const SavedIndex& saved, const std::function<Status()>& on_progress);
// Creates an index of any kind, which is yet to be loaded. `saved.definition` must be valid.
IndexPtr MakeIndex(std::shared_ptr<IndexContext> context, const SavedIndex& saved);

}  // namespace vectron::index
