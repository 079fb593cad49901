#include "placement/catalog_machine.h"

#include <fmt/format.h>

#include <utility>

#include "base/atomic_file.h"
#include "base/logging.h"

namespace vectron::placement {
namespace {

constexpr std::string_view kMagic = "VTRNCATL";
constexpr uint32_t kFormat = 1;
constexpr std::string_view kFileName = "/catalog";

StatusOr<CheckpointState> ParseCheckpointFile(std::string_view content, const std::string& path) {
  VECTRON_ASSIGN_OR_RETURN(const std::string_view payload,
                           VerifyChecksumAndUnwrap(kMagic, kFormat, content, path));
  StatusOr<CheckpointState> state = DecodeCheckpoint(payload);
  if (!state.ok()) return Annotate(state.status(), path);
  return state;
}

std::string EncodeCheckpointFile(const CheckpointState& state) {
  return WrapWithChecksum(kMagic, kFormat, EncodeCheckpoint(state));
}

}  // namespace

StatusOr<std::shared_ptr<CatalogMachine>> CatalogMachine::Open(Options options) {
  VECTRON_RETURN_IF_ERROR(MakeDirectories(options.dir));
  std::shared_ptr<CatalogMachine> machine(new CatalogMachine(std::move(options)));
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> content, ReadWholeFile(machine->path_));
  if (content.has_value()) {
    VECTRON_ASSIGN_OR_RETURN(CheckpointState state, ParseCheckpointFile(*content, machine->path_));
    const LogIndex applied = state.applied;
    VECTRON_RETURN_IF_ERROR(machine->Load(std::move(state)));
    machine->durable_index_ = applied.value();
  }
  return machine;
}

CatalogMachine::CatalogMachine(Options options)
    : options_(std::move(options)),
      path_(options_.dir + std::string(kFileName)),
      catalog_(std::make_shared<Catalog>()),
      map_(std::make_shared<cluster::ClusterMap>()) {
  if (options_.runtime == nullptr) return;
  flush_pool_.emplace(options_.runtime,
                      ThreadPool::Options{.name = "catalog-flush", .queue_length_max = 1});
}

CatalogMachine::~CatalogMachine() = default;

LogIndex CatalogMachine::AppliedIndex() const {
  MutexLock lock(mutex_);
  return applied_index_;
}

LogIndex CatalogMachine::DurableIndex() const { return LogIndex(durable_index_.load()); }

CatalogPtr CatalogMachine::Current() const {
  MutexLock lock(mutex_);
  return catalog_;
}

cluster::ClusterMapPtr CatalogMachine::Map() const {
  MutexLock lock(mutex_);
  return map_;
}

StatusOr<std::vector<consensus::ApplyResult>> CatalogMachine::Apply(
    std::span<const consensus::CommittedEntry> entries) {
  // An undecodable command stops this replica, because skipping a command that other replicas apply
  // would make it diverge. Decode all commands first, so that a decoding error changes no state.
  std::vector<Command> commands(entries.size());
  for (size_t i = 0; i < entries.size(); ++i) {
    if (entries[i].command.empty()) continue;
    StatusOr<Command> command = DecodeCommand(entries[i].command);
    if (!command.ok()) {
      return Annotate(command.status(),
                      fmt::format("placement log index {}", entries[i].index.value()));
    }
    commands[i] = *std::move(command);
  }
  std::vector<consensus::ApplyResult> results;
  results.reserve(entries.size());
  cluster::ClusterMapPtr new_map;
  uint64_t entries_since_checkpoint = 0;
  {
    MutexLock lock(mutex_);
    Catalog next = *catalog_;
    for (size_t i = 0; i < entries.size(); ++i) {
      results.push_back(ApplyEntry(entries[i], commands[i], &next));
      applied_index_ = entries[i].index;
    }
    if (next.map_version != catalog_->map_version) map_ = new_map = MakeClusterMap(next);
    // Replace the catalog even if the map version is unchanged, because the cluster map contains
    // only part of the catalog.
    catalog_ = std::make_shared<const Catalog>(std::move(next));
    entries_since_checkpoint = applied_index_.value() - durable_index_.load();
  }
  if (new_map != nullptr && options_.on_cluster_map_change) options_.on_cluster_map_change(new_map);
  if (entries_since_checkpoint >= options_.checkpoint_entries) RequestFlush();
  return results;
}

