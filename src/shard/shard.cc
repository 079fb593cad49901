#include "shard/shard.h"

#include <absl/cleanup/cleanup.h>
#include <absl/strings/numbers.h>
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <type_traits>
#include <utility>
#include <variant>

#include "base/atomic_file.h"
#include "base/budget.h"
#include "base/check.h"
#include "base/logging.h"
#include "base/retry_window.h"
#include "model/resharding.h"
#include "model/vector_values.h"
#include "model/write_op.h"
#include "shard/change_feed.h"
#include "shard/command.h"
#include "shard/shard_state.h"
#include "shard/tenant_table.h"
#include "shard/write_outcome.h"
#include "shard/write_stage.h"
#include "storage/files.h"

namespace vectron::shard {
namespace {

using consensus::ApplyResult;
using consensus::CommittedEntry;

// Log entries are added to a write batch until the batch holds this many bytes. Limiting the size
// of the entries would not be enough, because a small entry can rewrite many large records.
constexpr size_t kBatchBytesMax = 32 << 20;

constexpr std::chrono::milliseconds kPollPeriod{1};
constexpr std::chrono::milliseconds kTermCountRetryTime{250};
// How long ReclaimMemoryBeforeApply and UnloadIndex wait for memory to be freed. The wait is
// limited because a checkpoint or verification may keep the memory in use for a long time.
constexpr std::chrono::seconds kReclaimTimeout{1};
constexpr std::chrono::seconds kUnloadTimeout{10};
// How long RocksDB may take to recover from an error before the shard is reopened.
constexpr std::chrono::minutes kStoreRecoveryTimeout{1};

// Whether the disk has the space to open the shard again and replay its log. Until it has, the open
// store at least serves reads. The test write detects quotas, which the free space does not show.
bool HasSpaceToReopen(const ShardState& state, const ShardOptions& options) {
  if (state.store->database().FreeBytes().value_or(0) / 8 < options.write_buffer_bytes)
    return false;
  const std::string path = state.path + "/PROBE";
  const Status written = WriteFileAtomically(path, std::string(1 << 20, 'x'));
  return storage::RemoveTree(path).ok() && written.ok();
}

// Returns true if a snapshot file may be modified after it is installed.
bool IsMutableFile(const std::string& name) {
  constexpr std::string_view kImmutableSuffixes[] = {".sst", ".blob", ".hnsw", ".sparse", ".multi"};
  return std::none_of(std::begin(kImmutableSuffixes), std::end(kImmutableSuffixes),
                      [&](std::string_view suffix) { return name.ends_with(suffix); });
}

// Opens the store in `dir` and verifies its files. Opening modifies a store, so this works on a
// copy in the new directory `scratch`, which it deletes again.
Status VerifyStoreCopy(const std::string& dir, const std::string& scratch,
                       std::shared_ptr<storage::SharedResources> resources) {
  Status status = storage::CloneTree(dir, scratch, IsMutableFile);
  if (status.ok()) {
    Store::Options options;
    options.dir = scratch;
    options.write_buffer_bytes = ShardOptions().write_buffer_bytes;
    const auto store = Store::Open(options, std::move(resources));
    status = store.ok() ? storage::VerifyFiles((*store)->database()) : store.status();
  }
  status.Update(storage::RemoveTree(scratch));
  return status;
}

// Returns the points whose vectors the write may change. Payload writes do not affect the index.
std::vector<PointId> TouchedIds(const WriteOp& write) {
  std::vector<PointId> ids;
  // The filter of a batch's step can match the points of any earlier step.
  const bool changes_vectors =
      !WrittenPoints(write).empty() || std::holds_alternative<DeletePoints>(write) ||
      std::holds_alternative<DeleteVectors>(write) || std::holds_alternative<AtomicBatch>(write);
  if (changes_vectors) ForEachId(write, [&ids](const PointId& id) { ids.push_back(id); });
  return ids;
}

// Returns the descriptor (the shard's hash range and vector fields) that must be installed before
// `command` is applied, or null if `current` is already correct. `index` is the command's log
// index, and `stored` is the state of the store before the command.
ShardDescriptorPtr DescriptorNeededBy(const Command& command, LogIndex index,
                                      const ShardDescriptor& current, const StoreState& stored) {
  // One of the shard's initial replicas may be created later than the others, from a newer cluster
  // map with different vector fields. To keep the replicas identical, a replica that is still empty
  // replaces its descriptor with the one in the log. The newer vector fields reach all replicas
  // later, in the log entry that raises the shard's fence (the minimum cluster map version that the
  // shard accepts in requests; see model/fence.h).
  const ShardDescriptorPtr& logged = command.header.descriptor;
  const bool is_unmodified =
      stored.fence.version() == 0 && stored.hash.point_count == 0 && current.field_states.empty();
  if (is_unmodified && logged != nullptr && !HasSameVectorFields(*logged, current)) return logged;
  if (!command.desired_vectors.has_value() || !command.fence.has_value() ||
      command.fence->version() <= stored.fence.version()) {
    return nullptr;
  }
  ShardDescriptor next =
      WithDesiredVectorFields(current, *command.desired_vectors, stored.fence.version(),
                              command.fence->version(), index.value());
  return next == current ? nullptr : std::make_shared<const ShardDescriptor>(std::move(next));
}

}  // namespace

Shard::Shard(ShardOptions options, ShardEnvironment environment, StateDirectory directory)
    : options_(std::move(options)),
      environment_(std::move(environment)),
      checkpointer_(options_, environment_, &states_, &background_),
      payload_indexer_(options_.shard, environment_, &states_, &background_),
      rebuilder_(&options_, &environment_, &states_, &background_, &checkpointer_),
      reader_(environment_.runtime, &states_, &payload_indexer_),
      directory_(std::move(directory)) {}

StatusOr<std::shared_ptr<Shard>> Shard::Open(const ShardOptions& options,
                                             const ShardEnvironment& environment) {
  VECTRON_CHECK(environment.runtime != nullptr && environment.resources != nullptr &&
                environment.background != nullptr);
  VECTRON_ASSIGN_OR_RETURN(StateDirectory directory,
                           StateDirectory::Open(options.dir, options.must_exist));
  std::shared_ptr<Shard> shard(new Shard(options, environment, directory));
  const bool is_new = directory.is_new();
  std::string path = directory.current();
  if (is_new) {
    VECTRON_ASSIGN_OR_RETURN(path, directory.PrepareNext());
  }
  ShardState::InitialState initial;
  if (!is_new || !options.is_joining) {
    initial.descriptor = std::make_shared<const ShardDescriptor>(options.descriptor);
    initial.applied = options.start_index;
    initial.is_filling = options.start_index != LogIndex();
  }
  VECTRON_ASSIGN_OR_RETURN(
      auto state,
      ShardState::Open(path, is_new ? ShardState::Mode::kCreate : ShardState::Mode::kOpen, initial,
                       options, environment, shard->states_.epochs()));
  if (is_new) VECTRON_RETURN_IF_ERROR(directory.SwitchToNext());
  VECTRON_RETURN_IF_ERROR(directory.RemoveStaleStates());
  if (!is_new && state->serveable()) shard->LogReady(*state);
  shard->states_.Set(std::move(state));
  {
    MutexLock lock(shard->states_.apply_mutex());
    shard->directory_ = std::move(directory);
  }
  return shard;
}

Shard::~Shard() {
  // There is no state if Open failed.
  if (const auto state = states_.CurrentShared())
    state->store->database().DisableManualCompactions();
  background_.Stop();
}

LogIndex Shard::AppliedIndex() const {
  const auto guard = states_.Enter();
  return states_.Current().applied();
}

LogIndex Shard::StoreAppliedIndex() const {
  const auto guard = states_.Enter();
  return states_.Current().stored();
}

LogIndex Shard::MaxVisibleIndex() const {
  const auto guard = states_.Enter();
  return LogIndex(states_.Current().store_visible_max.load(std::memory_order_acquire));
}

LogIndex Shard::ServeableIndex() const {
  const auto guard = states_.Enter();
  return states_.Current().serveable_from;
}

ShardDescriptorPtr Shard::descriptor() const {
  const auto guard = states_.Enter();
  return states_.Current().store->descriptor();
}

Status Shard::CheckRoute(uint64_t range_version) const {
  const auto guard = states_.Enter();
  return CheckRouteIn(states_.Current(), range_version);
}

// Called during apply, so the result must depend only on the replicated state.
Status Shard::CheckRouteIn(const ShardState& state, uint64_t range_version) const {
  const uint64_t current_version =
      state.is_uninitialized() ? 0 : state.store->descriptor()->version;
  if (range_version == current_version) return OkStatus();
  return MakeError(
      range_version < current_version ? Reason::kStaleEpoch : Reason::kUnavailable,
      fmt::format("shard {} has range version {}, but the request was routed with version {}",
                  options_.shard.value(), current_version, range_version));
}

Status Shard::CheckOwnsRange() const {
  const auto guard = states_.Enter();
  const ShardState& state = states_.Current();
  if (state.is_sealed) return SealedError();
  // A read's index may precede the last feed batch, so waiting for that index is not enough.
  if (state.applied().value() >= state.filled_at) return OkStatus();
  return RecoveringError("the shard is waiting for the last writes of the shards that it replaces");
}

bool Shard::IsFillDurable() const {
  const auto guard = states_.Enter();
  const ShardState& state = states_.Current();
  const uint64_t filled_at = state.filled_at;
  return filled_at == 0 || state.store->DurableAppliedIndex().value() >= filled_at;
}

internal::ReshardingState Shard::resharding() const {
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  MutexLock lock(state->hash_mutex);
  return state->published_resharding;
}

Status Shard::ReadFeedBatch(const HashRange& range, internal::FeedBatch* batch) const {
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  VECTRON_RETURN_IF_ERROR(state->CheckServeable());
  const Status status = shard::ReadFeedBatch(*state->store, range, batch);
  // A change of the vector fields deletes vectors that the previous state still lists.
  if (states_.CurrentShared() != state) return RecoveringError("the replica has changed");
  return state->RecordIfCorrupt(status);
}

Fence Shard::fence() const {
  const auto guard = states_.Enter();
  const ShardState& state = states_.Current();
  const uint64_t by_alias = state.fence_by_alias;
  return {state.fence_by_name, by_alias};
}

bool Shard::IsDescriptorInLog() const {
  const auto guard = states_.Enter();
  return states_.Current().is_descriptor_in_log.load(std::memory_order_relaxed);
}

LogIndex Shard::DurableIndex() const {
  const auto guard = states_.Enter();
  const ShardState& state = states_.Current();
  return std::min(state.store->DurableAppliedIndex(),
                  LogIndex(state.checkpoint_applied.load(std::memory_order_acquire)));
}

// Deletes and overwrites are applied much faster than old vectors are removed from the graph. This
// function is the only throttle on log replay. Without it, a replay could need twice the memory
// that the shard used before the restart.
bool Shard::ReclaimMemoryBeforeApply() {
  if (environment_.memory == nullptr) return true;
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  const auto has_backlog = [&] {
    for (size_t field_number = 0; field_number < state->store->schema().size(); ++field_number) {
      const index::IndexStats stats = state->index->Stats(field_number);
      if (stats.deleted_count > stats.live_count / 8) return true;
    }
    return false;
  };
  const Deadline deadline = environment_.runtime->Now() + kReclaimTimeout;
  bool made_progress = false;
  while (environment_.memory->Pressure() == MemoryPressure::kCritical && has_backlog()) {
    // After the timeout:
    // - A shard that has finished its log replay continues to apply entries. That is safe, because
    //   leaders accept only deletes under critical memory pressure.
    // - A shard that is still replaying stays paused, unless this call could not free anything.
    if (environment_.runtime->Now() >= deadline) return state->serveable() || !made_progress;
    if (DoIndexWork(kRecordsPerRead)) {
      made_progress = true;
    } else {
      environment_.runtime->SleepFor(kPollPeriod);
    }
  }
  return true;
}

StatusOr<std::vector<ApplyResult>> Shard::Apply(std::span<const CommittedEntry> entries) {
  // Apply shares code with reads, but its outcome must not depend on the budget of any request.
  const BudgetScope unlimited(nullptr);
  if (!ReclaimMemoryBeforeApply())
    return MakeError(Reason::kDeadlineExceeded, "apply paused until memory is freed");
  MutexLock lock(states_.apply_mutex());
  std::shared_ptr<ShardState> state = states_.CurrentShared();
  VECTRON_RETURN_IF_ERROR(state->CorruptionStatus());
  VECTRON_RETURN_IF_ERROR(state->failure);
  std::vector<ApplyResult> results;
  if (entries.empty()) return results;
  VECTRON_CHECK(entries.front().index <= Next(state->applied()));
  // An earlier call may have applied some of these entries and then returned early, to let other
  // shards run or because the disk was full. Return the saved results for those entries.
  while (!entries.empty() && entries.front().index <= state->applied()) {
    const auto saved = unreported_results_.find(entries.front().index);
    results.push_back(saved == unreported_results_.end() ? ApplyResult(std::string())
                                                         : saved->second);
    entries = entries.subspan(1);
  }

  const auto is_new = [&](const CommittedEntry& entry) {
    return entry.index > state->store_state.applied();
  };
  const auto first_new = std::find_if(entries.begin(), entries.end(), is_new);
  const auto replay_count = static_cast<size_t>(first_new - entries.begin());
  if (replay_count > 0) {
    VECTRON_RETURN_IF_ERROR(Replay(*state, entries.first(replay_count)));
    results.insert(results.end(), replay_count, ApplyResult(std::string()));
    if (state->serveable()) LogReady(*state);
  }
  apply_scan_bytes_ = 0;
  for (entries = entries.subspan(replay_count); !entries.empty();) {
    StatusOr<std::vector<ApplyResult>> batch_results =
        apply_scan_bytes_ < options_.scan_bytes_before_yield
            ? ApplyNext(&state, entries)
            : MakeError(Reason::kDeadlineExceeded, "apply yielded to other shards");
    if (!batch_results.ok()) {
      uint64_t index = entries.front().index.value() - results.size();
      for (ApplyResult& result : results)
        unreported_results_[LogIndex(index++)] = std::move(result);
      return batch_results.status();
    }
    if (batch_results->empty()) state = states_.CurrentShared();  // the descriptor has changed
    entries = entries.subspan(batch_results->size());
    std::move(batch_results->begin(), batch_results->end(), std::back_inserter(results));
  }
  unreported_results_.clear();
  state->index->Reclaim();
  return results;
}

void Shard::LogReady(const ShardState& state) const {
  const auto ms = [](Duration duration) {
    return std::chrono::duration_cast<std::chrono::milliseconds>(duration).count();
  };
  const TimePoint now = environment_.runtime->Now();
  const ShardState::OpenTimes& times = state.open_times;
  VECTRON_LOG_INFO(
      "shard {} with {} points is ready after {} ms: store {} ms, index {} ms, replay from log "
      "index {} to {} in {} ms",
      options_.shard.value(), state.point_count.load(), ms(now - times.start), ms(times.store),
      ms(times.index), state.replay_from.value(), state.serveable_from.value(),
      ms(now - times.end));
}

// The store has already applied these entries, and possibly later ones, but the vector index has
// not. Reexecuting an entry would require the client sessions and points as they were before that
// entry. Instead, every point that an entry may have touched is copied from the current store to
// the vector index. The vector index matches the store once replay reaches the last entry that the
// store has applied. Until then, it corresponds to no particular log index, which is why reads wait
// for ServeableIndex.
Status Shard::Replay(ShardState& state, std::span<const CommittedEntry> entries) {
  std::set<std::string, std::less<>> deleted_tenants;
  for (const CommittedEntry& entry : entries) {
    if (entry.command.empty()) continue;
    VECTRON_ASSIGN_OR_RETURN(Command command, Decode(entry));
    if (command.header.descriptor != nullptr) state.is_descriptor_in_log = true;
    std::vector<WriteOp> writes = std::move(command.feed_writes);
    if (command.op.has_value()) writes.push_back(*std::move(command.op));
    for (const WriteOp& op : writes) {
      if (const auto* deletion = std::get_if<DeleteTenant>(&op))
        deleted_tenants.insert(deletion->tenant);
      VECTRON_RETURN_IF_ERROR(state.RecordIfCorrupt(ReconcileIndex(state, TouchedIds(op))));
    }
  }
  if (!deleted_tenants.empty()) {
    std::vector<PointId> ids;
    state.index->ForEachLive([&](size_t, index::Slot, const PointId& id) {
      if (deleted_tenants.contains(id.tenant())) ids.push_back(id);
    });
    VECTRON_RETURN_IF_ERROR(state.RecordIfCorrupt(ReconcileIndex(state, ids)));
  }
  state.index_applied.store(entries.back().index.value(), std::memory_order_release);
  return OkStatus();
}

Status Shard::ReconcileIndex(ShardState& state, std::span<const PointId> ids) {
  std::vector<std::string> keys;
  for (size_t first = 0; first < ids.size(); first += kRecordsPerRead) {
    const auto batch_ids = ids.subspan(first, std::min(kRecordsPerRead, ids.size() - first));
    keys.clear();
    for (const PointId& id : batch_ids) keys.push_back(id.Key());
    VECTRON_ASSIGN_OR_RETURN(const auto records, state.store->ReadRecords(keys, nullptr));
    for (size_t i = 0; i < batch_ids.size(); ++i) {
      if (!records[i].has_value()) {
        state.index->Remove(batch_ids[i]);
        continue;
      }
      VECTRON_ASSIGN_OR_RETURN(const RecordView view, DecodeRecord(*records[i]));
      VECTRON_ASSIGN_OR_RETURN(const std::vector<NamedVector> vectors,
                               state.store->ReadVectors(keys[i], view.header, {}, nullptr));
      VECTRON_RETURN_IF_ERROR(state.index->SetIfChanged(batch_ids[i], vectors));
    }
  }
  return OkStatus();
}

StatusOr<std::vector<ApplyResult>> Shard::ApplyNext(std::shared_ptr<ShardState>* state,
                                                    std::span<const CommittedEntry> entries) {
  if (!(*state)->is_uninitialized()) return ApplyBatch(**state, entries);
  const auto first_command = std::find_if(entries.begin(), entries.end(),
                                          [](const auto& entry) { return !entry.command.empty(); });
  const auto noop_count = static_cast<size_t>(first_command - entries.begin());
  if (noop_count > 0) return ApplyBatch(**state, entries.first(noop_count));
  VECTRON_RETURN_IF_ERROR(InitializeFromLog(**state, entries.front()));
  *state = states_.CurrentShared();
  return ApplyBatch(**state, entries);
}

Status Shard::InitializeFromLog(const ShardState& uninitialized, const CommittedEntry& entry) {
  VECTRON_ASSIGN_OR_RETURN(const Command command, Decode(entry));
  const ShardState::InitialState initial{command.header.descriptor, uninitialized.applied()};
  if (initial.descriptor == nullptr) {
    return Corruption(fmt::format("shard {}: the first command in the log has no descriptor",
                                  options_.shard.value()));
  }
  return ReplaceState([&](const std::string& next) {
    return ShardState::Open(next, ShardState::Mode::kCreate, initial, options_, environment_,
                            states_.epochs());
  });
}

StatusOr<Command> Shard::Decode(const CommittedEntry& entry) const {
  StatusOr<Command> command = DecodeCommand(entry.command);
  if (command.ok()) return command;
  return Annotate(command.status(), fmt::format("shard {}, log index {}", options_.shard.value(),
                                                entry.index.value()));
}

StatusOr<std::vector<ApplyResult>> Shard::ApplyBatch(ShardState& state,
                                                     std::span<const CommittedEntry> entries) {
  WriteStage stage(*state.store, *state.index, state.store_state);
  ShardDescriptorPtr required_descriptor;
  StatusOr<std::vector<ApplyResult>> results =
      StageBatch(state, entries, &stage, &required_descriptor);
  if (required_descriptor != nullptr) {
    VECTRON_RETURN_IF_ERROR(
        states_.ChangeDescriptor(std::move(required_descriptor), options_, environment_));
    return results;
  }
  apply_scan_bytes_ += stage.scan_bytes();
  Status status = results.status();
  // Check memory before writing to the store, because the index update that follows must not fail.
  if (status.ok()) status = CheckSparseMemory(state, stage);
  if (status.ok()) status = RetainVectors(state, stage);
  std::vector<PointId> batch_ids = stage.AtomicallyChangedIds();
  const bool has_batch = !batch_ids.empty();
  if (has_batch) batches_.Begin(std::move(batch_ids));
  const absl::Cleanup end_batch = [&] {
    if (has_batch) batches_.End();
  };
  if (status.ok()) {
    state.store_visible_max.store(stage.state().applied().value(), std::memory_order_release);
    status = state.store->database().Write(stage.batch());
  }
  if (!status.ok()) {
    // The store is unchanged, but StageBatch has modified the in-memory session table. Undo that by
    // reloading the table from the store.
    state.store_visible_max.store(state.stored().value(), std::memory_order_release);
    StatusOr<consensus::SessionTable> sessions = state.store->ReadSessions();
    if (!sessions.ok()) return state.failure = sessions.status();
    state.sessions = *std::move(sessions);
    return storage::IsDiskFault(status) ? state.RecordIfCorrupt(status) : status;
  }
  state.Publish(stage.state(), stage.recorded_hashes());
  state.failure = ApplyToIndex(state, stage);
  if (!state.failure.ok()) return state.failure;
  if (state.filled_at == state.stored().value()) checkpointer_.StartFlush();
  return results;
}

StatusOr<std::vector<ApplyResult>> Shard::StageBatch(ShardState& state,
                                                     std::span<const CommittedEntry> entries,
                                                     WriteStage* stage,
                                                     ShardDescriptorPtr* required_descriptor) {
  std::vector<ApplyResult> results;
  std::vector<consensus::SessionChange> session_changes;
  UsageRule usage_rule = UsageRule::kEstimate;
  for (const CommittedEntry& entry : entries) {
    if (stage->memory_bytes() >= kBatchBytesMax ||
        stage->scan_bytes() >= options_.scan_bytes_before_yield)
      break;
    if (entry.command.empty()) {
      results.emplace_back(std::string());
      continue;
    }
    const ApplyResult known = state.sessions.Find(entry.session).value_or(std::string());
    if (!known.ok()) {
      results.push_back(known);
      continue;
    }
    VECTRON_ASSIGN_OR_RETURN(Command command, Decode(entry));
    if (command.header.descriptor != nullptr) state.is_descriptor_in_log = true;
    if (ShardDescriptorPtr next =
            DescriptorNeededBy(command, entry.index, *state.store->descriptor(), stage->state())) {
      if (!results.empty()) break;
      *required_descriptor = std::move(next);
      return results;
    }
    // Id sets (named sets of ids that filters can refer to) are read from the store, which does not
    // yet contain the writes in `stage`. Entries that use them therefore need a batch of their own.
    // So does the deletion of a tenant.
    const bool needs_own_batch = command.op.has_value()
                                     ? std::holds_alternative<ChangeIdSet>(*command.op) ||
                                           std::holds_alternative<DeleteTenant>(*command.op)
                                     : command.handover.has_value() || command.feed.has_value();
    // A tenant is converted to another rule by what the store has.
    const bool has_other_rule =
        std::exchange(usage_rule, command.header.usage_rule) != command.header.usage_rule;
    if ((needs_own_batch || has_other_rule) && !results.empty()) break;

    ApplyResult result = EncodeWriteResult(0);
    Status status;
    if (command.op.has_value()) {
      VECTRON_ASSIGN_OR_RETURN(WriteOutcome outcome, WriteOutcome::Decode(*known));
      status = StageWrite(state, entry, std::move(command), std::move(outcome), stage,
                          &session_changes, &result);
    } else if (command.feed.has_value()) {
      VECTRON_RETURN_IF_ERROR(state.store->database().CreateMissingFamilies());
      status = stage->ApplyFeed(entry.index, std::move(command), &state.sessions, &session_changes,
                                &result);
    } else if (command.handover.has_value()) {
      status = stage->ApplyHandover(entry.index, *command.handover);
    } else if (command.fence.has_value()) {
      stage->RaiseFence(*command.fence);
    } else {
      stage->RecordHashAt(entry.index);
    }
    VECTRON_RETURN_IF_ERROR(state.RecordIfCorrupt(std::move(status)));
    results.push_back(std::move(result));
    if (needs_own_batch) break;
  }
  stage->SetApplied(entries[results.size() - 1].index);
  Store::PutState(stage->state(), &stage->batch());
  Store::PutSessionChanges(session_changes, &stage->batch());
  return results;
}

Status Shard::StageWrite(ShardState& state, const CommittedEntry& entry, Command command,
                         WriteOutcome outcome, WriteStage* stage,
                         std::vector<consensus::SessionChange>* session_changes,
                         ApplyResult* result) {
  const CommandHeader& header = command.header;
  const HashRange shard_range = state.store->descriptor()->range;
  const HashRange range = header.range.Intersection(shard_range);
  const auto* const batch = std::get_if<AtomicBatch>(&*command.op);
  if (batch != nullptr && !outcome.empty()) {
    *result = outcome.BatchResult();
    return OkStatus();
  }
  const StatusOr<uint64_t> earlier_count = outcome.RemoveApplied(range, &*command.op);
  if (!earlier_count.ok() || outcome.Covers(range)) {
    *result = earlier_count.ok() ? ApplyResult(EncodeWriteResult(*earlier_count))
                                 : earlier_count.status();
    return OkStatus();
  }

  Status routed =
      header.range_version == 0 ? OkStatus() : CheckRouteIn(state, header.range_version);
  if (batch != nullptr) routed.Update(CheckBatchFits(*batch, shard_range));
  if (!stage->state().fence.Admits(header.catalog)) routed = FencedError();
  if (stage->state().resharding.handover().is_sealed()) routed = SealedError();
  if (stage->state().resharding.is_filling()) routed = RecoveringError("the shard is filling");
  if (!routed.ok()) {
    // Do not save this error in the session table. The gateway will route the write again and
    // retry it with the same sequence number, and the retry must not get the saved error.
    *result = std::move(routed);
    return OkStatus();
  }

  IdScope scope;
  if (range != shard_range || !outcome.empty()) {
    scope = [range, outcome](const PointId& id) {
      return range.Contains(id.ShardingHash()) && !outcome.Contains(id.ShardingHash());
    };
  }
  const size_t item_count = CountIds(*command.op);
  // Column families are created lazily, on the first write.
  VECTRON_RETURN_IF_ERROR(state.store->database().CreateMissingFamilies());
  VECTRON_RETURN_IF_ERROR(stage->Apply(entry.index, std::move(command), result, std::move(scope)));
  // A batch that another write has overtaken is retried too.
  if (ReasonOf(result->status()) == Reason::kUnavailable) return OkStatus();
  writes_.Add(1);
  outcome.Add(range, item_count, *result);
  state.sessions.Record(entry.session, entry.index, outcome.message().SerializeAsString(),
                        session_changes);
  if (result->ok() && *earlier_count > 0) {
    *result = EncodeWriteResult(*earlier_count + *DecodeWriteResult(**result));
  }
  return OkStatus();
}

Status Shard::RetainVectors(ShardState& state, const WriteStage& stage) {
  state.index->Reclaim();
  return stage.ForEachChange([&](const WriteStage::Change& change) {
    if (change.vectors_changed) state.index->RetainVectors(change.id);
    return OkStatus();
  });
}

// Returns MEMORY_FULL if the batch's new sparse terms do not fit in memory. Before it proposes a
// write, the leader checks this for the voters that it can reach. That check does not cover a
// replica that catches up later. Stopping such a replica is better than letting its process run
// out of memory.
Status Shard::CheckSparseMemory(const ShardState& state, const WriteStage& stage) const {
  const MemoryLimit* const memory = environment_.memory;
  if (memory == nullptr) return OkStatus();
  const auto for_each_sparse = [&stage](const auto& visit) {
    return stage.ForEachChange([&visit](const WriteStage::Change& change) {
      for (const NamedVector& vector : change.vectors) {
        if (!vector.indices.empty()) visit(vector);
      }
      return OkStatus();
    });
  };
  const auto fits_in_memory = [memory](uint64_t term_count) {
    // A write that needs at most 1/64 of the memory limit is always allowed. Admission control
    // starts to reject writes well below the limit, which leaves enough headroom for such a write.
    constexpr uint64_t kLimitDivisor = 64;
    const uint64_t bytes = term_count * kMemoryBytesPerSparseTerm;
    return bytes <= memory->limit_bytes() / kLimitDivisor ||
           memory->UsedBytes() + bytes < memory->limit_bytes();
  };
  uint64_t total_term_count = 0;
  VECTRON_RETURN_IF_ERROR(for_each_sparse(
      [&](const NamedVector& vector) { total_term_count += vector.indices.size(); }));
  if (fits_in_memory(total_term_count)) return OkStatus();

  std::map<size_t, std::vector<uint32_t>> terms;  // by field number
  VECTRON_RETURN_IF_ERROR(for_each_sparse([&](const NamedVector& vector) {
    std::vector<uint32_t>& list = terms[*state.store->schema().Find(vector.name)];
    list.insert(list.end(), vector.indices.begin(), vector.indices.end());
  }));
  uint64_t new_term_count = 0;
  for (auto& [field_number, list] : terms) {
    std::sort(list.begin(), list.end());
    list.erase(std::unique(list.begin(), list.end()), list.end());
    VECTRON_ASSIGN_OR_RETURN(const auto term_counts,
                             state.index->CountTerms(field_number, list, {}));
    new_term_count += static_cast<uint64_t>(
        std::count(term_counts.counts.begin(), term_counts.counts.end(), uint64_t{0}));
  }
  if (fits_in_memory(new_term_count)) return OkStatus();
  return MakeError(
      Reason::kMemoryFull,
      fmt::format("shard {} needs {} MiB of memory for the sparse vectors of a "
                  "committed write, but {} MiB are in use and --memory-limit-bytes "
                  "is {} MiB",
                  options_.shard.value(), new_term_count * kMemoryBytesPerSparseTerm >> 20,
                  memory->UsedBytes() >> 20, memory->limit_bytes() >> 20));
}

// Runs after the store is written. If the process crashes in between, Replay repairs the index.
Status Shard::ApplyToIndex(ShardState& state, const WriteStage& stage) {
  PointIndex& index = *state.index;
  PayloadIndexCache::Writer payload_indexes(&state.payload_indexes);
  const Status status = stage.ForEachChange([&](const WriteStage::Change& change) -> Status {
    if (!change.exists) {
      index.Remove(change.id);
      payload_indexes.Remove(change.id);
      return OkStatus();
    }
    const bool is_indexed = payload_indexes.Put(change.id, change.payload);
    if (change.vectors_changed) return index.Set(change.id, change.vectors, &payload_indexes);
    if (is_indexed) index.ReportSlots(change.id, &payload_indexes);
    return OkStatus();
  });
  if (stage.id_set_change().has_value()) {
    payload_indexes.ApplyIdSetChange(*stage.id_set_change(), stage.state().applied(),
                                     state.store->database());
  }
  if (!status.ok()) {
    state.payload_indexes.Clear();
    return Annotate(status, fmt::format("shard {}: failed to apply stored writes to the index",
                                        options_.shard.value()));
  }
  // Publish before the write is acknowledged, so that later filtered reads see it.
  payload_indexes.EndWriteBatch(stage.state().applied());
  state.index_applied.store(stage.state().applied().value(), std::memory_order_release);
  return OkStatus();
}

void Shard::RequestFlush() {
  states_.CurrentShared()->checkpoint_policy.Request();
  checkpointer_.StartFlush();
}

StatusOr<LogIndex> Shard::SaveSnapshot(const std::string& dir) {
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  const StatusOr<StateHash> saved = ExportSnapshot(dir);
  const Status status =
      saved.ok() ? VerifyStoreCopy(dir + "/store", dir + "/verified", environment_.resources)
                 : saved.status();
  if (status.ok()) return saved->index;
  // Without this, a damaged leader would try to send the same files forever.
  if (ReasonOf(status) == Reason::kInternal) {
    state->MarkCorrupt(MakeError(Reason::kUnavailable, std::string(status.message())));
  }
  return state->RecordIfCorrupt(status);
}

StatusOr<StateHash> Shard::ExportSnapshot(const std::string& dir) {
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  VECTRON_RETURN_IF_ERROR(state->CheckServeable());
  VECTRON_RETURN_IF_ERROR(MakeDirectories(dir));
  // Flush without the lock first, so that Apply is blocked only while the newest writes are
  // flushed.
  VECTRON_RETURN_IF_ERROR(state->store->database().Flush());
  PointIndex::SnapshotPtr index_snapshot;
  StateHash saved;
  {
    MutexLock lock(states_.apply_mutex());
    VECTRON_RETURN_IF_ERROR(state->failure);
    saved = state->hash();
    index_snapshot = state->index->TakeSnapshot();
    VECTRON_RETURN_IF_ERROR(state->store->database().Checkpoint(dir + "/store"));
  }
  VECTRON_RETURN_IF_ERROR(
      WriteFileAtomically(dir + kIndexBytesFile, std::to_string(Stats().index_bytes)));
  IndexCheckpoints checkpoints(dir + "/index");
  VECTRON_RETURN_IF_ERROR(checkpoints.Write(*state->index, *index_snapshot, saved.index,
                                            options_.checkpoint_bytes_per_second_max));
  return saved;
}

Status Shard::VerifyFiles(const std::function<Status()>& check_cancelled) const {
  constexpr uint64_t kStepBytes = 8 << 20;
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  VECTRON_ASSIGN_OR_RETURN(const auto scrub, storage::FileScrub::Begin(state->store->database()));
  while (true) {
    VECTRON_RETURN_IF_ERROR(check_cancelled());
    const auto step = scrub->Step(kStepBytes);
    if (!step.ok()) return state->RecordIfCorrupt(step.status());
    if (step->is_pass_complete) return OkStatus();
  }
}

Status Shard::RestoreSnapshot(const std::string& dir) {
  const std::string context = fmt::format("shard {}: snapshot {}", options_.shard.value(), dir);
  MemoryLimit* const memory = environment_.memory;
  VECTRON_ASSIGN_OR_RETURN(const auto size_file, ReadWholeFile(dir + kIndexBytesFile));
  uint64_t bytes = 0;
  const bool needs_reservation =
      memory != nullptr && absl::SimpleAtoi(size_file.value_or(""), &bytes);
  if (needs_reservation) {
    if (!memory->Fits(bytes)) VECTRON_RETURN_IF_ERROR(UnloadIndex());
    VECTRON_RETURN_IF_ERROR(Annotate(memory->Reserve(bytes), context));
  }
  MutexLock lock(states_.apply_mutex());
  const Status status =
      ReplaceState([&](const std::string& next) -> StatusOr<std::shared_ptr<ShardState>> {
        VECTRON_RETURN_IF_ERROR(storage::CloneTree(dir, next, IsMutableFile));
        const ShardState::InitialState initial{
            std::make_shared<const ShardDescriptor>(options_.descriptor), {}};
        return ShardState::Open(next, ShardState::Mode::kFromSnapshot, initial, options_,
                                environment_, states_.epochs());
      });
  if (needs_reservation) memory->Unreserve(bytes);
  return Annotate(status, context);
}

Status Shard::UnloadIndex() {
  std::weak_ptr<ShardState> loaded;
  {
    MutexLock lock(states_.apply_mutex());
    const std::shared_ptr<ShardState> old = states_.CurrentShared();
    auto empty = std::make_shared<ShardState>(old->path, old->store, options_, environment_.memory,
                                              environment_.runtime->Now());
    VECTRON_ASSIGN_OR_RETURN(
        empty->index,
        PointIndex::Create(old->store->schema(), states_.epochs(),
                           {environment_.runtime, &old->store->database(), environment_.memory}));
    empty->Publish(old->store_state);
    empty->index_applied = old->index_applied.load();
    // Makes reads, writes and checkpoints fail instead of using the empty index.
    empty->serveable_from = Next(old->stored());
    empty->failure =
        MakeError(Reason::kUnavailable, "the index was unloaded to restore a snapshot");
    loaded = states_.Swap(std::move(empty));
  }
  const Deadline deadline = environment_.runtime->Now() + kUnloadTimeout;
  while (!loaded.expired() && environment_.runtime->Now() < deadline) {
    environment_.runtime->SleepFor(kPollPeriod);
  }
  ReleaseFreeHeap();
  return OkStatus();
}

Status Shard::ReplaceState(const StateFactory& make) {
  VECTRON_ASSIGN_OR_RETURN(const std::string path, directory_.PrepareNext());
  StatusOr<std::shared_ptr<ShardState>> next = make(path);
  const Status status = next.ok() ? directory_.SwitchToNext() : next.status();
  if (!status.ok()) {
    next = status;  // closes the new state
    storage::RemoveTree(path).IgnoreError();
    return status;
  }
  states_.Swap(*std::move(next))->replaced = true;
  return OkStatus();
}

StatusOr<std::vector<ScoredRecord>> Shard::Search(const SearchQuery& query, const Select& select,
                                                  const ReadLimits& limits,
                                                  SearchExplanation* explanation,
                                                  const PinnedState* pinned) const {
  if (pinned == nullptr && !limits.is_background) searches_.Add(1);
  return reader_.Search(query, select, limits, explanation, pinned);
}

Status Shard::SearchAtomically(std::string_view tenant,
                               absl::FunctionRef<Status(const PinnedState*)> search) const {
  const uint64_t mark = batches_.Mark();
  VECTRON_RETURN_IF_ERROR(search(nullptr));
  if (!batches_.HasOverlap(mark, tenant)) return OkStatus();
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  const PinnedState pinned{BatchTracker::Watch(&batches_), state,
                           state->store->database().NewSnapshot()};
  return search(&pinned);
}

bool Shard::IsTenantWarm(std::string_view tenant) const {
  const auto guard = states_.Enter();
  const PayloadIndexCache::EntryPtr entry = states_.Current().payload_indexes.Find(tenant);
  return entry != nullptr && entry->indexes.PublishedView() != nullptr;
}

StatusOr<std::vector<Record>> Shard::Get(std::span<const PointId> ids, const Select& select,
                                         const ReadLimits& limits) const {
  return reader_.Get(ids, select, limits);
}

StatusOr<ScrollPage> Shard::Scroll(const ScrollQuery& query, const Select& select,
                                   const ReadLimits& limits) const {
  return reader_.Scroll(query, select, limits);
}

StatusOr<uint64_t> Shard::Count(const FilterRef& filter, std::string_view tenant) const {
  return reader_.Count(filter, tenant);
}

StatusOr<AggregationResult> Shard::Aggregate(const AggregationQuery& query,
                                             const ReadLimits& limits) const {
  if (!std::holds_alternative<SparseIndexAggregation>(query.spec))
    return reader_.Aggregate(query, limits);
  // The sparse index takes a batch point by point, so terms are counted between batches. A count
  // that is too slow for that covers so many points that one batch hardly changes it.
  const Deadline give_up = environment_.runtime->Now() + kTermCountRetryTime;
  for (;;) {
    const uint64_t mark = batches_.Mark();
    const bool is_last = environment_.runtime->Now() >= give_up;
    if (is_last || !batches_.HasOverlap(mark, limits.tenant)) {
      StatusOr<AggregationResult> result = reader_.Aggregate(query, limits);
      if (is_last || !result.ok() || !batches_.HasOverlap(mark, limits.tenant)) return result;
    } else {
      environment_.runtime->SleepFor(kPollPeriod);
    }
  }
}

ShardStats Shard::Stats() const {
  const auto guard = states_.Enter();
  const ShardState& state = states_.Current();
  ShardStats stats;
  stats.applied = state.applied();
  stats.point_count = state.point_count.load(std::memory_order_relaxed);
  for (size_t field_number = 0; field_number < state.store->schema().size(); ++field_number) {
    const index::IndexStats index = state.index->Stats(field_number);
    stats.unindexed_vector_count += index.unindexed_vector_count;
    stats.indexed_vector_count +=
        index.live_count - std::min(index.live_count, index.unindexed_vector_count);
    stats.index_bytes += index.memory_bytes;
    stats.vector_bytes +=
        index.value_count * BytesPerValue(state.store->schema().vector(field_number));
  }
  if (const auto entry = state.payload_indexes.Find(""))
    stats.index_bytes += entry->indexes.declared_bytes();
  stats.store_bytes = state.store->database().Stats().disk_bytes;
  stats.searches_per_second = searches_.per_second();
  stats.writes_per_second = writes_.per_second();
  return stats;
}

std::vector<uint64_t> Shard::HashQuantiles() const {
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  MutexLock lock(state->hash_mutex);
  return state->hash_quantiles;
}

void Shard::UpdateHashQuantiles() {
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  const uint64_t count = state->point_count;
  const uint64_t before = state->point_count_of_quantiles;
  if (std::max(count, before) - std::min(count, before) <= before / 16) return;
  const auto update = [state, count] {
    auto quantiles =
        TenantTable(state->store.get()).HashQuantiles(state->store->descriptor()->range);
    if (!state->RecordIfCorrupt(quantiles.status()).ok()) return;
    state->point_count_of_quantiles = count;
    MutexLock lock(state->hash_mutex);
    state->hash_quantiles = *std::move(quantiles);
  };
  background_.Start(update, environment_.background);
}

StatusOr<ExpiryScan> Shard::ScanForExpired(const model::Expiry& rule, const ExpiryCutoff& cutoff,
                                           const PointId& from) const {
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  VECTRON_RETURN_IF_ERROR(state->CheckServeable());
  StatusOr<ExpiryScan> scan = shard::ScanForExpired(*state->store, rule, cutoff, from);
  if (!scan.ok()) return state->RecordIfCorrupt(scan.status());
  return scan;
}

storage::DatabaseStats Shard::StoreStats() const {
  const auto guard = states_.Enter();
  return states_.Current().store->database().Stats();
}

Status Shard::CheckStoreWritable() const {
  const auto guard = states_.Enter();
  const ShardState& state = states_.Current();
  return state.RecordIfCorrupt(state.store->database().BackgroundError());
}

Status Shard::CorruptionStatus() const {
  const auto guard = states_.Enter();
  return states_.Current().CorruptionStatus();
}

// Returns how many unindexed vectors a search can scan within `unindexed_scan_max`. Assumes that it
// takes 4 ns to scan 128 bytes. An unquantized vector counts as four bytes per dimension. A
// quantized vector counts as one byte per dimension, because codes with fewer than 8 bits are
// unpacked to bytes for the scan.
uint64_t Shard::UnindexedCountMax(const VectorConfig& config) const {
  constexpr double kNanosecondsPerByte = 4.0 / 128;
  const double bytes_per_value = config.quantization != Quantization::kNone ? 1 : sizeof(float);
  const double scan_ns =
      std::max(1.0, kNanosecondsPerByte * bytes_per_value * static_cast<double>(config.dimension));
  const auto scan_time_max =
      std::chrono::duration_cast<std::chrono::nanoseconds>(options_.unindexed_scan_max);
  return std::max<uint64_t>(
      1, static_cast<uint64_t>(static_cast<double>(scan_time_max.count()) / scan_ns));
}

double Shard::IndexingBacklog() const {
  const auto guard = states_.Enter();
  const ShardState& state = states_.Current();
  double fraction = 0;
  for (size_t field_number = 0; field_number < state.store->schema().size(); ++field_number) {
    const auto pending =
        static_cast<double>(state.index->Stats(field_number).unindexed_vector_count);
    const auto backlog_max =
        static_cast<double>(UnindexedCountMax(state.store->schema().vector(field_number)));
    fraction = std::max(fraction, pending / backlog_max);
  }
  return fraction;
}

uint64_t Shard::UnindexedVectorCount() const {
  const auto guard = states_.Enter();
  const ShardState& state = states_.Current();
  uint64_t count = 0;
  for (size_t field_number = 0; field_number < state.store->schema().size(); ++field_number) {
    count = std::max(count, state.index->Stats(field_number).unindexed_vector_count);
  }
  return count;
}

StateHash Shard::CurrentStateHash() const {
  const auto guard = states_.Enter();
  return states_.Current().hash();
}

StatusOr<StateHash> Shard::ComputeStateHash() const {
  VECTRON_ASSIGN_OR_RETURN(const Store::HashCheck check,
                           states_.CurrentShared()->store->CheckHash([] { return OkStatus(); }));
  return check.computed;
}

StatusOr<StateHash> Shard::Verify(LogIndex marker_index,
                                  const std::function<Status()>& check_cancelled) const {
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  const std::optional<StateHash> hash_at_marker = state->HashAt(marker_index);
  if (!hash_at_marker.has_value()) {
    return MakeError(Reason::kUnavailable,
                     "this replica restored a snapshot or restarted after the verification began");
  }
  const StatusOr<Store::HashCheck> check = state->store->CheckHash(check_cancelled);
  const Status changed =
      MakeError(Reason::kUnavailable, "the replica changed during the verification");
  if (!check.ok() && states_.CurrentShared() != state) return changed;
  if (!check.ok()) return state->RecordIfCorrupt(check.status());
  if (check->stored == check->computed) {
    const auto snapshot = state->store->database().NewSnapshot();
    if (states_.CurrentShared() != state) return changed;  // The sizes depend on the schema.
    storage::WriteBatch corrections(state->store->database());
    VECTRON_ASSIGN_OR_RETURN(
        const uint64_t wrong_count,
        TenantTable(state->store.get(), snapshot.get()).Recount(check_cancelled, &corrections));
    if (wrong_count == 0) return *hash_at_marker;
    return Corruption(
        fmt::format("shard {}: the recorded sizes of {} tenants do not match their data",
                    options_.shard.value(), wrong_count));
  }
  return Corruption(fmt::format(
      "shard {}: the {} stored points do not match the {} that were written, as of log index {}",
      options_.shard.value(), check->computed.point_count, check->stored.point_count,
      check->stored.index.value()));
}

bool Shard::DoIndexWork(size_t count_max) {
  const auto guard = states_.Enter();
  return states_.Current().DoIndexWork(count_max);
}

bool Shard::IsWaitingForBatch() {
  const auto guard = states_.Enter();
  return batch_wait_policy_.ShouldWait(
      states_.Current().point_count.load(std::memory_order_relaxed), UnindexedVectorCount(),
      environment_.runtime->Now());
}

void Shard::Tick() {
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  const TimePoint now = environment_.runtime->Now();
  searches_.Update(now);
  writes_.Update(now);
  state->payload_indexes.Tick(now);
  state->payload_indexes.DiscardViewsBefore(state->applied());
  if (!state->CorruptionStatus().ok()) return;
  const Status store_error = state->store->database().BackgroundError();
  if (ReasonOf(store_error) == Reason::kCorruption || storage::IsDiskFault(store_error)) {
    state->RecordIfCorrupt(store_error).IgnoreError();  // detected by a flush or a compaction
    return;
  }
  if (!store_error.ok()) {
    if (now >= store_checked_at_.load() + kStoreRecoveryTimeout) {
      store_checked_at_ = now;
      if (HasSpaceToReopen(*state, options_)) {
        return state->MarkCorrupt(
            MakeError(Reason::kUnavailable,
                      fmt::format("shard {} does not recover from this error: {}",
                                  options_.shard.value(), std::string(store_error.message()))));
      }
    }
    // RocksDB resumes by itself only after errors that it recognizes as out-of-space errors. Other
    // errors need an explicit call to Resume, which logs the outcome.
    background_.Start([state] { state->store->database().Resume().IgnoreError(); },
                      environment_.background);
    return;
  }
  store_checked_at_ = now;
  state->recovery_memory_reservation.SetIndexBytes(state->index->MemoryBytes());
  if (state->recovery_memory_reservation.NeedsCheckpoint()) checkpointer_.StartCheckpoint();
  if (state->checkpoint_policy.IsDue(state->index->Counts(), now)) checkpointer_.StartFlush();
  if (state->filled_at != ShardState::kStillFilling && !IsFillDurable()) checkpointer_.StartFlush();
}

GarbageStats Shard::garbage() const {
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  MutexLock lock(state->hash_mutex);
  return state->published_garbage;
}

void Shard::SyncPayloadIndexes(const FilterRef& filter) {
  payload_indexer_.SyncPayloadIndexes(filter);
}

bool Shard::HasPayloadIndexes(const FilterRef& filter) const {
  return payload_indexer_.HasPayloadIndexes(filter);
}

uint64_t Shard::CountUnindexedPayloads(const FilterRef& filter) const {
  return payload_indexer_.CountUnindexedPayloads(filter);
}

StatusOr<Shard::ScrubProgress> Shard::Scrub(uint64_t bytes_max) {
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  VECTRON_RETURN_IF_ERROR(state->CorruptionStatus());
  const storage::Database& database = state->store->database();
  MutexLock lock(state->scrub_mutex);
  if (state->scrub == nullptr) {
    VECTRON_ASSIGN_OR_RETURN(state->scrub, storage::FileScrub::Begin(database));
  }
  const auto progress = state->scrub->Step(bytes_max);
  if (!progress.ok()) return state->RecordIfCorrupt(progress.status());
  if (progress->is_pass_complete) state->scrub.reset();
  return ScrubProgress{progress->read_bytes, progress->is_pass_complete};
}

Status Shard::Close() {
  background_.Stop();
  VECTRON_RETURN_IF_ERROR(CorruptionStatus());
  return checkpointer_.Checkpoint(CheckpointRule::kIfChanged);
}

}  // namespace vectron::shard
