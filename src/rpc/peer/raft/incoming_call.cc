#include "rpc/peer/raft/incoming_call.h"

#include <utility>

namespace vectron::rpc {

void IncomingCall::OnStart(ServerCall* call) {
  {
    MutexLock lock(mutex_);
    call_ = call;
  }
  ReadNext();
}

void IncomingCall::ReadNext() {
  MutexLock lock(mutex_);
  if (!has_ended_) call_->Read(&message_);
}

void IncomingCall::OnRead(bool ok, bool /*alone*/) {
  if (!ok) return TellOver();
  OnMessage(std::exchange(message_, {}));
}

void IncomingCall::OnCancelled() { TellOver(); }

void IncomingCall::TellOver() {
  {
    MutexLock lock(mutex_);
    if (has_ended_ || std::exchange(is_over_, true)) return;
  }
  OnOver();
}

void IncomingCall::Answer(std::string message) {
  MutexLock lock(mutex_);
  if (has_ended_) return;
  if (is_writing_) {
    answer_ = std::move(message);
    return;
  }
  is_writing_ = true;
  call_->Write(std::move(message));
}

void IncomingCall::OnWritten(bool ok) {
  MutexLock lock(mutex_);
  is_writing_ = false;
  if (ok && !answer_.empty() && !has_ended_) {
    is_writing_ = true;
    call_->Write(std::exchange(answer_, {}));
  }
  FinishIfIdle();
}

void IncomingCall::End(const grpc::Status& status) {
  // Finishing the call may release the last reference to this handler.
  const auto self = shared_from_this();
  MutexLock lock(mutex_);
  if (std::exchange(has_ended_, true)) return;
  status_ = status;
  FinishIfIdle();
}

void IncomingCall::FinishIfIdle() {
  if (!has_ended_ || is_writing_ || call_ == nullptr) return;
  std::exchange(call_, nullptr)->Finish(status_);
}

}  // namespace vectron::rpc
