#pragma once

#include <cstdlib>
#include <filesystem>
#include <string>
#include <system_error>

#include "base/check.h"

namespace vectron::testing {

// A new directory under ${TMPDIR} (or /tmp) that is removed recursively on destruction.
class TempDir {
 public:
  TempDir() {
    const char* root = std::getenv("TMPDIR");
    // mkdtemp replaces the last six characters.
    path_ = std::string(root != nullptr && *root != '\0' ? root : "/tmp") + "/vectron-test-XXXXXX";
    VECTRON_CHECK(mkdtemp(path_.data()) != nullptr);
  }
  ~TempDir() {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
  }
  TempDir(const TempDir&) = delete;
  TempDir& operator=(const TempDir&) = delete;

  const std::string& path() const { return path_; }
  std::string Join(const std::string& name) const { return path_ + "/" + name; }

 private:
  std::string path_;
};

}  // namespace vectron::testing
