#include "model/payload/filter.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/budget.h"
#include "base/string_map.h"
#include "model/payload/datetime.h"
#include "model/payload/index_message.h"
#include "model/payload/uuid.h"
#include "model/text/analysis_json.h"
#include "model/text/text_analyzer.h"
#include "vectron/model/filter.pb.h"

namespace vectron {
namespace {

// Validates a protobuf filter and converts it to a Filter, which can be evaluated. The caller has
// checked the nesting depth, so the recursion is bounded.
class FilterCompiler {
 public:
  explicit FilterCompiler(const FilterCompileOptions& compile_options)
      : compile_options_(compile_options) {}

  StatusOr<Filter> Compile(const FilterRef& input) {
    const Location root{nullptr, "filter"};
    value_count_ = input.size_stats().value_count;
    VECTRON_RETURN_IF_ERROR(SetOptions(input.message().options()));
    Filter filter;
    VECTRON_RETURN_IF_ERROR(CompileClauses(input.message(), root, &filter));
    return filter;
  }

 private:
  using Bound = model::Range::Bound;

  // A location in the filter for error messages, such as "filter.must[0].key", using the REST API's
  // names. It is formatted only on error.
  struct Location {
    const Location* parent = nullptr;
    std::string_view name;
    int index = -1;  // The position in a list, if not negative.
  };

  std::string Format(const Location& at) const {
    std::string text = at.parent == nullptr ? "" : Format(*at.parent) + ".";
    text.append(at.name);
    const auto& singles = compile_options_.single_condition_paths;
    const bool has_list_index =
        at.index >= 0 && std::count(singles.begin(), singles.end(), text) == 0;
    return has_list_index ? fmt::format("{}[{}]", text, at.index) : text;
  }
  Status InvalidAt(const Location& at, std::string_view what) const {
    return InvalidArgument(fmt::format("{}: {}", Format(at), what));
  }

  Status SetOptions(const model::IndexOptions& options) {
    // Each payload index can appear twice, under the paths "a" and "a[]".
    if (options.text_fields_size() > static_cast<int>(2 * kPayloadIndexesMax)) {
      return MakeError(Reason::kLimitExceeded, "filter: too many index options");
    }
    for (const auto& field : options.text_fields()) {
      TextAnalysis text = ToTextAnalysis(field.analysis());
      VECTRON_RETURN_IF_ERROR(
          Annotate(NormalizeTextAnalysis(&text), "filter.text_analysis." + field.path()));
      analyzers_[field.path()] = TextAnalyzer::For(text);
    }
    uuid_fields_.insert(options.uuid_fields().begin(), options.uuid_fields().end());
    return OkStatus();
  }

  Status CompileClauses(const model::Filter& in, const Location& at, Filter* out) {
    if (in.has_options() && at.parent != nullptr) {
      return InvalidAt(at, "only the outermost filter may have index options");
    }
    const auto compile = [&](const auto& list, std::string_view name, auto* conditions) -> Status {
      conditions->resize(list.size());
      for (int i = 0; i < list.size(); ++i) {
        VECTRON_RETURN_IF_ERROR(CompileCondition(list[i], {&at, name, i}, &(*conditions)[i]));
      }
      return OkStatus();
    };
    out->min_should_count = in.min_should_count();
    VECTRON_RETURN_IF_ERROR(compile(in.must(), "must", &out->must));
    VECTRON_RETURN_IF_ERROR(compile(in.must_not(), "must_not", &out->must_not));
    VECTRON_RETURN_IF_ERROR(compile(in.should(), "should", &out->should));
    return compile(in.min_should(), "min_should.conditions", &out->min_should);
  }

  Status CompileCondition(const model::Condition& in, const Location& at, Condition* out) {
    if (in.has_nested_path()) {
      return CompileNested(in, {&at, "nested"}, &out->body.emplace<Nested>());
    }
    switch (in.body_case()) {
      case model::Condition::kField:
        return CompileField(in.field(), at, &out->body.emplace<FieldCondition>());
      case model::Condition::kFilter:
        return CompileClauses(in.filter(), at, &out->body.emplace<Filter>());
      case model::Condition::kHasId:
        VECTRON_RETURN_IF_ERROR(RejectIfNested(at, "has_id"));
        return CompileIds(in.has_id(), {&at, "has_id"}, &out->body.emplace<HasId>());
      case model::Condition::kHasVector:
        out->body = HasVector{in.has_vector()};
        return RejectIfNested(at, "has_vector");
      case model::Condition::kHasIdSet:
        if (in.has_id_set().empty())
          return InvalidAt({&at, "has_id_set"}, "the id set name is empty");
        out->body = HasIdSet{in.has_id_set()};
        return RejectIfNested(at, "has_id_set");
      case model::Condition::kSlice:
        VECTRON_RETURN_IF_ERROR(RejectIfNested(at, "slice"));
        out->body = Slice{in.slice().total(), in.slice().index()};
        return CheckSlice(in.slice(), {&at, "slice"});
      case model::Condition::BODY_NOT_SET:
        break;
    }
    return InvalidArgument("a condition of the filter is empty");
  }

