#include "api/rest/qdrant_json/json_reader.h"

#include <absl/strings/charconv.h>
#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>
#include <array>
#include <bit>
#include <charconv>
#include <cmath>

#include "api/rest/http/response.h"
#include "model/limits.h"

namespace vectron::api::rest {
namespace {

// Maximum nesting depth of a request. It allows for a point's payload of maximum depth, plus the
// objects and arrays that enclose the payload.
constexpr size_t kDepthMax = kPayloadDepthMax + 16;
// Maximum number of members in an object read by ReadObject. No request schema has this many.
constexpr size_t kMembersMax = 64;

bool IsDigit(char c) { return c >= '0' && c <= '9'; }

// Returns false if `text`, which from_chars has accepted, has a form that JSON forbids, such as
// "01", "1." or "inf".
bool IsJsonNumber(std::string_view text) {
  const char* p = text.data();
  const char* const end = p + text.size();
  if (p != end && *p == '-') ++p;
  if (p == end || !IsDigit(*p)) return false;
  if (*p == '0' && p + 1 != end && IsDigit(p[1])) return false;
  while (p != end && IsDigit(*p)) ++p;
  return p == end || *p != '.' || (p + 1 != end && IsDigit(p[1]));
}

// Appends the decimal digits at `p` to `number`, which may wrap around. Returns their end.
[[gnu::always_inline]] inline const char* AppendDigits(const char* p, const char* limit,
                                                       uint64_t* number) {
  for (; p != limit; ++p) {
    const uint64_t digit = static_cast<unsigned char>(*p) - uint64_t{'0'};
    if (digit > 9) break;
    *number = *number * 10 + digit;
  }
  return p;
}

// Parses the usual form of a vector's component: a JSON number without an exponent. Returns its
// end, or null if the text is anything else or is too close to halfway between two floats.
//
// The digits are divided by an exact power of ten (Clinger, "How to Read Floating Point Numbers
// Accurately", section 5). The quotient is off by at most two doubles, so it almost always rounds
// to the same float as the number does.
const char* ParsePlainFloat(const char* p, const char* limit, float* value) {
  static constexpr std::array kPowersOfTen = {1e0,  1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,
                                              1e8,  1e9,  1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
                                              1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22};
  const bool is_negative = p != limit && *p == '-';
  const char* const begin = p + (is_negative ? 1 : 0);
  uint64_t digits = 0;
  p = AppendDigits(begin, limit, &digits);
  if (p == begin || (*begin == '0' && p != begin + 1)) return nullptr;
  size_t fraction_length = 0;
  if (p != limit && *p == '.') {
    const char* const fraction = p + 1;
    p = AppendDigits(fraction, limit, &digits);
    fraction_length = p - fraction;
    if (fraction_length == 0 || fraction_length >= kPowersOfTen.size()) return nullptr;
  }
  if (p != limit && (*p == 'e' || *p == 'E')) return nullptr;
  // `digits` has not overflowed if all but the last 18 characters are leading zeros.
  for (const char* c = begin; p - c > 18; ++c) {
    if (*c != '0' && *c != '.') return nullptr;
  }

  const double quotient =
      static_cast<double>(static_cast<int64_t>(digits)) / kPowersOfTen[fraction_length];
  constexpr int64_t kHalfway = int64_t{1} << 28;  // A double has 29 more bits than a float.
  constexpr int64_t kErrorMax = 4;
  const int64_t extra_bits = std::bit_cast<int64_t>(quotient) & (2 * kHalfway - 1);
  if (std::abs(extra_bits - kHalfway) <= kErrorMax) return nullptr;
  *value = std::copysign(static_cast<float>(quotient), is_negative ? -1.0f : 1.0f);
  return p;
}

// Appends `key` to an error path, truncating long keys.
void AppendKey(std::string_view key, std::string* path) {
  constexpr size_t kKeyLengthMax = 64;
  if (!path->empty()) path->push_back('.');
  path->append(key.substr(0, kKeyLengthMax));
  if (key.size() > kKeyLengthMax) path->append("...");
}

}  // namespace

JsonReader::JsonReader(std::string_view text)
    : text_(text), scanner_(text, kDepthMax, JsonScanner::WorkAccounting::kEnabled) {
  path_.reserve(16);
}

Status JsonReader::CheckUtf8(std::string_view text) {
  if (simdjson::validate_utf8(text.data(), text.size())) return OkStatus();
  return InvalidArgument("the body is not valid UTF-8");
}

std::string JsonReader::CurrentPath() const {
  std::string path;
  for (const Step& step : path_) {
    if (step.is_index) {
      path.append(fmt::format("[{}]", step.index));
    } else if (step.key.data() != nullptr) {
      AppendKey(step.key, &path);
    }
  }
  return path;
}

Status JsonReader::AnnotateWithPath(const Status& status) const {
  if (status.ok() || path_.empty()) return status;
  const std::string where = CurrentPath();
  return where.empty() ? status : Annotate(status, where);
}

Status JsonReader::Error(std::string_view message) const {
  return AnnotateWithPath(scanner_.Error(message));
}

Status JsonReader::ValidationError(std::string_view message, std::string_view member) const {
  std::string where = CurrentPath();
  if (!member.empty()) AppendKey(member, &where);
  return MakeError(Reason::kInvalidArgument,
                   fmt::format("Validation error in JSON body: [{}: {}]", where, message),
                   {{std::string(kInvalidFieldDetail), where}});
}

bool IsHarmlessOption(std::string_view name) {
  return name == "wait" || name == "ordering" || name == "timeout" || name == "consistency";
}

Status JsonReader::UnknownField(std::string_view key) {
  if (std::string_view ignored; path_.size() == 1 && IsHarmlessOption(key))
    return ReadRaw(&ignored);
  std::string display_key;
  AppendKey(key, &display_key);
  return AnnotateWithPath(InvalidArgument(fmt::format("unknown field '{}'", display_key)));
}

Status JsonReader::Unsupported(std::string_view message) const {
  return AnnotateWithPath(MakeError(Reason::kUnsupported, message));
}

Status JsonReader::Enter() {
  if (path_.size() >= kDepthMax) {
    return AnnotateWithPath(
        MakeError(Reason::kLimitExceeded,
                  fmt::format("nested deeper than {} at byte {}", kDepthMax, scanner_.offset())));
  }
  path_.emplace_back();
  return OkStatus();
}

Status JsonReader::ReadMemberKey(std::string_view* raw, std::vector<std::string_view>* seen) {
  VECTRON_RETURN_IF_ERROR(AnnotateWithPath(scanner_.ConsumeString(raw)));
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup + raw->size() * (seen->size() + 1)));
  const bool is_escaped = raw->find('\\') != std::string_view::npos;
  const auto is_same = [&](std::string_view other) {
    if (!is_escaped && !other.contains('\\')) return other == *raw;
    return UnescapeJsonString(other) == UnescapeJsonString(*raw);
  };
  if (std::any_of(seen->begin(), seen->end(), is_same)) {
    std::string display_key;
    AppendKey(*raw, &display_key);
    return Error(fmt::format("'{}' appears twice", display_key));
  }
  if (seen->size() >= kMembersMax) {
    return Error(fmt::format("an object with more than {} members", kMembersMax));
  }
  seen->push_back(*raw);
  scanner_.SkipSpace();
  return AnnotateWithPath(scanner_.Consume(':', "':'"));
}

