#include "api/grpc/grpc_filter.h"

#include <fmt/format.h>

#include <cmath>
#include <string_view>

#include "api/grpc/grpc_convert.h"
#include "gateway/decode_budget.h"
#include "model/payload/json_writer.h"

namespace vectron::api {
namespace {

using google::protobuf::RepeatedPtrField;

class FilterWriter {
 public:
  explicit FilterWriter(std::string* out) : json_(out) {}

  Status Write(const v1::Filter& filter) {
    if (!filter.min_should().empty() && filter.min_should_count() == 0) {
      return InvalidArgument("min_should needs a min_should_count of at least 1");
    }
    json_.Begin('{');
    VECTRON_RETURN_IF_ERROR(WriteList("must", filter.must()));
    VECTRON_RETURN_IF_ERROR(WriteList("must_not", filter.must_not()));
    VECTRON_RETURN_IF_ERROR(WriteList("should", filter.should()));
    if (filter.min_should_count() > 0) {
      json_.Key("min_should").Begin('{').Key("min_count").Value(filter.min_should_count());
      json_.Key("conditions").Begin('[');
      VECTRON_RETURN_IF_ERROR(WriteAll(filter.min_should()));
      json_.End(']').End('}');
    }
    json_.End('}');
    return OkStatus();
  }

  Status Write(const v1::Condition& condition) {
    switch (condition.condition_case()) {
      case v1::Condition::kField:
        return WriteField(condition.field());
      case v1::Condition::kHasId: {
        VECTRON_ASSIGN_OR_RETURN(const std::vector<PointId> ids,
                                 ToPointIds(condition.has_id().ids()));
        json_.Begin('{').Key("has_id").Begin('[');
        for (const PointId& id : ids) json_.Value(id);
        json_.End(']').End('}');
        return OkStatus();
      }
      case v1::Condition::kHasVector:
        json_.Begin('{').Key("has_vector").Value(condition.has_vector()).End('}');
        return OkStatus();
      case v1::Condition::kNested:
        json_.Begin('{').Key("nested").Begin('{');
        json_.Key("key").Value(condition.nested().path()).Key("filter");
        VECTRON_RETURN_IF_ERROR(Write(condition.nested().filter()));
        json_.End('}').End('}');
        return OkStatus();
      case v1::Condition::kFilter:
        return Write(condition.filter());
      case v1::Condition::kSlice:
        json_.Begin('{').Key("slice").Begin('{').Key("total").Value(condition.slice().total());
        json_.Key("index").Value(condition.slice().index()).End('}').End('}');
        return OkStatus();
      case v1::Condition::kHasIdSet:
        json_.Begin('{').Key("has_id_set").Value(condition.has_id_set()).End('}');
        return OkStatus();
      case v1::Condition::CONDITION_NOT_SET:
        break;
    }
    return InvalidArgument("a condition of the filter is empty");
  }

 private:
  Status WriteList(std::string_view key, const RepeatedPtrField<v1::Condition>& conditions) {
    if (conditions.empty()) return OkStatus();
    json_.Key(key).Begin('[');
    VECTRON_RETURN_IF_ERROR(WriteAll(conditions));
    json_.End(']');
    return OkStatus();
  }

  Status WriteAll(const RepeatedPtrField<v1::Condition>& conditions) {
    for (const v1::Condition& condition : conditions) VECTRON_RETURN_IF_ERROR(Write(condition));
    return OkStatus();
  }

  Status WriteField(const v1::FieldCondition& field) {
    json_.Begin('{').Key("key").Value(field.path());
    VECTRON_RETURN_IF_ERROR(WritePredicate(field));
    json_.End('}');
    return OkStatus();
  }

  Status WritePredicate(const v1::FieldCondition& field) {
    using Field = v1::FieldCondition;
    switch (field.predicate_case()) {
      case Field::kAnyOf:
        return WriteValues("any", field.any_of());
      case Field::kNoneOf:
        return WriteValues("except", field.none_of());
      case Field::kText:
        return WriteText(field.text());
      case Field::kRange:
        json_.Key("range");
        return WriteBounds(field.range(), field.path());
      case Field::kIntegerRange:
        json_.Key("range");
        return WriteBounds(field.integer_range(), field.path());
      case Field::kUnsignedRange:
        json_.Key("range");
        return WriteBounds(field.unsigned_range(), field.path());
      case Field::kTimeRange:
        return WriteTimes(field.time_range(), field.path());
      case Field::kGeoBox:
        json_.Key("geo_bounding_box").Begin('{').Key("top_left");
        WriteGeoPoint(field.geo_box().top_left());
        json_.Key("bottom_right");
        WriteGeoPoint(field.geo_box().bottom_right());
        json_.End('}');
        return OkStatus();
      case Field::kGeoCircle:
        json_.Key("geo_radius").Begin('{').Key("center");
        WriteGeoPoint(field.geo_circle().center());
        json_.Key("radius").Value(field.geo_circle().radius_m()).End('}');
        return OkStatus();
      case Field::kGeoPolygon:
        WritePolygon(field.geo_polygon());
        return OkStatus();
      case Field::kValuesCount:
        json_.Key("values_count");
        return WriteBounds(field.values_count(), field.path());
      case Field::kIsEmpty:
        json_.Key("is_empty").Value(field.is_empty());
        return OkStatus();
      case Field::kIsNull:
        json_.Key("is_null").Value(field.is_null());
        return OkStatus();
      case Field::PREDICATE_NOT_SET:
        break;
    }
    return InvalidArgument(fmt::format("the condition on '{}' has no predicate", field.path()));
  }

