#pragma once

#include <nghttp2/nghttp2.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

// What the sessions of our gRPC server and client have in common.

namespace vectron::rpc {

// By which one process tells another which cluster it belongs to.
inline constexpr std::string_view kClusterHeader = "vectron-cluster";

inline constexpr uint32_t kFrameBytesMax = 64 << 10;
inline constexpr uint32_t kHeadBytesMax = 16 << 10;

struct Nghttp2Deleter {
  void operator()(nghttp2_session* session) const { nghttp2_session_del(session); }
};
using Nghttp2Session = std::unique_ptr<nghttp2_session, Nghttp2Deleter>;

inline std::string_view ToView(const uint8_t* bytes, size_t size) {
  return {reinterpret_cast<const char*>(bytes), size};
}

// `flags`: NGHTTP2_NV_FLAG_*, which say what outlives the call it is handed to. The rest is copied.
inline nghttp2_nv Header(std::string_view name, std::string_view value,
                         uint8_t flags = NGHTTP2_NV_FLAG_NONE) {
  // nghttp2 does not change them.
  const auto bytes = [](std::string_view text) {
    return reinterpret_cast<uint8_t*>(const_cast<char*>(text.data()));
  };
  return {bytes(name), bytes(value), name.size(), value.size(), flags};
}

// Appends what is to be sent, until that is `bytes_max` or more. False: there is no memory.
inline bool TakeFrames(nghttp2_session* session, size_t bytes_max, std::string* out) {
  while (out->size() < bytes_max) {
    const uint8_t* frame = nullptr;
    const ssize_t bytes = nghttp2_session_mem_send(session, &frame);
    if (bytes <= 0) return bytes == 0;
    out->append(ToView(frame, static_cast<size_t>(bytes)));
  }
  return true;
}

// Nothing is to be said any more, by either side.
inline bool HasEnded(nghttp2_session* session) {
  return nghttp2_session_want_read(session) == 0 && nghttp2_session_want_write(session) == 0;
}

}  // namespace vectron::rpc
