#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

#include "common/budget.h"
#include "common/logging.h"
#include "shard/shard_read.h"

// Builds a shard's payload index columns concurrently with writes.

namespace vectron::shard {
namespace {

// A build catches up without blocking writes until a round adds at most this many versions. The
// final round blocks writes.
constexpr uint32_t kLastVersionsMax = 1'000;

}  // namespace

Status Shard::PrepareFiltering(Filtering* filtering) const {
  const std::shared_ptr<State> state = SharedState();
  if (!state->serveable()) return OkStatus();  // the read will report the error
  filtering->state = state;
  for (;;) {
    VECTRON_RETURN_IF_ERROR(SetMoment(*state, filtering));
    const FieldColumns& columns = *filtering->columns;
    if ((!filtering->declares || columns.IsDeclared(filtering->filter)) &&
        columns.Covers(filtering->filter, filtering->values, *filtering->moment)) {
      return OkStatus();
    }
    VECTRON_RETURN_IF_ERROR(CheckBudget());
    VECTRON_RETURN_IF_ERROR(MakeColumns(*state, *filtering));
  }
}

bool Shard::IsPrepared(const std::string& filter) const {
  const std::shared_ptr<State> state = SharedState();
  MutexLock lock(state->columns_mutex);
  return state->prepared_filter == filter;
}

uint64_t Shard::CountUnprepared(const std::string& filter) const {
  if (filter.empty() || IsPrepared(filter)) return 0;
  const std::shared_ptr<State> state = SharedState();
  const uint64_t count = state->point_count.load(std::memory_order_relaxed);
  const std::shared_ptr<FieldColumns> columns = state->Columns();
  if (count == 0 || columns == nullptr) return count;
  // Earlier filtered reads may already have built the columns.
  const StatusOr<Filter> parsed = ParseFilter(filter);
  if (parsed.ok() && columns->Covers(*parsed, nullptr, {.end = UINT32_MAX})) return 0;
  return count - std::min(count - 1, columns->drafted_count());
}

Status Shard::Declare(const std::string& filter, Filtering* filtering) const {
  VECTRON_ASSIGN_OR_RETURN(filtering->filter, ParseFilter(filter));
  filtering->declares = true;
  return PrepareFiltering(filtering);
}

void Shard::PrepareFilter(const std::string& filter) {
  if (IsPrepared(filter)) return;
  const auto prepare = [this, filter] {
    const TimePoint begin = environment_.clock->Now();
    Filtering filtering;
    const Status status = Declare(filter, &filtering);
    const std::shared_ptr<State> prepared = filtering.state;
    if (prepared == nullptr) return;  // not ready yet; the next call retries
    if (!status.ok()) {
      VECTRON_LOG_WARN("shard {}: the columns of its payload indexes cannot be made: {}",
                       options_.shard.value(), status.ToString());
    } else {
      VECTRON_LOG_INFO(
          "shard {}: payload indexes are in memory after {} ms", options_.shard.value(),
          std::chrono::duration_cast<std::chrono::milliseconds>(environment_.clock->Now() - begin)
              .count());
    }
    MutexLock lock(prepared->columns_mutex);
    if (prepared->columns == filtering.columns) prepared->prepared_filter = filter;
  };
  // Filtered reads wait for columns under construction, and writes wait while version numbers are
  // assigned, so avoid the background pool.
  StartBackground(prepare,
                  environment_.awaited != nullptr ? environment_.awaited : environment_.background);
}

Status Shard::SetMoment(State& state, Filtering* filtering) const {
  filtering->relocations_ended = state.relocations_ended;
  std::vector<std::string> sets;
  ForEachIdSet(filtering->filter, [&](const std::string& name) { sets.push_back(name); });
  filtering->columns = state.Columns();
  if (sets.empty() && filtering->columns != nullptr) {
    filtering->moment = filtering->columns->Latest();
    if (filtering->moment != nullptr) return OkStatus();
  }
  MutexLock lock(apply_mutex_);
  VECTRON_RETURN_IF_ERROR(state.failure);
  filtering->columns = state.Columns();
  if (filtering->columns == nullptr) {
    filtering->columns =
        std::make_shared<FieldColumns>(state.store.get(), environment_.memory, environment_.clock);
    VECTRON_RETURN_IF_ERROR(filtering->columns->NumberAll(*state.index));
    state.id_sets.Clear();
    MutexLock columns_lock(state.columns_mutex);
    state.columns = filtering->columns;
  }
  if (sets.empty()) {
    filtering->moment = filtering->columns->Now(state.applied());
    return OkStatus();
  }
  StringMap<std::shared_ptr<const FieldColumns::Numbers>> versions;
  for (const std::string& name : sets) {
    auto found = state.id_sets.Find(name, state.store->database(), *filtering->columns);
    if (!found.ok()) return Noted(state, found.status());
    versions[name] = *std::move(found);
  }
  filtering->moment = filtering->columns->NowWith(std::move(versions), state.applied());
  return OkStatus();
}

Status Shard::MakeColumns(State& state, const Filtering& filtering) const {
  // Only one build runs at a time. A waiting caller may find that it produced the needed columns.
  {
    MutexLock lock(state.columns_mutex);
    if (state.is_making_columns) {
      while (state.is_making_columns) {
        state.columns_made.WaitFor(state.columns_mutex, std::chrono::milliseconds(2));
        VECTRON_RETURN_IF_ERROR(CheckBudget());
      }
      return OkStatus();
    }
    state.is_making_columns = true;
  }
  const Status status = MakeColumnsNow(state, filtering);
  MutexLock lock(state.columns_mutex);
  state.is_making_columns = false;
  state.columns_made.NotifyAll();
  return status;
}

Status Shard::MakeColumnsNow(State& state, const Filtering& filtering) const {
  FieldColumns& columns = *filtering.columns;
  if (filtering.declares) columns.Declare(filtering.filter);
  FieldColumns::Draft draft = columns.Begin(filtering.filter, filtering.values);
  Filtering latest;
  latest.moment = filtering.moment;
  for (;;) {
    const uint32_t end = draft.end();
    VECTRON_RETURN_IF_ERROR(columns.Advance(*latest.moment, &draft));
    if (draft.end() - end <= kLastVersionsMax) break;
    VECTRON_RETURN_IF_ERROR(SetMoment(state, &latest));
    if (latest.columns != filtering.columns) return OkStatus();  // the indexes were replaced
  }
  MutexLock lock(apply_mutex_);
  VECTRON_RETURN_IF_ERROR(state.failure);
  if (state.Columns() != filtering.columns) return OkStatus();
  VECTRON_RETURN_IF_ERROR(columns.Advance(*columns.Now(state.applied()), &draft));
  columns.Adopt(std::move(draft));
  return OkStatus();
}

}  // namespace vectron::shard
