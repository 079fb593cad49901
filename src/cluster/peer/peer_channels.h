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

#include "base/callback.h"
#include "base/error.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "base/thread_pool.h"
#include "cluster/peer/convert.h"
#include "cluster/peer/peer_identity.h"
#include "cluster/placement_api.h"
#include "net/grpc/client/client_channel.h"
#include "net/grpc/client/client_loop.h"
#include "net/grpc/client/unary_client_call.h"

namespace vectron::cluster {

struct PeerCallOptions {
  std::string_view method;  // "/package.Service/Method". Must outlive the call.
  Deadline deadline = kNoDeadline;
  // Optional flag that the caller sets to cancel the call. Must stay valid until the callback runs.
  const std::atomic<bool>* cancelled = nullptr;
  // True if the call modifies state. Such a call fails with OUTCOME_UNKNOWN if a transport error
  // leaves it unclear whether the server processed it.
  bool is_mutation = false;
  bool is_long_poll = false;  // See net::ClientCall::Options.
};

// The client for this node's calls to other nodes. Owns the client event loops and one channel per
// node. Thread-safe.
class PeerChannels {
 public:
  struct Options {
    int thread_count = 0;  // 0 means one per four cores.
    net::ClientChannelOptions channel;
    std::shared_ptr<IdentityService> identity = std::make_shared<IdentityService>();
  };

  static StatusOr<std::unique_ptr<PeerChannels>> Start(Runtime* runtime, const Options& options);
  // Calls Stop.
  ~PeerChannels();

  // Fails all in-flight calls and joins the threads. Idempotent.
  void Stop();

  // Attaches `cluster_id` to all later RPCs, so that nodes of other clusters reject them. May be
  // called again only with the same id.
  void SetClusterId(std::string cluster_id);

  Runtime& runtime() const { return runtime_; }
  TimePoint Now() const { return runtime_.Now(); }
  IdentityService& identity() { return *options_.identity; }

  // Creates a new channel to HOST:PORT. Returns INVALID_ARGUMENT if the address is malformed.
  StatusOr<std::shared_ptr<net::ClientChannel>> NewChannel(const std::string& address,
                                                           const ExpectedPeer& expected = {});
  // Returns the channel to `node`, which all callers share. Returns UNAVAILABLE if the node was
  // removed from the cluster or has no address.
  StatusOr<std::shared_ptr<net::ClientChannel>> ChannelToNode(const NodeInfo& node);

  // Runs `task` on a loop thread after `delay`. The task must not block. It is dropped if the loop
  // stops first.
  void RunAfter(Duration delay, std::function<void()> task) {
    loops_[0]->PostAfter(delay, std::move(task));
  }

  // Sends a unary call. `done` runs on one of this object's threads, or inline.
  template <typename Request, typename Response>
  void Call(net::ClientChannel* channel, const PeerCallOptions& options, const Request& request,
            Callback<Response> done) {
    CallBytes(channel, options, Encode(request), DecodingCallback(options, std::move(done)));
  }
  // Like Call, but with a serialized request and response.
  void CallBytes(net::ClientChannel* channel, const PeerCallOptions& options, std::string request,
                 Callback<std::string> done);

  // Wraps `done` in a callback that takes a serialized response.
  template <typename Response>
  static Callback<std::string> DecodingCallback(const PeerCallOptions& options,
                                                Callback<Response> done) {
    return [done = std::move(done), options](StatusOr<std::string> bytes) mutable {
      if (!bytes.ok()) return done(bytes.status());
      StatusOr<Response> response = Decode<Response>(*bytes);
      done(response.ok() ? std::move(response) : DecodeFailure(response.status(), options));
    };
  }

 private:
  PeerChannels(Runtime* runtime, const Options& options);

  static Status DecodeFailure(const Status& cause, const PeerCallOptions& options);

  Runtime& runtime_;
  const Options options_;
  std::string cluster_id_;  // Written before `has_cluster_` is set.
  std::atomic<bool> has_cluster_{false};
  // Decodes large responses so that they do not delay small ones.
  ThreadPool decode_pool_;
  std::vector<std::unique_ptr<net::ClientLoop>> loops_;
  std::atomic<size_t> next_loop_{0};

  Mutex mutex_;
  std::map<std::pair<NodeId, StoreId>, std::shared_ptr<net::ClientChannel>> channels_
      ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::cluster
