#include "worker/file_transfers.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <set>
#include <system_error>
#include <utility>
#include <vector>

#include "base/atomic_file.h"
#include "base/logging.h"
#include "base/responder.h"
#include "base/retry_window.h"
#include "base/sha256.h"
#include "shard/maintenance/backup_export.h"
#include "shard/maintenance/clone_seed.h"
#include "shard/recovery/snapshot_store.h"
#include "storage/file.h"
#include "storage/files.h"
#include "worker/request_handler.h"

namespace vectron::worker {
namespace {

using TransferStep = cluster::FileTransferRequest::Step;

constexpr size_t kTransferCountMax = 64;
// Timeout for the ReadIndex before an export. The export itself has no deadline,
// but a replica without a quorum should fail sooner.
constexpr std::chrono::seconds kExportReadIndexTimeout{5};
// A replica that takes longer to apply the marker of a clone is left out of that clone.
constexpr std::chrono::seconds kMarkerTimeout{10};
// How long an import waits for its shard to be opened, and for the map to arrive.
constexpr std::chrono::seconds kStagedShardTimeout{30};
constexpr std::chrono::milliseconds kStagedShardPollPeriod{5};
constexpr char kReceivedDirName[] = "received";

bool AccessesTarget(TransferStep step) {
  return step == TransferStep::kVerifyStored || step == TransferStep::kUpload ||
         step == TransferStep::kDownload;
}

// Returns the sorted relative paths of all files under `dir`.
StatusOr<std::vector<std::string>> ListFilesUnder(const std::string& dir) {
  std::vector<std::string> paths;
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator it(dir, error), end; !error && it != end;
       it.increment(error)) {
    const bool is_file = it->is_regular_file(error);
    if (error) break;
    if (is_file) paths.push_back(it->path().lexically_relative(dir).string());
  }
  if (error) return Internal(fmt::format("cannot list {}: {}", dir, error.message()));
  std::sort(paths.begin(), paths.end());
  return paths;
}

// Returns a text that is the same for all hard links of a shard's file, until it is modified.
std::string VersionOf(const std::filesystem::path& path) {
  std::error_code error;  // The size is then -1, which no hashed file has.
  return fmt::format("{} {} {}", path.filename().string(), std::filesystem::file_size(path, error),
                     std::filesystem::last_write_time(path, error).time_since_epoch().count());
}

}  // namespace

struct FileTransfers::Call {
  RequestTracker::Ticket ticket;
  cluster::FileTransferRequest request;
  Responder<cluster::FileTransferResponse> respond;
  std::atomic<uint64_t> progress{0};
  std::atomic<uint64_t> done_bytes{0};
};

FileTransfers::FileTransfers(Options options, Environment environment)
    : options_(std::move(options)),
      environment_(std::move(environment)),
      received_(options_.dir + "/" + kReceivedDirName),
      pool_(environment_.runtime, {.name = "transfer",
                                   .thread_count = 2,
                                   .queue_length_max = kTransferCountMax,
                                   .priority = ThreadPriority::kBackground}),
      target_pool_(environment_.runtime,
                   {.name = "transfer-file",
                    .thread_count =
                        environment_.targets != nullptr ? environment_.targets->stream_count() : 1,
                    .queue_length_max = kTransferCountMax,
                    .priority = ThreadPriority::kBackground}) {}

Status FileTransfers::Start() {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<std::string> names,
                           storage::ListDirectory(options_.dir));
  for (const std::string& name : names) {
    if (name != kReceivedDirName)
      VECTRON_RETURN_IF_ERROR(storage::RemoveTree(options_.dir + "/" + name));
  }
  return received_.Open();
}

void FileTransfers::Stop() {
  stopping_ = true;
  pool_.Stop();
  target_pool_.Stop();
}

void FileTransfers::Serve(cluster::FileTransferRequest request,
                          Callback<cluster::FileTransferResponse> done) {
  RequestTracker::Ticket ticket = environment_.tracker->Enter();
  if (!ticket) return done(ShuttingDown());
  const TransferStep step = request.step;
  if (step == TransferStep::kGetProgress) return done(GetProgress(request));
  const std::shared_ptr<Call> call(
      new Call{std::move(ticket), std::move(request), Responder(std::move(done))});
  if (step != TransferStep::kExport && step != TransferStep::kFinishSeed) return Submit(call);
  const StatusOr<HostedShardPtr> hosted = FindShard(call->request.route.shard);
  if (!hosted.ok()) return call->respond(hosted.status());
  const auto resume = [this, call](const StatusOr<LogIndex>& index) {
    if (!index.ok()) return call->respond(index.status());
    call->request.read.min_index = *index;
    Submit(call);
  };
  const GroupId group = (*hosted)->group();
  const TimePoint now = environment_.runtime->Now();
  step == TransferStep::kExport
      ? environment_.host->ReadIndex(group, now + kExportReadIndexTimeout, resume)
      : environment_.host->WaitApplied(group, call->request.read.min_index, now + kMarkerTimeout,
                                       resume);
}

