#include "index/common/index_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include <cerrno>
#include <system_error>

#include "base/atomic_file.h"

namespace vectron::index {

IndexFileReader::IndexFileReader(const IndexFile& file)
    : path_(file.path()), fd_(open(path_.c_str(), O_RDONLY | O_CLOEXEC)) {
  if (fd_ < 0) status_ = LastError();
}

IndexFileReader::~IndexFileReader() {
  if (fd_ >= 0) close(fd_);
}

Status IndexFileReader::LastError() const {
  const int error = errno;
  const bool is_transient = error == EMFILE || error == ENFILE || error == ENOMEM;
  return MakeError(
      is_transient ? Reason::kOverloaded : Reason::kCorruption,
      fmt::format("cannot read {}: {}", path_, std::generic_category().message(error)));
}

void IndexFileReader::Prefetch(uint64_t offset, size_t size_bytes) const {
  if (fd_ < 0 || size_bytes == 0) return;
  posix_fadvise(fd_, static_cast<off_t>(offset), static_cast<off_t>(size_bytes),
                POSIX_FADV_WILLNEED);
}

StatusOr<std::string> IndexFileReader::Read(uint64_t offset, size_t size_bytes,
                                            size_t padding_bytes) const {
  VECTRON_RETURN_IF_ERROR(status_);
  std::string bytes(size_bytes + padding_bytes, '\0');
  for (size_t done = 0; done < size_bytes;) {
    const ssize_t count =
        pread(fd_, bytes.data() + done, size_bytes - done, static_cast<off_t>(offset + done));
    if (count > 0) done += static_cast<size_t>(count);
    if (count == 0) return Corruption(path_ + " is truncated");
    if (count < 0 && errno != EINTR) return LastError();
  }
  return bytes;
}

StatusOr<IndexFileReader::Directory> IndexFileReader::ReadDirectory(std::string_view magic,
                                                                    uint32_t format) const {
  VECTRON_RETURN_IF_ERROR(status_);
  struct stat info{};
  if (fstat(fd_, &info) != 0) return LastError();
  const auto file_bytes = static_cast<uint64_t>(info.st_size);
  if (file_bytes < sizeof(uint64_t)) return Corruption(path_ + " is truncated");
  const uint64_t end = file_bytes - sizeof(uint64_t);
  VECTRON_ASSIGN_OR_RETURN(const std::string footer, Read(end, sizeof(uint64_t)));
  const auto offset = LoadUnaligned<uint64_t>(footer.data());
  if (offset > end) return Corruption(path_ + " has an invalid footer");
  VECTRON_ASSIGN_OR_RETURN(const std::string wrapped, Read(offset, end - offset));
  VECTRON_ASSIGN_OR_RETURN(const std::string_view bytes,
                           VerifyChecksumAndUnwrap(magic, format, wrapped, path_));
  return Directory{std::string(bytes), offset, file_bytes};
}

}  // namespace vectron::index
