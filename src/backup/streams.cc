#include "backup/streams.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>

#include "cluster/worker_api.h"

namespace vectron::backup {

StatusOr<size_t> StringSource::Read(std::span<char> buffer) {
  const size_t count = bytes_.copy(buffer.data(), buffer.size(), offset_);
  offset_ += count;
  return count;
}

StatusOr<size_t> VerifyingSource::Read(std::span<char> buffer) {
  size_t count = 0;
  if (offset_ < file_.size_bytes) {
    buffer = buffer.first(std::min<uint64_t>(buffer.size(), file_.size_bytes - offset_));
    VECTRON_ASSIGN_OR_RETURN(count, source_.Read(buffer));
    if (count == 0) {
      return Corruption(fmt::format("file {} ({}) is truncated: it has {} of {} bytes",
                                    file_.sha256, file_.path, offset_, file_.size_bytes));
    }
    hash_.Update({buffer.data(), count});
    offset_ += count;
  }
  if (offset_ == file_.size_bytes && !std::exchange(is_at_end_, true)) verify_status_ = VerifyEnd();
  VECTRON_RETURN_IF_ERROR(verify_status_);
  return count;
}

Status VerifyingSource::VerifyEnd() {
  char extra = 0;
  VECTRON_ASSIGN_OR_RETURN(const size_t extra_count, source_.Read({&extra, 1}));
  if (extra_count == 0 && hash_.FinishHex() == file_.sha256) return OkStatus();
  return Corruption(
      fmt::format("file {} ({}) does not match its checksum", file_.sha256, file_.path));
}

StatusOr<size_t> ObservedSource::Read(std::span<char> buffer) {
  VECTRON_ASSIGN_OR_RETURN(const size_t count, source_.Read(buffer));
  VECTRON_RETURN_IF_ERROR(on_read_(count));
  return count;
}

Status ForEachChunk(ByteSource* source,
                    const std::function<Status(uint64_t offset, std::string_view chunk)>& consume) {
  constexpr size_t kChunkBytes = cluster::kTransferChunkBytes;
  const auto buffer = std::make_unique_for_overwrite<char[]>(kChunkBytes);
  for (uint64_t offset = 0;; offset += kChunkBytes) {
    size_t size = 0;
    while (size < kChunkBytes) {
      VECTRON_ASSIGN_OR_RETURN(const size_t count,
                               source->Read({buffer.get() + size, kChunkBytes - size}));
      if (count == 0) return consume(offset, {buffer.get(), size});
      size += count;
    }
    VECTRON_RETURN_IF_ERROR(consume(offset, {buffer.get(), size}));
  }
}

StatusOr<std::string> ReadAll(ByteSource* source, size_t bytes_max) {
  std::string bytes;
  VECTRON_RETURN_IF_ERROR(ForEachChunk(source, [&](uint64_t offset, std::string_view chunk) {
    if (offset + chunk.size() > bytes_max) {
      return Corruption(fmt::format("the object has more than {} bytes", bytes_max));
    }
    bytes += chunk;
    return OkStatus();
  }));
  return bytes;
}

}  // namespace vectron::backup
