#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "base/clock.h"
#include "base/fair_share.h"
#include "base/mutex.h"
#include "net/grpc/http2_session.h"
#include "net/grpc/status.h"

namespace vectron::net {

class Http2Connection;
class ServerCall;

// Counts in-flight calls. Thread-safe.
class InFlightCalls {
 public:
  void Enter() {
    MutexLock lock(mutex_);
    ++count_;
  }
  void Leave() {
    MutexLock lock(mutex_);
    if (--count_ == 0) drained_.NotifyAll();
  }
  // Returns false if calls are still in flight at `deadline`.
  bool WaitUntilDrained(const Clock& clock, Deadline deadline) {
    MutexLock lock(mutex_);
    while (count_ > 0) {
      if (!drained_.WaitUntil(mutex_, clock, deadline)) return false;
    }
    return true;
  }

 private:
  Mutex mutex_;
  CondVar drained_;
  size_t count_ ABSL_GUARDED_BY(mutex_) = 0;
};

// Handles one call. A Service method creates one handler per call. Server threads invoke OnRead
// once per Read and OnWritten once per Write. OnCancelled is invoked at most once, at any time.
class CallHandler {
 public:
  virtual ~CallHandler() = default;

  // Called first, and must start a Read or finish the call. `call` stays valid for as long as the
  // handler receives callbacks.
  virtual void OnStart(ServerCall* call) = 0;
  // Called when a Read completes. `ok` is false if the client finished sending or the call was
  // aborted. `may_run_inline` is true if no other call is waiting for this thread, so the handler
  // may do its work inline instead of offloading it.
  virtual void OnRead(bool ok, bool may_run_inline) = 0;
  // `ok` is false if the call was aborted.
  virtual void OnWritten(bool /*ok*/) {}
  // Called if the client cancelled or disconnected, or the server aborted the call. The handler
  // must still finish the call.
  virtual void OnCancelled() {}
};

// An in-flight call on a GrpcServer. Messages are raw bytes.
//
// At most one Read and one Write may be pending at a time. Call Finish or WriteAndFinish exactly
// once, after the last Write has completed. These methods may be called from any thread, even while
// holding locks that the handler takes, because callbacks are never invoked inline.
//
// The call deletes itself and releases its handler once it is finished and no operation is pending.
class ServerCall {
 public:
  // State shared by all calls of a server. Must outlive them.
  struct SharedState {
    // Requests and responses of up to this size are small in the sense of FairShare.
    static constexpr size_t kSmallMessageBytes = 64 << 10;

    // See GrpcServerOptions for the arguments.
    SharedState(size_t calls_max, size_t received_bytes_max, size_t total_response_bytes_max,
                std::function<Status(const CallMetadata&)> authenticate_peer)
        : calls(calls_max),
          received_bytes(received_bytes_max, kSmallMessageBytes),
          unread_bytes(total_response_bytes_max, kSmallMessageBytes),
          authenticate_peer(std::move(authenticate_peer)) {}

    InFlightCalls in_flight;  // Counts each call from acceptance to destruction.
    FairShare calls;
    FairShare received_bytes;  // Requests that were not yet delivered to handlers.
    FairShare unread_bytes;    // The memory of calls whose clients have yet to read a response.
    const std::function<Status(const CallMetadata&)> authenticate_peer;
  };
  // Whose shares a call uses, and whether it has been added to that client's share of calls.
  struct Account {
    ClientId client;
    bool is_counted = false;
  };

  // Creates a call and returns its stream.
  static Http2Stream* Make(std::shared_ptr<Http2Connection> connection, int32_t id,
                           CallMetadata metadata, size_t message_bytes_max, Account account,
                           SharedState* shared);

  ServerCall(const ServerCall&) = delete;
  ServerCall& operator=(const ServerCall&) = delete;

  // The request headers and the client's address. Available from OnStart, before any message is
  // read.
  const CallMetadata& metadata() const { return metadata_; }
  const std::string& method() const { return metadata_.method; }
  const std::string& cluster_id() const { return metadata_.cluster_id; }
  // Converts the client's timeout to a deadline, or kNoDeadline if there is none. The timeout
  // counts from now, so call this when the request arrives.
  Deadline DeadlineFromNow() const;

  // Accounts the call to `client` instead of its IP address. Call it from OnStart, once the client
  // is authenticated. Errors: TOO_MANY_CONNECTIONS, OVERLOADED.
  Status Identify(ClientId client);
  // Makes the trailers carry the id (base/request_id.h). Call it from OnStart.
  void SetRequestId(std::string id) { stream_.SetRequestId(std::move(id)); }

  void Read(std::string* message);
  void Write(std::string message);
  void Finish(const GrpcStatus& status);
  // Sends `message` and finishes the call with OK. If the message is large and the client has
  // left too much unread, finishes the call with OVERLOADED instead.
  void WriteAndFinish(std::string message, std::string warnings = {});  // See GrpcStatus.

  // Used by CallDispatcher -------------------------------------------------

  // Attaches the handler and starts it.
  void Serve(std::shared_ptr<CallHandler> handler);
  // Size of the message that was read.
  size_t ReadMessageBytes() const { return message_->size(); }
  // Whether the message that was read is compressed, in which case its size does not predict its
  // decoding cost.
  bool IsReadMessageCompressed() const { return stream_.is_read_message_compressed(); }
  // Completes the pending Read by calling the handler's OnRead. If `ok`, first decompresses the
  // message if needed.
  void DeliverRead(bool ok, bool may_run_inline);
  void OnWritten(bool ok);
  // OnClosed is called when the stream ends normally, and OnAborted when it ends before the
  // response is complete. Like DeliverRead and OnWritten, both may delete the call.
  void OnClosed() { Unref(); }
  void OnAborted();

 private:
  ServerCall(std::shared_ptr<Http2Connection> connection, int32_t id, CallMetadata metadata,
             size_t message_bytes_max, Account account, SharedState* shared);
  ~ServerCall();

  void Ref() { ref_count_.fetch_add(1, std::memory_order_relaxed); }
  void Unref();
  // Completes the pending Read as failed. `error` becomes the status of the call.
  void FailRead(Status error);

  SharedState& shared_;
  const CallMetadata metadata_;
  const size_t message_bytes_max_;
  const std::shared_ptr<Http2Connection> connection_;
  Http2Stream stream_;  // Accessed only by the connection's loop thread.
  std::shared_ptr<CallHandler> handler_;
  // Reference count: one per pending operation, one until the stream closes, and one until Finish.
  std::atomic<int> ref_count_{2};
  std::atomic<bool> finished_{false};
  std::string* message_ = nullptr;  // Destination of the last Read.
  size_t request_bytes_ = 0;        // Size of the last message read.
  Account account_;
  FairShare::Reservation unread_;
};

}  // namespace vectron::net
