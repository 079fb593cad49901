#include "cli/json_writer.h"

#include <fmt/format.h>

#include <cmath>

#include "base/check.h"
#include "base/json_object.h"

namespace vectron::cli {

void JsonWriter::Open(char bracket) {
  text_ += bracket;
  closing_brackets_.push_back(bracket == '{' ? '}' : ']');
  is_level_empty_ = true;
}

void JsonWriter::WriteSeparator() {
  if (!is_level_empty_) text_ += ',';
  is_level_empty_ = false;
  text_ += '\n';
  text_.append(2 * closing_brackets_.size(), ' ');
}

void JsonWriter::Key(std::string_view key) {
  VECTRON_CHECK(!closing_brackets_.empty() && closing_brackets_.back() == '}');
  WriteSeparator();
  AppendJsonString(key, &text_);
  text_ += ": ";
}

void JsonWriter::Field(std::string_view key, std::string_view value) {
  Key(key);
  AppendJsonString(value, &text_);
}

void JsonWriter::Field(std::string_view key, bool value) {
  Key(key);
  text_ += value ? "true" : "false";
}

void JsonWriter::Field(std::string_view key, double value) {
  Key(key);
  if (std::isfinite(value)) {
    AppendJsonNumber(value, &text_);
  } else {
    text_ += "null";
  }
}

void JsonWriter::Field(std::string_view key, uint64_t value) {
  Key(key);
  fmt::format_to(std::back_inserter(text_), "{}", value);
}

void JsonWriter::Field(std::string_view key, int64_t value) {
  Key(key);
  fmt::format_to(std::back_inserter(text_), "{}", value);
}

void JsonWriter::BeginObject(std::string_view key) {
  Key(key);
  Open('{');
}

void JsonWriter::BeginArray(std::string_view key) {
  Key(key);
  Open('[');
}

void JsonWriter::BeginElement() {
  VECTRON_CHECK(!closing_brackets_.empty() && closing_brackets_.back() == ']');
  WriteSeparator();
  Open('{');
}

void JsonWriter::End() {
  VECTRON_CHECK(!closing_brackets_.empty());
  const char bracket = closing_brackets_.back();
  closing_brackets_.pop_back();
  if (!is_level_empty_) {
    text_ += '\n';
    text_.append(2 * closing_brackets_.size(), ' ');
  }
  text_ += bracket;
  is_level_empty_ = false;
}

std::string JsonWriter::Finish() {
  VECTRON_CHECK(closing_brackets_.size() == 1);
  End();
  return std::move(text_) + "\n";
}

}  // namespace vectron::cli