  // Rejects a point-level condition, such as has_id, inside `nested`. It could never match a nested
  // object, so its negation would match everything.
  Status RejectIfNested(const Location& at, std::string_view name) const {
    if (outer_path_.empty()) return OkStatus();
    return InvalidAt(
        at, fmt::format("'{}' applies to points, not to nested objects; move it outside 'nested'",
                        name));
  }

  Status CompileIds(const model::IdList& in, const Location& at, HasId* out) const {
    out->ids.reserve(in.numbers_size() + in.texts_size());
    for (const uint64_t number : in.numbers()) out->ids.emplace_back(number);
    for (const std::string& text : in.texts()) {
      StatusOr<PointId> id = PointId::FromString(text);
      if (!id.ok()) return Annotate(id.status(), Format(at));
      out->ids.push_back(*std::move(id));
    }
    for (const std::string& key : in.keys()) {
      StatusOr<PointId> id = PointId::FromKey(key);
      if (!id.ok()) return InvalidAt(at, "an id is malformed");
      out->ids.push_back(*std::move(id));
    }
    std::sort(out->ids.begin(), out->ids.end());
    return OkStatus();
  }

  Status CheckSlice(const model::Slice& slice, const Location& at) const {
    if (slice.total() == 0) return InvalidAt(at, "the 'total' is 0, it must be at least 1");
    if (slice.index() < slice.total()) return OkStatus();
    // The "field" detail makes REST return 422, as Qdrant does for field validation errors.
    return MakeError(Reason::kInvalidArgument,
                     fmt::format("{}: the 'index' is {}, it must be less than the 'total' of {}",
                                 Format(at), slice.index(), slice.total()),
                     {{"field", Format(at)}});
  }

  Status CompileNested(const model::Condition& in, const Location& at, Nested* out) {
    StatusOr<PayloadPath> path = ParseNestedPath(in.nested_path());
    if (!path.ok()) return Annotate(path.status(), Format({&at, "key"}));
    if (!in.has_filter()) return InvalidAt(at, "'filter' is missing");
    out->path = *std::move(path);
    const size_t outer_size = outer_path_.size();
    outer_path_ += out->path.ToString() + ".";
    const Status status = CompileClauses(in.filter(), {&at, "filter"}, &out->filter);
    outer_path_.resize(outer_size);
    return status;
  }

  Status CompileField(const model::FieldCondition& in, const Location& at, FieldCondition* out) {
    StatusOr<PayloadPath> path = PayloadPath::Parse(in.path());
    if (!path.ok()) return Annotate(path.status(), Format({&at, "key"}));
    const int kind_count = static_cast<int>(!in.predicates().empty()) + in.has_values_count() +
                           in.has_is_empty() + in.has_is_null();
    if (kind_count > 1) {
      return InvalidAt(at,
                       "'values_count', 'is_empty' and 'is_null' must be separate conditions; put "
                       "each in its own object with a 'key'");
    }
    if (kind_count == 0) {
      // The REST API reports an error that has details as a validation error (HTTP 422).
      return MakeError(
          Reason::kInvalidArgument,
          fmt::format("{}: At least one field condition must be specified", Format(at)),
          {{"condition", Format(at)}});
    }
    // A condition in JSON has at most five predicates: one match, one range and three geo shapes.
    if (in.predicates_size() > 5) return InvalidAt(at, "too many predicates");
    out->path = *std::move(path);
    if (in.has_is_empty()) out->is_empty = in.is_empty();
    if (in.has_is_null()) out->is_null = in.is_null();
    for (const model::Predicate& predicate : in.predicates()) {
      VECTRON_RETURN_IF_ERROR(
          CompilePredicate(predicate, out->path, at, &out->predicates.emplace_back()));
    }
    if (!in.has_values_count()) return OkStatus();
    const auto count_of = [&](const Bound& bound, const Location& where) -> StatusOr<uint64_t> {
      if (bound.has_unsigned_integer()) return bound.unsigned_integer();
      return InvalidAt(where, "expected a non-negative integer");
    };
    return CompileBounds(in.values_count(), {&at, "values_count"}, count_of, &out->count.emplace());
  }

