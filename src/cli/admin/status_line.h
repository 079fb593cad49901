#pragma once

#include <string>

namespace vectron::cli {

// A progress line on stderr that each update overwrites. If stderr is not a terminal, prints only
// the reason for waiting, whenever it changes.
class StatusLine {
 public:
  StatusLine();
  // Clears the line.
  ~StatusLine();
  StatusLine(const StatusLine&) = delete;
  StatusLine& operator=(const StatusLine&) = delete;

  bool is_terminal() const { return is_terminal_; }

  void Show(const std::string& progress, const std::string& reason = {});

 private:
  const bool is_terminal_;
  bool is_shown_ = false;
  std::string last_reason_;
};

}  // namespace vectron::cli
