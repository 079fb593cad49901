#include "consensus/log/ballast.h"

#include <algorithm>

#include "base/logging.h"

namespace vectron::consensus {
namespace {

constexpr uint64_t kBallastBytesMax = 8 << 20;

}  // namespace

Ballast::Ballast(const std::string& path, uint64_t reserve_bytes, LogFileSystem* file_system)
    : path_(path),
      dir_(path.substr(0, path.rfind('/'))),
      bytes_(SizeFor(reserve_bytes)),
      file_system_(file_system) {
  const auto names = file_system->List(dir_);
  MutexLock lock(mutex_);
  // An existing ballast file counts as allocated even if its size is not `bytes_`. That can happen
  // after a crash, or if `reserve_bytes` has changed since the file was created.
  is_allocated_ = names.ok() && std::find(names->begin(), names->end(),
                                          path.substr(dir_.size() + 1)) != names->end();
}

uint64_t Ballast::SizeFor(uint64_t reserve_bytes) {
  return std::min(reserve_bytes / 32, kBallastBytesMax);
}

void Ballast::Release() {
  MutexLock lock(mutex_);
  if (!is_allocated_) return;
  const Status removed = file_system_->Remove(path_);
  if (!removed.ok()) {
    VECTRON_LOG_WARN("{}", std::string(removed.message()));
    return;
  }
  is_allocated_ = false;
  VECTRON_LOG_WARN("{}: the disk is full; deleted this ballast file to free space", path_);
}

void Ballast::ReleaseIfFull() {
  const auto space = file_system_->GetSpace(dir_);
  if (space.ok() && space->free_bytes < bytes_) Release();
}

void Ballast::Allocate() {
  MutexLock lock(mutex_);
  if (is_allocated_ || is_unsupported_ || bytes_ == 0) return;
  const Status allocated = file_system_->Allocate(path_, bytes_);
  is_allocated_ = allocated.ok();
  is_unsupported_ = ReasonOf(allocated) == Reason::kUnsupported;
  if (!allocated.ok()) VECTRON_LOG_WARN("{}", std::string(allocated.message()));
}

}  // namespace vectron::consensus