  Status CompilePredicate(const model::Predicate& in, const PayloadPath& path, const Location& at,
                          ValuePredicate* out) {
    switch (in.body_case()) {
      case model::Predicate::kAnyOf:
        return CompileValues(in.any_of(), path, &out->emplace<MatchValues>());
      case model::Predicate::kNoneOf:
        *out = MatchValues{.kind = MatchValues::Kind::kExcept};
        return CompileValues(in.none_of(), path, &std::get<MatchValues>(*out));
      case model::Predicate::kText:
        return CompileText(in.text(), path, at, &out->emplace<MatchText>());
      case model::Predicate::kRange:
        return CompileRange(in.range(), path, {&at, "range"}, out);
      case model::Predicate::kGeoBox:
        return CompileBox(in.geo_box(), {&at, "geo_bounding_box"}, &out->emplace<GeoBox>());
      case model::Predicate::kGeoCircle:
        return CompileCircle(in.geo_circle(), {&at, "geo_radius"}, &out->emplace<GeoCircle>());
      case model::Predicate::kGeoPolygon:
        return CompilePolygon(in.geo_polygon(), {&at, "geo_polygon"}, &out->emplace<GeoPolygon>());
      case model::Predicate::BODY_NOT_SET:
        break;
    }
    return InvalidArgument(fmt::format("the condition on '{}' has no predicate", path.ToString()));
  }

  Status CompileValues(const model::ValueList& in, const PayloadPath& path,
                       MatchValues* out) const {
    out->strings.assign(in.strings().begin(), in.strings().end());
    out->integers.assign(in.integers().begin(), in.integers().end());
    out->integers.insert(out->integers.end(), in.unsigned_integers().begin(),
                         in.unsigned_integers().end());
    if (in.has_boolean()) {
      if (out->kind != MatchValues::Kind::kAny || !out->strings.empty() || !out->integers.empty()) {
        return InvalidArgument("a boolean is allowed only as the sole value of any_of");
      }
      out->boolean = in.boolean();
    }
    if (!uuid_fields_.empty() && uuid_fields_.contains(outer_path_ + path.ToString())) {
      out->compares_uuids = true;
      for (std::string& text : out->strings) text = CanonicalPayloadUuid(text).value_or(text);
    }
    std::sort(out->strings.begin(), out->strings.end());
    std::sort(out->integers.begin(), out->integers.end());
    return OkStatus();
  }

  static void Tokenize(MatchText* match) {
    using Role = TextAnalyzer::Role;
    // The multilingual tokenizer acts like the word tokenizer, but also splits text in languages
    // that are written without spaces.
    static const auto kDefaultAnalyzer =
        std::make_shared<const TextAnalyzer>(TextAnalysis{.tokenizer = Tokenizer::kMultilingual});
    if (!match->has_index) match->analyzer = kDefaultAnalyzer;
    const TextAnalyzer& analyzer = *match->analyzer;
    // Keeps just enough tokens to detect that there are too many.
    const auto tokens_as = [&](Role role) {
      std::vector<std::string> tokens;
      analyzer.ForEachToken(match->text, role, [&](std::string_view token) {
        if (tokens.size() <= kFilterTokensMax) tokens.emplace_back(token);
      });
      return tokens;
    };
    const bool is_phrase = match->kind == MatchText::Kind::kPhrase;
    if (is_phrase) match->phrase = tokens_as(Role::kPhrase);
    // `tokens` must hold tokens that occur in the index. For a phrase, the multilingual tokenizer
    // can produce single characters, which are not indexed, so tokenize the text again as a query.
    // With kAuto, that gives bigrams, which fewer texts contain.
    const Tokenizer tokenizer = analyzer.analysis().tokenizer;
    if (tokenizer == Tokenizer::kCode && match->phrase.size() == 1) {
      // As in Qdrant, a phrase of one word also finds that word as a whole identifier.
      match->kind = MatchText::Kind::kAll;
      match->tokens = std::exchange(match->phrase, {});
      return;
    }
    const bool is_multilingual =
        tokenizer == Tokenizer::kMultilingual || tokenizer == Tokenizer::kAuto;
    match->tokens = is_phrase && !is_multilingual ? match->phrase : tokens_as(Role::kQuery);
  }

