#include "api/rest/qdrant_json/fields.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <utility>

#include "api/rest/qdrant_json/text_json.h"
#include "base/budget.h"
#include "gateway/decode_budget.h"
#include "model/collection.h"
#include "model/payload/edit.h"
#include "model/payload/filter_json.h"
#include "model/payload/uuid.h"
#include "model/select.h"

namespace vectron::api::rest {
namespace {

// Limits the number of paths in with_payload, because every path is evaluated for every point in
// the response.
constexpr size_t kSelectedPathsMax = 1'000;

template <typename T>
void WriteNumbers(const std::vector<T>& values, JsonWriter* json) {
  json->Begin('[');
  for (const T value : values) json->Value(value);
  json->End(']');
}

void WriteVector(const NamedVector& vector, JsonWriter* json) {
  if (vector.vector_count > 0) {
    const size_t size = vector.values.size() / vector.vector_count;
    json->Begin('[');
    for (auto at = vector.values.begin(); at != vector.values.end();) {
      const auto end = at + static_cast<std::ptrdiff_t>(size);
      json->Begin('[');
      for (; at != end; ++at) json->Value(*at);
      json->End(']');
    }
    json->End(']');
    return;
  }
  // An empty vector must be sparse, because dense vectors have a non-zero dimension.
  if (vector.indices.empty() && !vector.values.empty()) return WriteNumbers(vector.values, json);
  json->Begin('{').Key("indices");
  WriteNumbers(vector.indices, json);
  json->Key("values");
  WriteNumbers(vector.values, json);
  json->End('}');
}

void WriteVectors(const std::vector<NamedVector>& vectors, const VectorSelector& selector,
                  JsonWriter* json) {
  if (vectors.size() == 1 && vectors[0].name.empty()) {
    return WriteVector(vectors[0], json);
  }
  json->Begin('{');
  for (const NamedVector& vector : vectors) {
    // The record may contain vectors that only another query in the batch requested.
    if (!selector.Includes(vector.name)) continue;
    json->Key(vector.name);
    WriteVector(vector, json);
  }
  json->End('}');
}

// Writes the member "prefetch", unless `node` has no prefetches.
void WritePrefetchResults(const gateway::PrefetchResult& node, JsonWriter* json) {
  if (node.inner.empty()) return;
  json->Key("prefetch").Begin('[');
  for (const gateway::PrefetchResult& prefetch : node.inner) {
    if (!prefetch.is_found) {
      json->Null();
      continue;
    }
    json->Begin('{').Key("score");
    prefetch.score.has_value() ? json->Value(*prefetch.score) : json->Null();
    WritePrefetchResults(prefetch, json);
    json->End('}');
  }
  json->End(']');
}

}  // namespace

StatusOr<PointId> ParseStringId(std::string_view text) {
  if (auto uuid = CanonicalUuid(text)) return PointId(*std::move(uuid));
  return PointId::FromString(text);
}

StatusOr<std::vector<PointId>> ParsePathId(std::string_view segment) {
  VECTRON_ASSIGN_OR_RETURN(const PointId text, ParseStringId(segment));
  const char* const last = segment.data() + segment.size();
  uint64_t number = 0;
  const auto [end, error] = std::from_chars(segment.data(), last, number);
  const bool is_number = error == std::errc() && end == last && text.text() == segment;
  if (!is_number) return std::vector{text};
  if (std::to_string(number) == segment) return std::vector{PointId(number), text};
  return std::vector{text, PointId(number)};
}

Status ReadPointId(JsonReader* json, PointId* id) {
  constexpr std::string_view kExpected = "a point id is an unsigned 64-bit integer or a string";
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(PointId)));
  switch (json->Peek()) {
    case JsonReader::Kind::kNumber: {
      uint64_t number = 0;
      const Status status = json->ReadUint(&number);
      if (!status.ok()) return Annotate(status, kExpected);
      *id = PointId(number);
      return OkStatus();
    }
    case JsonReader::Kind::kString: {
      std::string text;
      VECTRON_RETURN_IF_ERROR(json->ReadString(&text));
      StatusOr<PointId> parsed = ParseStringId(text);
      if (!parsed.ok()) return json->Error(std::string(parsed.status().message()));
      *id = *std::move(parsed);
      return OkStatus();
    }
    default:
      return json->Error(kExpected);
  }
}

