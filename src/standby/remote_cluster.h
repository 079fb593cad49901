#pragma once

#include <google/protobuf/message_lite.h>

#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/callback.h"
#include "base/clock.h"
#include "net/event_loop.h"
#include "net/grpc/client/client_channel.h"
#include "vectron/peer/standby.pb.h"

namespace vectron::standby {

using Remote = internal::placement::Remote;

inline constexpr std::string_view kDescribeMethod = "/vectron.peer.Standby/Describe";
inline constexpr std::string_view kReadChangesMethod = "/vectron.peer.Standby/ReadChanges";
inline constexpr std::string_view kGetPositionsMethod = "/vectron.peer.Standby/GetPositions";
inline constexpr std::string_view kChangeRoleMethod = "/vectron.peer.Standby/ChangeRole";

// Returns INVALID_ARGUMENT if `remote` has an invalid address, key or certificate.
StatusOr<net::ClientConnectionOptions> ConnectionOptionsOf(const Remote& remote);

// A client of another cluster's service vectron.peer.Standby. All calls share one connection, which
// is made again after a failure. Thread-safe.
class RemoteCluster {
 public:
  // `clock` and `loop` must outlive the result. Has the errors of ConnectionOptionsOf.
  static StatusOr<std::shared_ptr<RemoteCluster>> Open(const Remote& remote, const Clock* clock,
                                                       net::EventLoop* loop);
  RemoteCluster(const Clock* clock, std::shared_ptr<net::ClientChannel> channel)
      : clock_(*clock), channel_(std::move(channel)) {}
  ~RemoteCluster() { channel_->Close(); }

  // `method` is one of the constants above. An error's message names the address.
  template <typename Response>
  void Call(std::string_view method, const google::protobuf::MessageLite& request, Duration timeout,
            Callback<Response> done) {
    Send(method, request, timeout, [done = std::move(done)](StatusOr<std::string> bytes) mutable {
      if (!bytes.ok()) return done(bytes.status());
      Response response;
      if (!response.ParseFromString(*bytes)) return done(Internal("the response is malformed"));
      done(std::move(response));
    });
  }

 private:
  void Send(std::string_view method, const google::protobuf::MessageLite& request, Duration timeout,
            Callback<std::string> done);

  const Clock& clock_;
  const std::shared_ptr<net::ClientChannel> channel_;
};

}  // namespace vectron::standby
