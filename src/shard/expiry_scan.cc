#include "shard/expiry_scan.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "model/payload/datetime.h"
#include "model/payload/predicate.h"
#include "shard/record.h"
#include "shard/store.h"

namespace vectron::shard {
namespace {

constexpr size_t kScannedPointsMax = 65'536;
// They are deleted by one log entry, which should not hold up the writes of clients.
constexpr size_t kExpiredPointsMax = 1'024;

// Returns the latest datetime at `path`, rounded up to seconds.
std::optional<int64_t> LatestTimeAt(PayloadValue payload, const PayloadPath& path) {
  std::vector<PayloadValue> values;
  CollectValues(payload, path, &values);
  FlattenArrays(&values);
  std::optional<int64_t> latest_us;
  for (const PayloadValue value : values) {
    std::string_view text;
    if (value.get(text) == simdjson::SUCCESS) latest_us = std::max(latest_us, ParseTimeUs(text));
  }
  if (!latest_us.has_value()) return std::nullopt;
  return (*latest_us + 999'999) / 1'000'000;
}

}  // namespace

StatusOr<ExpiryScan> ScanForExpired(const Store& store, const model::Expiry& rule, int64_t now_s,
                                    const PointId& from) {
  std::optional<PayloadPath> path;
  if (!rule.field().empty()) {
    VECTRON_ASSIGN_OR_RETURN(path, PayloadPath::Parse(rule.field()));
  }
  const auto snapshot = store.database().NewSnapshot();
  VECTRON_ASSIGN_OR_RETURN(const StoreState state, store.ReadState(snapshot.get()));
  ExpiryScan scan;
  scan.read_index = state.applied();
  const auto it = store.database().NewIterator(
      Store::kPoints,
      {.read = {.snapshot = snapshot.get(), .fill_cache = false}, .lower_bound = from.Key()});
  PayloadParser parser;
  size_t count = 0;
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    if (++count > kScannedPointsMax || scan.expired.size() == kExpiredPointsMax) {
      VECTRON_ASSIGN_OR_RETURN(scan.next, PointId::FromKey(it->key()));
      break;
    }
    VECTRON_ASSIGN_OR_RETURN(const RecordView record, DecodeRecord(it->value()));
    std::optional<int64_t> start_s = record.header.written_at_s;
    if (path.has_value()) {
      VECTRON_ASSIGN_OR_RETURN(const PayloadValue payload, parser.Parse(record.payload));
      start_s = LatestTimeAt(payload, *path);
    }
    if (!start_s.has_value()) continue;
    const int64_t expiry_s = *start_s + static_cast<int64_t>(rule.ttl_seconds());
    if (expiry_s > now_s) {
      scan.next_expiry_s = std::min(scan.next_expiry_s, expiry_s);
    } else {
      VECTRON_ASSIGN_OR_RETURN(scan.expired.emplace_back(), PointId::FromKey(it->key()));
    }
  }
  VECTRON_RETURN_IF_ERROR(it->status());
  return scan;
}

}  // namespace vectron::shard
