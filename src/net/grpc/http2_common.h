#pragma once

#include <nghttp2/nghttp2.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

// nghttp2 helpers shared by the gRPC server and client sessions.

namespace vectron::net {

// Request header that carries the cluster id of the calling node.
inline constexpr std::string_view kClusterIdHeader = "vectron-cluster";

// The id of a Vectron-specific HTTP/2 setting, which other servers ignore. A client includes it in
// its first SETTINGS frame if its requests are cheap and must not queue behind those of other
// clients.
inline constexpr int32_t kHighPrioritySetting = 0xf056;

inline constexpr uint32_t kFrameBytesMax = 64 << 10;
inline constexpr uint32_t kHeaderListBytesMax = 16 << 10;

struct Nghttp2Deleter {
  void operator()(nghttp2_session* session) const { nghttp2_session_del(session); }
};
using Nghttp2Session = std::unique_ptr<nghttp2_session, Nghttp2Deleter>;

inline std::string_view ToView(const uint8_t* bytes, size_t size) {
  return {reinterpret_cast<const char*>(bytes), size};
}

// nghttp2 copies the name and the value, unless `flags` has NGHTTP2_NV_FLAG_NO_COPY_NAME or
// NGHTTP2_NV_FLAG_NO_COPY_VALUE.
inline nghttp2_nv Header(std::string_view name, std::string_view value,
                         uint8_t flags = NGHTTP2_NV_FLAG_NONE) {
  // nghttp2 does not modify the strings.
  const auto bytes = [](std::string_view text) {
    return reinterpret_cast<uint8_t*>(const_cast<char*>(text.data()));
  };
  return {bytes(name), bytes(value), name.size(), value.size(), flags};
}

// Appends pending frames until `out` holds at least `bytes_max`. Returns false if out of memory.
inline bool TakeFrames(nghttp2_session* session, size_t bytes_max, std::string* out) {
  while (out->size() < bytes_max) {
    const uint8_t* frame = nullptr;
    const ssize_t bytes = nghttp2_session_mem_send(session, &frame);
    if (bytes <= 0) return bytes == 0;
    out->append(ToView(frame, static_cast<size_t>(bytes)));
  }
  return true;
}

// Returns true if the session has nothing left to read or write.
inline bool HasEnded(nghttp2_session* session) {
  return nghttp2_session_want_read(session) == 0 && nghttp2_session_want_write(session) == 0;
}

}  // namespace vectron::net