consensus::ApplyResult CatalogMachine::ApplyEntry(const consensus::CommittedEntry& entry,
                                                  const Command& command, Catalog* next) {
  if (entry.command.empty()) return std::string();
  if (auto cached_result = sessions_.Find(entry.session)) return *std::move(cached_result);
  consensus::ApplyResult result = std::string();
  if (const auto applied = ApplyCommand(command, next); applied.ok()) {
    result = EncodeResult(*applied);
  } else {
    result = applied.status();
  }
  std::vector<consensus::SessionChange> changes;  // unused: checkpoints store the whole table
  sessions_.Record(entry.session, entry.index, result, &changes);
  return result;
}

void CatalogMachine::RequestFlush() {
  if (!flush_pool_.has_value() || flush_queued_.exchange(true)) return;
  const bool queued = flush_pool_->TrySubmit([this] {
    flush_queued_ = false;
    const Status status = WriteCheckpoint();
    // A failure loses nothing, because the Raft log keeps all entries since the last checkpoint.
    // The next RequestFlush tries again.
    if (!status.ok()) VECTRON_LOG_WARN("placement: {}", status.ToString());
  });
  if (!queued) flush_queued_ = false;
}

Status CatalogMachine::WriteCheckpoint() {
  MutexLock lock(file_mutex_);
  const CheckpointState state = CopyState();
  VECTRON_RETURN_IF_ERROR(WriteFileAtomically(path_, EncodeCheckpointFile(state)));
  durable_index_ = state.applied.value();
  return OkStatus();
}

StatusOr<LogIndex> CatalogMachine::SaveSnapshot(const std::string& dir) {
  const CheckpointState state = CopyState();
  VECTRON_RETURN_IF_ERROR(MakeDirectories(dir));
  VECTRON_RETURN_IF_ERROR(
      WriteFileAtomically(dir + std::string(kFileName), EncodeCheckpointFile(state)));
  return state.applied;
}

Status CatalogMachine::RestoreSnapshot(const std::string& dir) {
  const std::string path = dir + std::string(kFileName);
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> content, ReadWholeFile(path));
  if (!content.has_value()) return Corruption(fmt::format("the snapshot is missing {}", path));
  VECTRON_ASSIGN_OR_RETURN(CheckpointState state, ParseCheckpointFile(*content, path));
  const LogIndex applied = state.applied;
  MutexLock lock(file_mutex_);
  VECTRON_RETURN_IF_ERROR(WriteFileAtomically(path_, *content));
  VECTRON_RETURN_IF_ERROR(Load(std::move(state)));
  durable_index_ = applied.value();
  if (options_.on_cluster_map_change) options_.on_cluster_map_change(Map());
  return OkStatus();
}

Status CatalogMachine::Load(CheckpointState state) {
  MutexLock lock(mutex_);
  sessions_.Clear();
  for (const consensus::SessionChange& change : state.sessions) {
    VECTRON_RETURN_IF_ERROR(Annotate(sessions_.Load(change.key, *change.value), path_));
  }
  VECTRON_RETURN_IF_ERROR(Annotate(sessions_.FinishLoad(), path_));
  applied_index_ = state.applied;
  map_ = MakeClusterMap(state.catalog);
  catalog_ = std::make_shared<const Catalog>(std::move(state.catalog));
  return OkStatus();
}

CheckpointState CatalogMachine::CopyState() const {
  MutexLock lock(mutex_);
  return {applied_index_, *catalog_, sessions_.Dump()};
}

}  // namespace vectron::placement
