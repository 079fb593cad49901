#pragma once

#include <map>
#include <string>
#include <string_view>

#include "base/error.h"

// Tuning hints are the collection settings that only tune Qdrant's engine. They have no effect in
// Vectron, but clients expect to read back what they set (ADR 66).
//
// CollectionAttributes::tuning_hints holds them as a flat JSON object. Each key is a path that says
// where the hint appears in the response to GET /collections/{name}, for example
// "config/hnsw_config/payload_m" or "vectors/NAME/memory". NAME is the name of a vector field. It
// cannot contain '/', so the paths are unambiguous.

namespace vectron::api::rest {

// Extracts the hints from the body of a request that creates or updates a collection. Returns a
// patch for MergeTuningHints. Returns INVALID_ARGUMENT if a hint has the wrong type, because
// clients could not parse a later response that contained it.
StatusOr<std::string> ReadTuningHints(std::string_view body);

// Applies `patch` to `stored`. In both, an empty string means no hints.
Status MergeTuningHints(std::string_view patch, std::string* stored);

// The stored hints of a collection, parsed for a response.
class TuningHints {
 public:
  explicit TuningHints(std::string_view stored);

  // Omits a hint from the response. Use it for a hint that contradicts the setting in effect.
  void Hide(const std::string& path) { values_.erase(path); }
  // Returns the JSON text of a hint, or "null".
  std::string_view Get(const std::string& path) const;
  // Returns the JSON object `object` with the hints below `prefix` added or replaced.
  std::string Overlay(const std::string& prefix, std::string_view object) const;

 private:
  // Whether there is a hint below `prefix`, which ends with '/'.
  bool HasAny(const std::string& prefix) const;

  std::map<std::string, std::string> values_;  // From path to JSON text.
};

}  // namespace vectron::api::rest