  Status WriteValues(std::string_view kind, const v1::ValueList& values) {
    json_.Key("match").Begin('{');
    if (values.has_boolean()) {
      if (kind != "any" || !values.strings().empty() || !values.integers().empty() ||
          !values.unsigned_integers().empty()) {
        return InvalidArgument("a boolean is allowed only as the sole value of any_of");
      }
      json_.Key("value").Value(values.boolean()).End('}');
      return OkStatus();
    }
    json_.Key(kind).Begin('[');
    for (const std::string& text : values.strings()) json_.Value(text);
    for (const int64_t integer : values.integers()) json_.Value(integer);
    for (const uint64_t integer : values.unsigned_integers()) json_.Value(integer);
    json_.End(']').End('}');
    return OkStatus();
  }

  Status WriteText(const v1::TextMatch& match) {
    std::string_view kind;
    switch (match.kind()) {
      case v1::TEXT_MATCH_KIND_UNSPECIFIED:
      case v1::TEXT_MATCH_KIND_ALL_WORDS:
        kind = "text";
        break;
      case v1::TEXT_MATCH_KIND_ANY_WORD:
        kind = "text_any";
        break;
      case v1::TEXT_MATCH_KIND_PHRASE:
        kind = "phrase";
        break;
      case v1::TEXT_MATCH_KIND_PREFIX:
        kind = "prefix";
        break;
      case v1::TEXT_MATCH_KIND_SUBSTRING:
        kind = "substring";
        break;
      default:
        return InvalidArgument(
            fmt::format("unknown text match kind {}", static_cast<int>(match.kind())));
    }
    json_.Key("match").Begin('{').Key(kind).Value(match.text()).End('}');
    return OkStatus();
  }

  template <typename Range>
  Status WriteBounds(const Range& range, const std::string& path) {
    // JSON cannot represent NaN or infinity, and dropping the bound would match more points. Unset
    // bounds read as 0.
    for (const double bound : {static_cast<double>(range.gt()), static_cast<double>(range.gte()),
                               static_cast<double>(range.lt()), static_cast<double>(range.lte())}) {
      if (std::isfinite(bound)) continue;
      return InvalidArgument(
          fmt::format("the condition on '{}' has a non-finite bound: {}", path, bound));
    }
    json_.Begin('{');
    if (range.has_gt()) json_.Key("gt").Value(range.gt());
    if (range.has_gte()) json_.Key("gte").Value(range.gte());
    if (range.has_lt()) json_.Key("lt").Value(range.lt());
    if (range.has_lte()) json_.Key("lte").Value(range.lte());
    json_.End('}');
    return OkStatus();
  }

  Status WriteTimes(const v1::TimeRange& range, const std::string& path) {
    const bool has_bound =
        !range.gt().empty() || !range.gte().empty() || !range.lt().empty() || !range.lte().empty();
    // A range without bounds would be parsed as a numeric range.
    if (!has_bound) {
      return InvalidArgument(fmt::format("the time range of the condition on '{}' is empty", path));
    }
    json_.Key("range").Begin('{');
    if (!range.gt().empty()) json_.Key("gt").Value(range.gt());
    if (!range.gte().empty()) json_.Key("gte").Value(range.gte());
    if (!range.lt().empty()) json_.Key("lt").Value(range.lt());
    if (!range.lte().empty()) json_.Key("lte").Value(range.lte());
    json_.End('}');
    return OkStatus();
  }

  void WriteGeoPoint(const v1::GeoPoint& point) {
    json_.Begin('{').Key("lat").Value(point.lat()).Key("lon").Value(point.lon()).End('}');
  }

  void WriteRing(const v1::GeoPolygon::Ring& ring) {
    json_.Begin('{').Key("points").Begin('[');
    for (const v1::GeoPoint& point : ring.points()) WriteGeoPoint(point);
    json_.End(']').End('}');
  }

  void WritePolygon(const v1::GeoPolygon& polygon) {
    json_.Key("geo_polygon").Begin('{').Key("exterior");
    WriteRing(polygon.exterior());
    json_.Key("interiors").Begin('[');
    for (const v1::GeoPolygon::Ring& ring : polygon.interiors()) WriteRing(ring);
    json_.End(']').End('}');
  }

  JsonWriter json_;
};

}  // namespace

StatusOr<std::string> ToFilter(const v1::Filter& filter) {
  const bool is_empty = filter.must().empty() && filter.must_not().empty() &&
                        filter.should().empty() && filter.min_should().empty() &&
                        filter.min_should_count() == 0;
  std::string text;
  if (!is_empty) VECTRON_RETURN_IF_ERROR(FilterWriter(&text).Write(filter));
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedFilter(text));
  return text;
}

StatusOr<std::string> ToCondition(const v1::Condition& condition) {
  std::string text = R"({"must":[)";
  VECTRON_RETURN_IF_ERROR(FilterWriter(&text).Write(condition));
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedFilter(text));
  return text + "]}";
}

}  // namespace vectron::api
