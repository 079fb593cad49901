#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/callback.h"
#include "common/clock.h"
#include "common/error.h"
#include "common/mutex.h"
#include "common/thread_pool.h"
#include "rpc/client/client_channel.h"
#include "rpc/client/client_loop.h"
#include "rpc/client/unary_client_call.h"
#include "rpc/peer/convert.h"
#include "rpc/peer/peer_identity.h"
#include "rpc/placement_api.h"

namespace vectron::rpc {

struct PeerCallOptions {
  std::string_view method;  // "/package.Service/Method"; outlives the call
  Deadline deadline = kNoDeadline;
  const std::atomic<bool>* cancelled = nullptr;  // see ReadOptions
  // Whether it changes something: then what may have been done is OUTCOME_UNKNOWN.
  bool is_change = false;
};

// Makes the calls of this process to others: owns the threads that wait for the answers, and a
// channel to each node. Thread-safe.
class PeerChannels {
 public:
  struct Options {
    int thread_count = 0;  // 0: one for each four cores
    ClientChannelOptions channel;
    std::shared_ptr<IdentityService> identity = std::make_shared<IdentityService>();
  };

  static StatusOr<std::unique_ptr<PeerChannels>> Start(const Options& options);
  // Stops, if that was not done.
  ~PeerChannels();

  // Ends all calls, joins the threads. Idempotent.
  void Stop();

  // From now on, calls say that they come from this cluster: processes of others refuse them. Once.
  void SetCluster(std::string cluster_id);

  IdentityService& identity() { return *options_.identity; }

  // A new channel to HOST:PORT. INVALID_ARGUMENT if the address is malformed.
  StatusOr<std::shared_ptr<ClientChannel>> To(const std::string& address,
                                              const ExpectedPeer& expected = {});
  // The shared direct channel to a node. UNAVAILABLE if it was removed or has no address.
  StatusOr<std::shared_ptr<ClientChannel>> ToNode(const NodeInfo& node);

  // Runs `task`, which must not block, on a thread of ours; drops it if that has stopped, or stops
  // before.
  void RunAfter(Duration delay, std::function<void()> task) {
    loops_[0]->PostAfter(delay, std::move(task));
  }

  // Answers on a thread of ours, or within this call.
  template <typename Request, typename Response>
  void Call(ClientChannel* channel, const PeerCallOptions& options, const Request& request,
            Callback<Response> done) {
    CallBytes(channel, options, Encode(request), Decoding(options, std::move(done)));
  }
  // The same for an encoded request and response.
  void CallBytes(ClientChannel* channel, const PeerCallOptions& options, std::string request,
                 Callback<std::string> done);

  // Adapts `done` to take an encoded response.
  template <typename Response>
  static Callback<std::string> Decoding(const PeerCallOptions& options, Callback<Response> done) {
    return [done = std::move(done), options](StatusOr<std::string> bytes) mutable {
      if (!bytes.ok()) return done(bytes.status());
      StatusOr<Response> response = Decode<Response>(*bytes);
      done(response.ok() ? std::move(response) : Garbled(response.status(), options));
    };
  }

 private:
  explicit PeerChannels(const Options& options);

  static Status Garbled(const Status& why, const PeerCallOptions& options);

  const Options options_;
  std::string cluster_id_;  // written before `has_cluster_`
  std::atomic<bool> has_cluster_{false};
  // Reads large answers, so that small ones do not wait behind them.
  ThreadPool large_;
  std::vector<std::unique_ptr<ClientLoop>> loops_;
  std::atomic<size_t> next_loop_{0};

  Mutex mutex_;
  std::map<std::pair<NodeId, StoreId>, std::shared_ptr<ClientChannel>> channels_
      ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::rpc
