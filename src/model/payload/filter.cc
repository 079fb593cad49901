#include "model/payload/filter.h"

#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/budget.h"
#include "base/string_map.h"
#include "model/payload/filter_analysis.h"
#include "model/payload/filter_v1.h"
#include "model/payload/predicate.h"
#include "model/payload/uuid.h"
#include "model/text/analysis_json.h"
#include "model/text/text_analyzer.h"

namespace vectron {
namespace {

using Value = simdjson::dom::element;

// The total over all lists in one filter. A parsed value takes tens of times the memory of its
// text.
constexpr size_t kFilterValuesMax = 1'000'000;
// Per object. The largest is the kFilterAnalysisKey object, which has one member per payload index.
constexpr size_t kMembersMax = 256;

class FilterParser {
 public:
  explicit FilterParser(FilterVersion version) : version_(version) {}

  StatusOr<Filter> Parse(std::string_view json) {
    // Use the payload parser, because a range bound may be an integer wider than 64 bits.
    PayloadParser parser;
    const StatusOr<Value> parsed = parser.Parse(json);
    if (!parsed.ok()) return InvalidArgument("filter: invalid JSON, or nested too deeply");
    const Value root = *parsed;
    Filter filter;
    if (root.is_null()) return filter;
    // Read the index options first, because the conditions depend on them.
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(root, "filter", [&](std::string_view key, Value member, std::string at) {
          if (key == kFilterUuidFieldsKey) return ReadUuidFields(member, at);
          return key == kFilterAnalysisKey ? ReadAnalysis(member, at) : OkStatus();
        }));
    VECTRON_RETURN_IF_ERROR(ReadFilter(root, "filter", 0, &filter));
    return filter;
  }

 private:
  static Status InvalidAt(std::string_view where, std::string_view what) {
    return InvalidArgument(fmt::format("{}: {}", where, what));
  }
  static Status UnknownKey(std::string_view where, std::string_view key) {
    return InvalidAt(where, fmt::format("'{}' is not supported; check the spelling", key));
  }

  // Calls read(key, value, where) for each non-null member. `read` must reject unknown keys, and
  // the caller must check for required ones.
  template <typename Read>
  static Status ReadMembers(Value value, const std::string& where, Read&& read) {
    simdjson::dom::object object;
    if (value.get(object) != simdjson::SUCCESS) return InvalidAt(where, "expected an object");
    std::vector<std::string_view> seen;  // Small enough for a linear search.
    for (const auto member : object) {
      if (member.value.is_null()) continue;
      if (std::find(seen.begin(), seen.end(), member.key) != seen.end()) {
        return InvalidAt(where, fmt::format("'{}' appears twice", member.key));
      }
      if (seen.size() == kMembersMax) return InvalidAt(where, "too many members");
      seen.push_back(member.key);
      VECTRON_RETURN_IF_ERROR(read(std::string_view(member.key), member.value,
                                   fmt::format("{}.{}", where, member.key)));
    }
    return OkStatus();
  }
  // Calls read(value, where) for each element.
  template <typename Read>
  static Status ReadElements(Value value, const std::string& where, Read&& read) {
    simdjson::dom::array array;
    if (value.get(array) != simdjson::SUCCESS) return InvalidAt(where, "expected an array");
    size_t i = 0;
    for (const Value element : array) {
      VECTRON_RETURN_IF_ERROR(read(element, fmt::format("{}[{}]", where, i++)));
    }
    return OkStatus();
  }

