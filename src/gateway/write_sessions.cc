#include "gateway/write_sessions.h"

#include "base/check.h"

namespace vectron::gateway {

WriteSessionManager::Ticket WriteSessionManager::Begin() {
  MutexLock lock(mutex_);
  if (current_ == nullptr || current_->is_finished.size() >= kWindow) {
    current_ = std::make_shared<Window>();
    while (current_->session == 0) current_->session = random_.Next();
  }
  Window& window = *current_;
  const uint64_t sequence = window.acked_below + window.is_finished.size();
  window.is_finished.push_back(false);
  return {{.session = window.session, .sequence = sequence, .acked_below = window.acked_below},
          current_};
}

void WriteSessionManager::End(const Ticket& ticket) {
  MutexLock lock(mutex_);
  Window& window = *ticket.window;
  VECTRON_CHECK(ticket.identity.sequence >= window.acked_below);
  window.is_finished[ticket.identity.sequence - window.acked_below] = true;
  while (!window.is_finished.empty() && window.is_finished.front()) {
    window.is_finished.pop_front();
    ++window.acked_below;
  }
}

}  // namespace vectron::gateway
