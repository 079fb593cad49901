#include "base/json_object.h"

#include <fmt/format.h>
#include <simdjson.h>

#include <charconv>
#include <cmath>
#include <utility>

#include "base/budget.h"
#include "base/check.h"
#include "base/json_scanner.h"
#include "base/string_map.h"

namespace vectron {
namespace {

// Bounds the scanner's recursion regardless of the caller's limit.
constexpr size_t kDepthMax = 1'000;

// A member of an object. `text` spans from the key's opening quote to the end of the value.
struct Member {
  std::string key;  // Unescaped.
  std::string_view text;

  // Checking the suffix is enough: a string value that ends in null still has its closing quote.
  bool is_null() const { return text.ends_with("null"); }
};

Status CheckUtf8(std::string_view text) {
  if (simdjson::validate_utf8(text.data(), text.size())) return OkStatus();
  return InvalidArgument("not valid UTF-8");
}

// Scans `text`, which must contain exactly one object, and calls visit(raw key, member text) for
// each member.
template <typename Visit>
Status ScanMembers(std::string_view text, JsonScanner* scanner_ptr, Visit visit) {
  JsonScanner& scanner = *scanner_ptr;
  scanner.SkipSpace();
  VECTRON_RETURN_IF_ERROR(scanner.Consume('{', "an object"));
  scanner.SkipSpace();
  if (!scanner.TryConsume('}')) {
    for (;;) {
      scanner.SkipSpace();
      const size_t start = scanner.offset();
      std::string_view key;
      VECTRON_RETURN_IF_ERROR(scanner.ConsumeString(&key));
      scanner.SkipSpace();
      VECTRON_RETURN_IF_ERROR(scanner.Consume(':', "':'"));
      VECTRON_RETURN_IF_ERROR(scanner.SkipValue(1));
      visit(key, text.substr(start, scanner.offset() - start));
      scanner.SkipSpace();
      if (scanner.TryConsume('}')) break;
      VECTRON_RETURN_IF_ERROR(scanner.Consume(',', "',' or '}'"));
    }
  }
  scanner.SkipSpace();
  return scanner.AtEnd() ? OkStatus() : scanner.Error("unexpected text after the object");
}

// Like ScanMembers, but prefixes an error with the JSON path at which it occurred.
template <typename Visit>
Status ForEachMember(std::string_view text, size_t depth_max, Visit visit) {
  JsonScanner scanner(text, depth_max);
  const Status status = ScanMembers(text, &scanner, visit);
  if (status.ok()) return status;
  const std::string path = JsonPathTo(text, scanner.offset());
  return path.empty() ? status : Annotate(status, path);
}

StatusOr<std::vector<Member>> ParseMembers(std::string_view text) {
  std::vector<Member> members;
  if (text.empty()) return members;
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(text.size() * work::kParsedByte));
  VECTRON_RETURN_IF_ERROR(CheckUtf8(text));
  VECTRON_RETURN_IF_ERROR(
      ForEachMember(text, kDepthMax, [&](std::string_view key, std::string_view member) {
        members.push_back({UnescapeJsonString(key), member});
      }));
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(members.size() * work::kLookup));
  return members;
}

std::string Join(const std::vector<Member>& members) {
  std::string out = "{";
  for (const Member& member : members) {
    if (out.size() > 1) out.push_back(',');
    out.append(member.text);
  }
  out.push_back('}');
  return out;
}

template <typename Float>
void AppendNumber(Float value, std::string* out) {
  VECTRON_CHECK(std::isfinite(value));
  char buffer[32];
  const auto [end, error] = std::to_chars(buffer, buffer + sizeof(buffer), value);
  VECTRON_CHECK(error == std::errc());
  out->append(buffer, end);
}

}  // namespace

Status ValidateJsonObject(std::string_view text, const JsonLimits& limits) {
  VECTRON_CHECK(limits.depth_max >= 1 && limits.depth_max <= kDepthMax);
  if (text.size() > limits.bytes_max) {
    return MakeError(Reason::kLimitExceeded, fmt::format("the object has {} bytes, the limit is {}",
                                                         text.size(), limits.bytes_max));
  }
  VECTRON_RETURN_IF_ERROR(CheckUtf8(text));
  return ForEachMember(text, limits.depth_max, [](std::string_view, std::string_view) {});
}

StatusOr<std::string> MergeJsonObjects(std::string_view base, std::string_view patch) {
  VECTRON_ASSIGN_OR_RETURN(std::vector<Member> members, ParseMembers(base));
  VECTRON_ASSIGN_OR_RETURN(std::vector<Member> changes, ParseMembers(patch));
  for (Member& change : changes) {
    if (change.is_null()) change.text = {};  // Erased below, along with the member it replaces.
  }
  // The last occurrence of a key wins. Duplicates in `base` are collapsed too, so that no stale
  // duplicate of a changed key remains.
  StringMap<size_t> positions;
  std::vector<Member> merged;
  merged.reserve(members.size() + changes.size());
  for (std::vector<Member>* source : {&members, &changes}) {
    for (Member& member : *source) {
      const auto [it, inserted] = positions.try_emplace(member.key, merged.size());
      if (inserted) {
        merged.push_back(std::move(member));
      } else {
        merged[it->second].text = member.text;
      }
    }
  }
  std::erase_if(merged, [](const Member& member) { return member.text.empty(); });
  return Join(merged);
}

StatusOr<std::string> RemoveJsonKeys(std::string_view base, const std::vector<std::string>& keys) {
  VECTRON_ASSIGN_OR_RETURN(std::vector<Member> members, ParseMembers(base));
  for (const std::string& key : keys) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup + key.size()));
  }
  const StringSet set(keys.begin(), keys.end());
  std::erase_if(members, [&](const Member& member) { return set.contains(member.key); });
  return Join(members);
}

void AppendJsonString(std::string_view text, std::string* out) {
  constexpr std::string_view kHex = "0123456789abcdef";
  out->push_back('"');
  size_t run_start = 0;  // Start of the current run of bytes that need no escaping.
  for (size_t i = 0; i < text.size(); ++i) {
    const auto c = static_cast<unsigned char>(text[i]);
    if (c >= 0x20 && c != '"' && c != '\\') continue;
    out->append(text, run_start, i - run_start);
    run_start = i + 1;
    out->push_back('\\');
    switch (c) {
      case '"':
      case '\\':
        out->push_back(static_cast<char>(c));
        break;
      case '\n':
        out->push_back('n');
        break;
      case '\r':
        out->push_back('r');
        break;
      case '\t':
        out->push_back('t');
        break;
      default:
        out->append("u00");
        out->push_back(kHex[c >> 4]);
        out->push_back(kHex[c & 15]);
    }
  }
  out->append(text, run_start);
  out->push_back('"');
}

void AppendJsonNumber(float value, std::string* out) { AppendNumber(value, out); }
void AppendJsonNumber(double value, std::string* out) { AppendNumber(value, out); }

}  // namespace vectron