cluster::FileTransferResponse FileTransfers::GetProgress(
    const cluster::FileTransferRequest& request) {
  cluster::FileTransferResponse response;
  response.progress = progress_;  // For a step that is queued.
  MutexLock lock(mutex_);
  const auto transfer = transfers_.find(request.transfer_id);
  if (transfer == transfers_.end()) return response;
  transfer->second.last_used = environment_.runtime->Now();
  for (const Call* call : transfer->second.running) {
    if (call->request.path != request.path) continue;
    response.progress = call->progress;
    response.done_bytes = call->done_bytes;
  }
  return response;
}

void FileTransfers::Submit(const std::shared_ptr<Call>& call) {
  ThreadPool& pool = AccessesTarget(call->request.step) ? target_pool_ : pool_;
  const bool submitted = pool.TrySubmit([this, call] {
    cluster::FileTransferResponse response;
    const Status status = Run(call.get(), &response);
    if (!status.ok()) return call->respond(status);
    call->respond(std::move(response));
  });
  if (submitted) return;
  call->respond(stopping_ ? ShuttingDown()
                          : MakeError(Reason::kOverloaded, "too many file transfers are queued"));
}

Status FileTransfers::Run(Call* call, cluster::FileTransferResponse* response) {
  const cluster::FileTransferRequest& request = call->request;
  {
    MutexLock lock(mutex_);
    if (!transfers_.contains(request.transfer_id)) {
      if (request.step == TransferStep::kEnd) return OkStatus();
      if (request.step != TransferStep::kExport && request.step != TransferStep::kBeginImport &&
          request.step != TransferStep::kBeginSeed) {
        return MakeError(Reason::kUnavailable,
                         "the file transfer was lost, because it timed out or the node restarted");
      }
      if (transfers_.size() >= kTransferCountMax) {
        return MakeError(Reason::kOverloaded, "too many file transfers are in progress");
      }
    }
    Transfer& transfer = transfers_[request.transfer_id];
    transfer.shard = request.route.shard;
    transfer.running.push_back(call);
  }
  const Status status = Execute(call, response);
  {
    MutexLock lock(mutex_);
    Transfer& transfer = transfers_.at(request.transfer_id);
    std::erase(transfer.running, call);
    transfer.last_used = environment_.runtime->Now();
    transfer.is_ended |= (!status.ok() && !AccessesTarget(request.step)) ||
                         request.step == TransferStep::kImport ||
                         request.step == TransferStep::kEnd;
  }
  RemoveFinished();
  return status;
}

Status FileTransfers::Execute(Call* call, cluster::FileTransferResponse* response) {
  const cluster::FileTransferRequest& request = call->request;
  VECTRON_RETURN_IF_ERROR(Advance(call));
  switch (request.step) {
    case TransferStep::kExport:
      return Export(call, response);
    case TransferStep::kRead:
      return Read(request, &response->data);
    case TransferStep::kBeginImport:
      return BeginImport(request, response);
    case TransferStep::kWrite:
      return Write(request);
    case TransferStep::kImport:
      return Import(call, response);
    case TransferStep::kBeginSeed:
      return BeginSeed(request);
    case TransferStep::kFinishSeed:
      return FinishSeed(request, response);
    case TransferStep::kVerifyStored:
    case TransferStep::kUpload:
    case TransferStep::kDownload:
      return AccessTarget(call);
    case TransferStep::kGetProgress:
    case TransferStep::kEnd:
      return OkStatus();
  }
  return InvalidArgument("unknown step of a file transfer");
}

