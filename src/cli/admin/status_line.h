#pragma once

#include <string>

namespace vectron::cli {

// A progress line on stderr for a command that waits for an operation to finish. Each call to Show
// overwrites the line. If stderr is not a terminal, Show omits `progress` and prints `wait_reason`
// only when it changes.
class StatusLine {
 public:
  StatusLine();
  // Clears the line.
  ~StatusLine();
  StatusLine(const StatusLine&) = delete;
  StatusLine& operator=(const StatusLine&) = delete;

  bool is_terminal() const { return is_terminal_; }

  void Show(const std::string& progress, const std::string& wait_reason = {});

 private:
  const bool is_terminal_;
  bool is_shown_ = false;
  std::string last_wait_reason_;
};

}  // namespace vectron::cli
