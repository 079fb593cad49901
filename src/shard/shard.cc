#include "shard/shard.h"

#include <absl/cleanup/cleanup.h>
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/atomic_file.h"
#include "base/budget.h"
#include "base/check.h"
#include "base/logging.h"
#include "base/retry_window.h"
#include "model/resharding.h"
#include "shard/apply/applier.h"
#include "shard/apply/change_feed.h"
#include "shard/index/dense_index.h"
#include "shard/index/index_stats.h"
#include "shard/index/indexer.h"
#include "shard/index/postings_index.h"
#include "shard/read/shard_reader.h"
#include "shard/recovery/snapshot.h"
#include "shard/shard_state.h"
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

// Whether the disk has the space to open the shard again and replay its log. Until it has, the open
// store at least serves reads. The test write detects quotas, which the free space does not show.
bool HasSpaceToReopen(const ShardState& state, const ShardOptions& options) {
  if (state.database().FreeBytes().value_or(0) / 8 < options.write_buffer_bytes) return false;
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

// Opens a state, and brings the serving dense indexes up to date.
StatusOr<std::shared_ptr<ShardState>> OpenState(const std::string& path, ShardState::Mode mode,
                                                const ShardOptions& options,
                                                const ShardEnvironment& environment) {
  const TimePoint begin = environment.runtime->Now();
  VECTRON_ASSIGN_OR_RETURN(auto state, ShardState::Open(path, mode, options, environment));
  const TimePoint opened = environment.runtime->Now();
  const ReadViewPtr view = state->view();
  std::vector<std::string> keys;
  for (size_t field_number = 0; field_number < view->schema().size(); ++field_number) {
    if (!view->schema().vector(field_number).is_sparse())
      keys.push_back(FieldIndex(view->schema(), field_number).SerializeAsString());
  }
  const Status loaded = CatchUp(*state, keys);
  // RocksDB's error for a corrupt vector does not name the file, but the verification's does.
  if (ReasonOf(loaded) == Reason::kCorruption)
    VECTRON_RETURN_IF_ERROR(storage::VerifyFiles(state->database()));
  VECTRON_RETURN_IF_ERROR(loaded);
  if (mode == ShardState::Mode::kCreate) return state;
  const auto ms = [](Duration duration) { return duration / std::chrono::milliseconds(1); };
  const TimePoint end = environment.runtime->Now();
  VECTRON_LOG_INFO("shard {} with {} points is ready after {} ms: store {} ms, index {} ms",
                   options.shard.value(), view->state.hash.point_count, ms(end - begin),
                   ms(opened - begin), ms(end - opened));
  return state;
}

template <typename Call>
auto ReadOnce(const Shard& shard, const Call& call) {
  decltype(call(std::declval<ShardReader&>())) result;
  const Status status = shard.Read([&](ShardReader& reader) {
    result = call(reader);
    return result.status();
  });
  if (!status.ok()) result = status;
  return result;
}

bool WantsMerge(const ReadView& view) {
  return std::any_of(view.indexes.begin(), view.indexes.end(), [](const ReadView::Entry& entry) {
    return entry.postings != nullptr &&
           static_cast<const PostingsIndex&>(*entry.index).WantsMerge();
  });
}

}  // namespace

Shard::Shard(ShardOptions options, ShardEnvironment environment, StateDirectory directory)
    : options_(std::move(options)),
      environment_(std::move(environment)),
      applier_(std::make_unique<Applier>(options_, &writes_)),
      directory_(std::move(directory)),
      flushes_(environment_.background,
               [this] {
                 Flush();
                 return false;
               }),
      saves_(environment_.background,
             [this] {
               SaveDueIndexes();
               return false;
             }),
      quantiles_(environment_.background,
                 [this] {
                   UpdateHashQuantiles();
                   return false;
                 }),
      indexer_(
          environment_.foreground != nullptr ? environment_.foreground : environment_.background,
          [this] { return DoIndexerWork(*state()); }) {}

