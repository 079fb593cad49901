#pragma once

#include <grpcpp/support/status.h>

#include <atomic>
#include <memory>
#include <string>

#include "base/clock.h"
#include "base/mutex.h"
#include "net/grpc/http2_session.h"

namespace vectron::net {

class Http2Connection;
class ServerCall;

// Counts in-flight calls. Thread-safe.
class InFlightCalls {
 public:
  // Returns false if `count_max` calls are already in flight.
  bool TryEnter(size_t count_max) {
    MutexLock lock(mutex_);
    if (count_ >= count_max) return false;
    ++count_;
    return true;
  }
  void Leave() {
    MutexLock lock(mutex_);
    if (--count_ == 0) drained_.NotifyAll();
  }
  void WaitUntilDrained() {
    MutexLock lock(mutex_);
    while (count_ > 0) drained_.Wait(mutex_);
  }
  // Returns false if calls are still in flight after the timeout.
  bool WaitUntilDrained(Duration timeout) {
    const TimePoint until = SystemClock().Now() + timeout;
    MutexLock lock(mutex_);
    while (count_ > 0) {
      const Duration left = until - SystemClock().Now();
      if (left <= Duration::zero()) return false;
      drained_.WaitFor(mutex_, left);
    }
    return true;
  }

 private:
  Mutex mutex_;
  CondVar drained_;
  size_t count_ ABSL_GUARDED_BY(mutex_) = 0;
};

// Tracks the total size of the responses that clients have not read yet. Thread-safe.
class UnreadResponseLimiter {
 public:
  explicit UnreadResponseLimiter(size_t bytes_max) : bytes_max_(bytes_max) {}

  // Adds `bytes`, or returns false if that would exceed the limit. A response of any size is
  // accepted if no other is unread. Small responses are always accepted. They include the responses
  // to database writes, and a write that was already applied must not fail with OVERLOADED. The
  // limit on concurrent streams bounds the total size of small responses.
  bool TryAdd(size_t bytes) {
    const size_t others = bytes_.fetch_add(bytes, std::memory_order_relaxed);
    if (others == 0 || bytes <= kSmallBytes || others + bytes <= bytes_max_) return true;
    Remove(bytes);
    return false;
  }
  void Remove(size_t bytes) { bytes_.fetch_sub(bytes, std::memory_order_relaxed); }

  size_t bytes_max() const { return bytes_max_; }

 private:
  static constexpr size_t kSmallBytes = 64 << 10;

  const size_t bytes_max_;
  std::atomic<size_t> bytes_{0};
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
    SharedState(size_t calls_max, size_t total_response_bytes_max)
        : calls_max(calls_max), unread_responses(total_response_bytes_max) {}

    const size_t calls_max;
    InFlightCalls in_flight;  // Counts each call from acceptance to destruction.
    UnreadResponseLimiter unread_responses;
    // Request bytes that were received but not yet delivered to handlers.
    std::atomic<size_t> received_bytes{0};
  };

  // Creates a call and returns its stream. Returns null if too many calls are in flight.
  static Http2Stream* Make(std::shared_ptr<Http2Connection> connection, int32_t id,
                           CallMetadata metadata, size_t message_bytes_max, SharedState* shared);

  ServerCall(const ServerCall&) = delete;
  ServerCall& operator=(const ServerCall&) = delete;

  // The request headers and the client's address. Available from OnStart, before any message is
  // read.
  const CallMetadata& metadata() const { return metadata_; }
  const std::string& method() const { return metadata_.method; }
  const std::string& cluster_id() const { return metadata_.cluster_id; }
  // Converts the client's timeout to a deadline on `clock`, or kNoDeadline if there is none. The
  // timeout counts from now, so call this when the request arrives.
  Deadline DeadlineFromNow(const Clock& clock) const {
    return metadata_.timeout.has_value() ? clock.Now() + *metadata_.timeout : kNoDeadline;
  }

  void Read(std::string* message);
  void Write(std::string message);
  void Finish(const grpc::Status& status);
  // Sends `message` and finishes the call with OK. If clients have left too much response data
  // unread (see UnreadResponseLimiter), finishes the call with OVERLOADED instead.
  void WriteAndFinish(std::string message);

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
             size_t message_bytes_max, SharedState* shared);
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
  // Size of the response, which counts toward `shared_.unread_responses` until the call ends.
  size_t response_bytes_ = 0;
};

}  // namespace vectron::net
