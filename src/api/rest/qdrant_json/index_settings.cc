#include "api/rest/qdrant_json/index_settings.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <string>
#include <utility>
#include <vector>

#include "api/rest/qdrant_json/fields.h"

namespace vectron::api::rest {
namespace {

Status ReadOptionalUint(JsonReader* json, uint32_t low, std::optional<uint32_t>* value) {
  if (json->TryReadNull()) return OkStatus();
  uint32_t number = 0;
  VECTRON_RETURN_IF_ERROR(ReadUint32(json, low, UINT32_MAX, &number));
  *value = number;
  return OkStatus();
}

Status ReadScalarQuantization(JsonReader* json) {
  bool has_type = false;
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (key == "type") {
      has_type = true;
      std::string type;
      VECTRON_RETURN_IF_ERROR(json->ReadString(&type));
      return type == "int8" ? OkStatus() : json->Error("the only scalar type is int8");
    }
    if (IsOneOf(key, {"quantile", "always_ram", "memory"})) return SkipIgnoredValue(json);
    return json->UnknownField(key);
  }));
  return has_type ? OkStatus() : json->Error("'type' is missing");
}

// Reads product, binary or turbo quantization, and selects the supported quantization with the
// nearest number of bits per dimension. On a tie, it selects the one with more bits. The other
// options are accepted but have no effect.
Status ReadNonScalarQuantization(JsonReader* json, std::string_view kind, Quantization* selected) {
  using enum Quantization;
  using Widths = std::initializer_list<std::pair<std::string_view, Quantization>>;
  *selected = kind == "binary" ? kRabitq1 : kRabitq4;
  bool has_required_members = kind != "product";
  const auto read_width = [&](Widths widths) -> Status {
    std::string text;
    VECTRON_RETURN_IF_ERROR(json->ReadString(&text));
    std::vector<std::string_view> names;
    for (const auto& [name, width] : widths) {
      names.push_back(name);
      if (name != text) continue;
      *selected = width;
      return OkStatus();
    }
    return json->Error(fmt::format("expected one of {}", fmt::join(names, ", ")));
  };
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (kind == "product" && key == "compression") {
      has_required_members = true;
      return read_width({{"x4", kSq8},
                         {"x8", kRabitq4},
                         {"x16", kRabitq2},
                         {"x32", kRabitq1},
                         {"x64", kRabitq1}});
    }
    if (json->TryReadNull()) return OkStatus();
    if (kind == "binary" && key == "encoding") {
      return read_width(
          {{"one_bit", kRabitq1}, {"one_and_half_bits", kRabitq2}, {"two_bits", kRabitq2}});
    }
    if (kind == "binary" && key == "query_encoding") {
      // Only validated: queries are always quantized to 8 bits per dimension.
      const Quantization unchanged = *selected;
      return read_width({{"default", unchanged},
                         {"binary", unchanged},
                         {"scalar4bits", unchanged},
                         {"scalar8bits", unchanged}});
    }
    if (kind == "turbo" && key == "bits") {
      return read_width({{"bits1", kRabitq1},
                         {"bits1_5", kRabitq2},
                         {"bits2", kRabitq2},
                         {"bits4", kRabitq4},
                         {"bits8", kSq8}});
    }
    return IsOneOf(key, {"always_ram", "memory"}) ? SkipIgnoredValue(json)
                                                  : json->UnknownField(key);
  }));
  return has_required_members ? OkStatus() : json->Error("'compression' is missing");
}

// Reads a sparse vector field's "index" object, whose settings have no effect. Only "datatype" is
// validated, so that values that Qdrant rejects are rejected here too.
Status ReadSparseIndex(JsonReader* json) {
  if (json->TryReadNull()) return OkStatus();
  return json->ReadObject([&](std::string_view key) -> Status {
    if (key != "datatype" || json->Peek() != JsonReader::Kind::kString)
      return SkipIgnoredValue(json);
    std::string datatype;
    VECTRON_RETURN_IF_ERROR(json->ReadString(&datatype));
    if (IsOneOf(datatype, {"float32", "float16", "uint8"})) return OkStatus();
    return json->ValidationError(fmt::format("sparse vectors do not support {}", datatype));
  });
}

}  // namespace

Status ReadHnswConfig(JsonReader* json, IndexSettings* index) {
  if (json->TryReadNull()) return OkStatus();
  return json->ReadObject([&](std::string_view key) -> Status {
    if (key == "m") {
      VECTRON_RETURN_IF_ERROR(ReadOptionalUint(json, 0, &index->m));
      // With m=0, Qdrant builds only per-tenant graphs. Vectron serves per-tenant searches from its
      // single graph, so it treats 0 as unset.
      if (index->m == 0u) index->m.reset();
      if (index->m.has_value()) index->m = std::clamp(*index->m, kHnswMMin, kHnswMMax);
      return OkStatus();
    }
    if (key == "ef_construct") {
      VECTRON_RETURN_IF_ERROR(ReadOptionalUint(json, 4, &index->ef_construct));
      if (index->ef_construct > kEfConstructionMax) index->ef_construct = kEfConstructionMax;
      return OkStatus();
    }
    if (IsOneOf(key, {"full_scan_threshold", "max_indexing_threads", "on_disk", "memory",
                      "payload_m", "inline_storage", "indexing_algorithm", "indexing_effort"})) {
      return SkipIgnoredValue(json);
    }
    return json->UnknownField(key);
  });
}

Status ReadQuantization(JsonReader* json, IndexSettings* index) {
  if (json->TryReadNull()) return OkStatus();
  if (json->Peek() == JsonReader::Kind::kString) {
    std::string text;
    VECTRON_RETURN_IF_ERROR(json->ReadString(&text));
    if (text != "Disabled") return json->Error("expected an object or \"Disabled\"");
    index->quantization = Quantization::kNone;
    return OkStatus();
  }
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (key == "scalar") {
      index->quantization = Quantization::kSq8;
      return ReadScalarQuantization(json);
    }
    if (IsOneOf(key, {"product", "binary", "turbo"})) {
      return ReadNonScalarQuantization(json, key, &index->quantization.emplace());
    }
    return json->UnknownField(key);
  }));
  return index->quantization.has_value() ? OkStatus()
                                         : json->Error("expected scalar, product, binary or turbo");
}

Status ReadSparseVectorParams(JsonReader* json, std::optional<bool>* idf_weighting) {
  if (json->TryReadNull()) return OkStatus();
  return json->ReadObject([&](std::string_view key) -> Status {
    if (key == "index") return ReadSparseIndex(json);
    if (key != "modifier") return json->UnknownField(key);
    if (json->TryReadNull()) return OkStatus();
    std::string modifier;
    VECTRON_RETURN_IF_ERROR(json->ReadString(&modifier));
    *idf_weighting = modifier == "idf";
    return modifier == "idf" || modifier == "none" ? OkStatus()
                                                   : json->Error("expected idf or none");
  });
}

}  // namespace vectron::api::rest
