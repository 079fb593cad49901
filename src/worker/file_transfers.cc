#include "worker/file_transfers.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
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
// Timeout for the ReadIndex before an export. The export's own deadline is long enough for a large
// shard, but a replica without a quorum should fail sooner.
constexpr std::chrono::seconds kExportReadIndexTimeout{5};
// A replica that takes longer to apply the marker of a clone is left out of that clone.
constexpr std::chrono::seconds kMarkerTimeout{10};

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
};

FileTransfers::FileTransfers(Options options, Environment environment)
    : options_(std::move(options)),
      environment_(std::move(environment)),
      pool_(environment_.runtime, {.name = "transfer",
                                   .thread_count = 2,
                                   .queue_length_max = kTransferCountMax,
                                   .priority = ThreadPriority::kBackground}) {}

Status FileTransfers::Start() { return storage::RemoveTree(options_.dir); }

void FileTransfers::Stop() {
  stopping_ = true;
  pool_.Stop();
}

void FileTransfers::Serve(cluster::FileTransferRequest request,
                          Callback<cluster::FileTransferResponse> done) {
  RequestTracker::Ticket ticket = environment_.tracker->Enter();
  if (!ticket) return done(ShuttingDown());
  const auto call = std::make_shared<Call>(
      Call{std::move(ticket), std::move(request), Responder(std::move(done))});
  const TransferStep step = call->request.step;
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

void FileTransfers::Submit(const std::shared_ptr<Call>& call) {
  const bool submitted = pool_.TrySubmit([this, call] {
    cluster::FileTransferResponse response;
    const Status status = Run(call->request, &response);
    if (!status.ok()) return call->respond(status);
    call->respond(std::move(response));
  });
  if (submitted) return;
  call->respond(stopping_ ? ShuttingDown()
                          : MakeError(Reason::kOverloaded, "too many file transfers are queued"));
}

Status FileTransfers::Run(const cluster::FileTransferRequest& request,
                          cluster::FileTransferResponse* response) {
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
    ++transfers_[request.transfer_id].running_count;
  }
  const Status status = Execute(request, response);
  {
    MutexLock lock(mutex_);
    Transfer& transfer = transfers_.at(request.transfer_id);
    --transfer.running_count;
    transfer.last_used = environment_.runtime->Now();
    transfer.is_ended |=
        !status.ok() || request.step == TransferStep::kImport || request.step == TransferStep::kEnd;
  }
  RemoveFinished();
  return status;
}

Status FileTransfers::Execute(const cluster::FileTransferRequest& request,
                              cluster::FileTransferResponse* response) {
  VECTRON_RETURN_IF_ERROR(CheckActive(request));
  switch (request.step) {
    case TransferStep::kExport:
      return Export(request, response);
    case TransferStep::kRead:
      return Read(request, &response->data);
    case TransferStep::kBeginImport:
      return MakeDirectories(DirOf(request.transfer_id));
    case TransferStep::kWrite:
      return Write(request);
    case TransferStep::kImport:
      return Import(request, response);
    case TransferStep::kBeginSeed:
      return BeginSeed(request);
    case TransferStep::kFinishSeed:
      return FinishSeed(request, response);
    case TransferStep::kEnd:
      return OkStatus();
  }
  return InvalidArgument("unknown step of a file transfer");
}

Status FileTransfers::Export(const cluster::FileTransferRequest& request,
                             cluster::FileTransferResponse* response) {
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
        shard::ExportSnapshot(
            *hosted->shard, dir,
            {.is_verified =
                 [&](const std::string& path) { return known.contains(VersionOf(path)); },
             .check_cancelled = [&] { return CheckActive(request); }}));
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
      VECTRON_ASSIGN_OR_RETURN(file, HashFile(request, std::move(path)));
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

StatusOr<ShardFile> FileTransfers::HashFile(const cluster::FileTransferRequest& request,
                                            std::string path) const {
  VECTRON_ASSIGN_OR_RETURN(const storage::File file,
                           storage::File::OpenForReading(DirOf(request.transfer_id) + "/" + path));
  std::string buffer(cluster::kTransferChunkBytes, '\0');
  Sha256 hash;
  for (uint64_t offset = 0;;) {
    VECTRON_RETURN_IF_ERROR(CheckActive(request));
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

Status FileTransfers::Write(const cluster::FileTransferRequest& request) const {
  VECTRON_RETURN_IF_ERROR(ValidateShardFilePath(request.path));
  VECTRON_RETURN_IF_ERROR(
      storage::RequireFreeSpace(options_.dir, request.data.size() + options_.disk_reserve_bytes));
  const std::filesystem::path path = DirOf(request.transfer_id) + "/" + request.path;
  if (request.offset == 0) VECTRON_RETURN_IF_ERROR(MakeDirectories(path.parent_path()));
  VECTRON_ASSIGN_OR_RETURN(const storage::File file, storage::File::OpenForWriting(path));
  return file.WriteAt(request.offset, request.data);
}

Status FileTransfers::Import(const cluster::FileTransferRequest& request,
                             cluster::FileTransferResponse* response) {
  const std::string dir = DirOf(request.transfer_id);
  VECTRON_ASSIGN_OR_RETURN(const std::vector<std::string> paths, ListFilesUnder(dir));
  for (const std::string& path : paths) {
    VECTRON_ASSIGN_OR_RETURN(const storage::File file,
                             storage::File::OpenForWriting(dir + "/" + path));
    VECTRON_RETURN_IF_ERROR(file.Sync());
  }
  VECTRON_ASSIGN_OR_RETURN(const HostedShardPtr hosted, FindShard(request.route.shard));
  const shard::ShardDescriptorPtr descriptor = hosted->shard->applied().descriptor;
  if (descriptor == nullptr) return RecoveringError("the shard has not been received yet");
  VECTRON_ASSIGN_OR_RETURN(std::unique_ptr<shard::SnapshotStore> store,
                           shard::SnapshotStore::Open(dir, *descriptor, environment_.resources));
  VECTRON_RETURN_IF_ERROR(store->PrepareForImport());
  store.reset();
  VECTRON_RETURN_IF_ERROR(CheckActive(request));
  VECTRON_RETURN_IF_ERROR(environment_.lifecycle->Import(request.route.shard, dir));
  response->point_count = hosted->shard->Stats().point_count;
  return OkStatus();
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
  if (transfers_.empty() || pool_.QueueLength() > 0) return;
  // If this fails, the next tick tries again.
  static_cast<void>(pool_.TrySubmit([this] { RemoveFinished(); }));
}

void FileTransfers::RemoveFinished() {
  std::vector<uint64_t> finished;
  {
    MutexLock lock(mutex_);
    const TimePoint idle_cutoff = environment_.runtime->Now() - options_.idle_timeout;
    for (const auto& [id, transfer] : transfers_) {
      const bool is_finished = transfer.is_ended || transfer.last_used < idle_cutoff;
      if (is_finished && transfer.running_count == 0) finished.push_back(id);
    }
    for (const uint64_t id : finished) transfers_.erase(id);
  }
  for (const uint64_t id : finished) {
    const Status removed = storage::RemoveTree(DirOf(id));
    if (!removed.ok()) VECTRON_LOG_WARN("worker: {}", removed.ToString());
  }
}

Status FileTransfers::CheckActive(const cluster::FileTransferRequest& request) const {
  return stopping_ ? ShuttingDown() : CheckReadActive(request.read, environment_.runtime->Now());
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