Status ReadPointIds(JsonReader* json, std::vector<PointId>* ids) {
  return json->ReadArray([&] { return ReadPointId(json, &ids->emplace_back()); });
}

StatusOr<PayloadPath> PayloadPathFromText(std::string text) {
  if (text.empty() || text.find_first_of(".[]\"") != std::string::npos)
    return PayloadPath::Parse(text);
  PayloadPath path;
  path.steps = {{.kind = PayloadPath::Step::Kind::kKey, .key = std::move(text)}};
  return path;
}

Status ReadPayloadPath(JsonReader* json, PayloadPath* path) {
  std::string text;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&text));
  StatusOr<PayloadPath> parsed = PayloadPathFromText(std::move(text));
  if (!parsed.ok()) return json->Error(std::string(parsed.status().message()));
  *path = *std::move(parsed);
  return gateway::ChargeDecodedPath(*path);
}

Status ReadPayloadPaths(JsonReader* json, std::vector<PayloadPath>* paths) {
  return json->ReadArray([&] { return ReadPayloadPath(json, &paths->emplace_back()); });
}

Status ReadPayloadSelector(JsonReader* json, PayloadSelector* selector) {
  using Mode = PayloadSelector::Mode;
  if (json->TryReadNull()) return OkStatus();
  *selector = {};
  if (json->Peek() == JsonReader::Kind::kBool) {
    bool all = false;
    VECTRON_RETURN_IF_ERROR(json->ReadBool(&all));
    selector->mode = all ? Mode::kAll : Mode::kNone;
    return OkStatus();
  }
  if (json->Peek() == JsonReader::Kind::kArray) {
    selector->mode = Mode::kInclude;
    VECTRON_RETURN_IF_ERROR(ReadPayloadPaths(json, &selector->paths));
    return CheckSelectorPathCount(*selector);
  }
  if (json->Peek() != JsonReader::Kind::kObject) {
    return json->Error("expected true, false, an array of paths, 'include' or 'exclude'");
  }
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (key != "include" && key != "exclude") return json->UnknownField(key);
    if (selector->mode != Mode::kNone)
      return json->Error("'include' and 'exclude' cannot be used together");
    selector->mode = key == "include" ? Mode::kInclude : Mode::kExclude;
    return ReadPayloadPaths(json, &selector->paths);
  }));
  return selector->mode == Mode::kNone ? json->Error("expected 'include' or 'exclude'")
                                       : CheckSelectorPathCount(*selector);
}

Status ReadVectorSelector(JsonReader* json, VectorSelector* selector) {
  if (json->TryReadNull()) return OkStatus();
  *selector = {};
  if (json->Peek() == JsonReader::Kind::kBool) return json->ReadBool(&selector->enabled);
  if (json->Peek() != JsonReader::Kind::kArray) {
    return json->Error("expected true, false or an array of vector names");
  }
  return json->ReadArray([&]() -> Status {
    std::string name;
    VECTRON_RETURN_IF_ERROR(json->ReadString(&name));
    return selector->Add(name) ? OkStatus() : json->Error("too many vector names");
  });
}

bool VectorSelector::Add(const std::string& name) {
  const auto position = std::lower_bound(names.begin(), names.end(), name);
  if (position != names.end() && *position == name) return true;
  if (names.size() == kVectorFieldsMax) return false;
  names.insert(position, name);
  enabled = true;
  return true;
}

bool VectorSelector::Includes(const std::string& name) const {
  return names.empty() || std::ranges::contains(names, name);
}

Status CheckSelectorPathCount(const PayloadSelector& selector) {
  if (selector.paths.size() <= kSelectedPathsMax) return OkStatus();
  return MakeError(Reason::kLimitExceeded, fmt::format("with_payload has {} paths, the limit is {}",
                                                       selector.paths.size(), kSelectedPathsMax));
}

StatusOr<std::string> SelectPayload(const std::string& payload, const PayloadSelector& selector) {
  switch (selector.mode) {
    case PayloadSelector::Mode::kInclude:
      return SelectFromPayload(payload, selector.paths);
    case PayloadSelector::Mode::kExclude:
      return RemoveFromPayload(payload, selector.paths);
    default:
      return payload.empty() ? std::string("{}") : payload;
  }
}

