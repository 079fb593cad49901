#include "cli/admin/status_line.h"

#include <fmt/format.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cstdio>

namespace vectron::cli {
namespace {

int ColumnCount() {
  winsize size{};
  const bool is_known = ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 1;
  return is_known ? size.ws_col : 80;
}

}  // namespace

StatusLine::StatusLine() : is_terminal_(isatty(STDERR_FILENO) == 1) {}

StatusLine::~StatusLine() {
  if (is_shown_) fmt::print(stderr, "\r\x1b[K");
}

void StatusLine::Show(const std::string& progress, const std::string& wait_reason) {
  if (is_terminal_) {
    const std::string line = wait_reason.empty() ? progress : progress + "; " + wait_reason;
    fmt::print(stderr, "\r\x1b[K{:.{}}", line, ColumnCount() - 1);
    std::fflush(stderr);
    is_shown_ = true;
  } else if (!wait_reason.empty() && wait_reason != last_wait_reason_) {
    fmt::print(stderr, "{}\n", wait_reason);
  }
  last_wait_reason_ = wait_reason;
}

}  // namespace vectron::cli
