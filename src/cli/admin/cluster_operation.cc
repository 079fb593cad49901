#include "cli/admin/cluster_operation.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstring>

#include "base/runtime.h"
#include "cli/admin/operation_progress.h"
#include "cli/admin/status_line.h"
#include "cli/json_output.h"

namespace vectron::cli {
namespace {

constexpr Duration kProgressPollPeriod = std::chrono::milliseconds(300);
// How long to keep polling an unreachable server, which may only be restarting.
constexpr Duration kServerUnreachableMax = std::chrono::seconds(60);

// While in scope, prints a message and exits on SIGINT or SIGTERM. At most one instance may exist
// at a time.
class ScopedInterruptHandler {
 public:
  explicit ScopedInterruptHandler(const std::string& text) {
    size_ = std::min(text.size(), sizeof text_);
    std::memcpy(text_, text.data(), size_);
    for (const int signal : {SIGINT, SIGTERM}) std::signal(signal, HandleSignal);
  }
  ~ScopedInterruptHandler() {
    for (const int signal : {SIGINT, SIGTERM}) std::signal(signal, SIG_DFL);
  }
  ScopedInterruptHandler(const ScopedInterruptHandler&) = delete;
  ScopedInterruptHandler& operator=(const ScopedInterruptHandler&) = delete;

 private:
  // Must be async-signal-safe.
  static void HandleSignal(int signal) {
    [[maybe_unused]] const ssize_t written = write(STDERR_FILENO, text_, size_);
    _exit(128 + signal);
  }

  static char text_[512];
  static size_t size_;
};

char ScopedInterruptHandler::text_[512];
size_t ScopedInterruptHandler::size_ = 0;

bool IsTransientError(const Status& status) {
  return status.code() == absl::StatusCode::kUnavailable ||
         status.code() == absl::StatusCode::kDeadlineExceeded;
}

std::string ProgressText(const ClusterOperation& operation, size_t remaining, size_t total) {
  const char* noun = total == 1 ? "replica" : "replicas";
  return fmt::format("{}: {} of {} {} remaining", operation.description, remaining, total, noun);
}

void PrintOutcome(const AdminOptions& options, const ClusterOperation& operation,
                  uint64_t map_version, bool is_done) {
  if (options.json) {
    JsonOutput json;
    json.Key("done").Value(is_done);
    json.Key("map_version").Value(map_version);
    fmt::print("{}", json.Finish());
  } else if (is_done) {
    fmt::print("{}\n", operation.success_message);
  } else {
    fmt::print("Operation started: {}. Run `vectron admin status` to check its progress.\n",
               operation.description);
  }
}

}  // namespace

Status WaitUntilDone(const AdminOptions& options, const ClusterOperation& operation,
                     Client* client) {
  StatusLine line;
  const ScopedInterruptHandler interrupt_handler(
      fmt::format("{}Stopped waiting. The operation continues in the background: {}.\nRun `vectron "
                  "admin status` to check its progress.\n",
                  line.is_terminal() ? "\n" : "", operation.description));
  size_t total = 0;
  TimePoint last_response = SystemRuntime().Now();
  while (true) {
    const auto status = FetchStatus(options, client);
    const TimePoint now = SystemRuntime().Now();
    if (status.ok() && !status->placement_error().empty()) {
      line.Show(operation.description, status->placement_error());
    } else if (status.ok()) {
      last_response = now;
      VECTRON_ASSIGN_OR_RETURN(const OperationProgress progress,
                               GetOperationProgress(operation.request, *status));
      if (progress.replicas_left == 0) return OkStatus();
      total = std::max(total, progress.replicas_left);
      line.Show(progress.text.empty() ? ProgressText(operation, progress.replicas_left, total)
                                      : fmt::format("{}: {}", operation.description, progress.text),
                progress.blocked_reason);
    } else if (!IsTransientError(status.status()) || now - last_response > kServerUnreachableMax) {
      return Annotate(
          status.status(),
          "the operation continues in the background, but its progress cannot be fetched");
    } else {
      line.Show(operation.description, std::string(status.status().message()));
    }
    SystemRuntime().SleepFor(kProgressPollPeriod);
  }
}

Status RunOperation(const AdminOptions& options, const ClusterOperation& operation, bool wait) {
  Client client(options.server);
  v1::ChangeClusterResponse response;
  const Status status = SendClusterChange(options, operation.request, &client, &response);
  if (ReasonOf(status) == Reason::kOutcomeUnknown ||
      ReasonOf(status) == Reason::kDeadlineExceeded) {
    return Annotate(status, "the operation may have been accepted; it is safe to retry");
  }
  VECTRON_RETURN_IF_ERROR(status);
  const bool is_long_running = IsLongRunning(operation.request);
  if (is_long_running && wait) VECTRON_RETURN_IF_ERROR(WaitUntilDone(options, operation, &client));
  PrintOutcome(options, operation, response.map_version(), wait || !is_long_running);
  return OkStatus();
}

}  // namespace vectron::cli
