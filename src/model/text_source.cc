#include "model/text_source.h"

#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>
#include <utility>

#include "model/payload/predicate.h"

namespace vectron {
namespace {

// Returns "" for null, an array and an object.
std::string ScalarToText(PayloadValue value) {
  using Type = simdjson::dom::element_type;
  switch (value.type()) {
    case Type::STRING:
      return std::string(value.get_string().value_unsafe());
    case Type::INT64:
      return fmt::to_string(value.get_int64().value_unsafe());
    case Type::UINT64:
      return fmt::to_string(value.get_uint64().value_unsafe());
    case Type::DOUBLE:
      return fmt::to_string(value.get_double().value_unsafe());
    case Type::BOOL:
      return fmt::to_string(value.get_bool().value_unsafe());
    default:
      return "";
  }
}

void AppendSeparated(std::string_view part, std::string_view separator, std::string* text) {
  if (part.find_first_not_of(" \t\r\n") == std::string_view::npos) return;
  text->append(text->empty() ? "" : separator).append(part);
}

}  // namespace

StatusOr<TextSource> TextSource::Make(const std::vector<std::string>& fields,
                                      std::string text_template) {
  if (fields.empty() && !text_template.empty())
    return InvalidArgument("a 'template' needs a 'source' that lists its payload fields");
  if (fields.size() > kSourceFieldsMax || text_template.size() > kSourceTemplateBytesMax) {
    return MakeError(
        Reason::kLimitExceeded,
        fmt::format("the source has {} fields and a template of {} bytes, the limits are {} and {}",
                    fields.size(), text_template.size(), kSourceFieldsMax,
                    kSourceTemplateBytesMax));
  }
  TextSource source;
  for (const std::string& field : fields) {
    StatusOr<PayloadPath> path = PayloadPath::Parse(field);
    if (!path.ok()) return Annotate(path.status(), "source");
    source.fields_.push_back(*std::move(path));
  }
  source.template_ = std::move(text_template);
  if (!source.template_.empty()) VECTRON_RETURN_IF_ERROR(source.ParseTemplate());
  return source;
}

Status TextSource::ParseTemplate() {
  if (!simdjson::validate_utf8(template_)) return InvalidArgument("the template is not UTF-8");
  for (std::string_view rest = template_; !rest.empty();) {
    const bool is_escaped = rest.starts_with("{{") || rest.starts_with("}}");
    if (is_escaped || (rest.front() != '{' && rest.front() != '}')) {
      suffix_ += rest.front();
      rest.remove_prefix(is_escaped ? 2 : 1);
      continue;
    }
    const size_t end = rest.find('}');
    if (end == 0 || end == std::string_view::npos)
      return InvalidArgument("the template has an unmatched brace; write {{ or }} for a brace");
    const std::string_view name = rest.substr(1, end - 1);
    const auto field =
        std::find(fields_.begin(), fields_.end(), PayloadPath::Parse(name).value_or(PayloadPath()));
    if (field == fields_.end())
      return InvalidArgument(fmt::format("the template uses '{}', which is not in 'source'", name));
    placeholders_.push_back(
        {std::exchange(suffix_, ""), static_cast<size_t>(field - fields_.begin())});
    rest.remove_prefix(end + 1);
  }
  // The limit keeps a small write from making a huge text.
  if (!placeholders_.empty() && placeholders_.size() <= kSourceFieldsMax) return OkStatus();
  return InvalidArgument(fmt::format("the template must have 1 to {} placeholders, such as {{{}}}",
                                     kSourceFieldsMax, fields_.front().ToString()));
}

StatusOr<std::string> TextSource::TextOf(std::string_view payload) const {
  PayloadParser parser;
  VECTRON_ASSIGN_OR_RETURN(const PayloadValue root, parser.Parse(payload));
  std::vector<std::string> parts(fields_.size());
  std::vector<PayloadValue> values;
  for (size_t i = 0; i < fields_.size(); ++i) {
    CollectValues(root, fields_[i], &values);
    FlattenArrays(&values);
    for (const PayloadValue value : values) AppendSeparated(ScalarToText(value), ", ", &parts[i]);
  }
  std::string text;
  if (placeholders_.empty()) {
    for (const std::string& part : parts) AppendSeparated(part, "\n\n", &text);
    return text;
  }
  bool has_value = false;
  for (const Placeholder& placeholder : placeholders_) {
    has_value |= !parts[placeholder.field].empty();
    text.append(placeholder.prefix).append(parts[placeholder.field]);
  }
  return has_value ? text + suffix_ : "";
}

}  // namespace vectron