  Status CompileText(const model::TextMatch& in, const PayloadPath& path, const Location& at,
                     MatchText* match) {
    using Kind = MatchText::Kind;
    // Indexed by model::TextMatch::Kind.
    constexpr Kind kKinds[model::TextMatch::Kind_ARRAYSIZE] = {
        Kind::kAll, Kind::kAny, Kind::kPhrase, Kind::kPrefix, Kind::kSubstring};
    if (!model::TextMatch::Kind_IsValid(in.kind())) return InvalidAt(at, "unknown text match kind");
    match->kind = kKinds[in.kind()];
    match->text = in.text();
    if (!match->uses_tokens()) return OkStatus();
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(match->text.size() * work::kTokenizedByte));
    const bool is_phrase = match->kind == MatchText::Kind::kPhrase;
    const auto found = analyzers_.find(outer_path_ + path.ToString());
    if (found != analyzers_.end()) {
      match->has_index = true;
      match->analyzer = found->second;
      if (is_phrase && !match->analyzer->analysis().supports_phrases()) {
        return InvalidAt(at, "a phrase needs a text index with phrase_matching");
      }
    }
    Tokenize(match);
    if (std::max(match->tokens.size(), match->phrase.size()) > kFilterTokensMax) {
      return MakeError(Reason::kLimitExceeded, fmt::format("{}: the text has more than {} tokens",
                                                           Format(at), kFilterTokensMax));
    }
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

  // Sets each bound that is present to convert(bound, location).
  template <typename T, typename Convert>
  static Status CompileBounds(const model::Range& in, const Location& at, const Convert& convert,
                              Bounds<T>* out) {
    const auto set = [&](const Bound& bound, std::string_view name, std::optional<T>* value) {
      const StatusOr<T> converted = convert(bound, Location{&at, name});
      if (converted.ok()) *value = *converted;
      return converted.status();
    };
    if (in.has_gt()) VECTRON_RETURN_IF_ERROR(set(in.gt(), "gt", &out->gt));
    if (in.has_gte()) VECTRON_RETURN_IF_ERROR(set(in.gte(), "gte", &out->gte));
    if (in.has_lt()) VECTRON_RETURN_IF_ERROR(set(in.lt(), "lt", &out->lt));
    if (in.has_lte()) VECTRON_RETURN_IF_ERROR(set(in.lte(), "lte", &out->lte));
    return OkStatus();
  }

  Status CompileRange(const model::Range& in, const PayloadPath& path, const Location& at,
                      ValuePredicate* out) const {
    const auto time_of = [&](const Bound& bound, const Location& where) -> StatusOr<int64_t> {
      if (!bound.has_datetime()) return InvalidAt(at, "expected numbers or dates, not both");
      const std::optional<int64_t> time = ParseTimeUs(bound.datetime());
      if (time.has_value()) return *time;
      return InvalidAt(where, "expected a number, or a date such as 2023-02-08T10:49:00Z");
    };
    const auto number_of = [&](const Bound& bound, const Location& where) -> StatusOr<ExactNumber> {
      if (bound.has_integer()) return static_cast<ExactNumber>(bound.integer());
      if (bound.has_unsigned_integer()) return static_cast<ExactNumber>(bound.unsigned_integer());
      if (!bound.has_number()) return InvalidAt(where, "expected a number");
      if (std::isfinite(bound.number())) return static_cast<ExactNumber>(bound.number());
      return InvalidArgument(fmt::format("the condition on '{}' has a non-finite bound: {}",
                                         path.ToString(), bound.number()));
    };
    const bool has_times = in.gt().has_datetime() || in.gte().has_datetime() ||
                           in.lt().has_datetime() || in.lte().has_datetime();
    return has_times ? CompileBounds(in, at, time_of, &out->emplace<TimeRange>().bounds)
                     : CompileBounds(in, at, number_of, &out->emplace<NumberRange>());
  }

  Status CompilePoint(const model::GeoPoint& in, const Location& at, GeoPoint* out) const {
    *out = {in.lat(), in.lon()};
    if (std::abs(in.lat()) <= 90 && std::abs(in.lon()) <= 180) return OkStatus();
    return InvalidAt(at, "expected a 'lat' from -90 to 90 and a 'lon' from -180 to 180");
  }

