#include "gateway/tally_request.h"

#include <algorithm>
#include <map>

#include "common/payload/filter_analysis.h"
#include "common/validation.h"
#include "gateway/strict_mode.h"

namespace vectron::gateway {
namespace {

// Sorts `counts` by descending frequency, with ties in value order, and keeps the first `limit` (0
// keeps all).
void KeepMostFrequent(uint32_t limit, std::vector<std::pair<TallyValue, uint64_t>>* counts) {
  std::stable_sort(counts->begin(), counts->end(),
                   [](const auto& a, const auto& b) { return a.second > b.second; });
  if (limit != 0 && counts->size() > limit) counts->resize(limit);
}

}  // namespace

TallyKind::TallyKind(std::string collection, TallyQuery query, RequestOptions options,
                     Reply<TallyReport> reply)
    : RequestBase{std::move(collection), std::move(options)},
      query_(std::move(query)),
      reply_(std::move(reply)) {}

Status TallyKind::Validate(const rpc::CollectionInfo& info, const Limits&) const {
  VECTRON_RETURN_IF_ERROR(CheckStrictly(info, options, [this](const StrictModeCheck& strict) {
    const auto* field = std::get_if<FieldTally>(&query_.of);
    return strict.Read(field == nullptr ? 0 : field->limit, query_.filter);
  }));
  return ValidateTally(info.config, query_);
}

void TallyKind::Begin(Core&, const CollectionView& collection) {
  sent_query_ = query_;
  AddIndexOptions(collection->payload_schema, &sent_query_.filter);
  limit_ = 0;
  auto* of = std::get_if<FieldTally>(&sent_query_.of);
  if (of == nullptr) return;
  of->merges_uuids = HasUuidIndex(collection->payload_schema, of->path);
  if (collection->shards.size() == 1) return;
  // Request all values, because the overall most frequent ones need not be in each shard's top
  // list.
  limit_ = std::exchange(of->limit, 0);
}

void TallyKind::Send(rpc::WorkerApi& worker, const Part<TallyKind>& part, Deadline deadline,
                     Callback<rpc::TallyResponse> done) const {
  worker.Tally({part.Route(), ReadFor(part.shard->id, options, deadline), sent_query_},
               std::move(done));
}

void TallyKind::Finish(Core&, const std::vector<Part<TallyKind>*>& all) {
  std::vector<Part<TallyKind>*> parts = all;
  if (options.allow_partial) {
    // This is a stage of a partial search, which reports the missing shards itself.
    std::erase_if(parts, [](const auto* part) { return IsShardFailure(part->outcome.status()); });
    if (parts.empty()) parts = all;
  }
  if (const auto* failed = FirstFailure(parts)) return reply_(failed->outcome.status());
  TallyReport report;
  report.token = TokenOf(parts);
  if (parts.size() == 1) {
    report.result = std::move(parts[0]->outcome->tally);
    return reply_(std::move(report));
  }
  std::map<TallyValue, uint64_t> counts;
  for (const Part<TallyKind>* part : parts) {
    report.result.point_count += part->outcome->tally.point_count;
    for (const auto& [value, count] : part->outcome->tally.counts) counts[value] += count;
  }
  report.result.counts.assign(counts.begin(), counts.end());
  if (std::holds_alternative<FieldTally>(query_.of)) {
    KeepMostFrequent(limit_, &report.result.counts);
  }
  reply_(std::move(report));
}

}  // namespace vectron::gateway
