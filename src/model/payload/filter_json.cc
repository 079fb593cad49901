#include "model/payload/filter_json.h"

#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>
#include <cmath>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "base/budget.h"
#include "model/payload/predicate.h"
#include "model/payload/uuid.h"
#include "vectron/model/filter.pb.h"

namespace vectron {
namespace {

// Converts JSON to the protobuf message model::Filter. Checks the syntax and limits the size of the
// result, and leaves the remaining validation to CompileFilter. The `where` and `at` parameters are
// locations for error messages, such as "filter.must[0]".
class FilterJsonReader {
 public:
  StatusOr<FilterRef> Read(std::string_view json, FilterSyntax syntax) {
    if (json.empty()) return FilterRef();
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(json.size() * work::kParsedByte));
    // A range bound may be an integer wider than 64 bits. PayloadParser accepts such integers,
    // whereas simdjson's own parser rejects them.
    PayloadParser parser;
    const StatusOr<Value> root = parser.Parse(json);
    if (!root.ok()) return InvalidArgument("filter: invalid JSON, or nested too deeply");
    if (root->is_null()) return FilterRef();
    model::Filter filter;
    VECTRON_RETURN_IF_ERROR(syntax == FilterSyntax::kFilter
                                ? ReadFilter(*root, "filter", 0, &filter)
                                : ReadConditions(*root, "filter.must", 0, filter.mutable_must()));
    return FilterRef::Of(std::move(filter));
  }

  const FilterCompileOptions& compile_options() const { return compile_options_; }

 private:
  using Value = simdjson::dom::element;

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
    std::vector<std::string_view> seen;  // Small, because `read` rejects unknown keys.
    for (const auto member : object) {
      if (member.value.is_null()) continue;
      if (std::ranges::contains(seen, member.key)) {
        return InvalidAt(where, fmt::format("'{}' appears twice", member.key));
      }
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
      ++size_stats_.value_count;
      VECTRON_RETURN_IF_ERROR(CheckFilterLimits(size_stats_));
      const Status status = read(element);
      if (!status.ok()) return Annotate(status, fmt::format("{}[{}]", where, i));
      ++i;
    }
    return OkStatus();
  }

  // Passes a scalar of type T to a setter of `message`.
  template <typename T, typename Message>
  static Status ReadScalar(Value value, const std::string& where, Message* message,
                           void (Message::*set)(T)) {
    T scalar{};
    if (value.get(scalar) != simdjson::SUCCESS) {
      if (std::is_same_v<T, bool>) return InvalidAt(where, "expected true or false");
      if (std::is_same_v<T, double>) return InvalidAt(where, "expected a number");
      return InvalidAt(where, "expected a non-negative integer");
    }
    (message->*set)(scalar);
    return OkStatus();
  }
  static Status ReadText(Value value, const std::string& where, std::string* out) {
    std::string_view text;
    if (value.get(text) != simdjson::SUCCESS) return InvalidAt(where, "expected a string");
    out->assign(text);
    return OkStatus();
  }
  static Status ReadPath(Value value, const std::string& where, std::string* out) {
    VECTRON_RETURN_IF_ERROR(ReadText(value, where, out));
    return Annotate(PayloadPath::Parse(*out).status(), where);
  }

