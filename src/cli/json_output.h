#pragma once

#include <string>

#include "model/payload/json_writer.h"

namespace vectron::cli {

// Writes the members of the one JSON object that a command prints.
class JsonOutput : public JsonWriter {
 public:
  JsonOutput() : JsonWriter(&text_) { Begin('{'); }
  JsonOutput(const JsonOutput&) = delete;
  JsonOutput& operator=(const JsonOutput&) = delete;

  // Closes the object and returns its text, indented and terminated by a newline.
  std::string Finish();

 private:
  std::string text_;
};

}  // namespace vectron::cli
