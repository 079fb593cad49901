#include "api/rest/qdrant_json/statistics_json.h"

#include <absl/time/time.h>
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <iterator>
#include <utility>

#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/json_reader.h"
#include "base/budget.h"
#include "model/payload/json_writer.h"
#include "model/payload/number.h"

namespace vectron::api::rest {
namespace {

Status ReadStatisticsType(JsonReader* json, bool* is_datetime) {
  if (json->TryReadNull()) return OkStatus();
  std::string type;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&type));
  *is_datetime = type == "datetime";
  return *is_datetime || type == "number" ? OkStatus()
                                          : json->Error(R"(expected "number" or "datetime")");
}

Status ReadHistogramInterval(JsonReader* json, StatisticsAggregation* spec) {
  // In the order of CalendarUnit, without kNone.
  constexpr std::string_view kUnits[] = {"minute", "hour", "day", "week", "month", "year"};
  if (json->TryReadNull()) return OkStatus();
  if (json->Peek() != JsonReader::Kind::kString) {
    VECTRON_RETURN_IF_ERROR(json->ReadDouble(&spec->interval));
    const bool is_valid = spec->interval > 0 && std::isfinite(spec->interval);
    return is_valid ? OkStatus() : json->ValidationError("must be greater than 0");
  }
  std::string name;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&name));
  const auto* const found = std::find(std::begin(kUnits), std::end(kUnits), name);
  if (found == std::end(kUnits))
    return json->Error(fmt::format("expected a number, or one of {}", fmt::join(kUnits, ", ")));
  spec->unit = static_cast<CalendarUnit>(found - std::begin(kUnits) + 1);
  return OkStatus();
}

void WriteAggregatedValue(const AggregationValue& value, bool is_datetime, JsonWriter* json) {
  if (const auto* time_us = std::get_if<int64_t>(&value); time_us != nullptr && is_datetime) {
    json->Value(std::string_view(absl::FormatTime(
        "%E4Y-%m-%dT%H:%M:%E*SZ", absl::FromUnixMicros(*time_us), absl::UTCTimeZone())));
  } else {
    std::visit([json](const auto& each) { json->Value(each); }, value);
  }
}

// Leaves out the digits that come only from the binary form of the interval.
std::string StartOfBucket(int64_t key, double interval) {
  if (IsIntegral(interval)) return fmt::format("{}", key * static_cast<__int128_t>(interval));
  const double start = static_cast<double>(key) * interval;
  return fmt::format("{:.15g}", std::max(start, -1.797e308));
}

// Writes the members that the whole result and a group have in common.
Status WriteStatistics(const StatisticsAggregation& spec, uint64_t point_count,
                       const Statistics& statistics, JsonWriter* json) {
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail((8 + statistics.buckets.size()) * work::kLookup));
  if (!std::isfinite(statistics.Sum()))
    return MakeError(Reason::kLimitExceeded, "the sum exceeds the range of a 64-bit float");
  json->Key("point_count").Value(point_count).Key("count").Value(statistics.count);
  if (!spec.is_datetime) {
    const auto integer = statistics.IntegerSum();
    json->Key("sum");
    integer.has_value() ? json->Raw(fmt::format("{}", *integer)) : json->Value(statistics.Sum());
  }
  if (statistics.count == 0) {
    json->Key("min").Null().Key("max").Null().Key("mean").Null();
  } else {
    const long double exact_mean = statistics.Mean();
    AggregationValue mean = static_cast<double>(exact_mean);
    if (spec.is_datetime) mean = int64_t{std::llround(exact_mean)};
    WriteAggregatedValue(statistics.min, spec.is_datetime, &json->Key("min"));
    WriteAggregatedValue(statistics.max, spec.is_datetime, &json->Key("max"));
    WriteAggregatedValue(mean, spec.is_datetime, &json->Key("mean"));
  }
  if (spec.interval == 0 && spec.unit == CalendarUnit::kNone) return OkStatus();
  json->Key("histogram").Begin('[');
  for (const auto& [key, count] : statistics.buckets) {
    json->Begin('{').Key("from");
    if (spec.is_datetime) {
      WriteAggregatedValue(key, /*is_datetime=*/true, json);
    } else {
      json->Raw(StartOfBucket(key, spec.interval));
    }
    json->Key("count").Value(count).End('}');
  }
  json->End(']');
  return OkStatus();
}

}  // namespace

StatusOr<AggregationQuery> ParseStatistics(std::string_view body, Tenants* tenants) {
  AggregationQuery query;
  StatisticsAggregation spec;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "key") return ReadPayloadPath(json, &spec.path);
        if (key == "type") return ReadStatisticsType(json, &spec.is_datetime);
        if (key == "interval") return ReadHistogramInterval(json, &spec);
        if (key == "group_by")
          return json->TryReadNull() ? OkStatus() : ReadPayloadPath(json, &spec.group_by.emplace());
        if (key == "filter") return ReadFilter(json, &query.filter);
        if (key == "shard_key") return ReadTenants(json, tenants);
        return json->UnknownField(key);
      }));
  if (spec.path.steps.empty()) return InvalidArgument("'key' is missing");
  query.spec = std::move(spec);
  return query;
}

StatusOr<std::string> StatisticsToJson(const StatisticsAggregation& spec,
                                       const AggregationResult& result) {
  std::string out;
  JsonWriter json(&out);
  json.Begin('{');
  VECTRON_RETURN_IF_ERROR(WriteStatistics(spec, result.point_count, result.statistics, &json));
  if (spec.group_by.has_value()) {
    json.Key("groups").Begin('[');
    for (const StatisticsGroup& group : result.groups) {
      WriteAggregatedValue(group.value, /*is_datetime=*/false, &json.Begin('{').Key("value"));
      VECTRON_RETURN_IF_ERROR(WriteStatistics(spec, group.point_count, group.statistics, &json));
      json.End('}');
    }
    json.End(']');
  }
  json.End('}');
  return out;
}

}  // namespace vectron::api::rest
