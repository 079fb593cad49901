#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/mutex.h"
#include "net/grpc/frame_sender.h"
#include "net/grpc/http2_session.h"
#include "net/owned_fd.h"

namespace vectron::net {

class ServerLoop;

struct Http2ConnectionOptions {
  Http2Session::Options session;
  std::chrono::milliseconds keepalive_interval{0};
  std::chrono::milliseconds keepalive_timeout{0};
  std::chrono::milliseconds handshake_timeout{0};
  std::chrono::milliseconds idle_timeout{0};
  std::chrono::milliseconds request_timeout{0};
};

// The server side of one client connection: a socket and its Http2Session.
//
// The loop thread does all receiving. Responses are written by the thread that produces them, so
// they do not wait for the loop. Writes made on the loop thread are batched and flushed after the
// loop has dispatched its events. If the socket is full, the loop resumes sending when it becomes
// writable.
class Http2Connection : public std::enable_shared_from_this<Http2Connection> {
 public:
  // `options`, `loop` and `received_bytes` (shared by all connections) must outlive the connection.
  Http2Connection(const Http2ConnectionOptions& options, ServerLoop* loop, AdmittedSocket socket,
                  std::atomic<size_t>* received_bytes);

  int fd() const { return socket_.fd.get(); }

  // Loop thread only. If a method returns false, the caller must Close the connection.

  // `events` are epoll events. `buffer` is scratch space for received data.
  bool OnReady(uint32_t events, std::span<char> buffer);
  bool OnTick(TimePoint now);
  // Flushes the writes that were made on the loop thread.
  bool FlushDeferred();
  // Stops accepting calls. The connection ends soon after its in-flight calls finish.
  void Drain();
  void AbortCalls(const grpc::Status& status);
  void Close();
  // True while the connection is in the loop's flush queue. Accessed only by the loop.
  bool needs_flush = false;

  // Called by ServerCall, from any thread.

  void Read(Http2Stream* stream, std::string* message);
  void Write(Http2Stream* stream, std::string message);
  void Finish(Http2Stream* stream, const grpc::Status& status);
  void WriteAndFinish(Http2Stream* stream, std::string message);

 private:
  // Runs `act` on the session under the lock, flushes the output (deferred if on the loop thread),
  // and then dispatches the resulting events.
  template <typename Act>
  void WithSession(Act&& act);
  // Sends until nothing is left or the socket is full.
  void Flush() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Updates the epoll events that the loop waits for on this socket.
  void UpdateInterest(bool writable) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool IsFinished() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool Lingers();
  bool Receive(std::span<char> buffer);
  // Sends an HTTP/1.1 error response to a client that does not use HTTP/2.
  void SendHttp1Error();
  // Called when the session has ended. Shuts down the write side and waits briefly for the client
  // to close, because closing a socket with unread data would discard what was already sent.
  bool Linger();

  const Http2ConnectionOptions& options_;
  ServerLoop& loop_;
  const AdmittedSocket socket_;

  Mutex mutex_;
  Http2Session session_ ABSL_GUARDED_BY(mutex_);
  FrameSender sender_ ABSL_GUARDED_BY(mutex_);
  bool wants_write_ ABSL_GUARDED_BY(mutex_) = false;
  bool wants_read_ ABSL_GUARDED_BY(mutex_) = true;
  bool is_closed_ ABSL_GUARDED_BY(mutex_) = false;
  bool lingers_ ABSL_GUARDED_BY(mutex_) = false;

  // Accessed only by the loop thread.
  const TimePoint opened_at_;
  bool received_data_ = false;  // Data has arrived since the last tick.
  TimePoint last_received_at_;  // Time of the last tick that saw new data.
  TimePoint pinged_at_;
  bool ping_outstanding_ = false;  // A ping was sent after data last arrived.
  TimePoint idle_since_;
  TimePoint linger_until_;
};

}  // namespace vectron::net