StatusOr<std::shared_ptr<Shard>> Shard::Open(const ShardOptions& options,
                                             const ShardEnvironment& environment) {
  VECTRON_CHECK(environment.runtime != nullptr && environment.resources != nullptr &&
                environment.background != nullptr && environment.pages != nullptr);
  VECTRON_ASSIGN_OR_RETURN(StateDirectory directory,
                           StateDirectory::Open(options.dir, options.must_exist));
  const bool is_new = directory.is_new();
  VECTRON_ASSIGN_OR_RETURN(const std::string path,
                           is_new ? directory.PrepareNext() : directory.current());
  VECTRON_ASSIGN_OR_RETURN(
      auto state, OpenState(path, is_new ? ShardState::Mode::kCreate : ShardState::Mode::kOpen,
                            options, environment));
  if (is_new) VECTRON_RETURN_IF_ERROR(directory.SwitchToNext());
  VECTRON_RETURN_IF_ERROR(directory.RemoveStaleStates());
  std::shared_ptr<Shard> shard(new Shard(options, environment, std::move(directory)));
  shard->Install(std::move(state));
  return shard;
}

void Shard::Install(std::shared_ptr<ShardState> state) {
  {
    MutexLock lock(mutex_);
    if (declared_.has_value()) state->indexes.Declare(*declared_);
    state_.swap(state);
  }
  if (state != nullptr) state->MarkReplaced();
  if (HasWorkForIndexer(*this->state())) indexer_.Start();
}

Shard::~Shard() {
  state()->database().DisableManualCompactions();
  StopBackgroundWork();
}

void Shard::StopBackgroundWork() {
  IndexContext& indexes = state()->indexes.context();
  indexes.is_closing = true;
  for (BackgroundRunner* runner : {&indexer_, &saves_, &quantiles_, &flushes_}) runner->Stop();
  indexes.is_closing = false;
}

Status Shard::Close() {
  StopBackgroundWork();
  const std::shared_ptr<ShardState> current = state();
  VECTRON_RETURN_IF_ERROR(current->CorruptionStatus());
  VECTRON_RETURN_IF_ERROR(current->database().Flush());
  return SaveIndexes(*current, SaveRule::kIfWorthwhile);
}

std::shared_ptr<ShardState> Shard::state() const {
  MutexLock lock(mutex_);
  return state_;
}

LogIndex Shard::AppliedIndex() const { return state()->view()->applied(); }

LogIndex Shard::DurableIndex() const {
  // A flush can end between the write of a batch and its view.
  const std::shared_ptr<ShardState> current = state();
  const ReadViewPtr view = current->view();
  return std::min(current->DurableIndex(), view->applied());
}

StatusOr<std::vector<consensus::ApplyResult>> Shard::Apply(
    std::span<const consensus::CommittedEntry> entries) {
  // Apply shares code with reads, but its outcome must not depend on the budget of any request.
  const BudgetScope unlimited(nullptr);
  ReclaimMemory();
  const std::shared_ptr<ShardState> current = state();
  const LogIndex filled_at = current->filled_at();
  auto results = applier_->Apply(*current, entries);
  if (current->filled_at() != filled_at) flushes_.Start();
  if (WantsMerge(*current->view())) indexer_.Start();
  return results;
}

// Deletes and overwrites are applied much faster than old vectors are removed from the graph. This
// is the only throttle on a replica that catches up with its log.
void Shard::ReclaimMemory() {
  const auto is_short = [this] {
    const ReadViewPtr view = state()->view();
    bool has_deleted = false;
    ForEachDenseIndex(*view,
                      [&](DenseIndex& index) { has_deleted |= index.HasManyDeletedVectors(); });
    return has_deleted && environment_.memory->Pressure() == MemoryPressure::kCritical;
  };
  if (environment_.memory == nullptr || !is_short()) return;
  const Deadline deadline = environment_.runtime->Now() + kReclaimTimeout;
  while (is_short() && environment_.runtime->Now() < deadline) {
    if (!DoIndexWork(kRecordsPerRead)) environment_.runtime->SleepFor(kPollPeriod);
  }
}

void Shard::Flush() const {
  const std::shared_ptr<ShardState> current = state();
  // RocksDB resumes by itself only after errors that it recognizes as out-of-space errors. Other
  // errors need an explicit call to Resume, which logs the outcome.
  if (!current->database().BackgroundError().ok())
    return current->database().Resume().IgnoreError();
  const Status status = current->database().Flush();
  if (!status.ok())
    VECTRON_LOG_WARN("shard {}: flush failed: {}", options_.shard.value(), status.ToString());
}

void Shard::SaveDueIndexes() const {
  const Status status = SaveIndexes(*state(), SaveRule::kIfDue);
  if (!status.ok() && ReasonOf(status) != Reason::kCancelled)
    VECTRON_LOG_WARN("shard {}: checkpoint failed: {}", options_.shard.value(), status.ToString());
}

