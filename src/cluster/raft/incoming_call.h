#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/mutex.h"
#include "net/grpc/server_call.h"
#include "net/grpc/status.h"

namespace vectron::cluster {

// Base class for the server side of a stream from another node. Subclasses receive serialized
// messages one at a time. They may send responses and end the stream from any thread.
class IncomingCall : public net::CallHandler, public std::enable_shared_from_this<IncomingCall> {
 public:
  // Finishes the stream. Nothing more is sent or received. Idempotent.
  void End(const net::GrpcStatus& status);

 protected:
  // Called for each message. The next one is delivered after ReadNext.
  virtual void OnMessage(std::string message) = 0;
  // Called once when the peer finishes sending or disconnects, unless End was called first. The
  // subclass must still call End.
  virtual void OnPeerClosed() = 0;

  void ReadNext();
  // Sends a response, or queues it if the previous response is still being written. At most one
  // response can be queued.
  void Respond(std::string message);

 private:
  void OnStart(net::ServerCall* call) final;
  void OnRead(bool ok, bool may_run_inline) final;
  void OnWritten(bool ok) final;
  void OnCancelled() final;
  void NotifyPeerClosed();
  void FinishIfIdle() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  Mutex mutex_;
  net::ServerCall* call_ ABSL_GUARDED_BY(mutex_) = nullptr;  // Null after the call has finished.
  bool is_writing_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_ended_ ABSL_GUARDED_BY(mutex_) = false;
  bool peer_closed_ ABSL_GUARDED_BY(mutex_) = false;
  net::GrpcStatus status_ ABSL_GUARDED_BY(mutex_);
  std::optional<std::string> queued_response_ ABSL_GUARDED_BY(mutex_);
  std::string message_;  // Destination of the pending read.
};

}  // namespace vectron::cluster
