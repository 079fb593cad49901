#include "model/payload/filter_v1.h"

#include <absl/time/time.h>

#include <algorithm>
#include <string>
#include <vector>

#include "model/text/text_analyzer.h"

// Version 1 of the filter semantics, kept unchanged in order to replay old Raft log entries.

namespace vectron::filter_v1 {
namespace {

using Kind = MatchText::Kind;
using Role = TextAnalyzer::Role;

bool MatchesText(const MatchText& match, std::string_view text) {
  const std::vector<std::string>& query_tokens = match.tokens;
  if (match.analyzer == nullptr) {
    const auto is_in_text = [text](std::string_view part) {
      return text.find(part) != std::string_view::npos;
    };
    if (match.kind != Kind::kAny) return is_in_text(match.text);
    return std::any_of(query_tokens.begin(), query_tokens.end(), is_in_text);
  }
  if (query_tokens.empty()) return false;
  std::vector<std::string> tokens = match.analyzer->Tokens(text, Role::kDocument, TextVersion::kV1);
  if (match.kind == Kind::kPhrase) {
    return std::search(tokens.begin(), tokens.end(), query_tokens.begin(), query_tokens.end()) !=
           tokens.end();
  }
  std::sort(tokens.begin(), tokens.end());
  const auto is_present = [&](const std::string& token) {
    return std::binary_search(tokens.begin(), tokens.end(), token);
  };
  return match.kind == Kind::kAny
             ? std::any_of(query_tokens.begin(), query_tokens.end(), is_present)
             : std::all_of(query_tokens.begin(), query_tokens.end(), is_present);
}

Bounds<double> BoundsAsDoubles(const NumberRange& range) {
  return {range.gt, range.gte, range.lt, range.lte};
}

}  // namespace

std::optional<int64_t> ParseTimeUs(std::string_view text) {
  if (text.size() < 10 || text[0] < '0' || text[0] > '9') return std::nullopt;
  for (const char* const format :
       {"%Y-%m-%dT%H:%M:%E*S%Ez", "%Y-%m-%d %H:%M:%E*S%Ez", "%Y-%m-%dT%H:%M:%E*S",
        "%Y-%m-%d %H:%M:%E*S", "%Y-%m-%dT%H:%M", "%Y-%m-%d %H:%M", "%Y-%m-%d"}) {
    absl::Time time;
    std::string error;
    if (absl::ParseTime(format, absl::string_view(text.data(), text.size()), &time, &error)) {
      return absl::ToUnixMicros(time);
    }
  }
  return std::nullopt;
}

void Tokenize(MatchText* match) {
  if (match->analyzer != nullptr) {
    const Role role = match->kind == Kind::kPhrase ? Role::kDocument : Role::kQuery;
    match->tokens = match->analyzer->Tokens(match->text, role, TextVersion::kV1);
  } else if (match->kind == Kind::kAny) {
    match->tokens = TextAnalyzer({.tokenizer = Tokenizer::kWhitespace, .lowercase = false})
                        .Tokens(match->text, Role::kQuery);
  }
}

bool ValueMatches(const ValuePredicate& predicate, PayloadValue value) {
  std::string_view text;
  const bool is_text = value.get(text) == simdjson::SUCCESS;
  if (const auto* match = std::get_if<MatchText>(&predicate);
      match != nullptr && match->uses_tokens()) {
    return is_text && MatchesText(*match, text);
  }
  if (const auto* range = std::get_if<TimeRange>(&predicate)) {
    const std::optional<int64_t> time = is_text ? ParseTimeUs(text) : std::nullopt;
    return time.has_value() && range->bounds.Contains(*time);
  }
  if (const auto* range = std::get_if<NumberRange>(&predicate)) {
    double number = 0;
    return value.get(number) == simdjson::SUCCESS && BoundsAsDoubles(*range).Contains(number);
  }
  const auto* match = std::get_if<MatchValues>(&predicate);
  if (match != nullptr && value.type() == simdjson::dom::element_type::DOUBLE) {
    return match->kind == MatchValues::Kind::kExcept;
  }
  return AnyValueMatches(predicate, {&value, 1}, FilterVersion::kV1);
}

}  // namespace vectron::filter_v1
