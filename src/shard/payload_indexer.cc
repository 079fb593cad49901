#include "shard/payload_indexer.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>
#include <vector>

#include "base/budget.h"
#include "base/logging.h"
#include "base/string_map.h"
#include "model/payload/filter.h"
#include "shard/fields/payload_indexes.h"
#include "shard/filter_context.h"
#include "shard/shard_state.h"

namespace vectron::shard {
namespace {

// A column is the in-memory index of one payload field. It is built in rounds while writes
// continue. Each round adds the point versions that were written since the previous round started.
// Once a round adds at most this many, writes are blocked for one final round.
constexpr uint32_t kFinalCatchUpVersionsMax = 1'000;

}  // namespace

PayloadIndexer::PayloadIndexer(ShardId shard_id, const ShardEnvironment& environment,
                               const StateHolder* states, BackgroundRunner* background)
    : shard_id_(shard_id),
      clock_(environment.runtime),
      memory_(environment.memory),
      pool_(environment.foreground != nullptr ? environment.foreground : environment.background),
      states_(*states),
      background_(*background) {}

Status PayloadIndexer::PrepareFilterContext(FilterContext* filter_context) const {
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  if (!state->serveable()) return OkStatus();  // the read will report the error
  filter_context->state = state;
  for (;;) {
    VECTRON_RETURN_IF_ERROR(AcquireReadView(*state, filter_context));
    const PayloadIndexes& payload_indexes = *filter_context->payload_indexes;
    if ((!filter_context->declares_indexes || payload_indexes.IsDeclared(filter_context->filter)) &&
        payload_indexes.HasRequiredColumns(
            filter_context->filter, filter_context->order_or_facet_path, *filter_context->view)) {
      return OkStatus();
    }
    VECTRON_RETURN_IF_ERROR(CheckBudget());
    VECTRON_RETURN_IF_ERROR(BuildColumns(*state, *filter_context));
  }
}

bool PayloadIndexer::HasPayloadIndexes(const FilterRef& filter) const {
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  const PayloadIndexCache::EntryPtr entry = state->payload_indexes.Find("");
  if (entry == nullptr) return filter.empty();
  MutexLock lock(entry->mutex);
  return entry->declared == filter;
}

uint64_t PayloadIndexer::CountUnindexedPayloads(const FilterRef& filter) const {
  if (filter.empty() || HasPayloadIndexes(filter)) return 0;
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  const uint64_t count = state->point_count.load(std::memory_order_relaxed);
  const PayloadIndexCache::EntryPtr entry = state->payload_indexes.Find("");
  if (count == 0 || entry == nullptr) return count;
  // Columns are also built on demand, so an earlier read with a filter may have built them already.
  const StatusOr<Filter> parsed = CompileFilter(filter);
  if (parsed.ok() && entry->indexes.HasRequiredColumns(*parsed, nullptr, {.end = UINT32_MAX}))
    return 0;
  return count - std::min(count - 1, entry->indexes.scanned_count());
}

Status PayloadIndexer::Declare(const FilterRef& filter, FilterContext* filter_context) const {
  VECTRON_ASSIGN_OR_RETURN(filter_context->filter, CompileFilter(filter));
  filter_context->declares_indexes = true;
  return PrepareFilterContext(filter_context);
}

void PayloadIndexer::SyncPayloadIndexes(const FilterRef& filter) {
  if (HasPayloadIndexes(filter)) return;
  const auto prepare = [this, filter] {
    const TimePoint begin = clock_->Now();
    FilterContext filter_context;
    const Status status = Declare(filter, &filter_context);
    const std::shared_ptr<ShardState> state = filter_context.state;
    if (state == nullptr) return;  // The shard is not ready yet. The next call retries.
    if (!status.ok()) {
      VECTRON_LOG_WARN("shard {}: cannot build payload indexes: {}", shard_id_.value(),
                       status.ToString());
    } else {
      VECTRON_LOG_INFO(
          "shard {}: built payload indexes in {} ms", shard_id_.value(),
          std::chrono::duration_cast<std::chrono::milliseconds>(clock_->Now() - begin).count());
    }
    if (filter_context.entry == nullptr) return;
    MutexLock lock(filter_context.entry->mutex);
    filter_context.entry->declared = filter;
  };
  background_.Start(prepare, pool_);
}

Status PayloadIndexer::AcquireReadView(ShardState& state, FilterContext* filter_context) const {
  filter_context->relocations_ended = state.relocations_ended;
  std::vector<std::string> id_set_names;
  ForEachIdSet(filter_context->filter,
               [&](const std::string& name) { id_set_names.push_back(name); });
  const std::string_view tenant = filter_context->tenant;
  PayloadIndexCache::EntryPtr& entry = filter_context->entry;
  entry = state.payload_indexes.Find(tenant);
  if (entry != nullptr) {
    entry->was_read.store(true, std::memory_order_relaxed);
    filter_context->payload_indexes = &entry->indexes;
    filter_context->view = id_set_names.empty() ? entry->indexes.PublishedView() : nullptr;
    if (filter_context->view != nullptr) return OkStatus();
  }

  MutexLock lock(states_.apply_mutex());
  VECTRON_RETURN_IF_ERROR(state.failure);
  entry = state.payload_indexes.Find(tenant);
  if (entry == nullptr) {
    entry = std::make_shared<PayloadIndexCache::Entry>(state.store.get(), memory_, clock_,
                                                       std::string(tenant));
    VECTRON_RETURN_IF_ERROR(entry->indexes.AssignInitialVersions(*state.index));
    state.payload_indexes.Insert(std::string(tenant), entry);
  }
  filter_context->payload_indexes = &entry->indexes;
  if (id_set_names.empty()) {
    filter_context->view = entry->indexes.PublishView(state.applied());
    return OkStatus();
  }
  StringMap<std::shared_ptr<const PayloadIndexes::VersionSet>> versions;
  for (const std::string& name : id_set_names) {
    auto found =
        entry->id_sets.Find(QualifyName(tenant, name), state.store->database(), entry->indexes);
    if (!found.ok()) return state.RecordIfCorrupt(found.status());
    versions[name] = *std::move(found);
  }
  filter_context->view = entry->indexes.NewViewWithIdSets(std::move(versions), state.applied());
  return OkStatus();
}

Status PayloadIndexer::BuildColumns(ShardState& state, const FilterContext& filter_context) const {
  PayloadIndexCache::Entry& entry = *filter_context.entry;
  // Only one build runs at a time. If another thread is building, wait for it and return. The
  // caller then checks whether that build produced the needed columns.
  {
    MutexLock lock(entry.mutex);
    if (entry.is_building) {
      while (entry.is_building) {
        entry.built.WaitFor(entry.mutex, std::chrono::milliseconds(2));
        VECTRON_RETURN_IF_ERROR(CheckBudget());
      }
      return OkStatus();
    }
    entry.is_building = true;
  }
  const Status status = RunColumnBuild(state, filter_context);
  MutexLock lock(entry.mutex);
  entry.is_building = false;
  entry.built.NotifyAll();
  return status;
}

Status PayloadIndexer::RunColumnBuild(ShardState& state,
                                      const FilterContext& filter_context) const {
  PayloadIndexes& payload_indexes = filter_context.entry->indexes;
  if (filter_context.declares_indexes) payload_indexes.Declare(filter_context.filter);
  PayloadIndexes::PendingColumns pending =
      payload_indexes.BeginBuild(filter_context.filter, filter_context.order_or_facet_path);
  FilterContext latest;
  latest.tenant = filter_context.tenant;
  latest.view = filter_context.view;
  for (;;) {
    const uint32_t end = pending.end();
    VECTRON_RETURN_IF_ERROR(payload_indexes.AdvanceBuild(*latest.view, &pending));
    if (pending.end() - end <= kFinalCatchUpVersionsMax) break;
    VECTRON_RETURN_IF_ERROR(AcquireReadView(state, &latest));
    if (latest.payload_indexes != filter_context.payload_indexes)
      return OkStatus();  // the indexes were replaced
  }
  MutexLock lock(states_.apply_mutex());
  VECTRON_RETURN_IF_ERROR(state.failure);
  if (state.payload_indexes.Find(filter_context.tenant) != filter_context.entry) return OkStatus();
  VECTRON_RETURN_IF_ERROR(
      payload_indexes.AdvanceBuild(*payload_indexes.PublishView(state.applied()), &pending));
  payload_indexes.FinishBuild(std::move(pending));
  return OkStatus();
}

}  // namespace vectron::shard
