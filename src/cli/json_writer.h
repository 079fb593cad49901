#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace vectron::cli {

// Builds one indented JSON object for command-line output. Members appear in call order. Not
// thread-safe.
class JsonWriter {
 public:
  JsonWriter() { Open('{'); }

  void Field(std::string_view key, std::string_view value);
  void Field(std::string_view key, const char* value) { Field(key, std::string_view(value)); }
  void Field(std::string_view key, bool value);
  // NaN and infinity become null.
  void Field(std::string_view key, double value);
  void Field(std::string_view key, uint64_t value);
  void Field(std::string_view key, int64_t value);
  void Field(std::string_view key, uint32_t value) { Field(key, uint64_t{value}); }
  void Field(std::string_view key, int value) { Field(key, int64_t{value}); }

  void BeginObject(std::string_view key);
  void BeginArray(std::string_view key);
  // Begins an object as the next element of the current array.
  void BeginElement();
  // Closes the innermost object or array.
  void End();

  // Closes the outermost object and returns the text, terminated by a newline.
  std::string Finish();

 private:
  void Open(char bracket);
  void WriteSeparator();
  void Key(std::string_view key);

  std::string text_;
  std::vector<char> closing_brackets_;  // One for each open object or array.
  bool is_level_empty_ = true;          // Whether the innermost object or array is still empty.
};

}  // namespace vectron::cli