  // Calls read(value) for each element of an array of scalars. Such arrays can be very long, so an
  // element's location is formatted only on error.
  template <typename Read>
  Status ReadValues(Value value, const std::string& where, Read&& read) {
    simdjson::dom::array array;
    if (value.get(array) != simdjson::SUCCESS) return InvalidAt(where, "expected an array");
    size_t i = 0;
    for (const Value element : array) {
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup));
      if (++value_count_ > kFilterValuesMax) {
        return MakeError(
            Reason::kLimitExceeded,
            fmt::format("a filter lists more than {} values; use a stored id set for larger lists",
                        kFilterValuesMax));
      }
      const Status status = read(element);
      if (!status.ok()) return Annotate(status, fmt::format("{}[{}]", where, i));
      ++i;
    }
    return OkStatus();
  }

  static Status ReadText(Value value, const std::string& where, std::string* out) {
    std::string_view text;
    if (value.get(text) != simdjson::SUCCESS) return InvalidAt(where, "expected a string");
    out->assign(text);
    return OkStatus();
  }
  static Status ReadNumber(Value value, const std::string& where, double* out) {
    if (value.get(*out) == simdjson::SUCCESS) return OkStatus();
    return InvalidAt(where, "expected a number");
  }
  static Status ReadBool(Value value, const std::string& where, std::optional<bool>* out) {
    bool is_true = false;
    if (value.get(is_true) != simdjson::SUCCESS) return InvalidAt(where, "expected true or false");
    *out = is_true;
    return OkStatus();
  }
  static Status ReadPath(Value value, const std::string& where, PayloadPath* out) {
    std::string text;
    VECTRON_RETURN_IF_ERROR(ReadText(value, where, &text));
    StatusOr<PayloadPath> path = PayloadPath::Parse(text);
    if (!path.ok()) return Annotate(path.status(), where);
    *out = *std::move(path);
    return OkStatus();
  }

  Status ReadAnalysis(Value value, const std::string& where) {
    return ReadMembers(value, where, [&](std::string_view field, Value options, std::string at) {
      TextAnalysis text;
      VECTRON_RETURN_IF_ERROR(
          ReadMembers(options, at, [&](std::string_view key, Value option, const std::string&) {
            return Annotate(SetTextOption(key, option, &text), at);
          }));
      VECTRON_RETURN_IF_ERROR(Annotate(NormalizeTextAnalysis(&text), at));
      analyzers_[field] = TextAnalyzer::For(text);
      return OkStatus();
    });
  }

  Status ReadUuidFields(Value value, const std::string& where) {
    return ReadValues(value, where, [&](Value each) {
      std::string_view path;
      if (each.get(path) != simdjson::SUCCESS) return InvalidArgument("expected a string");
      uuid_fields_.emplace(path);
      return OkStatus();
    });
  }

  Status ReadFilter(Value value, const std::string& where, size_t depth, Filter* filter) {
    if (depth > kFilterDepthMax) {
      return MakeError(
          Reason::kLimitExceeded,
          fmt::format("{}: filters are nested more than {} deep", where, kFilterDepthMax));
    }
    return ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
      if (key == "must") return ReadConditions(member, at, depth, &filter->must);
      if (key == "must_not") return ReadConditions(member, at, depth, &filter->must_not);
      if (key == "should") return ReadConditions(member, at, depth, &filter->should);
      if (key == "min_should") return ReadMinShould(member, at, depth, filter);
      const bool is_option = key == kFilterAnalysisKey || key == kFilterUuidFieldsKey;
      if (is_option && depth == 0) return OkStatus();  // Already read by Parse.
      return UnknownKey(where, key);
    });
  }

  Status ReadMinShould(Value value, const std::string& where, size_t depth, Filter* filter) {
    bool has_count = false;
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          if (key == "conditions") return ReadConditions(member, at, depth, &filter->min_should);
          if (key != "min_count") return UnknownKey(where, key);
          has_count = member.get(filter->min_should_count) == simdjson::SUCCESS;
          return has_count ? OkStatus() : InvalidAt(at, "expected a non-negative integer");
        }));
    return has_count ? OkStatus() : InvalidAt(where, "'min_count' is missing");
  }

  // Accepts an array of conditions or a single condition.
  Status ReadConditions(Value value, const std::string& where, size_t depth,
                        std::vector<Condition>* conditions) {
    const auto read = [&](Value each, const std::string& at) -> Status {
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kRecord));
      if (++condition_count_ > kFilterConditionsMax) {
        return MakeError(Reason::kLimitExceeded,
                         fmt::format("a filter has more than {} conditions", kFilterConditionsMax));
      }
      return ReadCondition(each, at, depth + 1, &conditions->emplace_back());
    };
    return value.is_array() ? ReadElements(value, where, read) : read(value, where);
  }

  Status ReadCondition(Value value, const std::string& where, size_t depth, Condition* condition) {
    simdjson::dom::object object;
    if (value.get(object) != simdjson::SUCCESS) return InvalidAt(where, "expected an object");
    const auto has = [&](std::string_view key) {
      return object.at_key(key).error() == simdjson::SUCCESS;
    };
    if (has("key")) return ReadField(value, where, &condition->body.emplace<FieldCondition>());
    for (const std::string_view key : {"must", "must_not", "should", "min_should"}) {
      if (has(key)) return ReadFilter(value, where, depth, &condition->body.emplace<Filter>());
    }
    if (object.size() == 0) {
      condition->body.emplace<Filter>();
      return OkStatus();
    }
    if (object.size() != 1) return InvalidAt(where, "expected one condition, or a 'key'");
    const std::string_view only_key = (*object.begin()).key;
    if ((*object.begin()).value.is_null())
      return InvalidAt(where, fmt::format("'{}' is null", only_key));
    // A nested object is not a point, so the negation of these conditions would match everything.
    const bool is_point_condition = only_key == "has_id" || only_key == "has_id_set" ||
                                    only_key == "has_vector" || only_key == "slice";
    if (is_point_condition && !outer_path_.empty()) {
      return InvalidAt(
          where,
          fmt::format("'{}' applies to points, not to nested objects; move it outside 'nested'",
                      only_key));
    }
    return ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
      if (key == "is_empty" || key == "is_null") return ReadEmptyOrNull(key, member, at, condition);
      if (key == "has_id") return ReadIds(member, at, &condition->body.emplace<HasId>());
      if (key == "has_id_set") return ReadIdSet(member, at, &condition->body.emplace<HasIdSet>());
      if (key == "has_vector") {
        return ReadText(member, at, &condition->body.emplace<HasVector>().name);
      }
      if (key == "slice") return ReadSlice(member, at, &condition->body.emplace<Slice>());
      if (key == "nested") return ReadNested(member, at, depth, &condition->body.emplace<Nested>());
      return UnknownKey(where, key);
    });
  }

  // Reads a condition such as {"is_empty": {"key": "a"}}.
  static Status ReadEmptyOrNull(std::string_view name, Value value, const std::string& where,
                                Condition* condition) {
    auto& field = condition->body.emplace<FieldCondition>();
    (name == "is_empty" ? field.is_empty : field.is_null) = true;
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          return key == "key" ? ReadPath(member, at, &field.path) : UnknownKey(where, key);
        }));
    return field.path.steps.empty() ? InvalidAt(where, "'key' is missing") : OkStatus();
  }

  Status ReadIds(Value value, const std::string& where, HasId* condition) {
    VECTRON_RETURN_IF_ERROR(ReadValues(value, where, [&](Value each) -> Status {
      uint64_t number = 0;
      if (each.get(number) == simdjson::SUCCESS) {
        condition->ids.emplace_back(number);
        return OkStatus();
      }
      std::string_view text;
      if (each.get(text) != simdjson::SUCCESS) {
        return InvalidArgument("expected an id: a non-negative integer or a string");
      }
      StatusOr<PointId> id = PointId::FromString(CanonicalUuid(text).value_or(std::string(text)));
      if (!id.ok()) return id.status();
      condition->ids.push_back(*std::move(id));
      return OkStatus();
    }));
    std::sort(condition->ids.begin(), condition->ids.end());
    return OkStatus();
  }

  static Status ReadIdSet(Value value, const std::string& where, HasIdSet* set) {
    VECTRON_RETURN_IF_ERROR(ReadText(value, where, &set->name));
    return set->name.empty() ? InvalidAt(where, "the id set name is empty") : OkStatus();
  }

  static Status ReadSlice(Value value, const std::string& where, Slice* slice) {
    int members = 0;
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          if (key != "total" && key != "index") return UnknownKey(where, key);
          ++members;
          const bool is_number =
              member.get(key == "total" ? slice->total : slice->index) == simdjson::SUCCESS;
          return is_number ? OkStatus() : InvalidAt(at, "expected a non-negative integer");
        }));
    if (members != 2) return InvalidAt(where, "expected a 'total' and an 'index'");
    if (slice->total == 0) return InvalidAt(where, "the 'total' is 0, it must be at least 1");
    if (slice->index < slice->total) return OkStatus();
    // The "field" detail makes REST return 422, as Qdrant does for field validation errors.
    return MakeError(Reason::kInvalidArgument,
                     fmt::format("{}: the 'index' is {}, it must be less than the 'total' of {}",
                                 where, slice->index, slice->total),
                     {{"field", where}});
  }

  Status ReadNested(Value value, const std::string& where, size_t depth, Nested* nested) {
    Value key_value;
    if (value.at_key("key").get(key_value) == simdjson::SUCCESS && !key_value.is_null()) {
      VECTRON_RETURN_IF_ERROR(ReadPath(key_value, where + ".key", &nested->path));
      using Step = PayloadPath::Step;
      if (nested->path.steps.back().kind == Step::Kind::kKey) {
        nested->path.steps.push_back({.kind = Step::Kind::kEveryElement, .key = {}});
      }
    }
    const size_t outer_size = outer_path_.size();
    outer_path_ += nested->path.ToString() + ".";
    bool has_filter = false;
    const Status status =
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          if (key == "key") return OkStatus();
          if (key != "filter") return UnknownKey(where, key);
          has_filter = true;
          return ReadFilter(member, at, depth, &nested->filter);
        });
    outer_path_.resize(outer_size);
    VECTRON_RETURN_IF_ERROR(status);
    if (nested->path.steps.empty()) return InvalidAt(where, "'key' is missing");
    return has_filter ? OkStatus() : InvalidAt(where, "'filter' is missing");
  }

  Status ReadField(Value value, const std::string& where, FieldCondition* field) {
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          if (key == "key") return ReadPath(member, at, &field->path);
          if (key == "match") return ReadMatch(member, at, field);
          if (key == "range") return ReadRange(member, at, field);
          if (key == "geo_bounding_box") return ReadBox(member, at, &Add<GeoBox>(field));
          if (key == "geo_radius") return ReadCircle(member, at, &Add<GeoCircle>(field));
          if (key == "geo_polygon") return ReadPolygon(member, at, &Add<GeoPolygon>(field));
          if (key == "is_empty") return ReadBool(member, at, &field->is_empty);
          if (key == "is_null") return ReadBool(member, at, &field->is_null);
          if (key == "values_count") return ReadCount(member, at, &field->count.emplace());
          return UnknownKey(where, key);
        }));
    if (field->path.steps.empty()) return InvalidAt(where, "'key' is null");
    field->version = version_;
    for (ValuePredicate& predicate : field->predicates) {
      if (auto* values = std::get_if<MatchValues>(&predicate)) PrepareValues(field->path, values);
      auto* const match = std::get_if<MatchText>(&predicate);
      if (match != nullptr) VECTRON_RETURN_IF_ERROR(PrepareText(field->path, where, match));
    }
    const int kind_count =
        (field->predicates.empty() ? 0 : 1) + (field->count.has_value() ? 1 : 0) +
        (field->is_empty.has_value() ? 1 : 0) + (field->is_null.has_value() ? 1 : 0);
    if (kind_count == 1) return OkStatus();
    if (kind_count > 1) {
      return InvalidAt(where,
                       "'values_count', 'is_empty' and 'is_null' must be separate conditions; put "
                       "each in its own object with a 'key'");
    }
    // The "condition" detail marks this as a semantic error rather than a syntax error.
    return MakeError(Reason::kInvalidArgument,
                     fmt::format("{}: At least one field condition must be specified", where),
                     {{"condition", where}});
  }

  template <typename Predicate>
  static Predicate& Add(FieldCondition* field) {
    return std::get<Predicate>(field->predicates.emplace_back(Predicate()));
  }

  Status ReadMatch(Value value, const std::string& where, FieldCondition* field) {
    simdjson::dom::object object;
    if (value.get(object) != simdjson::SUCCESS || object.size() != 1) {
      return InvalidAt(where, "expected an object with one member");
    }
    return ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
      if (key == "value") {
        return Annotate(ReadMatchValue(member, &Add<MatchValues>(field)), at);
      }
      if (key == "any" || key == "except") {
        auto& match = Add<MatchValues>(field);
        if (key == "except") match.kind = MatchValues::Kind::kExcept;
        return ReadValues(member, at, [&](Value each) {
          if (each.is_bool()) return InvalidArgument("expected a string or an integer");
          return ReadMatchValue(each, &match);
        });
      }
      auto& match = Add<MatchText>(field);
      if (key == "prefix") {
        match.kind = MatchText::Kind::kPrefix;
      } else if (key == "substring") {
        match.kind = MatchText::Kind::kSubstring;
      } else if (key == "text_any") {
        match.kind = MatchText::Kind::kAny;
      } else if (key == "phrase") {
        match.kind = MatchText::Kind::kPhrase;
      } else if (key != "text") {
        return UnknownKey(where, key);
      }
      return ReadText(member, at, &match.text);
    });
  }

  void PrepareValues(const PayloadPath& path, MatchValues* match) const {
    if (!uuid_fields_.empty() && uuid_fields_.contains(outer_path_ + path.ToString())) {
      match->compares_uuids = true;
      for (std::string& text : match->strings) text = CanonicalUuidValue(text).value_or(text);
    }
    std::sort(match->strings.begin(), match->strings.end());
    std::sort(match->integers.begin(), match->integers.end());
  }

  static void Tokenize(MatchText* match) {
    using Role = TextAnalyzer::Role;
    // The same as the word tokenizer, except that a sentence without spaces is not one token.
    static const auto kDefaultAnalyzer =
        std::make_shared<const TextAnalyzer>(TextAnalysis{.tokenizer = Tokenizer::kMultilingual});
    if (!match->has_index) match->analyzer = kDefaultAnalyzer;
    const TextAnalyzer& analyzer = *match->analyzer;
    // Keeps just enough tokens to detect that there are too many.
    const auto tokens_as = [&](Role role) {
      std::vector<std::string> tokens;
      analyzer.ForEachToken(
          match->text, role,
          [&](std::string_view token) {
            if (tokens.size() <= kFilterTokensMax) tokens.emplace_back(token);
          },
          match->version);
      return tokens;
    };
    const bool is_phrase = match->kind == MatchText::Kind::kPhrase;
    if (is_phrase) match->phrase = tokens_as(Role::kPhrase);
    // A multilingual phrase consists of characters, which are not among the stored tokens.
    const bool is_multilingual = analyzer.analysis().tokenizer == Tokenizer::kMultilingual;
    match->tokens = is_phrase && !is_multilingual ? match->phrase : tokens_as(Role::kQuery);
  }

  Status PrepareText(const PayloadPath& path, const std::string& where, MatchText* match) {
    if (!match->uses_tokens()) return OkStatus();
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(match->text.size() * work::kTokenizedByte));
    const bool is_phrase = match->kind == MatchText::Kind::kPhrase;
    const auto found = analyzers_.find(outer_path_ + path.ToString());
    if (found != analyzers_.end()) {
      match->has_index = true;
      match->analyzer = found->second;
      if (is_phrase && !match->analyzer->analysis().phrase_matching.value_or(false)) {
        return InvalidAt(where, "a phrase needs a text index with phrase_matching");
      }
    }
    if (version_ == FilterVersion::kV2) match->version = TextVersion::kV2;
    version_ == FilterVersion::kV1 ? filter_v1::Tokenize(match) : Tokenize(match);
    if (std::max(match->tokens.size(), match->phrase.size()) > kFilterTokensMax) {
      return MakeError(Reason::kLimitExceeded, fmt::format("{}: the text has more than {} tokens",
                                                           where, kFilterTokensMax));
    }
    // Version 1 keeps a phrase in `tokens`, so they must stay unsorted.
    if (version_ == FilterVersion::kV1) return OkStatus();
    value_count_ += std::max(match->tokens.size(), match->phrase.size());
    if (value_count_ > kFilterValuesMax) {
      return MakeError(
          Reason::kLimitExceeded,
          fmt::format("a filter has more than {} values and tokens", kFilterValuesMax));
    }
    std::sort(match->tokens.begin(), match->tokens.end());
    match->tokens.erase(std::unique(match->tokens.begin(), match->tokens.end()),
                        match->tokens.end());
    return OkStatus();
  }

  static Status ReadMatchValue(Value value, MatchValues* match) {
    std::string_view text;
    bool boolean = false;
    if (value.get(text) == simdjson::SUCCESS) {
      match->strings.emplace_back(text);
    } else if (value.is_int64() || value.is_uint64()) {
      match->integers.push_back(*NumberOf(value));
    } else if (value.get(boolean) == simdjson::SUCCESS) {
      match->boolean = boolean;
    } else {
      return InvalidArgument("expected a string, a 64-bit integer, true or false");
    }
    return OkStatus();
  }

  // Returns the member of `bounds` for "gt", "gte", "lt" or "lte", or null for other keys.
  template <typename T>
  static std::optional<T>* BoundOf(std::string_view key, Bounds<T>* bounds) {
    if (key == "gt") return &bounds->gt;
    if (key == "gte") return &bounds->gte;
    if (key == "lt") return &bounds->lt;
    if (key == "lte") return &bounds->lte;
    return nullptr;
  }

  // Reads a numeric range or a datetime range.
  Status ReadRange(Value value, const std::string& where, FieldCondition* field) const {
    NumberRange numbers;
    TimeRange times;
    bool has_times = false;
    bool has_numbers = false;
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          if (BoundOf(key, &numbers) == nullptr) return UnknownKey(where, key);
          std::string_view text;
          if (member.get(text) != simdjson::SUCCESS) {
            has_numbers = true;
            *BoundOf(key, &numbers) = NumberOf(member);
            return member.is_number() ? OkStatus() : InvalidAt(at, "expected a number");
          }
          has_times = true;
          *BoundOf(key, &times.bounds) =
              version_ == FilterVersion::kV1 ? filter_v1::ParseTimeUs(text) : ParseTimeUs(text);
          if (BoundOf(key, &times.bounds)->has_value()) return OkStatus();
          return InvalidAt(at, "expected a number, or a date such as 2023-02-08T10:49:00Z");
        }));
    if (has_times && has_numbers) return InvalidAt(where, "expected numbers or dates, not both");
    field->predicates.push_back(has_times ? ValuePredicate(times) : ValuePredicate(numbers));
    return OkStatus();
  }

  static Status ReadCount(Value value, const std::string& where, Bounds<uint64_t>* bounds) {
    return ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
      auto* const bound = BoundOf(key, bounds);
      if (bound == nullptr) return UnknownKey(where, key);
      if (member.get(bound->emplace()) == simdjson::SUCCESS) return OkStatus();
      return InvalidAt(at, "expected a non-negative integer");
    });
  }

  static Status ReadPoint(Value value, const std::string& where, GeoPoint* point) {
    point->lat = point->lon = HUGE_VAL;
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          if (key == "lat") return ReadNumber(member, at, &point->lat);
          if (key == "lon") return ReadNumber(member, at, &point->lon);
          return UnknownKey(where, key);
        }));
    if (std::abs(point->lat) <= 90 && std::abs(point->lon) <= 180) return OkStatus();
    return InvalidAt(where, "expected a 'lat' from -90 to 90 and a 'lon' from -180 to 180");
  }

  static Status ReadBox(Value value, const std::string& where, GeoBox* box) {
    int corners = 0;
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          ++corners;
          if (key == "top_left") return ReadPoint(member, at, &box->top_left);
          if (key == "bottom_right") return ReadPoint(member, at, &box->bottom_right);
          return UnknownKey(where, key);
        }));
    return corners == 2 ? OkStatus() : InvalidAt(where, "expected 'top_left' and 'bottom_right'");
  }

  Status ReadCircle(Value value, const std::string& where, GeoCircle* circle) const {
    int members = 0;
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          ++members;
          if (key == "center") return ReadPoint(member, at, &circle->center);
          if (key == "radius") return ReadNumber(member, at, &circle->radius_m);
          return UnknownKey(where, key);
        }));
    if (circle->radius_m < 0 && version_ >= FilterVersion::kV3) {
      return InvalidAt(where,
                       fmt::format("the radius is {}, it must be at least 0", circle->radius_m));
    }
    return members == 2 ? OkStatus() : InvalidAt(where, "expected a 'center' and a 'radius'");
  }

  static Status ReadRing(Value value, const std::string& where, std::vector<GeoPoint>* ring) {
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          if (key != "points") return UnknownKey(where, key);
          return ReadElements(member, at, [&](Value each, const std::string& place) {
            return ReadPoint(each, place, &ring->emplace_back());
          });
        }));
    const bool is_closed = ring->size() >= 4 && ring->front().lat == ring->back().lat &&
                           ring->front().lon == ring->back().lon;
    if (is_closed) return OkStatus();
    return InvalidAt(where, "expected at least 4 'points', with the last equal to the first");
  }

  static Status ReadPolygon(Value value, const std::string& where, GeoPolygon* polygon) {
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          if (key == "exterior") return ReadRing(member, at, &polygon->exterior);
          if (key != "interiors") return UnknownKey(where, key);
          return ReadElements(member, at, [&](Value each, const std::string& place) {
            return ReadRing(each, place, &polygon->interiors.emplace_back());
          });
        }));
    return polygon->exterior.empty() ? InvalidAt(where, "'exterior' is missing") : OkStatus();
  }

  const FilterVersion version_;
  size_t condition_count_ = 0;
  size_t value_count_ = 0;
  StringSet uuid_fields_;
  StringMap<std::shared_ptr<const TextAnalyzer>> analyzers_;  // Keyed by field path.
  std::string outer_path_;  // For example, "a[]." inside a Nested condition on "a".
};

}  // namespace

Status IdSetNotFound(std::string_view name) {
  return MakeError(Reason::kInvalidArgument,
                   fmt::format("the collection has no id set \"{}\"", name),
                   {{"unknown_id_set", std::string(name)}});
}

bool IsIdSetNotFound(const Status& status) {
  const ErrorDetails details = DetailsOf(status);
  return std::any_of(details.begin(), details.end(),
                     [](const auto& detail) { return detail.first == "unknown_id_set"; });
}

bool Filter::empty() const {
  return must.empty() && must_not.empty() && should.empty() && min_should_count == 0;
}

StatusOr<Filter> ParseFilter(std::string_view json, FilterVersion version) {
  if (json.empty()) return Filter();
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(json.size() * work::kParsedByte));
  return FilterParser(version).Parse(json);
}

}  // namespace vectron