Select MakeSelect(const PayloadSelector& payload, const VectorSelector& vectors) {
  Select select{.payload = payload.enabled()};
  if (payload.mode == PayloadSelector::Mode::kInclude) select = SelectPaths(payload.paths);
  if (payload.mode == PayloadSelector::Mode::kExclude) select.payload_exclude = payload.paths;
  select.vectors = vectors.enabled;
  select.vector_names = vectors.names;
  return select;
}

Status ReadFilter(JsonReader* json, FilterRef* filter) {
  std::string_view raw;
  VECTRON_RETURN_IF_ERROR(json->ReadRaw(&raw));
  StatusOr<FilterRef> parsed = gateway::DecodeFilterJson(raw, FilterSyntax::kFilter);
  if (!parsed.ok()) {
    // Convert an INVALID_ARGUMENT error that has error details to a validation error (HTTP 422).
    // Return all other errors unchanged.
    return ReasonOf(parsed.status()) != Reason::kInvalidArgument ||
                   DetailsOf(parsed.status()).empty()
               ? parsed.status()
               : json->ValidationError(std::string(parsed.status().message()));
  }
  *filter = *std::move(parsed);
  return OkStatus();
}

Status RejectUnlessNull(JsonReader* json, std::string_view message_prefix) {
  if (json->TryReadNull()) return OkStatus();
  return json->Unsupported(fmt::format("{} not supported", message_prefix));
}

Status SkipIgnoredValue(JsonReader* json) {
  std::string_view ignored;
  return json->ReadRaw(&ignored);
}

Status ReadUint32(JsonReader* json, uint32_t low, uint32_t high, uint32_t* value) {
  uint64_t wide = *value;
  VECTRON_RETURN_IF_ERROR(ReadUint64(json, low, high, &wide));
  *value = static_cast<uint32_t>(wide);
  return OkStatus();
}

Status ReadUint64(JsonReader* json, uint64_t low, uint64_t high, uint64_t* value) {
  if (json->TryReadNull()) return OkStatus();
  VECTRON_RETURN_IF_ERROR(json->ReadUint(value));
  if (*value >= low && *value <= high) return OkStatus();
  return json->ValidationError(
      high >= UINT32_MAX && *value < low
          ? fmt::format("value {} invalid, must be {} or larger", *value, low)
          : fmt::format("value {} invalid, must be from {} to {}", *value, low, high));
}

Status WritePayloadAndVectors(const Record& record, const PayloadSelector& payload,
                              const VectorSelector& vectors, JsonWriter* json) {
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(MemoryBytes(record) * work::kParsedByte));
  if (payload.enabled()) {
    VECTRON_ASSIGN_OR_RETURN(const std::string selected, SelectPayload(record.payload, payload));
    json->Key("payload").Raw(selected);
  }
  if (vectors.enabled) {
    json->Key("vector");
    WriteVectors(record.vectors, vectors, json);
  }
  if (record.order_value.has_value()) {
    json->Key("order_value");
    std::visit([json](auto value) { json->Value(value); }, *record.order_value);
  }
  return OkStatus();
}

Status WriteRecord(const Record& record, const PayloadSelector& payload,
                   const VectorSelector& vectors, JsonWriter* json) {
  WriteIdMembers(record, &json->Begin('{'));
  VECTRON_RETURN_IF_ERROR(WritePayloadAndVectors(record, payload, vectors, json));
  json->End('}');
  return OkStatus();
}

Status WriteScoredRecord(const ScoredRecord& scored, const PayloadSelector& payload,
                         const VectorSelector& vectors, JsonWriter* json,
                         const gateway::PrefetchResult* prefetches,
                         const std::vector<Highlight>* highlights) {
  WriteIdMembers(scored.record, &json->Begin('{'));
  json->Key("version").Value(scored.record.version);
  json->Key("score").Value(scored.score);
  if (prefetches != nullptr) WritePrefetchResults(*prefetches, json);
  if (highlights != nullptr) WriteHighlights(*highlights, json);
  VECTRON_RETURN_IF_ERROR(WritePayloadAndVectors(scored.record, payload, vectors, json));
  json->End('}');
  return OkStatus();
}

}  // namespace vectron::api::rest
