#include "cli/json_output.h"

namespace vectron::cli {

std::string JsonOutput::Finish() {
  End('}');
  std::string out;
  size_t depth = 0;
  bool is_in_string = false;
  for (size_t i = 0; i < text_.size(); ++i) {
    const char c = text_[i];
    if (c == '"') is_in_string = !is_in_string;
    if (is_in_string) {
      out += c;
      if (c == '\\') out += text_[++i];
      continue;
    }
    const bool opens = c == '{' || c == '[';
    if (opens && (text_[i + 1] == '}' || text_[i + 1] == ']')) {
      out += {c, text_[++i]};
      continue;
    }
    if (c == '}' || c == ']') out += '\n' + std::string(2 * --depth, ' ');
    out += c;
    if (opens) ++depth;
    if (opens || c == ',') out += '\n' + std::string(2 * depth, ' ');
    if (c == ':') out += ' ';
  }
  return out + '\n';
}

}  // namespace vectron::cli
