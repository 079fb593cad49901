#include "net/grpc/frame_sender.h"

#include <sys/socket.h>

#include <cerrno>

namespace vectron::net {

size_t FrameSender::Send(std::string_view bytes) {
  const ssize_t sent = send(socket_, bytes.data(), bytes.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
  if (sent >= 0) return static_cast<size_t>(sent);
  if (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR || errno == ENOBUFS) return 0;
  Break();
  return 0;
}

void FrameSender::Break() {
  is_broken_ = true;
  shutdown(socket_, SHUT_RDWR);
}

}  // namespace vectron::net
