#include "model/payload/predicate.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstring>
#include <system_error>
#include <utility>

#include "base/budget.h"
#include "base/check.h"
#include "model/payload/uuid.h"
#include "model/text/text_analyzer.h"

namespace vectron {
namespace {

using Step = PayloadPath::Step;

void Collect(PayloadValue value, const std::vector<Step>& steps, size_t step_index,
             std::vector<PayloadValue>* values) {
  if (step_index == steps.size()) {
    values->push_back(value);
    return;
  }
  const Step& step = steps[step_index];
  if (step.kind == Step::Kind::kKey) {
    simdjson::dom::object object;
    if (value.get(object) != simdjson::SUCCESS) return;
    // If the key appears more than once, use its last occurrence.
    const PayloadValue* found = nullptr;
    PayloadValue last;
    for (const auto member : object) {
      ChargeWork(work::kStep);
      if (member.key != step.key) continue;
      last = member.value;
      found = &last;
    }
    if (found != nullptr) Collect(last, steps, step_index + 1, values);
    return;
  }
  simdjson::dom::array array;
  if (value.get(array) != simdjson::SUCCESS) return;
  uint64_t i = 0;
  for (const PayloadValue element : array) {
    ChargeWork(work::kStep);
    const bool is_selected = step.kind == Step::Kind::kEveryElement || i == step.element;
    if (is_selected) Collect(element, steps, step_index + 1, values);
    ++i;
  }
}

double Radians(double degrees) { return degrees * (M_PI / 180); }

// Ray casting: the point is inside if a ray to the east crosses the ring an odd number of times.
bool IsInside(const std::vector<GeoPoint>& ring, const GeoPoint& point) {
  if (!ChargeWork(ring.size() * work::kStep)) return false;
  bool is_inside = false;
  for (size_t i = 1; i < ring.size(); ++i) {
    const GeoPoint& a = ring[i - 1];
    const GeoPoint& b = ring[i];
    if ((a.lat > point.lat) == (b.lat > point.lat)) continue;
    const double crossing = a.lon + (point.lat - a.lat) / (b.lat - a.lat) * (b.lon - a.lon);
    if (point.lon < crossing) is_inside = !is_inside;
  }
  return is_inside;
}

// Returns whether the strings in `values`, taken together, contain all of the predicate's tokens
// (or, for kAny, at least one).
bool HasTokens(const MatchText& predicate, std::span<const PayloadValue> values) {
  const std::vector<std::string>& query_tokens = predicate.tokens;
  if (query_tokens.empty()) return false;  // For example, the query has only stop words.
  const size_t required_count = predicate.kind == MatchText::Kind::kAny ? 1 : query_tokens.size();
  std::vector<bool> found(query_tokens.size());
  size_t found_count = 0;
  for (const PayloadValue value : values) {
    std::string_view text;
    if (value.get(text) != simdjson::SUCCESS) continue;
    if (!ChargeWork(text.size() * work::kTokenizedByte)) return false;
    const auto mark = [&](std::string_view token) {
      ChargeWork(work::kLookup);
      const auto at = std::lower_bound(query_tokens.begin(), query_tokens.end(), token);
      if (at == query_tokens.end() || *at != token || found[at - query_tokens.begin()]) return;
      found[at - query_tokens.begin()] = true;
      ++found_count;
    };
    predicate.analyzer->ForEachToken(text, TextAnalyzer::Role::kDocument, mark);
    if (found_count >= required_count) return true;
  }
  return false;
}

bool ValueMatches(const MatchValues& match, PayloadValue value) {
  std::string_view text;
  bool boolean = false;
  const std::optional<ExactNumber> integer = IntegerOf(value);
  const bool is_listed = (value.get(text) == simdjson::SUCCESS && match.HasString(text)) ||
                         (integer.has_value() && match.HasInteger(*integer)) ||
                         (value.get(boolean) == simdjson::SUCCESS && match.boolean == boolean);
  return match.kind == MatchValues::Kind::kAny ? is_listed : !is_listed && !value.is_null();
}
bool ValueMatches(const MatchText& match, PayloadValue value) {
  std::string_view text;
  return value.get(text) == simdjson::SUCCESS && MatchesPrefixSubstringOrPhrase(match, text) &&
         (!match.uses_tokens() || HasTokens(match, {&value, 1}));
}
bool ValueMatches(const NumberRange& range, PayloadValue value) {
  const std::optional<ExactNumber> number = NumberOf(value);
  return number.has_value() && range.Contains(*number);
}
bool ValueMatches(const TimeRange& range, PayloadValue value) {
  std::string_view text;
  if (value.get(text) != simdjson::SUCCESS) return false;
  ChargeWork(text.size() * work::kParsedByte);
  const std::optional<int64_t> time = ParseTimeUs(text);
  return time.has_value() && range.bounds.Contains(*time);
}
template <typename Region>
bool ValueMatches(const Region& region, PayloadValue value) {
  const std::optional<GeoPoint> point = GeoPointOf(value);
  return point.has_value() && Contains(region, *point);
}

// Appends ".0" to every integer in `json` that does not fit in 64 bits. simdjson rejects such
// integers, but accepts the same values as floating-point numbers.
std::string HugeIntegersToFloats(std::string_view json) {
  std::string out;
  bool is_in_string = false;
  for (size_t i = 0; i < json.size();) {
    const char c = json[i];
    if (is_in_string || (c != '-' && (c < '0' || c > '9'))) {
      if (c == '"') is_in_string = !is_in_string;
      const size_t length = is_in_string && c == '\\' && i + 1 < json.size() ? 2 : 1;
      out.append(json.substr(i, length));
      i += length;
      continue;
    }
    const std::string_view number =
        json.substr(i, std::min(json.find_first_not_of("+-.0123456789eE", i), json.size()) - i);
    out.append(number);
    const auto fits = [number](auto integer) {
      const char* const end = number.data() + number.size();
      const auto [at, error] = std::from_chars(number.data(), end, integer);
      return error == std::errc() && at == end;
    };
    const bool is_integer = number.find_first_of(".eE") == std::string_view::npos;
    if (is_integer && !fits(int64_t{0}) && !fits(uint64_t{0})) out.append(".0");
    i += number.size();
  }
  return out;
}

// A stemmer may need the accents that folding removes, so either form can show that words are
// equal.
struct PhraseWord {
  bool operator==(const PhraseWord& other) const {
    return stem == other.stem || (!spelling.empty() && spelling == other.spelling);
  }