StatusOr<LogIndex> Shard::SaveSnapshot(const std::string& dir) {
  const std::shared_ptr<ShardState> current = state();
  const StatusOr<StateHash> saved = WriteSnapshot(*current, dir, SnapshotUse::kReplica);
  const Status status = saved.ok() ? VerifySnapshot(dir, environment_.resources) : saved.status();
  if (status.ok()) return saved->index;
  // Without this, a damaged leader would try to send the same files forever.
  if (ReasonOf(status) == Reason::kInternal)
    current->MarkCorrupt(MakeError(Reason::kUnavailable, std::string(status.message())));
  return current->RecordIfCorrupt(status);
}

StatusOr<StateHash> Shard::ExportSnapshot(const std::string& dir) {
  return WriteSnapshot(*state(), dir, SnapshotUse::kBackup);
}

Status Shard::RestoreSnapshot(const std::string& dir) {
  const std::string context = fmt::format("shard {}: snapshot {}", options_.shard.value(), dir);
  const std::shared_ptr<ShardState> old = state();
  const absl::Cleanup resume = [&old] { old->is_suspended = false; };
  MemoryLimit* const memory = environment_.memory;
  VECTRON_ASSIGN_OR_RETURN(const uint64_t bytes, memory ? MemoryBytesOfSnapshot(dir) : 0);
  if (bytes > 0 && !memory->Fits(bytes)) UnloadDenseIndexes(*old);
  if (bytes > 0) VECTRON_RETURN_IF_ERROR(Annotate(memory->Reserve(bytes), context));
  const absl::Cleanup unreserve = [&] {
    if (bytes > 0) memory->Unreserve(bytes);
  };

  VECTRON_ASSIGN_OR_RETURN(const std::string path, directory_.PrepareNext());
  const auto install = [&]() -> Status {
    VECTRON_RETURN_IF_ERROR(CloneSnapshot(dir, path));
    VECTRON_ASSIGN_OR_RETURN(
        auto next, OpenState(path, ShardState::Mode::kFromSnapshot, options_, environment_));
    VECTRON_RETURN_IF_ERROR(directory_.SwitchToNext());
    Install(std::move(next));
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
      if (member.index->postings() != nullptr) continue;
      unloaded.push_back(member.index);
      state.indexes.Replace(member.index, OkStatus());
    }
    state.PublishIndexes();
  }
  const Deadline deadline = environment_.runtime->Now() + kUnloadTimeout;
  for (const std::weak_ptr<Index>& index : unloaded) {
    while (!index.expired() && environment_.runtime->Now() < deadline)
      environment_.runtime->SleepFor(kPollPeriod);
  }
  ReleaseFreeHeap();
}

Status Shard::Read(absl::FunctionRef<Status(ShardReader&)> read) const {
  auto waiting = ReadContext::Waiting::kIfCheaper;
  for (int attempt = 1;; ++attempt) {
    const std::shared_ptr<ShardState> current = state();
    std::vector<std::string> awaited;
    {
      ReadContext context(current.get(), current->view(), waiting);
      VECTRON_RETURN_IF_ERROR(current->CheckServeable(context.view()));
      ShardReader reader(&context);
      const Status status = read(reader);
      const bool was_damaged = !status.ok() && ReplaceDamagedIndexes(*current, context.view());
      if (was_damaged || context.has_missed_index()) indexer_.Start();
      if (status.ok()) return status;
      if (!was_damaged && context.awaited().empty()) return current->RecordIfCorrupt(status);
      if (attempt == kReadAttemptsMax)
        return MakeError(Reason::kUnavailable, std::string(status.message()));
      awaited = context.awaited();
    }
    const Status caught_up = CatchUp(*current, awaited);
    VECTRON_RETURN_IF_ERROR(CheckBudget());
    if (!caught_up.ok() || attempt + 2 >= kReadAttemptsMax)
      waiting = ReadContext::Waiting::kIfRequired;
  }
}

StatusOr<std::vector<ScoredRecord>> Shard::Search(const SearchQuery& query, const Select& select,
                                                  const ReadLimits& limits,
                                                  SearchExplanation* explanation) const {
  return ReadOnce(*this, [&](ShardReader& reader) {
    if (explanation != nullptr) *explanation = {};
    return reader.Search(query, select, limits, explanation);
  });
}

StatusOr<std::vector<Record>> Shard::Get(std::span<const PointId> ids, const Select& select,
                                         const ReadLimits& limits) const {
  return ReadOnce(*this, [&](ShardReader& reader) { return reader.Get(ids, select, limits); });
}

