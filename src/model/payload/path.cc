#include "model/payload/path.h"

#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>
#include <charconv>

namespace vectron {
namespace {

using Step = PayloadPath::Step;

// Returns whether `c` is allowed in an unquoted key. Treats every non-ASCII byte as a letter, so
// that parsing does not depend on the Unicode version.
bool IsUnquotedKeyChar(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' ||
         c == '-' || (c & 0x80) != 0;
}

class PathParser {
 public:
  explicit PathParser(std::string_view text) : text_(text), rest_(text) {}

  StatusOr<PayloadPath> Parse() {
    PayloadPath path;
    VECTRON_RETURN_IF_ERROR(TakeKey(&path));
    while (!rest_.empty()) {
      if (Take('.')) {
        VECTRON_RETURN_IF_ERROR(TakeKey(&path));
      } else if (Take('[')) {
        VECTRON_RETURN_IF_ERROR(TakeElement(&path));
      } else {
        return SyntaxError(
            "'.', '[' or the end of the path (if a key has characters other than letters, digits, "
            "'_' and '-', put double quotes around the key)");
      }
    }
    return path;
  }

 private:
  bool Take(char c) {
    if (!rest_.starts_with(c)) return false;
    rest_.remove_prefix(1);
    return true;
  }

  Status SyntaxError(std::string_view what) const {
    return InvalidArgument(fmt::format("'{}' is not a valid payload path: expected {} at byte {}",
                                       text_, what, text_.size() - rest_.size()));
  }

  Status TakeKey(PayloadPath* path) {
    Step& step = path->steps.emplace_back();
    if (Take('"')) {
      const size_t end = std::min(rest_.find_first_of("\"\\"), rest_.size());
      step.key = rest_.substr(0, end);
      rest_.remove_prefix(end);
      return Take('"') ? OkStatus() : SyntaxError("the closing '\"'");
    }
    const auto* end = std::find_if_not(rest_.begin(), rest_.end(), IsUnquotedKeyChar);
    const auto size = static_cast<size_t>(end - rest_.begin());
    if (size == 0) return SyntaxError("a key");
    step.key = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return OkStatus();
  }

  // Parses an array subscript, either "[N]" or "[]". The opening bracket is already consumed.
  Status TakeElement(PayloadPath* path) {
    Step& step = path->steps.emplace_back();
    step.kind = Step::Kind::kEveryElement;
    if (Take(']')) return OkStatus();
    step.kind = Step::Kind::kElement;
    const char* const begin = rest_.data();
    const auto [end, error] = std::from_chars(begin, begin + rest_.size(), step.element);
    if (error != std::errc()) return SyntaxError("a number or ']'");
    rest_.remove_prefix(static_cast<size_t>(end - begin));
    return Take(']') ? OkStatus() : SyntaxError("']'");
  }

  const std::string_view text_;
  std::string_view rest_;
};

}  // namespace

StatusOr<PayloadPath> PayloadPath::Parse(std::string_view text) {
  if (text.size() > kPayloadPathBytesMax) {
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("a payload path has {} bytes, the limit is {}", text.size(),
                                 kPayloadPathBytesMax));
  }
  if (!simdjson::validate_utf8(text.data(), text.size())) {
    return InvalidArgument("a payload path is not valid UTF-8");
  }
  return PathParser(text).Parse();
}

std::string PayloadPath::ToString() const {
  std::string text;
  for (const Step& step : steps) {
    if (step.kind == Step::Kind::kElement) {
      text += fmt::format("[{}]", step.element);
    } else if (step.kind == Step::Kind::kEveryElement) {
      text += "[]";
    } else {
      const bool is_plain =
          !step.key.empty() && std::all_of(step.key.begin(), step.key.end(), IsUnquotedKeyChar);
      text += text.empty() ? "" : ".";
      text += is_plain ? step.key : fmt::format("\"{}\"", step.key);
    }
  }
  return text;
}

}  // namespace vectron
