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
#include "net/event_loop.h"
#include "net/grpc/client/client_channel.h"
#include "net/grpc/client/unary_client_call.h"

namespace vectron::bench {
namespace {

constexpr std::chrono::seconds kReplayTimeout{10};

struct ReplayedCall {
  TimePoint begin;
  TimePoint end;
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
    for (const TimePoint time : {call.begin, call.end})
      put(int64_t{time.time_since_epoch() / std::chrono::nanoseconds(1)});
    put(static_cast<uint32_t>(call.code));
    put(static_cast<uint32_t>(call.content.size()));
    file << call.content;
  }
  file.close();
  return file.good() ? OkStatus() : Internal("cannot write " + path);
}

// Keeps one call in flight on each channel. Its state belongs to the loop's thread.
class Replayer {
 public:
  Replayer(const ReplayOptions& options, std::vector<std::string> requests)
      : options_(options), requests_(std::move(requests)), calls_(options.call_count) {}

  StatusOr<std::vector<ReplayedCall>> Run() {
    VECTRON_ASSIGN_OR_RETURN(loop_, net::EventLoop::Start(&SystemRuntime(), {.name = "replay"}));
    std::vector<std::shared_ptr<net::ClientChannel>> channels(options_.client_count);
    for (size_t i = 0; i < channels.size(); ++i) {
      // Few pings: an overloaded server may answer them late, which closes the connection.
      net::ClientChannelOptions channel{
          .connection = {.connect_timeout = kReplayTimeout,
                         .keepalive_interval = std::chrono::minutes(5)}};
      channel.connection.address = options_.servers[i % options_.servers.size()];
      VECTRON_ASSIGN_OR_RETURN(channels[i], net::ClientChannel::Make(channel, loop_.get()));
    }
    std::future<void> done = done_.get_future();
    for (const auto& channel : channels) PostNext(channel.get());
    done.wait();
    loop_->Stop();
    return std::move(calls_);
  }

 private:
  // Posts, because a call that fails at once would otherwise recurse.
  void PostNext(net::ClientChannel* channel) {
    loop_->Post([this, channel] {
      if (started_count_ < calls_.size()) Start(channel, started_count_++);
    });
  }

  void Start(net::ClientChannel* channel, size_t index) {
    ReplayedCall* const call = &calls_[index];
    call->begin = SystemRuntime().Now();
    channel->Start(std::make_shared<net::UnaryClientCall>(
        net::ClientCall::Options{.method = options_.method,
                                 .deadline = call->begin + kReplayTimeout,
                                 .timeout = kReplayTimeout},
        requests_[index % requests_.size()],
        [this, channel, call](const net::CallOutcome& outcome, std::string response) {
          call->end = SystemRuntime().Now();
          call->code = outcome.status.code;
          call->content = outcome.status.ok() ? std::move(response) : outcome.status.message;
          if (++ended_count_ == calls_.size()) return done_.set_value();
          PostNext(channel);
        }));
  }

  const ReplayOptions& options_;
  const std::vector<std::string> requests_;
  std::vector<ReplayedCall> calls_;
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
