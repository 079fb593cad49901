#include "api/grpc/grpc_filter.h"

#include <fmt/format.h>

#include <string>
#include <utility>

#include "api/grpc/grpc_convert.h"
#include "gateway/decode_budget.h"
#include "vectron/model/filter.pb.h"

namespace vectron::api {
namespace {

void ConvertBound(double value, model::Range::Bound* out) { out->set_number(value); }
void ConvertBound(int64_t value, model::Range::Bound* out) { out->set_integer(value); }
void ConvertBound(uint64_t value, model::Range::Bound* out) { out->set_unsigned_integer(value); }

template <typename Range>
Status ConvertRange(const Range& in, model::Range* out) {
  if (in.has_gt()) ConvertBound(in.gt(), out->mutable_gt());
  if (in.has_gte()) ConvertBound(in.gte(), out->mutable_gte());
  if (in.has_lt()) ConvertBound(in.lt(), out->mutable_lt());
  if (in.has_lte()) ConvertBound(in.lte(), out->mutable_lte());
  return OkStatus();
}

Status ConvertTimeRange(const v1::TimeRange& in, const std::string& path, model::Range* out) {
  if (!in.gt().empty()) out->mutable_gt()->set_datetime(in.gt());
  if (!in.gte().empty()) out->mutable_gte()->set_datetime(in.gte());
  if (!in.lt().empty()) out->mutable_lt()->set_datetime(in.lt());
  if (!in.lte().empty()) out->mutable_lte()->set_datetime(in.lte());
  // Reject a time range without bounds. model::Range holds both time ranges and numeric ranges, and
  // only the type of the bounds tells them apart.
  if (out->ByteSizeLong() > 0) return OkStatus();
  return InvalidArgument(fmt::format("the time range of the condition on '{}' is empty", path));
}

Status ConvertValues(const v1::ValueList& in, model::ValueList* out) {
  *out->mutable_strings() = in.strings();
  *out->mutable_integers() = in.integers();
  *out->mutable_unsigned_integers() = in.unsigned_integers();
  if (in.has_boolean()) out->set_boolean(in.boolean());
  return OkStatus();
}

Status ConvertTextMatch(const v1::TextMatch& in, model::TextMatch* out) {
  using Match = model::TextMatch;
  // Indexed by v1::TextMatchKind.
  constexpr Match::Kind kKinds[] = {Match::ALL_WORDS, Match::ALL_WORDS, Match::ANY_WORD,
                                    Match::PHRASE,    Match::PREFIX,    Match::SUBSTRING};
  static_assert(std::size(kKinds) == v1::TextMatchKind_ARRAYSIZE);
  if (!v1::TextMatchKind_IsValid(in.kind())) {
    return InvalidArgument(fmt::format("unknown text match kind {}", static_cast<int>(in.kind())));
  }
  out->set_kind(kKinds[in.kind()]);
  out->set_text(in.text());
  return OkStatus();
}

void ConvertGeoPoint(const v1::GeoPoint& in, model::GeoPoint* out) {
  out->set_lat(in.lat());
  out->set_lon(in.lon());
}

void ConvertRing(const v1::GeoPolygon::Ring& in, model::GeoPolygon::Ring* out) {
  for (const v1::GeoPoint& point : in.points()) ConvertGeoPoint(point, out->add_points());
}

Status ConvertFieldCondition(const v1::FieldCondition& in, model::FieldCondition* out) {
  using Field = v1::FieldCondition;
  out->set_path(in.path());
  switch (in.predicate_case()) {
    case Field::kAnyOf:
      return ConvertValues(in.any_of(), out->add_predicates()->mutable_any_of());
    case Field::kNoneOf:
      return ConvertValues(in.none_of(), out->add_predicates()->mutable_none_of());
    case Field::kText:
      return ConvertTextMatch(in.text(), out->add_predicates()->mutable_text());
    case Field::kRange:
      return ConvertRange(in.range(), out->add_predicates()->mutable_range());
    case Field::kIntegerRange:
      return ConvertRange(in.integer_range(), out->add_predicates()->mutable_range());
    case Field::kUnsignedRange:
      return ConvertRange(in.unsigned_range(), out->add_predicates()->mutable_range());
    case Field::kTimeRange:
      return ConvertTimeRange(in.time_range(), in.path(), out->add_predicates()->mutable_range());
    case Field::kGeoBox: {
      model::GeoBox* const box = out->add_predicates()->mutable_geo_box();
      ConvertGeoPoint(in.geo_box().top_left(), box->mutable_top_left());
      ConvertGeoPoint(in.geo_box().bottom_right(), box->mutable_bottom_right());
      return OkStatus();
    }
    case Field::kGeoCircle: {
      model::GeoCircle* const circle = out->add_predicates()->mutable_geo_circle();
      ConvertGeoPoint(in.geo_circle().center(), circle->mutable_center());
      circle->set_radius_m(in.geo_circle().radius_m());
      return OkStatus();
    }
    case Field::kGeoPolygon: {
      model::GeoPolygon* const polygon = out->add_predicates()->mutable_geo_polygon();
      ConvertRing(in.geo_polygon().exterior(), polygon->mutable_exterior());
      for (const auto& ring : in.geo_polygon().interiors())
        ConvertRing(ring, polygon->add_interiors());
      return OkStatus();
    }
    case Field::kValuesCount:
      return ConvertRange(in.values_count(), out->mutable_values_count());
    case Field::kIsEmpty:
      out->set_is_empty(in.is_empty());
      return OkStatus();
    case Field::kIsNull:
      out->set_is_null(in.is_null());
      return OkStatus();
    case Field::PREDICATE_NOT_SET:
      break;
  }
  return InvalidArgument(fmt::format("the condition on '{}' has no predicate", in.path()));
}

Status ConvertFilter(const v1::Filter& in, model::Filter* out);

Status ConvertCondition(const v1::Condition& in, model::Condition* out) {
  switch (in.condition_case()) {
    case v1::Condition::kField:
      return ConvertFieldCondition(in.field(), out->mutable_field());
    case v1::Condition::kHasId: {
      VECTRON_ASSIGN_OR_RETURN(const std::vector<PointId> ids, ToPointIds(in.has_id().ids()));
      model::IdList* const list = out->mutable_has_id();
      for (const PointId& id : ids) {
        if (id.has_tenant()) return InvalidArgument("an id in a filter cannot have a tenant");
        id.is_number() ? list->add_numbers(id.number()) : list->add_texts(std::string(id.text()));
      }
      return OkStatus();
    }
    case v1::Condition::kHasVector:
      out->set_has_vector(in.has_vector());
      return OkStatus();
    case v1::Condition::kNested:
      out->set_nested_path(in.nested().path());
      return ConvertFilter(in.nested().filter(), out->mutable_filter());
    case v1::Condition::kFilter:
      return ConvertFilter(in.filter(), out->mutable_filter());
    case v1::Condition::kSlice:
      out->mutable_slice()->set_total(in.slice().total());
      out->mutable_slice()->set_index(in.slice().index());
      return OkStatus();
    case v1::Condition::kHasIdSet:
      out->set_has_id_set(in.has_id_set());
      return OkStatus();
    case v1::Condition::CONDITION_NOT_SET:
      break;
  }
  return InvalidArgument("a condition of the filter is empty");
}

Status ConvertFilter(const v1::Filter& in, model::Filter* out) {
  if (!in.min_should().empty() && in.min_should_count() == 0) {
    return InvalidArgument("min_should needs a min_should_count of at least 1");
  }
  out->set_min_should_count(in.min_should_count());
  for (const auto& [from, to] : {std::pair(&in.must(), out->mutable_must()),
                                 std::pair(&in.must_not(), out->mutable_must_not()),
                                 std::pair(&in.should(), out->mutable_should()),
                                 std::pair(&in.min_should(), out->mutable_min_should())}) {
    for (const v1::Condition& child : *from) {
      VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(model::Filter)));
      VECTRON_RETURN_IF_ERROR(ConvertCondition(child, to->Add()));
    }
  }
  return OkStatus();
}

}  // namespace

StatusOr<FilterRef> ToFilter(const v1::Filter& filter) {
  model::Filter message;
  VECTRON_RETURN_IF_ERROR(ConvertFilter(filter, &message));
  return gateway::DecodeFilter(FilterRef::Of(std::move(message)));
}

}  // namespace vectron::api