  Status CompileBox(const model::GeoBox& in, const Location& at, GeoBox* out) const {
    VECTRON_RETURN_IF_ERROR(CompilePoint(in.top_left(), {&at, "top_left"}, &out->top_left));
    VECTRON_RETURN_IF_ERROR(
        CompilePoint(in.bottom_right(), {&at, "bottom_right"}, &out->bottom_right));
    if (in.has_top_left() && in.has_bottom_right()) return OkStatus();
    return InvalidAt(at, "expected 'top_left' and 'bottom_right'");
  }

  Status CompileCircle(const model::GeoCircle& in, const Location& at, GeoCircle* out) const {
    VECTRON_RETURN_IF_ERROR(CompilePoint(in.center(), {&at, "center"}, &out->center));
    out->radius_m = in.radius_m();
    if (in.radius_m() < 0) {
      return InvalidAt(at, fmt::format("the radius is {}, it must be at least 0", in.radius_m()));
    }
    if (in.has_center() && in.has_radius_m() && std::isfinite(in.radius_m())) return OkStatus();
    return InvalidAt(at, "expected a 'center' and a 'radius'");
  }

  Status CompileRing(const model::GeoPolygon::Ring& in, const Location& at,
                     std::vector<GeoPoint>* ring) const {
    for (int i = 0; i < in.points_size(); ++i) {
      VECTRON_RETURN_IF_ERROR(
          CompilePoint(in.points(i), {&at, "points", i}, &ring->emplace_back()));
    }
    const bool is_closed = ring->size() >= 4 && ring->front().lat == ring->back().lat &&
                           ring->front().lon == ring->back().lon;
    if (is_closed) return OkStatus();
    return InvalidAt(at, "expected at least 4 'points', with the last equal to the first");
  }

  Status CompilePolygon(const model::GeoPolygon& in, const Location& at, GeoPolygon* out) const {
    if (!in.has_exterior()) return InvalidAt(at, "'exterior' is missing");
    for (int i = 0; i < in.interiors_size(); ++i) {
      VECTRON_RETURN_IF_ERROR(
          CompileRing(in.interiors(i), {&at, "interiors", i}, &out->interiors.emplace_back()));
    }
    return CompileRing(in.exterior(), {&at, "exterior"}, &out->exterior);
  }

  const FilterCompileOptions& compile_options_;
  size_t value_count_ = 0;  // Running total of list values and text tokens.
  StringSet uuid_fields_;
  StringMap<std::shared_ptr<const TextAnalyzer>> analyzers_;  // Keyed by field path.
  std::string outer_path_;  // For example, "a[]." inside a Nested condition on "a".
};

}  // namespace

Status IdSetNotFound(std::string_view name) {
  name = UnqualifiedName(name);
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

StatusOr<PayloadPath> ParseNestedPath(std::string_view text) {
  using Kind = PayloadPath::Step::Kind;
  VECTRON_ASSIGN_OR_RETURN(PayloadPath path, PayloadPath::Parse(text));
  if (path.steps.back().kind == Kind::kKey) path.steps.push_back({.kind = Kind::kEveryElement});
  return path;
}

Status CheckFilterLimits(const FilterRef::SizeStats& size_stats) {
  const auto exceeded = [](std::string_view what, size_t limit) {
    return MakeError(Reason::kLimitExceeded, fmt::format(fmt::runtime(what), limit));
  };
  if (size_stats.depth > kFilterDepthMax) {
    return exceeded("filters are nested more than {} deep", kFilterDepthMax);
  }
  if (size_stats.condition_count > kFilterConditionsMax) {
    return exceeded("a filter has more than {} conditions", kFilterConditionsMax);
  }
  if (size_stats.value_count > kFilterValuesMax) {
    return exceeded("a filter lists more than {} values; use a stored id set for larger lists",
                    kFilterValuesMax);
  }
  return OkStatus();
}

StatusOr<Filter> CompileFilter(const FilterRef& filter,
                               const FilterCompileOptions& compile_options) {
  if (filter.empty()) return Filter();
  const FilterRef::SizeStats size_stats = filter.size_stats();
  VECTRON_RETURN_IF_ERROR(CheckFilterLimits(size_stats));
  if (!compile_options.work_already_charged) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(filter.ByteSize() * work::kParsedByte +
                                             size_stats.condition_count * work::kRecord +
                                             size_stats.value_count * work::kLookup));
  }
  return FilterCompiler(compile_options).Compile(filter);
}

}  // namespace vectron
