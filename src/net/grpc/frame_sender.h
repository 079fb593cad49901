#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace vectron::net {

// Writes a session's HTTP/2 frames to a non-blocking socket and buffers the bytes that the socket
// has not accepted yet. Not thread-safe.
class FrameSender {
 public:
  // `socket` must outlive the sender.
  explicit FrameSender(int socket) : socket_(socket) {}

  // Sends all pending frames of `session`. Returns false if the socket is full or broken.
  template <typename Session>
  bool SendAll(Session* session) {
    thread_local std::string frames;
    while (!is_broken_) {
      if (!unsent_.empty()) {
        unsent_.erase(0, Send(unsent_));
        if (!unsent_.empty()) return false;
      }
      frames.clear();
      session->Send(kSendBytes, &frames);
      if (frames.empty()) return true;
      const size_t sent = Send(frames);
      if (sent < frames.size()) unsent_.assign(frames, sent);
    }
    return false;
  }
  // Returns the number of bytes that the socket accepted. A socket error breaks the sender.
  size_t Send(std::string_view bytes);
  // Stops sending and shuts the socket down, which wakes any thread that polls it.
  void Break();

  bool is_broken() const { return is_broken_; }
  bool has_unsent() const { return !unsent_.empty(); }

 private:
  // Bytes taken from the session at a time. Also bounds the buffer for a peer that does not read.
  static constexpr size_t kSendBytes = 64 << 10;

  const int socket_;
  std::string unsent_;
  bool is_broken_ = false;
};

}  // namespace vectron::net