StatusOr<ScrollPage> Shard::Scroll(const ScrollQuery& query, const Select& select,
                                   const ReadLimits& limits) const {
  return ReadOnce(*this, [&](ShardReader& reader) { return reader.Scroll(query, select, limits); });
}

StatusOr<uint64_t> Shard::Count(const FilterRef& filter, std::string_view tenant) const {
  return ReadOnce(*this, [&](ShardReader& reader) { return reader.Count(filter, tenant); });
}

StatusOr<AggregationResult> Shard::Aggregate(const AggregationQuery& query,
                                             const ReadLimits& limits) const {
  return ReadOnce(*this, [&](ShardReader& reader) { return reader.Aggregate(query, limits); });
}

StatusOr<ExpiryScan> Shard::ScanForExpired(const model::Expiry& rule, const ExpiryCutoff& cutoff,
                                           const PointId& from) const {
  return ReadOnce(*this, [&](ShardReader& reader) {
    return shard::ScanForExpired(*reader.view().store, *reader.view().snapshot, rule, cutoff, from);
  });
}

Status Shard::ReadFeedBatch(const HashRange& range, internal::FeedBatch* batch) const {
  const internal::FeedBatch request = *batch;
  return Read([&](ShardReader& reader) {
    *batch = request;
    return shard::ReadFeedBatch(*reader.view().store, *reader.view().snapshot, range, batch);
  });
}

ShardDescriptorPtr Shard::descriptor() const { return state()->view()->store->descriptor(); }
bool Shard::IsDescriptorInLog() const { return state()->is_descriptor_in_log; }
Fence Shard::fence() const { return state()->view()->state.fence; }
internal::ReshardingState Shard::resharding() const { return state()->view()->state.resharding; }
GarbageStats Shard::garbage() const { return state()->view()->state.garbage; }
StateHash Shard::CurrentStateHash() const { return state()->view()->state.hash; }
storage::DatabaseStats Shard::StoreStats() const { return state()->database().Stats(); }
Status Shard::CorruptionStatus() const { return state()->CorruptionStatus(); }

ShardStats Shard::Stats() const {
  const std::shared_ptr<ShardState> current = state();
  ShardStats stats = StatsOf(*current);
  stats.searches_per_second = searches_.per_second();
  stats.writes_per_second = writes_.per_second();
  return stats;
}

std::vector<uint64_t> Shard::HashQuantiles() const {
  MutexLock lock(mutex_);
  return hash_quantiles_;
}

void Shard::UpdateHashQuantiles() {
  uint64_t count = 0;
  auto quantiles = ReadOnce(*this, [&count](ShardReader& reader) {
    const ReadView& view = reader.view();
    count = view.state.hash.point_count;
    return TenantTable(view.store.get(), view.snapshot.get())
        .HashQuantiles(view.store->descriptor()->range);
  });
  if (!quantiles.ok()) return;
  MutexLock lock(mutex_);
  point_count_of_quantiles_ = count;
  hash_quantiles_ = *std::move(quantiles);
}

Status Shard::CheckRoute(uint64_t range_version) const {
  return CheckRangeVersion(options_.shard, descriptor(), range_version);
}

Status Shard::CheckOwnsRange() const {
  const ReadViewPtr view = state()->view();
  if (view->state.resharding.handover().is_sealed()) return SealedError();
  if (!view->state.resharding.is_filling()) return OkStatus();
  return RecoveringError("the shard is waiting for the last writes of the shards that it replaces");
}

bool Shard::IsFillDurable() const {
  const std::shared_ptr<ShardState> current = state();
  return current->filled_at() == LogIndex() || current->DurableIndex() >= current->filled_at();
}

Status Shard::CheckStoreWritable() const {
  const std::shared_ptr<ShardState> current = state();
  return current->RecordIfCorrupt(current->database().BackgroundError());
}

void Shard::Declare(const DeclaredIndexes& declared) {
  {
    MutexLock lock(mutex_);
    if (declared_ == declared) return;
    state_->indexes.Declare(declared_.emplace(declared));
  }
  if (HasWorkForIndexer(*state())) indexer_.Start();
}

bool Shard::IsWarm() const { return HasAllDeclaredIndexes(*state()); }

uint64_t Shard::UnindexedVectorCount() const {
  uint64_t count = 0;
  ForEachServingDenseIndex(*state()->view(), [&](const DenseIndex& index) {
    count = std::max(count, index.vectors().Stats().unindexed_vector_count);
  });
  return count;
}

