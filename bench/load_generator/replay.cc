#include "replay.h"

#include <cstring>
#include <fstream>
#include <future>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "base/atomic_file.h"
#include "base/runtime.h"
#include "load.h"
#include "net/event_loop.h"
#include "net/grpc/client/client_channel.h"
#include "net/grpc/client/unary_client_call.h"

namespace vectron::bench {
namespace {

constexpr std::chrono::seconds kReplayTimeout{10};
constexpr std::chrono::seconds kReplayQueueTimeout{2};

struct ReplayedCall {
  TimePoint due;
  TimePoint end;
  Duration send_lag{};
  absl::StatusCode code = absl::StatusCode::kOk;
  std::string content;  // The response or the error message.
};

StatusOr<std::vector<std::string>> ReadRequests(const std::string& path) {
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> file, ReadWholeFile(path));
  if (!file.has_value() || file->empty()) return InvalidArgument(path + " is missing or empty");
  std::vector<std::string> requests;
  for (std::string_view rest = *file; !rest.empty();) {
    uint32_t size = 0;
    if (rest.size() >= sizeof(size)) std::memcpy(&size, rest.data(), sizeof(size));
    if (rest.size() < sizeof(size) + size) return InvalidArgument(path + " is truncated");
    requests.emplace_back(rest.substr(sizeof(size), size));
    rest.remove_prefix(sizeof(size) + size);
  }
  return requests;
}

Status WriteCalls(const std::vector<ReplayedCall>& calls, const std::string& path) {
  std::ofstream file(path, std::ios::binary);
  const auto put = [&](auto value) {
    file.write(reinterpret_cast<const char*>(&value), sizeof(value));
  };
  for (const ReplayedCall& call : calls) {
    for (const Duration time :
         {call.due.time_since_epoch(), call.end.time_since_epoch(), call.send_lag})
      put(int64_t{time / std::chrono::nanoseconds(1)});
    put(static_cast<uint32_t>(call.code));
    put(static_cast<uint32_t>(call.content.size()));
    file << call.content;
  }
  file.close();
  return file.good() ? OkStatus() : Internal("cannot write " + path);
}

// Each client makes one call at a time. All state belongs to the loop's thread.
class Replayer {
 public:
  Replayer(const ReplayOptions& options, std::vector<std::string> requests)
      : options_(options), requests_(std::move(requests)), calls_(options.call_count) {}

  StatusOr<std::vector<ReplayedCall>> Run() {
    VECTRON_ASSIGN_OR_RETURN(loop_, net::EventLoop::Start(&SystemRuntime(), {.name = "replay"}));
    // An open loop shares connections, so that opening them does not show in its tail latency.
    std::vector<std::shared_ptr<net::ClientChannel>> channels(
        options_.rate > 0 ? options_.servers.size() : options_.client_count);
    for (size_t i = 0; i < channels.size(); ++i) {
      // Few pings: an overloaded server may answer them late, which closes the connection.
      net::ClientChannelOptions channel{
          .connection = {.connect_timeout = kReplayTimeout,
                         .keepalive_interval = std::chrono::minutes(5)}};
      channel.connection.address = options_.servers[i % options_.servers.size()];
      VECTRON_ASSIGN_OR_RETURN(channels[i], net::ClientChannel::Make(channel, loop_.get()));
    }
    std::future<void> done = done_.get_future();
    start_ = loop_->Now();
    for (int i = 0; i < options_.client_count; ++i) PostNext(channels[i % channels.size()].get());
    done.wait();
    loop_->Stop();
    return std::move(calls_);
  }

 private:
  // Posts, because a call that fails at once would otherwise recurse.
  void PostNext(net::ClientChannel* channel) {
    loop_->Post([this, channel] {
      if (started_count_ < calls_.size()) Schedule(channel, started_count_++);
    });
  }

  void Schedule(net::ClientChannel* channel, size_t index) {
    ReplayedCall* const call = &calls_[index];
    const TimePoint now = loop_->Now();
    call->due =
        options_.rate > 0 ? start_ + FromSeconds(static_cast<double>(index) / options_.rate) : now;
    if (now - call->due > kReplayQueueTimeout)
      return End(channel, call, absl::StatusCode::kDeadlineExceeded, "no client was free");
    if (call->due <= now) return Start(channel, index);
    loop_->PostAfter(call->due - now, [this, channel, call, index] {
      call->send_lag = loop_->Now() - call->due;
      Start(channel, index);
    });
  }

  void Start(net::ClientChannel* channel, size_t index) {
    ReplayedCall* const call = &calls_[index];
    channel->Start(std::make_shared<net::UnaryClientCall>(
        net::ClientCall::Options{.method = options_.method,
                                 .deadline = loop_->Now() + kReplayTimeout,
                                 .timeout = kReplayTimeout},
        requests_[index % requests_.size()],
        [this, channel, call](const net::CallOutcome& outcome, std::string response) {
          End(channel, call, outcome.status.code,
              outcome.status.ok() ? std::move(response) : outcome.status.message);
        }));
  }

  void End(net::ClientChannel* channel, ReplayedCall* call, absl::StatusCode code,
           std::string content) {
    call->end = loop_->Now();
    call->code = code;
    call->content = std::move(content);
    if (++ended_count_ == calls_.size()) return done_.set_value();
    PostNext(channel);
  }

  const ReplayOptions& options_;
  const std::vector<std::string> requests_;
  std::vector<ReplayedCall> calls_;
  TimePoint start_;
  size_t started_count_ = 0;
  size_t ended_count_ = 0;
  std::promise<void> done_;
  std::unique_ptr<net::EventLoop> loop_;
};

}  // namespace

Status RunReplay(const ReplayOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(std::vector<std::string> requests, ReadRequests(options.input_path));
  VECTRON_ASSIGN_OR_RETURN(const std::vector<ReplayedCall> calls,
                           Replayer(options, std::move(requests)).Run());
  return WriteCalls(calls, options.output_path);
}

}  // namespace vectron::bench
