#include "net/grpc/http2_transport.h"

#include <algorithm>
#include <utility>

namespace vectron::net {
namespace {

// The size of one read and of one write. Only one write is pending at a time, so the output buffer
// stays at about this size even if the peer stops reading.
constexpr size_t kTransferBytes = 64 << 10;
// An idle connection keeps an output buffer of at most this size.
constexpr size_t kIdleOutputBytesMax = 16 << 10;
constexpr std::chrono::milliseconds kTickPeriodMax{250};

}  // namespace

Http2Transport::Http2Transport(EventLoop* loop, std::unique_ptr<Stream> stream)
    : loop_(loop), stream_(std::move(stream)) {}

void Http2Transport::Open(Duration timeout) {
  tick_period_ = std::clamp<Duration>(timeout / 4, std::chrono::milliseconds(1), kTickPeriodMax);
  AddToLoop();
}

void Http2Transport::AddToLoop() {
  loop_->Add(shared_from_this());
  timer_.emplace(loop_, [this](TimePoint due) {
    const auto self = shared_from_this();
    SetTimer(IsQuiet() ? kTickPeriodMax : tick_period_);
    OnTick(due);
  });
  ScheduleTick(tick_period_);
}

void Http2Transport::ScheduleTick(Duration period) {
  if (is_open()) SetTimer(std::min(period, tick_period_));
}

void Http2Transport::SetTimer(Duration period) {
  // Round the due time to a multiple of the period, so that the event loop wakes up once for all of
  // its connections.
  const TimePoint latest = loop_->Now() + period + period / 2;
  timer_->Set(latest - latest.time_since_epoch() % period);
}

void Http2Transport::OnHandshake(const Status& handshake) {
  if (!handshake.ok()) return Fail(std::string(handshake.message()));
  // Left uninitialized, so that pages that are never filled use no memory.
  input_.reset(new char[kTransferBytes]);
  Read();
  ScheduleFlush();
}

void Http2Transport::Read() {
  if (!is_open() || is_reading_ || next_loop_ != nullptr) return;
  if (!output_.empty() && IsOutputQueueFull()) return;
  is_reading_ = true;
  stream_->ReadSome({input_.get(), kTransferBytes},
                    [self = SharedFromThis(this)](const Status& status, size_t bytes) {
                      self->is_reading_ = false;
                      if (!status.ok()) return self->Fail(std::string(status.message()));
                      if (bytes == 0) return self->Fail("the connection was closed");
                      self->received_data_ = true;
                      self->OnReceived({self->input_.get(), bytes});
                      self->ScheduleFlush();
                      self->Read();
                    });
}

void Http2Transport::ScheduleFlush() {
  // If `output_` is not empty, a write is pending, and its completion handler will call Flush.
  if (!is_open() || input_ == nullptr || !output_.empty()) return;
  if (std::exchange(is_flush_scheduled_, true)) return;
  loop_->Post([self = SharedFromThis(this)] {
    self->is_flush_scheduled_ = false;
    self->Flush();
  });
}

void Http2Transport::Flush() {
  if (!is_open() || !output_.empty()) return;
  if (next_loop_ != nullptr) return MoveToNextLoop();
  TakeOutput(kTransferBytes, &output_);
  if (!output_.empty()) {
    Write();
  } else if (output_.capacity() > kIdleOutputBytesMax) {
    output_.shrink_to_fit();
  }
  OnFlushed(output_.empty());
  Read();
}

void Http2Transport::Write() {
  stream_->WriteSome(std::string_view(output_).substr(written_bytes_), {},
                     [self = SharedFromThis(this)](const Status& status, size_t bytes) {
                       if (!status.ok()) return self->Fail(std::string(status.message()));
                       self->written_bytes_ += bytes;
                       if (self->written_bytes_ < self->output_.size()) return self->Write();
                       self->written_bytes_ = 0;
                       self->output_.clear();
                       self->Flush();
                     });
}

// Moves the connection to another event loop. No read, write or flush is pending when this is
// called, so no callback for the connection can run on the old loop afterwards.
void Http2Transport::MoveToNextLoop() {
  const Status moved = stream_->MoveTo(next_loop_);
  if (!moved.ok()) return Fail(std::string(moved.message()));
  timer_.reset();
  loop_->Remove(shared_from_this());
  loop_ = std::exchange(next_loop_, nullptr);
  loop_->Post([self = SharedFromThis(this)] {
    self->AddToLoop();
    self->OnMoved();
    self->ScheduleFlush();
  });
}

void Http2Transport::Fail(std::string_view cause) {
  if (!is_open()) return;
  const auto self = shared_from_this();
  stream_.reset();
  timer_.reset();
  loop_->Remove(self);
  OnClosed(cause);
}

}  // namespace vectron::net
