#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "net/grpc/client/client_call.h"
#include "net/grpc/http2_common.h"
#include "net/grpc/status.h"

namespace vectron::net {

// A notification for a ClientCall: either a response message or the end of the call.
struct ClientEvent {
  std::shared_ptr<ClientCall> call;
  std::string message;
  std::optional<CallOutcome> outcome = std::nullopt;
};
using ClientEvents = absl::InlinedVector<ClientEvent, 2>;

// The client side of an HTTP/2 connection that carries gRPC calls (Http2Session is the server
// side). It does no I/O: the owner passes bytes in and takes bytes out. Notifications for
// calls are collected as events, which the owner dispatches later. Not thread-safe.
class ClientSession {
 public:
  struct Options {
    bool is_high_priority;  // Asks the server to use its high-priority thread for this connection.
    bool uses_tls;
    std::string api_key;  // If not empty, sent with every call.
  };

  // `authority` is sent as the :authority header.
  explicit ClientSession(std::string authority, const Options& options = {});
  // All calls must have ended.
  ~ClientSession();
  ClientSession(const ClientSession&) = delete;
  ClientSession& operator=(const ClientSession&) = delete;

  // Processes bytes from the server. Returns false on a fatal HTTP/2 error.
  bool Receive(std::string_view bytes);
  // Appends pending frames until `out` holds `bytes_max` or slightly more.
  void Send(size_t bytes_max, std::string* out);
  ClientEvents TakeEvents() {
    ClientEvents events = std::move(events_);
    events_.clear();
    return events;
  }

  // Returns false if the session no longer accepts calls, in which case the caller must use another
  // connection.
  bool Start(const std::shared_ptr<ClientCall>& call);
  // Resumes sending the request messages of the call with that stream id.
  void Resume(int32_t id);
  // Ends calls that were cancelled or are past their deadline. Returns true if any of the
  // remaining calls can still time out or be cancelled, and so must be checked again.
  bool AbortExpiredCalls(TimePoint now);
  void Ping();
  // Called when the connection is gone. Fails all calls.
  void Close(const GrpcStatus& cause);

  // Returns true once the server's SETTINGS frame has arrived.
  bool settings_received() const { return settings_received_; }
  bool AcceptsCalls() const;
  // Returns true if the session has nothing left to receive or send.
  bool IsFinished() const;
  bool has_calls() const { return !calls_.empty(); }
  // Also returns true if there are no calls.
  bool HasOnlyLongPolls() const;

 private:
  struct Callbacks;

  ClientCall* Find(int32_t id) const;
  void OnHeader(int32_t id, std::string_view name, std::string_view value);
  void OnData(int32_t id, std::string_view bytes);
  void OnResponseEnd(int32_t id);
  void OnStreamClosed(int32_t id, uint32_t error);
  ssize_t ProvideRequestData(int32_t id, uint8_t* out, size_t bytes_max, uint32_t* flags);
  // Loads the next message into `call->outgoing_`. Returns false if there is none.
  static bool TakeNextMessage(ClientCall* call);

  // Aborts the call from the client side with RST_STREAM.
  void Abort(int32_t id, GrpcStatus cause);
  void End(int32_t id, CallOutcome outcome);

  const std::string authority_;
  const std::string_view scheme_;
  const std::string api_key_;
  Nghttp2Session http_;
  bool settings_received_ = false;
  bool is_failed_ = false;
  absl::flat_hash_map<int32_t, std::shared_ptr<ClientCall>> calls_;
  ClientEvents events_;
};

}  // namespace vectron::net
