#include "shard/shard_loader.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/budget.h"
#include "base/coverage_mark.h"
#include "base/logging.h"
#include "shard/state/index_stats.h"
#include "shard/state/indexer.h"
#include "storage/file_scrub.h"

namespace vectron::shard {
namespace {

constexpr std::chrono::milliseconds kLoaderPollPeriod{1};
// Monitoring holds a state for microseconds at a time, so Unload waits a little for its end.
constexpr int kUnloadAttemptsMax = 10;
// How long a shard that was unloaded waits for other shards to become idle and leave memory, before
// it changes to smaller indexes.
constexpr std::chrono::seconds kMemoryWait{10};

StatusOr<bool> LoadStep(ShardState& state) {
  const StatusOr<bool> is_loaded = LoadDenseIndexesStep(state);
  // RocksDB's error for a corrupt vector does not name the file, but the verification's does.
  if (ReasonOf(is_loaded.status()) == Reason::kCorruption)
    VECTRON_RETURN_IF_ERROR(storage::VerifyFiles(state.database()));
  return is_loaded;
}

Status CheckStoreReachesLog(const std::string& path, LogIndex truncated_index,
                            const ShardEnvironment& environment) {
  if (truncated_index == LogIndex()) return OkStatus();
  VECTRON_ASSIGN_OR_RETURN(const LogIndex applied,
                           Store::PeekAppliedIndex(path + "/store", environment.resources));
  if (applied >= truncated_index) return OkStatus();
  return Corruption(fmt::format("{} is at log index {}, but the Raft log continues only after {}",
                                path, applied.value(), truncated_index.value()));
}

int64_t MillisecondsOf(Duration duration) { return duration / std::chrono::milliseconds(1); }

}  // namespace

void ShardLoader::MakeRoomForStore() const {
  if (environment_.memory != nullptr) environment_.memory->MakeRoomForStore();
}

Status ShardLoader::Open(const std::string& path, ShardState::Mode mode) {
  const TimePoint begin = environment_.runtime->Now();
  std::optional<SavedSummary> saved = options_.opens_on_demand ? ReadSummary(path) : std::nullopt;
  Current opened;
  if (saved.has_value() && saved->is_current) {
    CoverageMark("shard_started_unloaded");
  } else {
    VECTRON_RETURN_IF_ERROR(CheckStoreReachesLog(path, options_.truncated_index, environment_));
    MakeRoomForStore();
    VECTRON_ASSIGN_OR_RETURN(opened.state, ShardState::Open(path, mode, options_, environment_));
  }
  Status loaded;
  if (saved.has_value()) {
    opened.summary = std::make_shared<const ShardSummary>(std::move(saved->summary));
  } else {
    loaded = LoadIndexesOfNewState(*opened.state, begin, [] { return OkStatus(); });
    if (ReasonOf(loaded) != Reason::kMemoryFull) VECTRON_RETURN_IF_ERROR(loaded);
    VECTRON_RETURN_IF_ERROR(RemoveSummary(path));
    if (loaded.ok()) {
      Install(std::move(opened.state));
      return OkStatus();
    }
    // The replica can still vote and take deletes, which may make it fit.
    VECTRON_LOG_WARN("shard {} cannot be searched for now: {}", options_.shard.value(),
                     loaded.ToString());
    opened.summary =
        std::make_shared<const ShardSummary>(Summarize(*opened.state, *opened.state->view()));
    opened.has_changes = true;
  }
  if (opened.state != nullptr) opened.state->memory_wait = kMemoryWait;
  {
    MutexLock lock(mutex_);
    path_ = path;
    current_ = std::move(opened);
    index_load_status_ = loaded;
    Touch(User::kBackground);
  }
  FindUnindexedChanges();
  return OkStatus();
}

StatusOr<std::shared_ptr<ShardState>> ShardLoader::OpenSnapshot(
    const std::string& path, ShardState::Mode mode, const std::function<Status()>& on_progress) {
  const TimePoint begin = environment_.runtime->Now();
  VECTRON_ASSIGN_OR_RETURN(auto state, ShardState::Open(path, mode, options_, environment_));
  MarkUsed();  // The other shards of the collection must not be unloaded to make room.
  VECTRON_RETURN_IF_ERROR(LoadIndexesOfNewState(*state, begin, on_progress));
  return state;
}

Status ShardLoader::LoadIndexesOfNewState(ShardState& state, TimePoint begin,
                                          const std::function<Status()>& on_progress) const {
  const TimePoint opened = environment_.runtime->Now();
  for (bool is_loaded = false; !is_loaded;) {
    VECTRON_RETURN_IF_ERROR(on_progress());
    VECTRON_ASSIGN_OR_RETURN(is_loaded, LoadStep(state));
  }
  if (state.view()->applied() == options_.start_index) return OkStatus();  // It is new.
  const TimePoint end = environment_.runtime->Now();
  VECTRON_LOG_INFO("shard {} with {} points is ready after {} ms: store {} ms, index {} ms",
                   options_.shard.value(), state.view()->state.hash.point_count,
                   MillisecondsOf(end - begin), MillisecondsOf(opened - begin),
                   MillisecondsOf(end - opened));
  return OkStatus();
}

void ShardLoader::Install(std::shared_ptr<ShardState> state) {
  {
    MutexLock lock(mutex_);
    path_ = state->path();
    SetState(state);
    current_ = {current_.state, nullptr};
    index_load_status_ = OkStatus();
    Touch(User::kClient);
  }
  if (state != nullptr) state->MarkReplaced();
}

// Leaves the previous state in `state`.
void ShardLoader::SetState(std::shared_ptr<ShardState>& state) {
  if (declared_ != nullptr) state->indexes.Declare(*declared_);
  current_.state.swap(state);
}

ShardLoader::Current ShardLoader::current() const {
  MutexLock lock(mutex_);
  return current_;
}

void ShardLoader::Touch(User user) {
  if (user == User::kMonitoring && current_.has_indexes()) return;
  ++access_count_;
  usage_.accessed_at = environment_.runtime->Now();
  if (user != User::kClient) return;
  usage_.used_at = usage_.accessed_at;
  usage_.is_used = true;
}

void ShardLoader::MarkUsed() {
  MutexLock lock(mutex_);
  Touch(User::kClient);
}

ShardUsage ShardLoader::usage() const {
  MutexLock lock(mutex_);
  ShardUsage usage = usage_;
  if (current_.state != nullptr)
    usage.residency = current_.has_indexes() ? Residency::kLoaded : Residency::kStoreOpen;
  return usage;
}

StatusOr<ShardLoader::Current> ShardLoader::OpenStore(User user) {
  {
    MutexLock lock(mutex_);
    Touch(user);
    if (current_.state != nullptr) return current_;
    VECTRON_RETURN_IF_ERROR(failure_);
  }
  MakeRoomForStore();
  MutexLock load_lock(load_mutex_);
  Current unloaded;
  std::string path;
  {
    MutexLock lock(mutex_);
    if (current_.state != nullptr) return current_;
    VECTRON_RETURN_IF_ERROR(failure_);
    unloaded = current_;
    path = path_;
  }
  StatusOr<std::shared_ptr<ShardState>> state = Reopen(path, *unloaded.summary);
  MutexLock lock(mutex_);
  if (state.ok()) {
    SetState(*state);
    Touch(user);
    return current_;
  }
  const Status status = Annotate(state.status(), fmt::format("shard {}", options_.shard.value()));
  const Reason reason = ReasonOf(status);
  if (reason == Reason::kDiskFull || reason == Reason::kOverloaded) return status;
  const bool is_permanent = reason == Reason::kCorruption || reason == Reason::kIncompatibleFormat;
  // The next start must not trust the summary, and report the shard as intact.
  RemoveSummary(path).IgnoreError();
  return failure_ =
             is_permanent ? status : MakeError(Reason::kUnavailable, std::string(status.message()));
}

StatusOr<std::shared_ptr<ShardState>> ShardLoader::Reopen(const std::string& path,
                                                          const ShardSummary& summary) const {
  // The state outlives the request that happens to need it first.
  const BudgetScope unlimited(nullptr);
  VECTRON_ASSIGN_OR_RETURN(const LogIndex applied,
                           Store::PeekAppliedIndex(path + "/store", environment_.resources));
  if (applied != summary.durable) {
    return MakeError(Reason::kUnavailable,
                     fmt::format("{} is at log index {}, but was unloaded at {}", path,
                                 applied.value(), summary.durable.value()));
  }
  VECTRON_ASSIGN_OR_RETURN(
      auto state, ShardState::Open(path, ShardState::Mode::kReopen, options_, environment_));
  state->RecordHashes(summary.recorded_hashes);
  state->memory_wait = kMemoryWait;
  MutexLock lock(state->apply_mutex);
  if (summary.state.applied() != summary.durable)
    VECTRON_RETURN_IF_ERROR(state->SkipTo(summary.state.applied()));
  return state;
}

bool ShardLoader::SkipEmptyEntries(std::span<const consensus::CommittedEntry> entries) {
  const auto is_empty = [](const consensus::CommittedEntry& entry) {
    return entry.command.empty();
  };
  if (entries.empty() || !std::all_of(entries.begin(), entries.end(), is_empty)) return false;
  MutexLock load_lock(load_mutex_);
  MutexLock lock(mutex_);
  if (current_.state != nullptr || !failure_.ok()) return false;
  auto summary = std::make_shared<ShardSummary>(*current_.summary);
  summary->state.hash.index = std::max(summary->state.applied(), entries.back().index);
  current_.summary = std::move(summary);
  CoverageMark("election_while_unloaded");
  return true;
}

StatusOr<bool> ShardLoader::LoadIndexesStep(const Current& loaded) {
  if (loaded.has_indexes()) return true;
  const StatusOr<bool> is_loaded = LoadStep(*loaded.state);
  // From now on, a start after a crash loads the shard before it serves.
  if (is_loaded.value_or(false)) RemoveSummary(loaded.state->path()).IgnoreError();
  MutexLock lock(mutex_);
  // A snapshot may have replaced the state, or another thread may have loaded it.
  if (current_.state != loaded.state || current_.has_indexes()) return true;
  if (is_loaded.value_or(false)) current_ = {loaded.state, nullptr};
  if (ReasonOf(is_loaded.status()) == Reason::kCorruption) failure_ = is_loaded.status();
  index_load_status_ = is_loaded.status();
  return is_loaded;
}

void ShardLoader::MarkAwaited() {
  MutexLock lock(mutex_);
  current_.is_awaited = !current_.has_indexes();
}

bool ShardLoader::Declare(const DeclaredIndexes& declared) {
  MutexLock lock(mutex_);
  if (declared_ != nullptr && *declared_ == declared) return false;
  declared_ = std::make_shared<const DeclaredIndexes>(declared);
  ++access_count_;
  if (current_.state != nullptr) current_.state->indexes.Declare(declared);
  return true;
}

bool ShardLoader::is_multitenant() const {
  MutexLock lock(mutex_);
  return declared_ != nullptr && declared_->is_multitenant;
}

std::optional<std::string> ShardLoader::DeclaredKey(const ShardDescriptor& descriptor) const {
  std::shared_ptr<const DeclaredIndexes> declared;
  {
    MutexLock lock(mutex_);
    declared = declared_;
  }
  if (declared == nullptr) return std::nullopt;
  return KeyOfIndexes(*declared, Schema(descriptor.vectors, descriptor.field_states));
}

PayloadSchema ShardLoader::DeclaredFields() const {
  MutexLock lock(mutex_);
  return declared_ != nullptr ? declared_->payload : PayloadSchema();
}

void ShardLoader::FindUnindexedChanges() {
  const Current now = current();
  if (now.has_indexes()) return;
  const ShardSummary& summary = *now.summary;
  const ReadViewPtr view = now.state != nullptr ? now.state->view() : nullptr;
  const StoreState& state = view != nullptr ? view->state : summary.state;
  const ShardDescriptorPtr& descriptor =
      view != nullptr ? view->store->descriptor() : summary.descriptor;
  if (!summary.HasSamePointsAs(state) || descriptor == nullptr ||
      DeclaredKey(*descriptor).value_or(summary.indexes_key) != summary.indexes_key) {
    MutexLock lock(mutex_);
    current_.has_changes = !current_.has_indexes();
  }
}

bool ShardLoader::HasWork(const Current& loaded) {
  const ShardState& state = *loaded.state;
  if (!state.CheckServeable(*state.view()).ok() || !state.database().BackgroundError().ok())
    return true;
  // Loading brings back only the current view, and not its lease. A query can begin again.
  if (state.pinned_views.IsInUse(state.view()->applied())) return true;
  if (!loaded.has_indexes()) return loaded.needs_load();
  return HasWorkForIndexer(state) || StatsOf(state).unindexed_vector_count > 0;
}

ShardSummary ShardLoader::Summarize(const ShardState& state, const ReadView& view) const {
  const storage::DatabaseStats store = state.database().Stats();
  const ShardDescriptorPtr& descriptor = view.store->descriptor();
  return {.descriptor = descriptor,
          .state = view.state,
          .durable = view.applied(),
          .stats = StatsOf(state),
          .store = {store.disk_bytes, store.blob_bytes, store.blob_garbage_bytes},
          .indexes_key = DeclaredKey(*descriptor).value_or(""),
          .recorded_hashes = state.RecordedHashes()};
}

StatusOr<bool> ShardLoader::Unload(std::vector<uint64_t> hash_quantiles) {
  Current loaded;
  uint64_t access_count = 0;
  {
    MutexLock lock(mutex_);
    loaded = current_;
    access_count = access_count_;
  }
  if (loaded.state == nullptr || HasWork(loaded)) return false;
  // The shard serves until the state is taken away below.
  VECTRON_RETURN_IF_ERROR(SaveIndexes(*loaded.state, SaveRule::kIfWorthwhile));
  ReadViewPtr view = loaded.state->view();
  VECTRON_RETURN_IF_ERROR(loaded.state->database().Flush());
  const auto summary = std::make_shared<ShardSummary>(Summarize(*loaded.state, *view));
  if (!loaded.has_indexes()) {
    summary->stats = loaded.summary->stats;
    summary->indexes_key = loaded.summary->indexes_key;
    summary->field_counts = loaded.summary->field_counts;
  }
  AddFieldCounts(*loaded.state, DeclaredFields(), &summary->field_counts);
  summary->hash_quantiles = std::move(hash_quantiles);
  if (HasWork(loaded)) return false;

  MutexLock load_lock(load_mutex_);
  for (int attempt = 1;; ++attempt) {
    {
      MutexLock lock(mutex_);
      if (access_count_ != access_count || attempt > kUnloadAttemptsMax) return false;
      if (current_.state == loaded.state && loaded.state.use_count() == 2) {
        // Whoever had the state when this call began may have changed it since.
        if (loaded.state->view() != view || !loaded.state->CorruptionStatus().ok() ||
            current_.summary != loaded.summary || current_.needs_load()) {
          return false;
        }
        current_ = {nullptr, summary};
        usage_.is_used = false;
        index_load_status_ = OkStatus();
        break;
      }
    }
    environment_.runtime->SleepFor(kLoaderPollPeriod);
  }
  const std::string path = loaded.state->path();
  view.reset();
  loaded.state.reset();
  CoverageMark("shard_unloaded");
  // Without it, the next start opens the store.
  const Status saved = SaveSummary(*summary, path);
  if (!saved.ok()) VECTRON_LOG_WARN("shard {}: {}", options_.shard.value(), saved.ToString());
  return true;
}

Status ShardLoader::CorruptionStatus() const {
  MutexLock lock(mutex_);
  if (!failure_.ok() || current_.state == nullptr) return failure_;
  return current_.state->CorruptionStatus();
}

Status ShardLoader::index_load_status() const {
  MutexLock lock(mutex_);
  return index_load_status_;
}

}  // namespace vectron::shard
