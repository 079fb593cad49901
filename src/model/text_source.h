#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/payload/path.h"

namespace vectron {

inline constexpr size_t kSourceFieldsMax = 16;
inline constexpr size_t kSourceTemplateBytesMax = 4 << 10;

// Says how the text that a derived vector field embeds is made from a point's payload (ADR 109).
// The default value is empty, and stands for a field that is not derived. Immutable.
//
// The result of TextOf is part of the log format, because all replicas must agree on whether a
// write has changed a text.
class TextSource {
 public:
  TextSource() = default;

  // `fields` are payload paths. In `text_template`, `{path}` stands for the value of one of them,
  // and `{{` and `}}` for braces. Without a template, the values are separated by blank lines.
  // Errors: INVALID_ARGUMENT, LIMIT_EXCEEDED.
  static StatusOr<TextSource> Make(const std::vector<std::string>& fields,
                                   std::string text_template = "");

  bool empty() const { return fields_.empty(); }
  const std::vector<PayloadPath>& fields() const { return fields_; }
  const std::string& text_template() const { return template_; }

  // Returns the text of a payload, which is a JSON object or empty. A field's value is its string,
  // number or boolean, or those of its array with commas between them. The text is empty if no
  // field has such a value, not counting blank strings. Returns CORRUPTION for invalid JSON.
  StatusOr<std::string> TextOf(std::string_view payload) const;

  bool operator==(const TextSource&) const = default;

 private:
  // A place in the template for the value of a field, and the literal text before it.
  struct Placeholder {
    std::string prefix;
    size_t field = 0;  // An index into `fields_`.

    bool operator==(const Placeholder&) const = default;
  };

  Status ParseTemplate();

  std::vector<PayloadPath> fields_;
  std::string template_;
  std::vector<Placeholder> placeholders_;
  std::string suffix_;  // The literal text after the last placeholder.
};

}  // namespace vectron