Status FileTransfers::Export(Call* call, cluster::FileTransferResponse* response) {
  const cluster::FileTransferRequest& request = call->request;
  const std::string dir = DirOf(request.transfer_id);
  VECTRON_RETURN_IF_ERROR(MakeDirectories(options_.dir));
  HashedFiles known;
  {
    MutexLock lock(mutex_);
    known = hashed_files_[request.route.shard];
  }
  {
    VECTRON_ASSIGN_OR_RETURN(const HostedShardPtr hosted, FindShard(request.route.shard));
    // The exported shard must have the vector fields that the requesting backup job expects. Take
    // them from the request, because this node's copy of the collection's schema may be older or
    // newer than the job's copy.
    VECTRON_ASSIGN_OR_RETURN(const shard::ShardDescriptor expected,
                             shard::DecodeDescriptor(request.data));
    const shard::ShardDescriptorPtr descriptor = hosted->shard->applied().descriptor;
    if (descriptor == nullptr || !shard::MatchesVectorFields(*descriptor, expected.vectors)) {
      return MakeError(Reason::kUnavailable,
                       "the shard's vector fields differ from those of its collection");
    }
    // Only the vector indexes need disk space, because the export hard-links the RocksDB files.
    VECTRON_RETURN_IF_ERROR(storage::RequireFreeSpace(
        options_.dir, hosted->shard->Stats().index_bytes + options_.disk_reserve_bytes));
    VECTRON_ASSIGN_OR_RETURN(
        const shard::StateHash saved,
        shard::ExportSnapshot(*hosted->shard, dir,
                              {.is_verified =
                                   [&](const std::string& path) {
                                     Advance(call).IgnoreError();
                                     return known.contains(VersionOf(path));
                                   },
                               .check_cancelled = [&] { return Advance(call); }}));
    if (saved.index < request.read.min_index) {
      return MakeError(Reason::kUnavailable, "the replica was reopened during the export");
    }
    // A sealed shard may lack writes that its successors have acknowledged.
    VECTRON_RETURN_IF_ERROR(hosted->CheckOwnsRange(hosted->shard->applied()));
    if (!shard::HasSameVectorFields(*descriptor, *hosted->shard->applied().descriptor)) {
      return MakeError(Reason::kUnavailable, "the shard's vector fields changed during the export");
    }
    response->point_count = saved.point_count;
  }
  VECTRON_ASSIGN_OR_RETURN(std::vector<std::string> paths, ListFilesUnder(dir));
  HashedFiles hashed;
  for (std::string& path : paths) {
    const std::string full_path = dir + "/" + path;
    std::string version = VersionOf(full_path);
    ShardFile& file = response->files.emplace_back();
    if (const auto found = known.find(version); found != known.end()) {
      file = found->second;
    } else {
      VECTRON_ASSIGN_OR_RETURN(file, HashFile(call, std::move(path)));
    }
    std::error_code error;
    const bool is_immutable = std::filesystem::hard_link_count(full_path, error) > 1 && !error;
    if (is_immutable) hashed.emplace(std::move(version), file);
  }
  MutexLock lock(mutex_);
  std::erase_if(hashed_files_,
                [&](const auto& of) { return environment_.table->Find(of.first) == nullptr; });
  hashed_files_[request.route.shard] = std::move(hashed);
  return OkStatus();
}

StatusOr<ShardFile> FileTransfers::HashFile(Call* call, std::string path) {
  VECTRON_ASSIGN_OR_RETURN(
      const storage::File file,
      storage::File::OpenForReading(DirOf(call->request.transfer_id) + "/" + path));
  std::string buffer(cluster::kTransferChunkBytes, '\0');
  Sha256 hash;
  for (uint64_t offset = 0;;) {
    VECTRON_RETURN_IF_ERROR(Advance(call));
    VECTRON_ASSIGN_OR_RETURN(const size_t count, file.ReadAt(offset, buffer));
    if (count == 0) return ShardFile{std::move(path), offset, hash.FinishHex()};
    hash.Update({buffer.data(), count});
    offset += count;
  }
}

Status FileTransfers::Read(const cluster::FileTransferRequest& request, std::string* data) const {
  VECTRON_RETURN_IF_ERROR(ValidateShardFilePath(request.path));
  VECTRON_ASSIGN_OR_RETURN(
      const storage::File file,
      storage::File::OpenForReading(DirOf(request.transfer_id) + "/" + request.path));
  data->resize(cluster::kTransferChunkBytes);
  VECTRON_ASSIGN_OR_RETURN(const size_t count, file.ReadAt(request.offset, *data));
  data->resize(count);
  return OkStatus();
}

