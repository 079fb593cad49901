#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "net/grpc/grpc_wire.h"
#include "net/grpc/status.h"

namespace vectron::net {

class ClientConnection;

// The outcome of a client call.
struct CallOutcome {
  // The server's status, or a transport error.
  GrpcStatus status;
  // False if the server definitely did not process the call, because it never received the full
  // request.
  bool maybe_processed = true;
};

// Base class for one outgoing call. The connection pulls request messages from it and delivers
// response messages to it, both as raw bytes. An object is used for a single call.
class ClientCall {
 public:
  struct Options {
    std::string_view method;  // "/package.Service/Method". Must outlive the call.
    Deadline deadline = kNoDeadline;
    // The value sent to the server as grpc-timeout. The client itself enforces only `deadline`.
    std::optional<Duration> timeout = std::nullopt;
    // Optional flag that the caller sets to cancel the call. Must stay valid until OnEnd.
    const std::atomic<bool>* cancelled = nullptr;
    // Maximum size of a response message.
    size_t message_bytes_max = 256 << 20;
    std::string_view cluster_id = {};  // This node's cluster id, if any. Must outlive the call.
    // The server holds the call until something happens, which may take long. So its deadline and
    // the server's health are checked less often.
    bool is_long_poll = false;
  };

  explicit ClientCall(const Options& options)
      : options_(options), assembler_(options.message_bytes_max) {}
  virtual ~ClientCall() = default;
  ClientCall(const ClientCall&) = delete;
  ClientCall& operator=(const ClientCall&) = delete;

  // After TakeNextMessage returns kNothing, the connection stops calling it until Resume is called.
  // Call Resume when there is a new message to send, or when no more messages will follow. May be
  // called from any thread.
  void Resume();

 protected:
  // The result of TakeNextMessage.
  enum class Next {
    kNothing,      // Nothing to send until Resume is called.
    kMessage,      // A message. More may follow.
    kLastMessage,  // The final request message.
    kEnd,          // No message: the previous message was the last one.
  };
  // Stores the next request message in `*message`. Called on the event loop thread after the
  // previous message has been sent. The connection is in the middle of a write at that time, so
  // this method must not call into the connection or its ClientChannel.
  virtual Next TakeNextMessage(std::string* message) = 0;

  // Called on the event loop thread for each response message.
  virtual void OnMessage(std::string message) = 0;
  // The last callback. Called exactly once, either on the event loop thread or from within
  // ClientChannel::Start.
  virtual void OnEnd(CallOutcome outcome) = 0;

 private:
  friend class ClientChannel;
  friend class ClientConnection;
  friend class ClientSession;

  // Returns true if the event loop must check the call often with CheckExpired.
  bool NeedsPolling() const {
    return !options_.is_long_poll &&
           (options_.deadline != kNoDeadline || options_.cancelled != nullptr);
  }
  // Returns the error if the call was cancelled or is past its deadline.
  std::optional<GrpcStatus> CheckExpired(TimePoint now) const;

  const Options options_;

  // Written once, before `has_connection_` is set.
  std::shared_ptr<ClientConnection> connection_;
  int32_t id_ = 0;
  std::atomic<bool> has_connection_{false};

  // Accessed by ClientSession, on the event loop thread.
  OutgoingMessage outgoing_;
  bool request_ended_ = false;  // TakeNextMessage has returned kLastMessage or kEnd.
  bool request_sent_ = false;   // The whole request has been sent.
  MessageAssembler assembler_;
  int http_status_ = 0;
  std::optional<absl::StatusCode> code_;
  std::string error_;
  std::string details_;
};

}  // namespace vectron::net