  std::string stem;
  std::string spelling;
};

std::vector<PhraseWord> PhraseWords(const TextAnalyzer& analyzer, std::string_view text) {
  std::vector<PhraseWord> words;
  analyzer.ForEachTerm(text, TextAnalyzer::Role::kPhrase, [&](const TextAnalyzer::Term& term) {
    words.push_back({std::string(term.text), std::string(term.spelling)});
  });
  return words;
}

template <typename Word>
bool HasSequence(const std::vector<Word>& words, const std::vector<Word>& phrase) {
  for (auto start = words.begin(); start != words.end(); ++start) {
    const auto [unmatched, stored] =
        std::mismatch(phrase.begin(), phrase.end(), start, words.end());
    if (!ChargeWork(work::kLookup + static_cast<uint64_t>(stored - start) * work::kStep)) break;
    if (unmatched == phrase.end()) return true;
  }
  return false;
}

}  // namespace

StatusOr<PayloadValue> PayloadParser::Parse(std::string_view payload) {
  ChargeWork(payload.size() * work::kParsedByte);
  const auto parse = [this](std::string_view text, PayloadValue* value) {
    text_.assign(text);
    text_.resize(text.size() + simdjson::SIMDJSON_PADDING);
    return parser_.parse(text_.data(), text.size(), false).get(*value);
  };
  PayloadValue value;
  auto error = parse(payload.empty() ? "{}" : payload, &value);
  if (error != simdjson::SUCCESS) error = parse(HugeIntegersToFloats(payload), &value);
  if (error != simdjson::SUCCESS) {
    return Corruption(std::string("a stored payload is not valid JSON: ") +
                      simdjson::error_message(error));
  }
  return value;
}

void CollectValues(PayloadValue payload, const PayloadPath& path,
                   std::vector<PayloadValue>* values) {
  values->clear();
  Collect(payload, path.steps, 0, values);
}

void FlattenArrays(std::vector<PayloadValue>* values) {
  const auto is_array = [](PayloadValue value) { return value.is_array(); };
  if (std::none_of(values->begin(), values->end(), is_array)) return;
  for (const PayloadValue value : std::exchange(*values, {})) {
    simdjson::dom::array array;
    if (value.get(array) != simdjson::SUCCESS) {
      values->push_back(value);
      continue;
    }
    for (const PayloadValue element : array) values->push_back(element);
  }
  ChargeWork(values->size() * work::kStep);
}

bool MatchValues::HasString(std::string_view text) const {
  const std::optional<std::string> uuid =
      compares_uuids ? CanonicalPayloadUuid(text) : std::nullopt;
  if (uuid.has_value()) text = *uuid;
  return std::binary_search(strings.begin(), strings.end(), text);
}

bool AnyValueMatches(const ValuePredicate& predicate, std::span<const PayloadValue> values) {
  if (!ChargeWork(values.size() * work::kLookup)) return false;
  const auto* const match = std::get_if<MatchText>(&predicate);
  if (match != nullptr && match->uses_tokens() && match->kind != MatchText::Kind::kPhrase) {
    return HasTokens(*match, values);
  }
  return std::any_of(values.begin(), values.end(), [&](PayloadValue value) {
    return std::visit([&](const auto& typed) { return ValueMatches(typed, value); }, predicate);
  });
}

bool MatchesPrefixSubstringOrPhrase(const MatchText& predicate, std::string_view text) {
  if (predicate.kind == MatchText::Kind::kPrefix) return text.starts_with(predicate.text);
  if (predicate.kind == MatchText::Kind::kSubstring) {
    if (!ChargeWork(text.size() * work::kParsedByte)) return false;
    // Unlike string_view::find, memmem takes linear time on repetitive input.
    return memmem(text.data(), text.size(), predicate.text.data(), predicate.text.size()) !=
           nullptr;
  }
  VECTRON_CHECK(predicate.kind == MatchText::Kind::kPhrase);
  if (!ChargeWork(text.size() * work::kTokenizedByte)) return false;
  const TextAnalyzer& analyzer = *predicate.analyzer;
  if (!analyzer.analysis().scoring)
    return HasSequence(analyzer.Tokens(text, TextAnalyzer::Role::kPhrase), predicate.phrase);
  return ChargeWork(predicate.text.size() * work::kTokenizedByte) &&
         HasSequence(PhraseWords(analyzer, text), PhraseWords(analyzer, predicate.text));
}

std::optional<ExactNumber> NumberOf(PayloadValue value) {
  if (int64_t number = 0; value.get(number) == simdjson::SUCCESS) return number;
  if (uint64_t number = 0; value.get(number) == simdjson::SUCCESS) return number;
  if (double number = 0; value.get(number) == simdjson::SUCCESS) return number;
  return std::nullopt;
}

std::optional<ExactNumber> IntegerOf(PayloadValue value) {
  const bool is_double = value.type() == simdjson::dom::element_type::DOUBLE;
  if (is_double && !IsIntegral(value.get_double().value_unsafe())) return std::nullopt;
  return NumberOf(value);
}

std::optional<GeoPoint> GeoPointOf(PayloadValue value) {
  simdjson::dom::object object;
  GeoPoint point;
  if (value.get(object) != simdjson::SUCCESS) return std::nullopt;
  ChargeWork(object.size() * work::kStep);
  // As everywhere in a payload, the last of two duplicate keys counts.
  bool has_lat = false;
  bool has_lon = false;
  for (const auto member : object) {
    if (member.key == "lat") has_lat = member.value.get(point.lat) == simdjson::SUCCESS;
    if (member.key == "lon") has_lon = member.value.get(point.lon) == simdjson::SUCCESS;
  }
  if (!has_lat || !has_lon) return std::nullopt;
  if (std::abs(point.lat) <= 90 && std::abs(point.lon) <= 180) return point;
  return std::nullopt;
}

// Uses the haversine formula.
double DistanceMeters(const GeoPoint& a, const GeoPoint& b) {
  const double lat = std::sin(Radians(b.lat - a.lat) / 2);
  const double lon = std::sin(Radians(b.lon - a.lon) / 2);
  const double h = lat * lat + std::cos(Radians(a.lat)) * std::cos(Radians(b.lat)) * lon * lon;
  return 2 * kEarthRadiusMeters * std::asin(std::min(1.0, std::sqrt(h)));
}

bool Contains(const GeoBox& box, const GeoPoint& point) {
  if (point.lat > box.top_left.lat || point.lat < box.bottom_right.lat) return false;
  const double west = box.top_left.lon;
  const double east = box.bottom_right.lon;
  return west <= east ? west <= point.lon && point.lon <= east
                      : point.lon >= west || point.lon <= east;
}
bool Contains(const GeoCircle& circle, const GeoPoint& point) {
  return DistanceMeters(circle.center, point) <= circle.radius_m;
}
bool Contains(const GeoPolygon& polygon, const GeoPoint& point) {
  return IsInside(polygon.exterior, point) &&
         std::none_of(polygon.interiors.begin(), polygon.interiors.end(),
                      [&](const auto& ring) { return IsInside(ring, point); });
}

uint64_t ValueCountOf(PayloadValue value) {
  simdjson::dom::array array;
  if (value.get(array) != simdjson::SUCCESS) return value.is_null() ? 0 : 1;
  uint64_t count = 0;
  for (auto it = array.begin(); it != array.end(); ++it) ++count;
  ChargeWork(count * work::kStep);
  return count;
}

bool IsEmptyValue(PayloadValue value) {
  simdjson::dom::array array;
  return value.is_null() || (value.get(array) == simdjson::SUCCESS && array.begin() == array.end());
}

bool HasNull(PayloadValue value) {
  simdjson::dom::array array;
  if (value.get(array) != simdjson::SUCCESS) return value.is_null();
  for (const PayloadValue element : array) {
    ChargeWork(work::kStep);
    if (element.is_null()) return true;
  }
  return false;
}

}  // namespace vectron