double Shard::IndexingBacklog() const {
  double fraction = 0;
  ForEachServingDenseIndex(*state()->view(), [&](const DenseIndex& index) {
    fraction =
        std::max(fraction, static_cast<double>(index.vectors().Stats().unindexed_vector_count) /
                               static_cast<double>(UnindexedCountMax(index.config(), options_)));
  });
  return fraction;
}

bool Shard::DoIndexWork(size_t count_max) {
  const std::shared_ptr<ShardState> current = state();
  // No view is held meanwhile, because it would keep deleted data.
  const IndexSet::Members members = current->indexes.members();
  bool made_progress = false;
  for (const IndexSet::Member& member : *members) {
    if (member.index->is_current && member.index->definition().kind() == IndexDefinition::DENSE)
      made_progress |= static_cast<DenseIndex&>(*member.index).DoBackgroundWork(count_max);
  }
  return made_progress;
}

bool Shard::IsWaitingForBatch() {
  return batch_wait_policy_.ShouldWait(CurrentStateHash().point_count, UnindexedVectorCount(),
                                       environment_.runtime->Now());
}

void Shard::Tick() {
  const std::shared_ptr<ShardState> current = state();
  const TimePoint now = environment_.runtime->Now();
  searches_.Update(now);
  writes_.Update(now);
  if (!current->CorruptionStatus().ok() || !CheckOnStore(*current, now)) return;
  if (!IsFillDurable()) flushes_.Start();

  const ReadViewPtr view = current->view();
  current->indexes.DropUnusedIndexes();
  // Any write may have left a segment with many dead numbers.
  const bool has_writes =
      std::exchange(merged_as_of_, view->state.last_write) != view->state.last_write;
  if (has_writes || WantsMerge(*view) || HasWorkForIndexer(*current)) indexer_.Start();

  bool is_due = false;
  ForEachDenseIndex(*view, [&](DenseIndex& index) { is_due |= index.IsSaveDue(SaveRule::kIfDue); });
  if (now >= next_save_at_) {
    next_save_at_ = now + std::min(kSavePeriod, options_.checkpoint_interval);
    is_due |= current->indexes.IsSaveDue();
  }
  if (is_due) saves_.Start();

  const uint64_t count = view->state.hash.point_count;
  MutexLock lock(mutex_);
  const uint64_t before = point_count_of_quantiles_;
  if (declared_.has_value() && declared_->is_multitenant &&
      std::max(count, before) - std::min(count, before) > before / 16) {
    quantiles_.Start();
  }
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
  if (now >= store_checked_at_ + kStoreRecoveryTimeout) {
    store_checked_at_ = now;
    if (HasSpaceToReopen(state, options_)) {
      state.MarkCorrupt(MakeError(
          Reason::kUnavailable, fmt::format("shard {} does not recover from this error: {}",
                                            options_.shard.value(), std::string(error.message()))));
      return false;
    }
  }
  flushes_.Start();
  // Indexes catch up in memory, so reads work on a full disk.
  if (HasWorkForIndexer(state)) indexer_.Start();
  return false;
}

StateHash Shard::LastMarkerHash() const { return state()->LastRecordedHash(); }

void Shard::MarkCorrupt(const Status& corruption) { state()->MarkCorrupt(corruption); }

StatusOr<StateHash> Shard::Verify(LogIndex marker_index,
                                  const std::function<Status()>& check_cancelled) const {
  const std::shared_ptr<ShardState> current = state();
  const std::optional<StateHash> hash = current->HashAt(marker_index);
  if (!hash.has_value()) {
    return MakeError(Reason::kUnavailable,
                     "this replica restored a snapshot or restarted after the verification began");
  }
  VECTRON_RETURN_IF_ERROR(VerifyContents(*current, check_cancelled));
  return *hash;
}

Status Shard::VerifyFiles(const std::function<Status()>& check_cancelled) const {
  return VerifyStoreFiles(*state(), check_cancelled);
}

StatusOr<Shard::ScrubProgress> Shard::Scrub(uint64_t bytes_max) {
  const std::shared_ptr<ShardState> current = state();
  VECTRON_RETURN_IF_ERROR(current->CorruptionStatus());
  MutexLock lock(current->scrub_mutex);
  VECTRON_ASSIGN_OR_RETURN(const auto progress, current->scrub.Step(*current, bytes_max));
  return ScrubProgress{progress.read_bytes, progress.is_pass_complete};
}

}  // namespace vectron::shard
