#include "shard/maintenance/expiry_scan.h"

#include <algorithm>
#include <cmath>
#include <string_view>
#include <utility>

#include "base/budget.h"
#include "model/payload/datetime.h"
#include "model/payload/predicate.h"
#include "shard/shard.h"
#include "shard/state/shard_state.h"
#include "shard/store/record.h"
#include "shard/store/store.h"

namespace vectron::shard {
namespace {

constexpr size_t kScannedPointsMax = 65'536;
// They are deleted by one log entry, which should not hold up the writes of clients.
constexpr size_t kExpiredPointsMax = 1'024;

// Reads a Unix timestamp in seconds, milliseconds, microseconds or nanoseconds. Its size gives the
// unit, which is unambiguous from 2005 on. A smaller number may be a duration or a date such as
// 20270131, or mean "never".
std::optional<int64_t> SecondsOfTimestamp(double number) {
  constexpr double kSecondsMin = 1'104'537'600;  // 2005-01-01
  if (number < kSecondsMin) return std::nullopt;
  for (int unit = 0; unit < 3 && number >= 1000 * kSecondsMin; ++unit) number /= 1000;
  return static_cast<int64_t>(std::ceil(std::min(number, 1000 * kSecondsMin)));
}

// Returns the time in `value`, rounded up to seconds.
std::optional<int64_t> SecondsIn(PayloadValue value, const model::Expiry& rule) {
  if (double number = 0; rule.reads_numbers() && value.get(number) == simdjson::SUCCESS)
    return SecondsOfTimestamp(number);
  std::string_view text;
  if (value.get(text) != simdjson::SUCCESS) return std::nullopt;
  const std::optional<int64_t> time_us = ParseTimeUs(text);
  if (!time_us.has_value()) return std::nullopt;
  return (*time_us + 999'999) / 1'000'000;
}

// Returns the latest time at `path`.
std::optional<int64_t> LatestTimeAt(PayloadValue payload, const PayloadPath& path,
                                    const model::Expiry& rule, uint64_t* unreadable_count) {
  std::vector<PayloadValue> values;
  CollectValues(payload, path, &values);
  FlattenArrays(&values);
  std::optional<int64_t> latest_s;
  bool has_value = false;
  for (const PayloadValue value : values) {
    has_value |= !value.is_null();
    latest_s = std::max(latest_s, SecondsIn(value, rule));
  }
  if (has_value && !latest_s.has_value()) ++*unreadable_count;
  return latest_s;
}

StatusOr<ExpiryScan> Scan(const Store& store, const storage::Snapshot& snapshot,
                          const model::Expiry& rule, const ExpiryCutoff& cutoff,
                          const PointId& from) {
  std::optional<PayloadPath> path;
  if (!rule.field().empty()) {
    VECTRON_ASSIGN_OR_RETURN(path, PayloadPath::Parse(rule.field()));
  }

  VECTRON_ASSIGN_OR_RETURN(const StoreState state, store.ReadState(&snapshot));
  ExpiryScan scan;
  scan.read_index = state.applied();
  const auto it = store.database().NewIterator(
      Store::kPoints,
      {.read = {.snapshot = &snapshot, .fill_cache = false}, .lower_bound = from.Key()});
  PayloadParser parser;
  size_t count = 0;
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    if (++count > kScannedPointsMax || scan.expired.size() == kExpiredPointsMax) {
      VECTRON_ASSIGN_OR_RETURN(scan.next, PointId::FromKey(it->key()));
      break;
    }
    VECTRON_ASSIGN_OR_RETURN(const RecordView record, DecodeRecord(it->value()));
    VECTRON_RETURN_IF_ERROR(
        ChargeWorkOrFail(work::kRecord + work::kParsedByte * record.payload.size()));
    std::optional<int64_t> start_s = record.header.written_at_s;
    if (path.has_value()) {
      VECTRON_ASSIGN_OR_RETURN(const PayloadValue payload, parser.Parse(record.payload));
      start_s = LatestTimeAt(payload, *path, rule, &scan.unreadable_time_count);
    }
    if (!start_s.has_value()) continue;
    const LogIndex index(record.header.version);
    if (*start_s > cutoff.time_s && index > cutoff.index) {
      scan.next_cutoff = {std::min(scan.next_cutoff.time_s, *start_s),
                          std::min(scan.next_cutoff.index, index)};
    } else {
      VECTRON_ASSIGN_OR_RETURN(scan.expired.emplace_back(), PointId::FromKey(it->key()));
    }
  }
  VECTRON_RETURN_IF_ERROR(it->status());
  return scan;
}

}  // namespace

StatusOr<ExpiryScan> ScanForExpired(const Shard& shard, const model::Expiry& rule,
                                    const ExpiryCutoff& cutoff, const PointId& from) {
  VECTRON_ASSIGN_OR_RETURN(const auto state, shard.Load(Residency::kStoreOpen));
  const ReadViewPtr view = state->view();
  VECTRON_RETURN_IF_ERROR(state->CheckServeable(*view));
  StatusOr<ExpiryScan> scan = Scan(*view->store, *view->snapshot, rule, cutoff, from);
  if (!scan.ok()) return state->RecordIfCorrupt(scan.status());
  return scan;
}

}  // namespace vectron::shard