  Status ReadFilter(Value value, const std::string& where, size_t depth, model::Filter* out) {
    VECTRON_RETURN_IF_ERROR(Annotate(CheckFilterLimits({.depth = depth}), where));
    return ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
      if (key == "must") return ReadConditions(member, at, depth, out->mutable_must());
      if (key == "must_not") return ReadConditions(member, at, depth, out->mutable_must_not());
      if (key == "should") return ReadConditions(member, at, depth, out->mutable_should());
      if (key == "min_should") return ReadMinShould(member, at, depth, out);
      return UnknownKey(where, key);
    });
  }

  Status ReadMinShould(Value value, const std::string& where, size_t depth, model::Filter* out) {
    bool has_count = false;
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          if (key == "conditions")
            return ReadConditions(member, at, depth, out->mutable_min_should());
          if (key != "min_count") return UnknownKey(where, key);
          has_count = true;
          return ReadScalar(member, at, out, &model::Filter::set_min_should_count);
        }));
    return has_count ? OkStatus() : InvalidAt(where, "'min_count' is missing");
  }

  // Accepts an array of conditions or a single condition.
  Status ReadConditions(Value value, const std::string& where, size_t depth,
                        google::protobuf::RepeatedPtrField<model::Condition>* out) {
    const auto read = [&](Value element, const std::string& at) -> Status {
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kRecord));
      ++size_stats_.condition_count;
      VECTRON_RETURN_IF_ERROR(CheckFilterLimits(size_stats_));
      return ReadCondition(element, at, depth + 1, out->Add());
    };
    if (value.is_array()) return ReadElements(value, where, read);
    compile_options_.single_condition_paths.push_back(where);
    return read(value, where);
  }

  Status ReadCondition(Value value, const std::string& where, size_t depth, model::Condition* out) {
    simdjson::dom::object object;
    if (value.get(object) != simdjson::SUCCESS) return InvalidAt(where, "expected an object");
    const auto has_key = [&](std::string_view key) {
      return object.at_key(key).error() == simdjson::SUCCESS;
    };
    if (has_key("key")) return ReadField(value, where, out->mutable_field());
    if (has_key("must") || has_key("must_not") || has_key("should") || has_key("min_should")) {
      return ReadFilter(value, where, depth, out->mutable_filter());
    }
    if (object.size() == 0) {
      out->mutable_filter();
      return OkStatus();
    }
    if (object.size() != 1) return InvalidAt(where, "expected one condition, or a 'key'");
    if (const auto only = *object.begin(); only.value.is_null()) {
      return InvalidAt(where, fmt::format("'{}' is null", only.key));
    }
    return ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
      if (key == "is_empty" || key == "is_null") {
        return ReadEmptyOrNull(key, member, at, out->mutable_field());
      }
      if (key == "has_id") return ReadIds(member, at, out->mutable_has_id());
      if (key == "has_id_set") return ReadText(member, at, out->mutable_has_id_set());
      if (key == "has_vector") return ReadText(member, at, out->mutable_has_vector());
      if (key == "slice") return ReadSlice(member, at, out->mutable_slice());
      if (key == "nested") return ReadNested(member, at, depth, out);
      return UnknownKey(where, key);
    });
  }

  // Reads a condition such as {"is_empty": {"key": "a"}}.
  static Status ReadEmptyOrNull(std::string_view name, Value value, const std::string& where,
                                model::FieldCondition* out) {
    name == "is_empty" ? out->set_is_empty(true) : out->set_is_null(true);
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          return key == "key" ? ReadPath(member, at, out->mutable_path()) : UnknownKey(where, key);
        }));
    return out->path().empty() ? InvalidAt(where, "'key' is missing") : OkStatus();
  }

  Status ReadIds(Value value, const std::string& where, model::IdList* out) {
    return ReadValues(value, where, [&](Value element) -> Status {
      if (uint64_t number = 0; element.get(number) == simdjson::SUCCESS) {
        out->add_numbers(number);
        return OkStatus();
      }
      std::string_view text;
      if (element.get(text) != simdjson::SUCCESS) {
        return InvalidArgument("expected an id: a non-negative integer or a string");
      }
      out->add_texts(CanonicalUuid(text).value_or(std::string(text)));
      return PointId::FromString(text).status();
    });
  }

  static Status ReadSlice(Value value, const std::string& where, model::Slice* out) {
    int members = 0;
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          ++members;
          if (key == "total") return ReadScalar(member, at, out, &model::Slice::set_total);
          if (key == "index") return ReadScalar(member, at, out, &model::Slice::set_index);
          return UnknownKey(where, key);
        }));
    return members == 2 ? OkStatus() : InvalidAt(where, "expected a 'total' and an 'index'");
  }

  Status ReadNested(Value value, const std::string& where, size_t depth, model::Condition* out) {
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          if (key == "key") return ReadText(member, at, out->mutable_nested_path());
          if (key == "filter") return ReadFilter(member, at, depth, out->mutable_filter());
          return UnknownKey(where, key);
        }));
    return out->has_nested_path() ? OkStatus() : InvalidAt(where, "'key' is missing");
  }

  Status ReadField(Value value, const std::string& where, model::FieldCondition* out) {
    using Field = model::FieldCondition;
    const auto add = [out] { return out->add_predicates(); };
    VECTRON_RETURN_IF_ERROR(
        ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
          if (key == "key") return ReadPath(member, at, out->mutable_path());
          if (key == "match") return ReadMatch(member, at, out);
          if (key == "range") return ReadRange(member, at, add()->mutable_range());
          if (key == "geo_bounding_box") return ReadBox(member, at, add()->mutable_geo_box());
          if (key == "geo_radius") return ReadCircle(member, at, add()->mutable_geo_circle());
          if (key == "geo_polygon") return ReadPolygon(member, at, add()->mutable_geo_polygon());
          if (key == "is_empty") return ReadScalar(member, at, out, &Field::set_is_empty);
          if (key == "is_null") return ReadScalar(member, at, out, &Field::set_is_null);
          if (key == "values_count") return ReadRange(member, at, out->mutable_values_count());
          return UnknownKey(where, key);
        }));
    return out->path().empty() ? InvalidAt(where, "'key' is null") : OkStatus();
  }

  Status ReadMatch(Value value, const std::string& where, model::FieldCondition* field) {
    simdjson::dom::object object;
    if (value.get(object) != simdjson::SUCCESS || object.size() != 1) {
      return InvalidAt(where, "expected an object with one member");
    }
    return ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
      model::Predicate* const out = field->add_predicates();
      if (key == "value") return Annotate(ReadMatchValue(member, out->mutable_any_of()), at);
      if (key == "any" || key == "except") {
        model::ValueList* const list =
            key == "any" ? out->mutable_any_of() : out->mutable_none_of();
        return ReadValues(member, at, [&](Value element) {
          if (element.is_bool()) return InvalidArgument("expected a string or an integer");
          return ReadMatchValue(element, list);
        });
      }
      // Indexed by model::TextMatch::Kind.
      constexpr std::string_view kNames[] = {"text", "text_any", "phrase", "prefix", "substring"};
      const auto* const name = std::find(std::begin(kNames), std::end(kNames), key);
      if (name == std::end(kNames)) return UnknownKey(where, key);
      out->mutable_text()->set_kind(static_cast<model::TextMatch::Kind>(name - kNames));
      return ReadText(member, at, out->mutable_text()->mutable_text());
    });
  }

  static Status ReadMatchValue(Value value, model::ValueList* out) {
    if (std::string_view text; value.get(text) == simdjson::SUCCESS) {
      out->add_strings(std::string(text));
    } else if (int64_t integer = 0; value.get(integer) == simdjson::SUCCESS) {
      out->add_integers(integer);
    } else if (uint64_t large = 0; value.get(large) == simdjson::SUCCESS) {
      out->add_unsigned_integers(large);
    } else if (bool boolean = false; value.get(boolean) == simdjson::SUCCESS) {
      out->set_boolean(boolean);
    } else {
      return InvalidArgument("expected a string, a 64-bit integer, true or false");
    }
    return OkStatus();
  }

  // If `value` is neither a number nor a string, leaves `out` empty, so CompileFilter rejects it.
  static Status ReadBound(Value value, model::Range::Bound* out) {
    if (uint64_t non_negative = 0; value.get(non_negative) == simdjson::SUCCESS) {
      out->set_unsigned_integer(non_negative);
    } else if (int64_t integer = 0; value.get(integer) == simdjson::SUCCESS) {
      out->set_integer(integer);
    } else if (double number = 0; value.get(number) == simdjson::SUCCESS) {
      out->set_number(number);
    } else if (std::string_view text; value.get(text) == simdjson::SUCCESS) {
      out->set_datetime(std::string(text));
    }
    return OkStatus();
  }

  static Status ReadRange(Value value, const std::string& where, model::Range* out) {
    return ReadMembers(value, where, [&](std::string_view key, Value member, const std::string&) {
      if (key == "gt") return ReadBound(member, out->mutable_gt());
      if (key == "gte") return ReadBound(member, out->mutable_gte());
      if (key == "lt") return ReadBound(member, out->mutable_lt());
      if (key == "lte") return ReadBound(member, out->mutable_lte());
      return UnknownKey(where, key);
    });
  }

  static Status ReadPoint(Value value, const std::string& where, model::GeoPoint* out) {
    // Start with out-of-range values, so that CompileFilter rejects a missing coordinate.
    out->set_lat(HUGE_VAL);
    out->set_lon(HUGE_VAL);
    return ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
      if (key == "lat") return ReadScalar(member, at, out, &model::GeoPoint::set_lat);
      if (key == "lon") return ReadScalar(member, at, out, &model::GeoPoint::set_lon);
      return UnknownKey(where, key);
    });
  }

  static Status ReadBox(Value value, const std::string& where, model::GeoBox* out) {
    return ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
      if (key == "top_left") return ReadPoint(member, at, out->mutable_top_left());
      if (key == "bottom_right") return ReadPoint(member, at, out->mutable_bottom_right());
      return UnknownKey(where, key);
    });
  }

  static Status ReadCircle(Value value, const std::string& where, model::GeoCircle* out) {
    return ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
      if (key == "center") return ReadPoint(member, at, out->mutable_center());
      if (key == "radius") return ReadScalar(member, at, out, &model::GeoCircle::set_radius_m);
      return UnknownKey(where, key);
    });
  }

  static Status ReadRing(Value value, const std::string& where, model::GeoPolygon::Ring* out) {
    return ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
      if (key != "points") return UnknownKey(where, key);
      return ReadElements(member, at, [&](Value element, const std::string& place) {
        return ReadPoint(element, place, out->add_points());
      });
    });
  }

  static Status ReadPolygon(Value value, const std::string& where, model::GeoPolygon* out) {
    return ReadMembers(value, where, [&](std::string_view key, Value member, std::string at) {
      if (key == "exterior") return ReadRing(member, at, out->mutable_exterior());
      if (key != "interiors") return UnknownKey(where, key);
      return ReadElements(member, at, [&](Value element, const std::string& place) {
        return ReadRing(element, place, out->add_interiors());
      });
    });
  }

  FilterCompileOptions compile_options_{.work_already_charged = true};
  FilterRef::SizeStats size_stats_;  // Counts the conditions and values read so far.
};

}  // namespace

StatusOr<FilterRef> ParseFilterJson(std::string_view json, FilterSyntax syntax) {
  FilterJsonReader reader;
  VECTRON_ASSIGN_OR_RETURN(FilterRef filter, reader.Read(json, syntax));
  VECTRON_ASSIGN_OR_RETURN(const Filter compiled, CompileFilter(filter, reader.compile_options()));
  return compiled.empty() ? FilterRef() : filter;
}

}  // namespace vectron
