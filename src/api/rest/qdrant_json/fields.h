#pragma once

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/rest/qdrant_json/json_reader.h"
#include "api/rest/qdrant_json/tenant_json.h"
#include "base/error.h"
#include "gateway/decode_budget.h"
#include "gateway/gateway.h"
#include "model/data_ops.h"
#include "model/payload/filter_ref.h"
#include "model/payload/json_writer.h"
#include "model/payload/path.h"
#include "model/point.h"

// Parsers for the JSON members that several requests share, and JSON writers for records (points
// in a response).

namespace vectron::api::rest {

inline bool IsOneOf(std::string_view key, std::initializer_list<std::string_view> names) {
  return std::ranges::contains(names, key);
}

// Validates a string id from a client. A UUID in any common notation is normalized (see
// CanonicalUuid). Errors: those of PointId::ValidateText.
StatusOr<PointId> ParseStringId(std::string_view text);
// Returns the one or two ids that a URL path segment can name, preferred one first. A path has no
// types, so digits name both an integer and a string. The integer is preferred unless it is written
// with leading zeros. Exactly 32 digits are a UUID, as in a request body.
StatusOr<std::vector<PointId>> ParsePathId(std::string_view segment);
// Reads an unsigned 64-bit integer or a string id.
Status ReadPointId(JsonReader* json, PointId* id);
Status ReadPointIds(JsonReader* json, std::vector<PointId>* ids);

// Selects the parts of the payload to include in a response.
struct PayloadSelector {
  enum class Mode { kNone, kAll, kInclude, kExclude };
  Mode mode = Mode::kNone;
  std::vector<PayloadPath> paths;

  bool enabled() const { return mode != Mode::kNone; }
  static PayloadSelector All() { return {Mode::kAll, {}}; }
};

// Selects the vector fields to include in a response.
struct VectorSelector {
  bool enabled = false;
  std::vector<std::string> names;  // Sorted and unique. Empty selects all vector fields.

  // Adds `name` to `names`. Returns false if there would be more than kVectorFieldsMax names.
  bool Add(const std::string& name);
  bool Includes(const std::string& name) const;
  static VectorSelector All() { return {true, {}}; }
};

// Reads "with_payload": a boolean, [path ...], {"include":[...]} or {"exclude":[...]}.
Status ReadPayloadSelector(JsonReader* json, PayloadSelector* selector);
// Reads "with_vector": a boolean or [name ...].
Status ReadVectorSelector(JsonReader* json, VectorSelector* selector);
// Combines the two selectors into a Select, which tells shards what parts of a point to return.
Select MakeSelect(const PayloadSelector& payload, const VectorSelector& vectors);
// Returns LIMIT_EXCEEDED if `selector` has too many paths.
Status CheckSelectorPathCount(const PayloadSelector& selector);
// Applies `selector` to `payload`. Pass "" for a point that has no payload.
StatusOr<std::string> SelectPayload(const std::string& payload, const PayloadSelector& selector);

// Parses a payload path. A non-empty string without '.', '[', ']' or '"' is a top-level key,
// regardless of its other characters.
StatusOr<PayloadPath> PayloadPathFromText(std::string text);
Status ReadPayloadPath(JsonReader* json, PayloadPath* path);
Status ReadPayloadPaths(JsonReader* json, std::vector<PayloadPath>* paths);

// Reads and validates a filter. JSON null and an object without conditions give an empty filter.
Status ReadFilter(JsonReader* json, FilterRef* filter);
// Reads a member that is unsupported unless it is null. The error message is `message_prefix`
// followed by " not supported".
Status RejectUnlessNull(JsonReader* json, std::string_view message_prefix);
// Skips a member that is accepted but has no effect. Its JSON syntax is still validated.
Status SkipIgnoredValue(JsonReader* json);
// Reads an integer in [`low`, `high`]. Null leaves `value` unchanged.
Status ReadUint32(JsonReader* json, uint32_t low, uint32_t high, uint32_t* value);
Status ReadUint64(JsonReader* json, uint64_t low, uint64_t high, uint64_t* value);

// Parses a whole request body by calling `read(json_reader)`. Stops early if the request is
// cancelled or times out.
template <typename Read>
Status ReadJson(std::string_view body, Read read) {
  return gateway::RunDecoder([&]() -> Status {
    VECTRON_RETURN_IF_ERROR(JsonReader::CheckUtf8(body));
    JsonReader json(body);
    VECTRON_RETURN_IF_ERROR(read(&json));
    return json.Finish();
  });
}

// Like ReadJson, but the body must be an object. Calls `visit(json_reader, key)` for each member.
template <typename Visit>
Status ParseJsonObjectBody(std::string_view body, Visit visit) {
  return ReadJson(body, [&](JsonReader* json) {
    return json->ReadObject([&](std::string_view key) -> Status { return visit(json, key); });
  });
}

// Writes the members of a record that follow "id": the selected payload and vectors.
Status WritePayloadAndVectors(const Record& record, const PayloadSelector& payload,
                              const VectorSelector& vectors, JsonWriter* json);
Status WriteRecord(const Record& record, const PayloadSelector& payload,
                   const VectorSelector& vectors, JsonWriter* json);
// `prefetches` and `highlights` are null unless the query requested them.
Status WriteScoredRecord(const ScoredRecord& scored, const PayloadSelector& payload,
                         const VectorSelector& vectors, JsonWriter* json,
                         const gateway::PrefetchResult* prefetches = nullptr,
                         const std::vector<Highlight>* highlights = nullptr);

}  // namespace vectron::api::rest
