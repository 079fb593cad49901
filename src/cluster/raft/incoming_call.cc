#include "cluster/raft/incoming_call.h"

#include <utility>

namespace vectron::cluster {

void IncomingCall::OnStart(net::ServerCall* call) {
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

void IncomingCall::OnRead(bool ok, bool /*may_run_inline*/) {
  if (!ok) return NotifyPeerClosed();
  OnMessage(std::exchange(message_, {}));
}

void IncomingCall::OnCancelled() { NotifyPeerClosed(); }

void IncomingCall::NotifyPeerClosed() {
  {
    MutexLock lock(mutex_);
    if (has_ended_ || std::exchange(peer_closed_, true)) return;
  }
  OnPeerClosed();
}

void IncomingCall::Respond(std::string message) {
  MutexLock lock(mutex_);
  if (has_ended_) return;
  if (is_writing_) {
    queued_response_ = std::move(message);
    return;
  }
  is_writing_ = true;
  call_->Write(std::move(message));
}

void IncomingCall::OnWritten(bool ok) {
  MutexLock lock(mutex_);
  is_writing_ = false;
  if (ok && queued_response_.has_value() && !has_ended_) {
    is_writing_ = true;
    call_->Write(*std::exchange(queued_response_, std::nullopt));
  }
  FinishIfIdle();
}

void IncomingCall::End(const net::GrpcStatus& status) {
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

}  // namespace vectron::cluster
