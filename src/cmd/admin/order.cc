#include "cmd/admin/order.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstring>

#include "cmd/admin/outlook.h"
#include "cmd/admin/status_line.h"
#include "cmd/json_writer.h"
#include "common/clock.h"

namespace vectron::cmd {
namespace {

constexpr Duration kLookEvery = std::chrono::milliseconds(300);
// How long to keep polling an unreachable server, which may only be restarting.
constexpr Duration kSilenceMax = std::chrono::seconds(60);

// While in scope, prints a message and exits on SIGINT or SIGTERM. At most one instance may exist
// at a time.
class Farewell {
 public:
  explicit Farewell(const std::string& text) {
    size_ = std::min(text.size(), sizeof text_);
    std::memcpy(text_, text.data(), size_);
    for (const int signal : {SIGINT, SIGTERM}) std::signal(signal, Say);
  }
  ~Farewell() {
    for (const int signal : {SIGINT, SIGTERM}) std::signal(signal, SIG_DFL);
  }
  Farewell(const Farewell&) = delete;
  Farewell& operator=(const Farewell&) = delete;

 private:
  // Must be async-signal-safe.
  static void Say(int signal) {
    [[maybe_unused]] const ssize_t written = write(STDERR_FILENO, text_, size_);
    _exit(128 + signal);
  }

  static char text_[512];
  static size_t size_;
};

char Farewell::text_[512];
size_t Farewell::size_ = 0;

bool MayPass(const Status& status) {
  return status.code() == absl::StatusCode::kUnavailable ||
         status.code() == absl::StatusCode::kDeadlineExceeded;
}

std::string ProgressText(const Order& order, size_t left, size_t most) {
  const char* what = most == 1 ? "replica" : "replicas";
  return fmt::format("{}: {} of {} {} still to go", order.wish, left, most, what);
}

void PrintOutcome(const AdminOptions& options, const Order& order, uint64_t map_version,
                  bool is_done) {
  if (options.json) {
    JsonWriter json;
    json.Field("done", is_done);
    json.Field("map_version", map_version);
    fmt::print("{}", json.Finish());
  } else if (is_done) {
    fmt::print("{}\n", order.result);
  } else {
    fmt::print("The cluster has begun to {}. `vectron admin status` tells how far it is.\n",
               order.wish);
  }
}

}  // namespace

Status WaitUntilDone(const AdminOptions& options, const Order& order, Client* client) {
  StatusLine line;
  const Farewell farewell(
      fmt::format("{}Not waiting any more. The cluster goes on by itself: {}.\n"
                  "`vectron admin status` tells how far it is.\n",
                  line.is_terminal() ? "\n" : "", order.wish));
  size_t most = 0;
  TimePoint heard = SystemClock().Now();
  while (true) {
    const auto status = FetchStatus(options, client);
    const TimePoint now = SystemClock().Now();
    if (status.ok() && !status->placement_trouble().empty()) {
      line.Show(order.wish, status->placement_trouble());
    } else if (status.ok()) {
      heard = now;
      VECTRON_ASSIGN_OR_RETURN(const Outlook outlook, LookAhead(order.request, *status));
      if (outlook.replicas_left == 0) return OkStatus();
      most = std::max(most, outlook.replicas_left);
      line.Show(ProgressText(order, outlook.replicas_left, most), outlook.waits_for);
    } else if (!MayPass(status.status()) || now - heard > kSilenceMax) {
      return Annotate(status.status(), "the cluster goes on by itself, but cannot be asked");
    } else {
      line.Show(order.wish, std::string(status.status().message()));
    }
    SleepUntil(now + kLookEvery);
  }
}

Status GiveOrder(const AdminOptions& options, const Order& order, bool waits) {
  Client client(options.server);
  v1::ChangeClusterResponse response;
  const Status status = SendChange(options, order.request, &client, &response);
  if (ReasonOf(status) == Reason::kOutcomeUnknown ||
      ReasonOf(status) == Reason::kDeadlineExceeded) {
    return Annotate(status, "it may have been taken on, and asking again does no harm");
  }
  VECTRON_RETURN_IF_ERROR(status);
  const bool goes_on = TakesTime(order.request);
  if (goes_on && waits) VECTRON_RETURN_IF_ERROR(WaitUntilDone(options, order, &client));
  PrintOutcome(options, order, response.map_version(), waits || !goes_on);
  return OkStatus();
}

}  // namespace vectron::cmd
