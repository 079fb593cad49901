#include "backup/worker_targets.h"

#include <utility>

#include "backup/streams.h"
#include "base/sha256.h"
#include "storage/file.h"

namespace vectron::backup {
namespace {

class LocalFileSource final : public ByteSource {
 public:
  explicit LocalFileSource(storage::File file) : file_(std::move(file)) {}

  StatusOr<size_t> Read(std::span<char> buffer) override {
    VECTRON_ASSIGN_OR_RETURN(const size_t count, file_.ReadAt(offset_, buffer));
    offset_ += count;
    return count;
  }

 private:
  const storage::File file_;
  uint64_t offset_ = 0;
};

}  // namespace

Status WorkerTargets::Copy(cluster::FileTransferRequest::Step step,
                           const cluster::TargetRef& target, const ShardFile& file,
                           const std::string& path, const ProgressCallback& on_progress) {
  using Step = cluster::FileTransferRequest::Step;
  if (!IsSha256Hex(file.sha256)) return InvalidArgument("the file's hash is malformed");
  if (step != Step::kDownload && target.lock_key.empty())
    return InvalidArgument("a backup must hold a lock");
  VECTRON_ASSIGN_OR_RETURN(Repository* const repository, Find(target));
  if (step == Step::kUpload) {
    VECTRON_ASSIGN_OR_RETURN(storage::File opened, storage::File::OpenForReading(path));
    LocalFileSource local(std::move(opened));
    ObservedSource source(&local, on_progress);
    return repository->PutFile(file, &source);
  }
  VECTRON_ASSIGN_OR_RETURN(const std::unique_ptr<ByteSource> stored, repository->OpenFile(file));
  ObservedSource source(stored.get(), on_progress);
  if (step == Step::kVerifyStored)
    return ForEachChunk(&source, [](uint64_t, std::string_view) { return OkStatus(); });
  VECTRON_ASSIGN_OR_RETURN(const storage::File local, storage::File::OpenForWriting(path));
  return ForEachChunk(&source, [&](uint64_t offset, std::string_view chunk) {
    return local.WriteAt(offset, chunk);
  });
}

StatusOr<Repository*> WorkerTargets::Find(const cluster::TargetRef& target) const {
  const auto found = repositories_.find(target.name);
  if (found == repositories_.end())
    return MakeError(Reason::kUnsupported, "the node has no backup target of that name");
  Repository* const repository = found->second.get();
  if (repository->fingerprint() != target.fingerprint)
    return MakeError(Reason::kUnsupported, "the node configures the backup target differently");
  if (target.lock_key.empty()) return repository;
  VECTRON_ASSIGN_OR_RETURN(const bool has_lock, repository->HasLock(target.lock_key));
  if (has_lock) return repository;
  return MakeError(Reason::kUnsupported, "the node's backup target is on other storage");
}

}  // namespace vectron::backup
