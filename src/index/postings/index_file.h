#pragma once

#include <unistd.h>

#include <atomic>
#include <memory>
#include <string>
#include <utility>

namespace vectron::index {

// Owns the path of an immutable file of an index. The file is deleted when its last user lets go,
// unless it is kept for the next start. Thread-safe.
class IndexFile {
 public:
  explicit IndexFile(std::string path) : path_(std::move(path)) {}
  ~IndexFile() {
    if (!is_kept_) unlink(path_.c_str());
  }
  IndexFile(const IndexFile&) = delete;
  IndexFile& operator=(const IndexFile&) = delete;

  const std::string& path() const { return path_; }
  std::string name() const { return path_.substr(path_.rfind('/') + 1); }
  void set_is_kept(bool is_kept) { is_kept_ = is_kept; }

 private:
  const std::string path_;
  std::atomic<bool> is_kept_{false};
};

using IndexFilePtr = std::shared_ptr<IndexFile>;

}  // namespace vectron::index
