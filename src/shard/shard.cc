#include "shard/shard.h"

#include <absl/cleanup/cleanup.h>
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/atomic_file.h"
#include "base/budget.h"
#include "base/check.h"
#include "base/coverage_mark.h"
#include "base/logging.h"
#include "base/retry_window.h"
#include "model/derived_vectors.h"
#include "model/resharding.h"
#include "shard/read/shard_reader.h"
#include "shard/recovery/snapshot.h"
#include "shard/shard_loader.h"
#include "shard/state/applier.h"
#include "shard/state/index_choice.h"
#include "shard/state/index_stats.h"
#include "shard/state/indexer.h"
#include "shard/state/shard_state.h"
#include "shard/store/tenant_table.h"
#include "storage/files.h"

namespace vectron::shard {
namespace {

constexpr std::chrono::milliseconds kPollPeriod{1};
// How long ReclaimMemory and UnloadDenseIndexes wait for memory to be freed. The wait is limited
// because a checkpoint or verification may keep the memory in use for a long time.
constexpr std::chrono::seconds kReclaimTimeout{1};
constexpr std::chrono::seconds kUnloadTimeout{10};
// How long RocksDB may take to recover from an error before the shard is reopened.
constexpr std::chrono::minutes kStoreRecoveryTimeout{1};
// Saving the postings flushes the store, so it happens at most this often.
constexpr std::chrono::milliseconds kSavePeriod{10'000};
constexpr int kReadAttemptsMax = 5;
// Inserting this many vectors into a graph takes up to tens of milliseconds.
constexpr size_t kVectorsPerStep = 64;
constexpr std::chrono::milliseconds kOptimizerPauseMin{5};
constexpr std::chrono::milliseconds kOptimizerPauseMax{500};

// Whether the disk has the space to open the shard again and replay its log. Until it has, the open
// store at least serves reads. The test write detects quotas, which the free space does not show.
bool HasSpaceToReopen(const ShardState& state, const ShardOptions& options) {
  const uint64_t replay_bytes =
      state.database().is_read_only() ? 0 : 8 * options.write_buffer_bytes;
  if (state.database().FreeBytes().value_or(0) <= replay_bytes) return false;
  const std::string path = state.path() + "/PROBE";
  const Status written = WriteFileAtomically(path, std::string(1 << 20, 'x'));
  return storage::RemoveTree(path).ok() && written.ok();
}

// Returns how many unindexed vectors a search can scan within `unindexed_scan_max`. Assumes that it
// takes 4 ns to scan 128 bytes. An unquantized vector counts as four bytes per dimension. A
// quantized vector counts as one byte per dimension, because codes with fewer than 8 bits are
// unpacked to bytes for the scan.
uint64_t UnindexedCountMax(const VectorConfig& config, const ShardOptions& options) {
  constexpr double kNanosecondsPerByte = 4.0 / 128;
  const double bytes_per_value = config.quantization != Quantization::kNone ? 1 : sizeof(float);
  const double scan_ns =
      std::max(1.0, kNanosecondsPerByte * bytes_per_value * static_cast<double>(config.dimension));
  const auto scan_time_max =
      std::chrono::duration_cast<std::chrono::nanoseconds>(options.unindexed_scan_max);
  return std::max<uint64_t>(
      1, static_cast<uint64_t>(static_cast<double>(scan_time_max.count()) / scan_ns));
}

using Job = Scheduler::Job;
using Priority = Scheduler::Priority;
using User = ShardLoader::User;

// Returns a part of the shard's StoreState, without loading the shard.
template <typename Part>
Part StoredPart(const ShardLoader& loader, Part StoreState::* part) {
  const ShardLoader::Current now = loader.current();
  if (now.state == nullptr) return now.summary->state.*part;
  return now.state->view()->state.*part;
}

bool IsFillDurable(const ShardState& state) {
  return state.filled_at() == LogIndex() || state.DurableIndex() >= state.filled_at();
}

bool DiffersByMoreThan(uint64_t count, uint64_t before, uint64_t divisor) {
  return std::max(count, before) - std::min(count, before) > before / divisor;
}

bool NeedsMaintenance(const ReadView& view) {
  return std::any_of(view.indexes.begin(), view.indexes.end(),
                     [](const ReadView::Entry& entry) { return entry.index->NeedsMaintenance(); });
}

}  // namespace

Shard::Shard(ShardOptions options, ShardEnvironment environment, StateDirectory directory)
    : options_(std::move(options)),
      environment_(std::move(environment)),
      loader_(std::make_unique<ShardLoader>(&options_, &environment_)),
      applier_(std::make_unique<Applier>(options_, &writes_)),
      directory_(std::move(directory)),
      indexer_(environment_.scheduler.get(), Priority::kHigh, [this] { return IndexerStep(); }),
      optimizer_(
          environment_.scheduler.get(), Priority::kLow, [this] { return OptimizerStep(); },
          Job::Threads::kAll),
      saver_(environment_.scheduler.get(), Priority::kDisk, [this] { return Save(); }),
      flusher_(environment_.scheduler.get(), Priority::kDisk, [this] { return Flush(); }) {}

StatusOr<std::shared_ptr<Shard>> Shard::Open(const ShardOptions& options,
                                             const ShardEnvironment& environment) {
  VECTRON_CHECK(environment.runtime != nullptr && environment.resources != nullptr &&
                environment.scheduler != nullptr && environment.pages != nullptr);
  VECTRON_ASSIGN_OR_RETURN(StateDirectory directory,
                           StateDirectory::Open(options.dir, options.must_exist));
  const bool is_new = directory.is_new();
  VECTRON_ASSIGN_OR_RETURN(const std::string path,
                           is_new ? directory.PrepareNext() : directory.current());
  std::shared_ptr<Shard> shard(new Shard(options, environment, std::move(directory)));
  const bool has_seed = is_new && !options.seed_dir.empty();
  if (has_seed) VECTRON_RETURN_IF_ERROR(CloneSnapshot(options.seed_dir, path));
  VECTRON_RETURN_IF_ERROR(shard->loader_->Open(
      path, is_new && !has_seed ? ShardState::Mode::kCreate : ShardState::Mode::kOpen));
  if (is_new) VECTRON_RETURN_IF_ERROR(shard->directory_.SwitchToNext());
  VECTRON_RETURN_IF_ERROR(shard->directory_.RemoveStaleStates());
  if (const ShardLoader::Current now = shard->loader_->current(); !now.has_indexes()) {
    MutexLock lock(shard->mutex_);
    shard->hash_quantiles_ = now.summary->hash_quantiles;
    if (!shard->hash_quantiles_.empty())
      shard->point_count_of_quantiles_ = now.summary->state.hash.point_count;
  }
  shard->StartIndexing();
  return shard;
}

void Shard::StartIndexing() const {
  const ShardLoader::Current now = loader_->current();
  if (now.has_indexes() ? HasWorkForIndexer(*now.state) : now.needs_load()) indexer_.Wake();
  if (now.has_indexes()) StartOptimizing();
}

void Shard::AwaitIndexes() const {
  loader_->MarkAwaited();
  indexer_.Wake();
}

Status Shard::DeferUntilLoaded() const {
  CoverageMark("read_deferred_for_load");
  AwaitIndexes();
  const Status last_attempt = loader_->index_load_status();
  if (ReasonOf(last_attempt) != Reason::kMemoryFull)
    return RecoveringError("this replica is being loaded into memory");
  return RecoveringError("there is not enough memory to load this replica: " +
                         std::string(last_attempt.message()));
}

// A fault is recorded in CorruptionStatus. After any other error, the next Tick tries again.
Duration Shard::IndexerStep() const {
  const ShardLoader::Current now = loader_->current();
  if (now.has_indexes()) {
    const bool had_work = HasWorkForIndexer(*now.state);
    const bool has_more = DoIndexerWork(*now.state);
    if (had_work) StartOptimizing();  // An index may have become current.
    return has_more ? Job::kAtOnce : Job::kIdle;
  }
  if (!now.needs_load()) return Job::kIdle;
  const StatusOr<ShardLoader::Current> opened = loader_->OpenStore(User::kBackground);
  const StatusOr<bool> is_loaded =
      opened.ok() ? loader_->LoadIndexesStep(*opened) : opened.status();
  if (is_loaded.value_or(false)) StartOptimizing();
  return is_loaded.ok() ? Job::kAtOnce : Job::kIdle;
}

void Shard::StartOptimizing() const {
  optimizer_pause_ = kOptimizerPauseMin;
  optimizer_.Wake();
}

// Some work becomes possible without any event, for example when the last search ends that could
// see a deleted vector. So the job looks again, after pauses that double.
Duration Shard::OptimizerStep() {
  if (batch_wait_policy_.ShouldWait(StoredPart(*loader_, &StoreState::hash).point_count,
                                    backlog().vector_count, environment_.runtime->Now())) {
    return kOptimizerPauseMin;
  }
  if (DoIndexWork(kVectorsPerStep)) {
    optimizer_pause_ = kOptimizerPauseMin;
    return Job::kAtOnce;
  }
  const Duration pause = optimizer_pause_;
  if (pause > kOptimizerPauseMax) return Job::kIdle;
  optimizer_pause_ = std::max<Duration>(2 * pause, kOptimizerPauseMin);
  return std::max<Duration>(pause, kOptimizerPauseMin);
}

Shard::~Shard() {
  if (const std::shared_ptr<ShardState> current = loaded_state())
    current->database().DisableManualCompactions();
  StopBackgroundWork();
}

void Shard::StopBackgroundWork() {
  const std::shared_ptr<ShardState> current = loaded_state();
  if (current != nullptr) current->indexes.context().is_closing = true;
  for (Job* job : {&indexer_, &optimizer_, &saver_, &flusher_}) job->Stop();
  if (current != nullptr) current->indexes.context().is_closing = false;
}

Status Shard::Close() {
  StopBackgroundWork();
  VECTRON_RETURN_IF_ERROR(CorruptionStatus());
  if (const std::shared_ptr<ShardState> current = loaded_state()) {
    current->pinned_views.DropUpTo(AppliedIndex());
    VECTRON_RETURN_IF_ERROR(current->database().Flush());
    VECTRON_RETURN_IF_ERROR(SaveIndexes(*current, SaveRule::kAtShutdown));
  }
  // A large shard that is in use gets no summary. So the next start loads it before the node is
  // ready, and a rolling restart does not leave all of its replicas unloaded.
  const ShardUsage use = usage();
  const bool stays_loaded = use.residency == Residency::kLoaded && use.is_used &&
                            Stats().index_bytes >= options_.large_index_bytes;
  if (!options_.opens_on_demand || stays_loaded) return OkStatus();
  return loader_->Unload(HashQuantiles()).status();
}

std::shared_ptr<ShardState> Shard::loaded_state() const { return loader_->current().state; }

StatusOr<std::shared_ptr<ShardState>> Shard::Load(Residency residency) const {
  VECTRON_ASSIGN_OR_RETURN(const ShardLoader::Current now, loader_->OpenStore(User::kBackground));
  if (residency != Residency::kLoaded || now.has_indexes()) return now.state;
  for (bool is_loaded = false; !is_loaded;) {
    VECTRON_ASSIGN_OR_RETURN(is_loaded, loader_->LoadIndexesStep(now));
  }
  StartIndexing();
  return now.state;
}

ShardUsage Shard::usage() const {
  ShardUsage usage = loader_->usage();
  const ShardLoader::Current now = loader_->current();
  usage.is_warm = now.has_indexes() ? HasAllDeclaredIndexes(*now.state) : !now.has_changes;
  usage.has_vectors_in_memory = now.has_indexes();
  if (!now.has_indexes()) return usage;
  const ReadViewPtr view = now.state->view();
  for (const ReadView::Entry* entry : view->fields)
    usage.has_vectors_in_memory &= entry == nullptr || !entry->reader->ReadsVectorsFromDisk();
  return usage;
}

Status Shard::CheckIndexesFit() const {
  const ShardLoader::Current now = loader_->current();
  if (now.has_indexes()) return OkStatus();
  const Status last_attempt = loader_->index_load_status();
  if (ReasonOf(last_attempt) == Reason::kMemoryFull) return last_attempt;
  // A shard that is too large to be loaded must not look ready until a search finds that out.
  const MemoryGovernor* const memory = environment_.memory;
  const uint64_t bytes = now.summary->stats.index_bytes - now.summary->stats.shrinkable_index_bytes;
  if (memory == nullptr || bytes <= memory->soft_limit_bytes() || memory->Fits(bytes))
    return OkStatus();
  return MakeError(Reason::kMemoryFull,
                   fmt::format("its indexes need {} MiB of memory", bytes >> 20));
}

Status Shard::CheckWritable(const WriteOp& op) {
  const std::shared_ptr<ShardState> current = loaded_state();
  VECTRON_RETURN_IF_ERROR(current == nullptr
                              ? CorruptionStatus()
                              : current->RecordIfCorrupt(current->database().BackgroundError()));
  if (CountPointsWithVectors(op) == 0) return OkStatus();
  loader_->MarkUsed();
  const MemoryGovernor* const memory = environment_.memory;
  if (memory == nullptr) return OkStatus();
  if (const ShardLoader::Current now = loader_->current(); now.has_indexes())
    return CheckIndexesMayGrow(*now.state);
  const uint64_t bytes = Stats().index_bytes;
  if (bytes < options_.large_index_bytes || memory->Fits(bytes, MemoryNeed::kPreferred))
    return OkStatus();
  return DeferUntilLoaded();
}

StatusOr<bool> Shard::Unload() {
  // The next scrub would start over. An open store alone takes little memory.
  if (is_scrubbing_ && usage().residency == Residency::kStoreOpen) return false;
  return loader_->Unload(HashQuantiles());
}

IndexSizes Shard::index_sizes() const {
  const ShardLoader::Current now = loader_->current();
  if (!now.has_indexes()) return {};
  IndexSizes sizes = IndexSizesOf(*now.state);
  sizes.memory_bytes = IndexBytesOf(*now.state);
  return sizes;
}

Status Shard::SetIndexSize(IndexSize size) {
  const ShardLoader::Current now = loader_->current();
  if (!now.has_indexes()) return OkStatus();
  const IndexSet::Members before = now.state->indexes.members();
  const Status status = shard::SetIndexSize(*now.state, size);
  // An indexer that lacks memory calls the reclaimer, which calls this. If that woke the indexer
  // each time, the two would never rest.
  if (now.state->indexes.members() != before) indexer_.Wake();
  if (size == IndexSize::kNarrowestCodes) StartOptimizing();
  return status;
}

LogIndex Shard::AppliedIndex() const { return StoredPart(*loader_, &StoreState::hash).index; }

LogIndex Shard::DurableIndex() const {
  const ShardLoader::Current now = loader_->current();
  if (now.state == nullptr) return now.summary->durable;
  // A flush can end between the write of a batch and its view.
  const ReadViewPtr view = now.state->view();
  return std::min(now.state->DurableIndex(), view->applied());
}

StatusOr<std::vector<consensus::ApplyResult>> Shard::Apply(
    std::span<const consensus::CommittedEntry> entries) {
  // Apply shares code with reads, but its outcome must not depend on the budget of any request.
  const BudgetScope unlimited(nullptr);
  if (loader_->SkipEmptyEntries(entries))
    return std::vector<consensus::ApplyResult>(entries.size(), std::string());
  VECTRON_ASSIGN_OR_RETURN(const ShardLoader::Current now, loader_->OpenStore(User::kBackground));
  ShardState& current = *now.state;
  ReclaimMemory();
  const LogIndex filled_at = current.filled_at();
  const LogIndex last_write = current.view()->state.last_write;
  auto results = applier_->Apply(current, entries);
  const ReadViewPtr view = current.view();
  if (view->state.last_write != last_write) {
    loader_->MarkUsed();
    StartOptimizing();
  }
  if (current.filled_at() != filled_at) flusher_.Wake();
  if (NeedsMaintenance(*view)) indexer_.Wake();
  if (!now.has_indexes()) {
    loader_->FindUnindexedChanges();
    StartIndexing();
  }
  return results;
}

// Deletes and overwrites are applied much faster than old vectors are removed from the graph. This
// is the only throttle on a replica that catches up with its log.
void Shard::ReclaimMemory() {
  const auto is_short = [this] {
    const ReadViewPtr view = loaded_state()->view();
    bool has_deleted = false;
    for (const ReadView::Entry& entry : view->indexes)
      has_deleted |= entry.index->Stats().has_many_deleted;
    return has_deleted && environment_.memory->Pressure() == MemoryPressure::kCritical;
  };
  if (environment_.memory == nullptr || !is_short()) return;
  const Deadline deadline = environment_.runtime->Now() + kReclaimTimeout;
  while (is_short() && environment_.runtime->Now() < deadline) {
    if (!DoIndexWork(kRecordsPerRead)) environment_.runtime->SleepFor(kPollPeriod);
  }
}

Duration Shard::Flush() const {
  if (loaded_state() == nullptr && DurableIndex() == AppliedIndex()) return Job::kIdle;
  const std::shared_ptr<ShardState> current = Load(Residency::kStoreOpen).value_or(nullptr);
  if (current == nullptr) return Job::kIdle;
  // RocksDB resumes by itself only after errors that it recognizes as out-of-space errors. Other
  // errors need an explicit call to Resume, which logs the outcome.
  if (!current->database().BackgroundError().ok()) {
    current->database().Resume().IgnoreError();
  } else if (const Status status = current->database().Flush(); !status.ok()) {
    VECTRON_LOG_WARN("shard {}: flush failed: {}", options_.shard.value(), status.ToString());
  }
  return Job::kIdle;
}

Duration Shard::Save() {
  const std::shared_ptr<ShardState> current = loaded_state();
  if (current == nullptr) return Job::kIdle;
  if (AreHashQuantilesDue(*current->view())) UpdateHashQuantiles(*current);
  if (!is_save_due_.exchange(false)) return Job::kIdle;
  const Status status = SaveIndexes(*current, SaveRule::kIfDue);
  if (!status.ok() && ReasonOf(status) != Reason::kCancelled)
    VECTRON_LOG_WARN("shard {}: checkpoint failed: {}", options_.shard.value(), status.ToString());
  return Job::kIdle;
}

StatusOr<LogIndex> Shard::SaveSnapshot(const std::string& dir) {
  VECTRON_ASSIGN_OR_RETURN(const auto current, Load(Residency::kStoreOpen));
  const StatusOr<StateHash> saved = WriteSnapshot(*current, dir);
  const Status status = saved.ok() ? VerifySnapshot(dir, environment_.resources) : saved.status();
  if (status.ok()) return saved->index;
  // Without this, a damaged leader would try to send the same files forever.
  if (ReasonOf(status) == Reason::kInternal)
    current->MarkCorrupt(MakeError(Reason::kUnavailable, std::string(status.message())));
  return current->RecordIfCorrupt(status);
}

Status Shard::RestoreSnapshot(const std::string& dir) {
  return InstallSnapshot(dir, /*is_verified=*/false, {});
}

Status Shard::Import(const std::string& dir, const ImportHooks& hooks) {
  return InstallSnapshot(dir, /*is_verified=*/true, hooks);
}

Status Shard::InstallSnapshot(const std::string& dir, bool is_verified, const ImportHooks& hooks) {
  const std::string context = fmt::format("shard {}: snapshot {}", options_.shard.value(), dir);
  VECTRON_ASSIGN_OR_RETURN(const auto old, Load(Residency::kStoreOpen));
  loader_->MarkUsed();  // The other shards of the collection must not be unloaded to make room.
  const absl::Cleanup resume = [&old] { old->is_suspended = false; };
  VECTRON_ASSIGN_OR_RETURN(const uint64_t bytes, MemoryBytesOfSnapshot(dir));
  // This only tests whether there is room. The new indexes make their own reservations.
  if (!MemoryReservation(environment_.memory).ReclaimAndResize(bytes, MemoryNeed::kPreferred).ok())
    UnloadDenseIndexes(*old);

  VECTRON_ASSIGN_OR_RETURN(const std::string path, directory_.PrepareNext());
  const auto install = [&]() -> Status {
    VECTRON_RETURN_IF_ERROR(CloneSnapshot(dir, path));
    const auto mode = is_verified ? ShardState::Mode::kOpen : ShardState::Mode::kFromSnapshot;
    VECTRON_ASSIGN_OR_RETURN(auto next, loader_->OpenSnapshot(path, mode, hooks.on_progress));
    VECTRON_RETURN_IF_ERROR(hooks.before_switch());
    VECTRON_RETURN_IF_ERROR(directory_.SwitchToNext());
    loader_->Install(std::move(next));
    StartIndexing();
    return OkStatus();
  };
  const Status status = install();
  if (!status.ok()) storage::RemoveTree(path).IgnoreError();
  return Annotate(status, context);
}

void Shard::UnloadDenseIndexes(ShardState& state) const {
  std::vector<std::weak_ptr<Index>> unloaded;
  state.is_suspended = true;
  {
    MutexLock lock(state.apply_mutex);
    const IndexSet::Members members = state.indexes.members();
    for (const IndexSet::Member& member : *members) {
      if (!member.index->definition().has_field()) continue;
      unloaded.push_back(member.index);
      state.indexes.Replace(member.index, OkStatus());
    }
    state.PublishIndexes();
  }
  state.pinned_views.DropUpTo(state.view()->applied());
  const Deadline deadline = environment_.runtime->Now() + kUnloadTimeout;
  for (const std::weak_ptr<Index>& index : unloaded) {
    while (!index.expired() && environment_.runtime->Now() < deadline)
      environment_.runtime->SleepFor(kPollPeriod);
  }
  ReleaseFreeHeap();
}

Status Shard::Read(absl::FunctionRef<Status(ShardReader&)> read, std::optional<LogIndex> view_index,
                   ViewLease lease, ReadPurpose purpose) const {
  const User user = purpose == ReadPurpose::kUse ? User::kClient : User::kMonitoring;
  auto waiting = ReadContext::Waiting::kIfCheaper;
  for (int attempt = 1;; ++attempt) {
    VECTRON_ASSIGN_OR_RETURN(const ShardLoader::Current now, loader_->OpenStore(user));
    const std::shared_ptr<ShardState>& current = now.state;
    const bool must_load = !now.has_indexes() && purpose == ReadPurpose::kUse;
    // A long load must not hold up a search thread, nor a read that another replica can serve.
    bool is_deferred = must_load && now.summary->stats.index_bytes >= options_.large_index_bytes;
    if (must_load && !is_deferred) {
      // If the load fails, the read finds out whether it needs the indexes.
      const Status loaded = Load(Residency::kLoaded).status();
      if (!loaded.ok()) AwaitIndexes();
      is_deferred = ReasonOf(loaded) == Reason::kMemoryFull;
    }
    ReadViewPtr view = current->view();
    const bool is_old = view_index.has_value() && *view_index != view->applied();
    if (is_old) view = current->pinned_views.Find(*view_index);
    if (view == nullptr) return ViewLostError("the state in which the read began is gone");
    // A query that has restarted scans payloads, instead of restarting for each further index.
    if (is_old && lease == ViewLease::kLong) waiting = ReadContext::Waiting::kIfRequired;
    std::vector<std::string> awaited;
    {
      ReadContext context(current.get(), std::move(view), waiting);
      VECTRON_RETURN_IF_ERROR(current->CheckServeable(context.view()));
      ShardReader reader(&context);
      const Status status = read(reader);
      const bool was_damaged = !status.ok() && ReplaceDamagedIndexes(*current, context.view());
      if (was_damaged || context.has_missed_index()) must_load ? AwaitIndexes() : indexer_.Wake();
      if (status.ok() && lease != ViewLease::kNone)
        current->pinned_views.Pin(context.shared_view(), lease, environment_.runtime->Now());
      if (status.ok()) return status;
      if (!was_damaged && context.awaited().empty()) return current->RecordIfCorrupt(status);
      if (is_deferred) return DeferUntilLoaded();
      if (attempt == kReadAttemptsMax)
        return MakeError(Reason::kUnavailable, std::string(status.message()));
      awaited = context.awaited();
    }
    const Status caught_up = CatchUp(*current, awaited);
    VECTRON_RETURN_IF_ERROR(CheckBudget());
    if (is_old && caught_up.ok()) return ViewLostError("an index was built during the read");
    if (!caught_up.ok() || attempt + 2 >= kReadAttemptsMax)
      waiting = ReadContext::Waiting::kIfRequired;
  }
}

std::optional<uint64_t> Shard::SummarizedFieldCount(const std::string& field) const {
  const ShardLoader::Current now = loader_->current();
  if (now.has_indexes()) return std::nullopt;
  const auto found = now.summary->field_counts.find(field);
  if (found == now.summary->field_counts.end()) return std::nullopt;
  if (now.state != nullptr && !now.summary->HasSamePointsAs(now.state->view()->state))
    return std::nullopt;
  return found->second;
}

AppliedState Shard::applied() const {
  const ShardLoader::Current now = loader_->current();
  const ShardState* const state = now.state.get();
  const ReadViewPtr view = state != nullptr ? state->view() : nullptr;
  const StoreState& stored = view != nullptr ? view->state : now.summary->state;
  return {.descriptor = view != nullptr ? view->store->descriptor() : now.summary->descriptor,
          .is_descriptor_in_log = state != nullptr && state->is_descriptor_in_log,
          .fence = stored.fence,
          .resharding = stored.resharding,
          .is_fill_durable = state == nullptr || IsFillDurable(*state),
          .garbage = stored.garbage,
          .hash = stored.hash,
          .marker_hash = state != nullptr ? state->marker_hash() : now.summary->marker_hash()};
}

Status Shard::CorruptionStatus() const { return loader_->CorruptionStatus(); }

storage::DatabaseStats Shard::StoreStats() const {
  const ShardLoader::Current now = loader_->current();
  return now.state == nullptr ? now.summary->store : now.state->database().Stats();
}

ShardStats Shard::Stats() const {
  const ShardLoader::Current now = loader_->current();
  ShardStats stats;
  if (now.has_indexes() || (now.needs_load() && now.state != nullptr)) {
    stats = StatsOf(*now.state);
  } else {
    stats = now.summary->stats;
    const StateHash hash = StoredPart(*loader_, &StoreState::hash);
    stats.applied = hash.index;
    stats.point_count = hash.point_count;
    stats.vector_bytes = StoredPart(*loader_, &StoreState::totals).vector_bytes;
    // An index has been declared, and is about to be built.
    if (now.has_changes) stats.unindexed_payload_count = stats.point_count;
  }
  stats.lacks_index_memory = !CheckIndexesFit().ok();
  if (stats.lacks_index_memory)
    stats.unindexed_vector_count += std::exchange(stats.indexed_vector_count, 0);
  const ShardDescriptorPtr descriptor =
      now.state != nullptr ? now.state->view()->store->descriptor() : now.summary->descriptor;
  for (size_t i = 0; descriptor != nullptr && i < descriptor->vectors.size(); ++i) {
    const VectorConfig& field = descriptor->vectors[i];
    if (UsesIvf(field)) stats.ivf_fields.push_back(field.name);
    if (!field.is_derived() && FindCounterpart(descriptor->vectors, field.name) == nullptr)
      continue;
    stats.derived_counts.push_back(
        {field.name, StoredPart(*loader_, &StoreState::totals).vector_counts[i]});
    stats.points_hash = StoredPart(*loader_, &StoreState::hash).low;
  }
  stats.searches_per_second = searches_.per_second();
  stats.writes_per_second = writes_.per_second();
  return stats;
}

std::vector<uint64_t> Shard::HashQuantiles() const {
  const uint64_t count = StoredPart(*loader_, &StoreState::hash).point_count;
  MutexLock lock(mutex_);
  // Together with the size after a bulk write, older quantiles would make small tenants look large.
  if (DiffersByMoreThan(count, point_count_of_quantiles_, /*divisor=*/4)) return {};
  return hash_quantiles_;
}

bool Shard::AreHashQuantilesDue(const ReadView& view) const {
  if (!loader_->is_multitenant()) return false;
  MutexLock lock(mutex_);
  return DiffersByMoreThan(view.state.hash.point_count, point_count_of_quantiles_, /*divisor=*/16);
}

void Shard::UpdateHashQuantiles(ShardState& state) {
  const ReadViewPtr view = state.view();
  if (!state.CheckServeable(*view).ok()) return;
  auto quantiles = TenantTable(view->store.get(), view->snapshot.get())
                       .HashQuantiles(view->store->descriptor()->range);
  if (!quantiles.ok()) return state.RecordIfCorrupt(quantiles.status()).IgnoreError();
  MutexLock lock(mutex_);
  point_count_of_quantiles_ = view->state.hash.point_count;
  hash_quantiles_ = *std::move(quantiles);
}

void Shard::Declare(const DeclaredIndexes& declared) {
  if (!loader_->Declare(declared)) return;
  loader_->FindUnindexedChanges();
  StartIndexing();
}

IndexingBacklog Shard::backlog() const {
  IndexingBacklog backlog;
  const std::shared_ptr<ShardState> current = loaded_state();
  if (current == nullptr) return backlog;
  const ReadViewPtr view = current->view();
  for (const ReadView::Entry* entry : view->fields) {
    if (entry == nullptr || !entry->index->definition().has_field()) continue;
    const uint64_t count = entry->index->Stats().unindexed_count;
    const uint64_t count_max = UnindexedCountMax(entry->index->settings(), options_);
    backlog = {std::max(backlog.vector_count, count),
               std::max(backlog.scan_fraction,
                        static_cast<double>(count) / static_cast<double>(count_max))};
  }
  return backlog;
}

bool Shard::DoIndexWork(size_t count_max) {
  const std::shared_ptr<ShardState> current = loaded_state();
  if (current == nullptr) return false;
  // No view is held meanwhile, because it would keep deleted data.
  const IndexSet::Members members = current->indexes.members();
  bool made_progress = false;
  for (const IndexSet::Member& member : *members) {
    if (member.index->is_current) made_progress |= member.index->Optimize(count_max);
  }
  return made_progress;
}

void Shard::Tick() {
  const ShardLoader::Current loaded = loader_->current();
  const std::shared_ptr<ShardState>& current = loaded.state;
  const TimePoint now = environment_.runtime->Now();
  searches_.Update(now);
  writes_.Update(now);
  if (loaded.needs_load()) indexer_.Wake();
  if (current == nullptr) {
    store_checked_at_ = now;
    return;
  }
  current->pinned_views.DropExpired(now);
  // An old view holds postings and numbers that the current one has replaced.
  const LogIndex applied = current->view()->applied();
  if (environment_.memory != nullptr && current->pinned_views.IsInUse(applied) &&
      environment_.memory->Pressure() == MemoryPressure::kCritical) {
    current->pinned_views.DropUpTo(LogIndex(applied.value() - 1));
  }
  // A cache may have been given room, or searches may have asked for deleted vectors to be removed.
  if (loaded.has_indexes()) optimizer_.Wake();
  if (!current->CorruptionStatus().ok() || !CheckOnStore(*current, now)) return;
  if (!IsFillDurable(*current)) flusher_.Wake();
  if (!loaded.has_indexes()) return;

  const ReadViewPtr view = current->view();
  current->indexes.DropUnusedIndexes();
  // Any write may have left a segment with many dead numbers.
  const bool has_writes =
      std::exchange(merged_as_of_, view->state.last_write) != view->state.last_write;
  if (has_writes || NeedsMaintenance(*view) || HasWorkForIndexer(*current)) indexer_.Wake();

  bool is_due = false;
  for (const ReadView::Entry& entry : view->indexes)
    is_due |= entry.index->definition().has_field() && entry.index->IsSaveDue(SaveRule::kIfDue);
  if (now >= next_save_at_) {
    next_save_at_ = now + std::min(kSavePeriod, options_.checkpoint_interval);
    is_due |= current->indexes.IsSaveDue();
  }
  if (is_due) is_save_due_ = true;
  if (is_due || AreHashQuantilesDue(*view)) saver_.Wake();
}

bool Shard::CheckOnStore(ShardState& state, TimePoint now) {
  const Status error = state.database().BackgroundError();
  if (error.ok()) {
    store_checked_at_ = now;
    return true;
  }
  if (ReasonOf(error) == Reason::kCorruption || storage::IsDiskFault(error)) {
    state.RecordIfCorrupt(error).IgnoreError();  // detected by a flush or a compaction
    return false;
  }
  if (now >= store_checked_at_ + kStoreRecoveryTimeout || state.database().is_read_only()) {
    store_checked_at_ = now;
    if (HasSpaceToReopen(state, options_)) {
      state.MarkCorrupt(MakeError(
          Reason::kUnavailable, fmt::format("shard {} does not recover from this error: {}",
                                            options_.shard.value(), std::string(error.message()))));
      return false;
    }
  }
  flusher_.Wake();
  // Indexes catch up in memory, so reads work on a full disk.
  if (HasWorkForIndexer(state)) indexer_.Wake();
  return false;
}

void Shard::MarkCorrupt(const Status& corruption) {
  // A store that fails to open is reported anyway.
  if (const auto current = Load(Residency::kStoreOpen); current.ok())
    (*current)->MarkCorrupt(corruption);
}

StatusOr<ScrubProgress> Shard::Scrub(uint64_t bytes_max) {
  VECTRON_ASSIGN_OR_RETURN(const auto current, Load(Residency::kStoreOpen));
  VECTRON_RETURN_IF_ERROR(current->CorruptionStatus());
  MutexLock lock(current->scrub_mutex);
  is_scrubbing_ = true;
  VECTRON_ASSIGN_OR_RETURN(const auto progress, current->scrub.Step(*current, bytes_max));
  is_scrubbing_ = !progress.is_pass_complete;
  return progress;
}

}  // namespace vectron::shard
