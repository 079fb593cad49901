#pragma once

#include <sys/resource.h>

#include <csignal>

namespace vectron::testing {

// Simulates a full disk. While this object exists, no file written by this process can grow beyond
// `bytes`.
class ScopedFileSizeLimit {
 public:
  explicit ScopedFileSizeLimit(rlim_t bytes) : previous_handler_(std::signal(SIGXFSZ, SIG_IGN)) {
    getrlimit(RLIMIT_FSIZE, &previous_limit_);
    const rlimit small{bytes, previous_limit_.rlim_max};
    setrlimit(RLIMIT_FSIZE, &small);
  }
  ~ScopedFileSizeLimit() {
    setrlimit(RLIMIT_FSIZE, &previous_limit_);
    std::signal(SIGXFSZ, previous_handler_);
  }
  ScopedFileSizeLimit(const ScopedFileSizeLimit&) = delete;
  ScopedFileSizeLimit& operator=(const ScopedFileSizeLimit&) = delete;

 private:
  void (*const previous_handler_)(int);
  rlimit previous_limit_{};
};

}  // namespace vectron::testing
