#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "api/rest/qdrant_json/json_reader.h"
#include "base/error.h"
#include "gateway/gateway.h"
#include "model/payload/json_writer.h"
#include "model/text_source.h"

// The JSON of derived vector fields (model/derived_vectors.h).

namespace vectron::api::rest {

// Collects the members "source" and "template" of a vector field's settings.
class SourceParser {
 public:
  static bool Reads(std::string_view key) { return key == "source" || key == "template"; }
  Status Read(JsonReader* json, std::string_view key);
  // The result is empty if there were no such members.
  StatusOr<TextSource> Finish() const { return TextSource::Make(fields_, template_); }

 private:
  std::vector<std::string> fields_;
  std::string template_;
};

// Returns whether points are waiting for a vector that ordinary searches use.
bool HasPendingVectors(const gateway::CollectionInfoWithStats& report);
// Writes the member "derived_vectors" of a collection's description, unless it would be empty.
void WriteDerivedVectors(const gateway::CollectionInfoWithStats& report, JsonWriter* json);

}  // namespace vectron::api::rest