Status FileTransfers::BeginImport(const cluster::FileTransferRequest& request,
                                  cluster::FileTransferResponse* response) {
  const std::string dir = DirOf(request.transfer_id);
  // This step is repeated if its response is lost.
  VECTRON_RETURN_IF_ERROR(storage::RemoveTree(dir));
  VECTRON_RETURN_IF_ERROR(MakeDirectories(dir));
  for (const ShardFile& file : request.files) {
    VECTRON_RETURN_IF_ERROR(ValidateShardFilePath(file.path));
    const std::filesystem::path path = dir + "/" + file.path;
    VECTRON_RETURN_IF_ERROR(MakeDirectories(path.parent_path()));
    if (received_.LinkTo(request.route.shard, file, path)) response->files.push_back(file);
  }
  if (const HostedShardPtr hosted = environment_.table->Find(request.route.shard))
    response->point_count = hosted->shard->Stats().point_count;
  return OkStatus();
}

Status FileTransfers::Write(const cluster::FileTransferRequest& request) {
  VECTRON_RETURN_IF_ERROR(ValidateShardFilePath(request.path));
  VECTRON_RETURN_IF_ERROR(
      storage::RequireFreeSpace(options_.dir, request.data.size() + options_.disk_reserve_bytes));
  const std::filesystem::path path = DirOf(request.transfer_id) + "/" + request.path;
  if (request.offset == 0) VECTRON_RETURN_IF_ERROR(MakeDirectories(path.parent_path()));
  VECTRON_ASSIGN_OR_RETURN(const storage::File file, storage::File::OpenForWriting(path));
  VECTRON_RETURN_IF_ERROR(file.WriteAt(request.offset, request.data));
  // The last bytes are sent only if the file matches its hash.
  const bool is_complete = request.files.size() == 1 &&
                           request.offset + request.data.size() == request.files[0].size_bytes;
  return is_complete ? received_.Keep(request.route.shard, request.files[0], path) : OkStatus();
}

Status FileTransfers::AccessTarget(Call* call) {
  const cluster::FileTransferRequest& request = call->request;
  if (environment_.targets == nullptr)
    return MakeError(Reason::kUnsupported, "the node has no backup targets");
  if (request.files.size() != 1) return InvalidArgument("the step must have one file");
  const ShardFile& file = request.files[0];
  VECTRON_RETURN_IF_ERROR(ValidateShardFilePath(file.path));
  const std::string path = DirOf(request.transfer_id) + "/" + file.path;
  const bool is_download = request.step == TransferStep::kDownload;
  const auto on_progress = [&](uint64_t bytes) -> Status {
    call->done_bytes += bytes;
    if (is_download) {
      VECTRON_RETURN_IF_ERROR(
          storage::RequireFreeSpace(options_.dir, bytes + options_.disk_reserve_bytes));
    }
    return Advance(call);
  };
  VECTRON_RETURN_IF_ERROR(
      environment_.targets->Copy(request.step, request.target, file, path, on_progress));
  return is_download ? received_.Keep(request.route.shard, file, path) : OkStatus();
}

Status FileTransfers::Import(Call* call, cluster::FileTransferResponse* response) {
  const cluster::FileTransferRequest& request = call->request;
  const std::string dir = DirOf(request.transfer_id);
  VECTRON_ASSIGN_OR_RETURN(const std::vector<std::string> paths, ListFilesUnder(dir));
  for (const std::string& path : paths) {
    VECTRON_ASSIGN_OR_RETURN(const storage::File file,
                             storage::File::OpenForWriting(dir + "/" + path));
    VECTRON_RETURN_IF_ERROR(file.Sync());
    VECTRON_RETURN_IF_ERROR(Advance(call));
  }
  VECTRON_ASSIGN_OR_RETURN(const HostedShardPtr hosted, AwaitStagedShard(call));
  const shard::ShardDescriptorPtr descriptor = hosted->shard->applied().descriptor;
  if (descriptor == nullptr) return RecoveringError("the shard has not been received yet");
  VECTRON_ASSIGN_OR_RETURN(std::unique_ptr<shard::SnapshotStore> store,
                           shard::SnapshotStore::Open(dir, *descriptor, environment_.resources));
  const auto on_progress = [this, call] { return Advance(call); };
  VECTRON_RETURN_IF_ERROR(store->PrepareForImport(environment_.runtime, on_progress));
  store.reset();
  VECTRON_RETURN_IF_ERROR(environment_.lifecycle->Import(request.route.shard, dir, on_progress));
  received_.Remove(request.route.shard);
  response->point_count = hosted->shard->Stats().point_count;
  return OkStatus();
}

