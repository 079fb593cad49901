#include "net/grpc/client/client_call.h"

#include "net/grpc/client/client_connection.h"

namespace vectron::net {

void ClientCall::Resume() {
  if (has_connection_.load(std::memory_order_acquire)) connection_->Resume(id_);
}

std::optional<GrpcStatus> ClientCall::CheckExpired(TimePoint now) const {
  if (options_.cancelled != nullptr && options_.cancelled->load(std::memory_order_relaxed)) {
    return GrpcStatus{absl::StatusCode::kCancelled, "cancelled by the caller"};
  }
  if (now < options_.deadline) return std::nullopt;
  return GrpcStatus{absl::StatusCode::kDeadlineExceeded, "no response before the deadline"};
}

}  // namespace vectron::net