JsonReader::Kind JsonReader::Peek() {
  scanner_.SkipSpace();
  const char c = scanner_.Peek();
  switch (c) {
    case '{':
      return Kind::kObject;
    case '[':
      return Kind::kArray;
    case '"':
      return Kind::kString;
    case 't':
    case 'f':
      return Kind::kBool;
    case 'n':
      return Kind::kNull;
    default:
      return c == '-' || IsDigit(c) ? Kind::kNumber : Kind::kNone;
  }
}

bool JsonReader::TryReadNull() {
  if (Peek() != Kind::kNull || text_.substr(scanner_.offset(), 4) != "null") return false;
  scanner_.Advance(4);
  return true;
}

Status JsonReader::ReadBool(bool* value) {
  if (Peek() != Kind::kBool) return Error("expected true or false");
  *value = scanner_.Peek() == 't';
  return AnnotateWithPath(scanner_.SkipValue(path_.size()));
}

Status JsonReader::ReadUint(uint64_t* value) {
  if (Peek() != Kind::kNumber) return Error("expected an unsigned integer");
  const char* const begin = text_.data() + scanner_.offset();
  const char* const limit = text_.data() + text_.size();
  const auto [end, error] = std::from_chars(begin, limit, *value);
  const bool is_integer = end == limit || (*end != '.' && *end != 'e' && *end != 'E');
  if (error == std::errc::result_out_of_range) {
    return Error("expected an integer of at most 64 bits");
  }
  if (error != std::errc() || !is_integer ||
      !IsJsonNumber({begin, static_cast<size_t>(end - begin)})) {
    return Error("expected an unsigned integer");
  }
  scanner_.Advance(static_cast<size_t>(end - begin));
  return OkStatus();
}

