#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/clock.h"
#include "net/event_loop.h"
#include "net/stream.h"
#include "net/timer.h"

namespace vectron::net {

// Moves bytes between a Stream and an HTTP/2 session, and calls OnTick periodically to check
// timeouts. The base class of the gRPC server and client connections. Must be used only on the
// thread of its event loop.
class Http2Transport : public Connection {
 public:
  void Close() final { Fail("the connection was lost"); }

 protected:
  // The ALPN name of HTTP/2.
  static constexpr const char* kAlpnProtocol = "h2";

  Http2Transport(EventLoop* loop, std::unique_ptr<Stream> stream);

  // Adds the connection to its loop and starts ticking. `timeout` is the shortest timeout that
  // OnTick enforces, and determines the tick period.
  void Open(Duration timeout);
  // Starts reading and writing, or fails the connection if `handshake` is an error.
  void OnHandshake(const Status& handshake);
  // Sends the session's output after the tasks already queued on the loop have run, so that all the
  // frames that those tasks produce go out in one write.
  void ScheduleFlush();
  // Schedules the next OnTick after about `period` or the regular tick period, whichever is less.
  void ScheduleTick(Duration period);
  // Moves the connection to `loop` at the next flush, and then calls OnMoved on that loop. Call
  // only from OnReceived.
  void MoveTo(EventLoop* loop) { next_loop_ = loop; }
  // Closes the connection, unless it is already closed.
  void Fail(std::string_view cause);

  virtual void OnReceived(std::string_view bytes) = 0;
  // Appends pending frames until none are left or `out` holds at least `bytes_max` bytes.
  virtual void TakeOutput(size_t bytes_max, std::string* out) = 0;
  // Called after TakeOutput. `is_idle` means that everything has been written.
  virtual void OnFlushed(bool is_idle) = 0;
  // While this is true and a write is pending, the transport stops reading.
  virtual bool IsOutputQueueFull() const { return false; }
  // Called periodically to check timeouts. All data that arrived before `now` has already been
  // read. See Timer.
  virtual void OnTick(TimePoint now) = 0;
  // While this is true, no timeout is urgent, and OnTick is called only a few times a second.
  virtual bool IsQuiet() const { return false; }
  virtual void OnMoved() {}
  // Called exactly once. No other callback follows.
  virtual void OnClosed(std::string_view cause) = 0;

  bool is_open() const { return stream_ != nullptr; }
  Stream& stream() const { return *stream_; }
  EventLoop& loop() const { return *loop_; }
  // Returns true if data has arrived since the last call.
  bool TakeReceivedFlag() { return std::exchange(received_data_, false); }

 private:
  void AddToLoop();
  void SetTimer(Duration period);
  void Read();
  void Flush();
  void Write();
  void MoveToNextLoop();

  EventLoop* loop_;
  EventLoop* next_loop_ = nullptr;
  std::unique_ptr<Stream> stream_;  // Null after the connection has closed.
  std::optional<Timer> timer_;
  Duration tick_period_{};

  std::unique_ptr<char[]> input_;  // Null until the handshake has finished.
  bool is_reading_ = false;
  bool received_data_ = false;
  std::string output_;  // Not empty while a write is pending.
  size_t written_bytes_ = 0;
  bool is_flush_scheduled_ = false;
};

}  // namespace vectron::net
