#pragma once

#include <cmath>
#include <string>
#include <string_view>
#include <type_traits>

#include "base/json_object.h"
#include "model/point.h"

namespace vectron {

// Appends JSON to a string. The writer inserts commas; the caller is responsible for the structure:
//   JsonWriter json(&out);
//   json.Begin('{').Key("id").Value(7).Key("tags").Begin('[').Value("a").End(']').End('}');
class JsonWriter {
 public:
  explicit JsonWriter(std::string* out) : out_(out) {}

  JsonWriter& Begin(char bracket) {
    MaybeAppendComma();
    out_->push_back(bracket);
    return *this;
  }
  JsonWriter& End(char bracket) {
    out_->push_back(bracket);
    return *this;
  }
  JsonWriter& Key(std::string_view key) {
    MaybeAppendComma();
    AppendJsonString(key, out_);
    out_->push_back(':');
    return *this;
  }

  JsonWriter& Value(std::string_view text) {
    MaybeAppendComma();
    AppendJsonString(text, out_);
    return *this;
  }
  JsonWriter& Value(const char* text) { return Value(std::string_view(text)); }
  JsonWriter& Value(const PointId& id) {
    return id.is_number() ? Value(id.number()) : Value(id.text());
  }
  template <typename T>
    requires std::is_arithmetic_v<T>
  JsonWriter& Value(T value) {
    MaybeAppendComma();
    if constexpr (std::is_same_v<T, bool>) {
      out_->append(value ? "true" : "false");
    } else if constexpr (std::is_floating_point_v<T>) {
      // JSON cannot represent NaN or infinity.
      std::isfinite(value) ? AppendJsonNumber(value, out_) : void(out_->append("null"));
    } else {
      out_->append(std::to_string(value));
    }
    return *this;
  }
  JsonWriter& Null() { return Raw("null"); }
  // Appends `json`, which must be a serialized JSON value.
  JsonWriter& Raw(std::string_view json) {
    MaybeAppendComma();
    out_->append(json);
    return *this;
  }

 private:
  // Appends a comma if the output ends with a complete value. The last character is enough to
  // decide this, because no value ends with '{', '[', ':' or ','.
  void MaybeAppendComma() {
    if (out_->empty()) return;
    const char last = out_->back();
    if (last != '{' && last != '[' && last != ':' && last != ',') out_->push_back(',');
  }

  std::string* const out_;
};

}  // namespace vectron
