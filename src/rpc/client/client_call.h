#pragma once

#include <grpcpp/support/status.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "common/clock.h"
#include "rpc/grpc_wire.h"

namespace vectron::rpc {

class ClientConnection;

// How a call ended.
struct CallEnd {
  // The server's, or what happened to the connection.
  grpc::Status status;
  // False: the server has surely not served the call, as it never had the whole request.
  bool maybe_served = true;
};

// A call of a client's, in bytes: what its connection asks for messages to send, and tells what
// comes. Used for one call.
class ClientCall {
 public:
  struct Options {
    std::string_view method;  // "/package.Service/Method"; outlives the call
    Deadline deadline = kNoDeadline;
    // What the server is told of the deadline.
    std::optional<Duration> timeout = std::nullopt;
    // If not null: set once nobody wants the answer any more, valid until OnEnd.
    const std::atomic<bool>* cancelled = nullptr;
    // Of a message that comes.
    size_t message_bytes_max = 256 << 20;
    std::string_view cluster_id = {};  // of this process, if it has one; outlives the call
  };

  explicit ClientCall(const Options& options)
      : options_(options), assembler_(options.message_bytes_max) {}
  virtual ~ClientCall() = default;
  ClientCall(const ClientCall&) = delete;
  ClientCall& operator=(const ClientCall&) = delete;

  // There is something to send again. Any thread, not with a lock held that TakeNext takes.
  void Resume();

 protected:
  enum class Next {
    kNothing,      // until Resume
    kMessage,      // and perhaps more
    kLastMessage,  // of the request
    kEnd,          // the request has ended with the message before
  };
  // What is to be sent next, once what came before has left. Called by any thread, one at a time,
  // with the connection's lock held: calls nothing of the client's.
  virtual Next TakeNext(std::string* message) = 0;

  // On the client's thread: a message has come.
  virtual void OnMessage(std::string message) = 0;
  // The last, once; on the client's thread, or within ClientChannel::Start.
  virtual void OnEnd(CallEnd end) = 0;

 private:
  friend class ClientChannel;
  friend class ClientConnection;
  friend class ClientLoop;
  friend class ClientSession;

  // Whether somebody waits for its end, who may cease to.
  bool IsWatched() const {
    return options_.deadline != kNoDeadline || options_.cancelled != nullptr;
  }
  // Why nobody waits any more, if that is so.
  std::optional<grpc::Status> WhyOver(TimePoint now) const;

  const Options options_;

  // Written before `is_bound_`, and never again.
  std::shared_ptr<ClientConnection> connection_;
  std::atomic<bool> is_bound_{false};

  // Its session's, under the connection's lock.
  int32_t id_ = 0;
  OutgoingMessage outgoing_;
  bool is_last_taken_ = false;  // of the request's messages
  bool is_sent_ = false;        // all of the request
  MessageAssembler assembler_;
  int http_status_ = 0;
  std::optional<grpc::StatusCode> code_;
  std::string error_;
  std::string details_;
};

}  // namespace vectron::rpc