Status JsonReader::ReadDouble(double* value) {
  if (Peek() != Kind::kNumber) return Error("expected a number");
  std::string_view raw;
  VECTRON_RETURN_IF_ERROR(ReadRaw(&raw));  // Validates the syntax and the range.
  absl::from_chars(raw.data(), raw.data() + raw.size(), *value);
  return OkStatus();
}

Status JsonReader::ReadFloat(float* value) {
  scanner_.SkipSpace();
  const char* const begin = text_.data() + scanner_.offset();
  const char* const limit = text_.data() + text_.size();
  if (const char* const end = ParsePlainFloat(begin, limit, value)) {
    scanner_.Advance(static_cast<size_t>(end - begin));
    return OkStatus();
  }
  const auto [end, error] = std::from_chars(begin, limit, *value);
  if (error == std::errc() && std::isfinite(*value) &&
      IsJsonNumber({begin, static_cast<size_t>(end - begin)})) {
    scanner_.Advance(static_cast<size_t>(end - begin));
    return OkStatus();
  }
  // The text is not a valid number, or the number is too large or too close to zero for a float.
  // Parse it as a double to tell these cases apart. Only the last case is accepted.
  double wide = 0;
  VECTRON_RETURN_IF_ERROR(ReadDouble(&wide));
  *value = static_cast<float>(wide);
  return std::isfinite(*value) ? OkStatus() : Error("a number too large for a 32-bit float");
}

Status JsonReader::ReadFloats(std::vector<float>* values) {
  return ReadArray([&] {
    float value = 0;
    VECTRON_RETURN_IF_ERROR(ReadFloat(&value));
    values->push_back(value);
    return OkStatus();
  });
}

Status JsonReader::ReadFloatArrays(std::vector<float>* values, uint32_t* count) {
  *count = 0;
  if (Peek() != Kind::kArray) return ReadFloats(values);
  JsonScanner lookahead = scanner_;
  lookahead.TryConsume('[');
  lookahead.SkipSpace();
  if (lookahead.Peek() != '[') return ReadFloats(values);
  size_t length = 0;
  return ReadArray([&]() -> Status {
    const size_t before = values->size();
    VECTRON_RETURN_IF_ERROR(ReadFloats(values));
    if (++*count == 1) length = values->size() - before;
    if (length > 0 && values->size() - before == length) return OkStatus();
    return ValidationError("all vectors must have the same non-zero dimension");
  });
}

Status JsonReader::ReadString(std::string* value) {
  if (Peek() != Kind::kString) return Error("expected a string");
  std::string_view raw;
  VECTRON_RETURN_IF_ERROR(AnnotateWithPath(scanner_.ConsumeString(&raw)));
  *value = UnescapeJsonString(raw);
  return OkStatus();
}

Status JsonReader::ReadRaw(std::string_view* value) {
  scanner_.SkipSpace();
  const size_t begin = scanner_.offset();
  const Status status = scanner_.SkipValue(path_.size());
  if (!status.ok()) {
    // JsonPathTo scans the value again, so skip it if the request has used up its work budget.
    VECTRON_RETURN_IF_ERROR(CheckBudget());
    const std::string outer = CurrentPath();
    const std::string inner = JsonPathTo(text_.substr(begin), scanner_.offset() - begin);
    const bool needs_dot = !outer.empty() && !inner.empty() && inner[0] != '[';
    const std::string where = outer + (needs_dot ? "." : "") + inner;
    return where.empty() ? status : Annotate(status, where);
  }
  *value = text_.substr(begin, scanner_.offset() - begin);
  return OkStatus();
}

Status JsonReader::Finish() {
  scanner_.SkipSpace();
  return scanner_.AtEnd() ? OkStatus() : Error("more text after the request");
}

}  // namespace vectron::api::rest