StatusOr<HostedShardPtr> FileTransfers::AwaitStagedShard(Call* call) {
  const Deadline deadline = environment_.runtime->Now() + kStagedShardTimeout;
  while (true) {
    // A shard deletes the files of the payload indexes that it does not know of.
    const bool has_map = environment_.lifecycle->MapVersion() >= call->request.map_version;
    StatusOr<HostedShardPtr> hosted =
        has_map ? FindShard(call->request.route.shard)
                : MakeError(Reason::kUnavailable, "the node has an outdated cluster map");
    if (!absl::IsUnavailable(hosted.status()) || environment_.runtime->Now() >= deadline)
      return hosted;
    VECTRON_RETURN_IF_ERROR(Advance(call));
    environment_.runtime->SleepFor(kStagedShardPollPeriod);
  }
}

Status FileTransfers::BeginSeed(const cluster::FileTransferRequest& request) {
  VECTRON_ASSIGN_OR_RETURN(const HostedShardPtr hosted, FindShard(request.route.shard));
  VECTRON_RETURN_IF_ERROR(MakeDirectories(DirOf(request.transfer_id)));
  // An index that has changed is saved first.
  VECTRON_RETURN_IF_ERROR(storage::RequireFreeSpace(
      options_.dir, hosted->shard->Stats().index_bytes + options_.disk_reserve_bytes));
  VECTRON_ASSIGN_OR_RETURN(
      std::shared_ptr<shard::CloneSeed> seed,
      shard::CloneSeed::Begin(*hosted->shard, request.transfer_id,
                              SeedPath(options_.dir, request.transfer_id, hosted->info.range)));
  MutexLock lock(mutex_);
  transfers_.at(request.transfer_id).seed = std::move(seed);
  return OkStatus();
}

Status FileTransfers::FinishSeed(const cluster::FileTransferRequest& request,
                                 cluster::FileTransferResponse* response) {
  std::shared_ptr<shard::CloneSeed> seed;
  {
    MutexLock lock(mutex_);
    seed = std::move(transfers_.at(request.transfer_id).seed);
  }
  if (seed == nullptr) return InvalidArgument("the transfer has not begun a seed");
  VECTRON_ASSIGN_OR_RETURN(const HostedShardPtr hosted, FindShard(request.route.shard));
  VECTRON_RETURN_IF_ERROR(hosted->CheckOwnsRange(hosted->shard->applied()));
  VECTRON_ASSIGN_OR_RETURN(response->index, seed->Finish(environment_.resources));
  return OkStatus();
}

void FileTransfers::Tick() {
  MutexLock lock(mutex_);
  if ((transfers_.empty() && received_.shards().empty()) || pool_.QueueLength() > 0) return;
  // If this fails, the next tick tries again.
  static_cast<void>(pool_.TrySubmit([this] { RemoveFinished(); }));
}

void FileTransfers::RemoveFinished() {
  std::vector<uint64_t> finished;
  std::set<ShardId> idle_shards = received_.shards();
  {
    MutexLock lock(mutex_);
    const TimePoint idle_cutoff = environment_.runtime->Now() - options_.idle_timeout;
    for (const auto& [id, transfer] : transfers_) {
      const bool is_finished = transfer.is_ended || transfer.last_used < idle_cutoff;
      if (is_finished && transfer.running.empty()) finished.push_back(id);
      idle_shards.erase(transfer.shard);
    }
    for (const uint64_t id : finished) transfers_.erase(id);
  }
  for (const uint64_t id : finished) {
    const Status removed = storage::RemoveTree(DirOf(id));
    if (!removed.ok()) VECTRON_LOG_WARN("worker: {}", removed.ToString());
  }
  for (const ShardId shard : idle_shards) {
    if (!MayBeImported(shard)) received_.Remove(shard);
  }
}

bool FileTransfers::MayBeImported(ShardId shard) const {
  const StatusOr<HostedShardPtr> hosted = FindShard(shard);
  return hosted.ok() ? IsStagingName((*hosted)->collection->name)
                     : ReasonOf(hosted.status()) != Reason::kShardNotFound;
}

Status FileTransfers::Advance(Call* call) {
  ++call->progress;
  ++progress_;
  if (stopping_) return ShuttingDown();
  return CheckReadActive(call->request.read, environment_.runtime->Now());
}

StatusOr<HostedShardPtr> FileTransfers::FindShard(ShardId shard) const {
  HostedShardPtr hosted = environment_.table->Find(shard);
  if (hosted == nullptr) return environment_.lifecycle->NotServingError(shard);
  return hosted;
}

std::string FileTransfers::DirOf(uint64_t transfer) const {
  return TransferPath(options_.dir, transfer);
}

}  // namespace vectron::worker
