#pragma once

#include <nghttp2/nghttp2.h>

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/check.h"

namespace vectron::testing {

// Returns `message` with the gRPC length prefix.
inline std::string WithGrpcPrefix(std::string_view message) {
  std::string out(1, '\0');
  for (int shift = 24; shift >= 0; shift -= 8) {
    out += static_cast<char>(message.size() >> shift);
  }
  return out.append(message);
}

// An in-memory HTTP/2 client for tests. TakeOutput returns the bytes to send to the server, and
// Receive takes the bytes from the server. This client can send requests that a real gRPC client
// never would.
class Http2Peer {
 public:
  using Headers = std::vector<std::pair<std::string, std::string>>;

  struct Response {
    std::map<std::string, std::string> headers;  // Includes the trailers.
    std::string body;
    bool ended = false;   // The server has sent END_STREAM.
    bool closed = false;  // The stream was reset, or both sides have ended it.
    uint32_t error = 0;   // The HTTP/2 error code that closed the stream.
  };

  // `window_bytes` is the initial flow-control window of each stream. Only OpenWindow extends it.
  explicit Http2Peer(uint32_t window_bytes = 65'535) {
    nghttp2_session_callbacks* callbacks = nullptr;
    VECTRON_CHECK(nghttp2_session_callbacks_new(&callbacks) == 0);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, OnHeader);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, OnData);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, OnFrame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, OnClose);
    nghttp2_option* option = nullptr;
    VECTRON_CHECK(nghttp2_option_new(&option) == 0);
    nghttp2_option_set_no_auto_window_update(option, 1);
    VECTRON_CHECK(nghttp2_session_client_new2(&session_, callbacks, this, option) == 0);
    nghttp2_option_del(option);
    nghttp2_session_callbacks_del(callbacks);
    const nghttp2_settings_entry window{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, window_bytes};
    nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, &window, 1);
  }
  ~Http2Peer() { nghttp2_session_del(session_); }
  Http2Peer(const Http2Peer&) = delete;
  Http2Peer& operator=(const Http2Peer&) = delete;

  static Headers GrpcHeaders(const std::string& path) {
    return {{":method", "POST"},    {":scheme", "http"}, {":path", path},
            {":authority", "test"}, {"te", "trailers"},  {"content-type", "application/grpc"}};
  }

  // Submits a request and returns its stream id. Sends END_STREAM after `body` unless `keep_open`
  // is set.
  int32_t Request(const Headers& headers, std::string body, bool keep_open = false) {
    std::vector<nghttp2_nv> fields;
    for (const auto& [name, value] : headers) {
      fields.push_back({Bytes(name), Bytes(value), name.size(), value.size(), 0});
    }
    nghttp2_data_provider provider{.source = {.ptr = nullptr}, .read_callback = ReadBody};
    const int32_t id =
        nghttp2_submit_request(session_, nullptr, fields.data(), fields.size(), &provider, nullptr);
    VECTRON_CHECK(id > 0);
    bodies_[id] = {std::move(body), keep_open};
    return id;
  }
  // Appends to the body of a request that is still open.
  void Send(int32_t id, std::string_view data, bool keep_open = false) {
    bodies_[id].bytes.append(data);
    bodies_[id].keep_open = keep_open;
    nghttp2_session_resume_data(session_, id);
  }
  void Reset(int32_t id) {
    nghttp2_submit_rst_stream(session_, NGHTTP2_FLAG_NONE, id, NGHTTP2_CANCEL);
  }
  // Extends the stream and connection windows by `bytes`.
  void OpenWindow(int32_t id, int bytes) {
    nghttp2_submit_window_update(session_, NGHTTP2_FLAG_NONE, id, bytes);
    nghttp2_submit_window_update(session_, NGHTTP2_FLAG_NONE, 0, bytes);
  }

  // Returns the pending output.
  std::string TakeOutput() {
    std::string out;
    const uint8_t* bytes = nullptr;
    ssize_t size = 0;
    while ((size = nghttp2_session_mem_send(session_, &bytes)) > 0) {
      out.append(reinterpret_cast<const char*>(bytes), static_cast<size_t>(size));
    }
    return out;
  }
  void Receive(std::string_view bytes) {
    VECTRON_CHECK(nghttp2_session_mem_recv(session_, reinterpret_cast<const uint8_t*>(bytes.data()),
                                           bytes.size()) == static_cast<ssize_t>(bytes.size()));
  }

  const Response& response(int32_t id) { return responses_[id]; }
  bool goaway_received() const { return goaway_received_; }
  // Returns the size of the request body that the server's flow-control window is holding back.
  size_t unsent_bytes(int32_t id) { return bodies_[id].bytes.size(); }

 private:
  struct Body {
    std::string bytes;
    bool keep_open = false;
  };

  static Http2Peer& Of(void* self) { return *static_cast<Http2Peer*>(self); }
  static uint8_t* Bytes(const std::string& text) {
    return reinterpret_cast<uint8_t*>(const_cast<char*>(text.data()));
  }
  static int OnHeader(nghttp2_session*, const nghttp2_frame* frame, const uint8_t* name,
                      size_t name_size, const uint8_t* value, size_t value_size, uint8_t,
                      void* self) {
    Of(self)
        .responses_[frame->hd.stream_id]
        .headers[{reinterpret_cast<const char*>(name), name_size}] = {
        reinterpret_cast<const char*>(value), value_size};
    return 0;
  }
  static int OnData(nghttp2_session*, uint8_t, int32_t id, const uint8_t* bytes, size_t size,
                    void* self) {
    Of(self).responses_[id].body.append(reinterpret_cast<const char*>(bytes), size);
    return 0;
  }
  static int OnFrame(nghttp2_session*, const nghttp2_frame* frame, void* self) {
    if (frame->hd.type == NGHTTP2_GOAWAY) Of(self).goaway_received_ = true;
    const bool may_end = frame->hd.type == NGHTTP2_DATA || frame->hd.type == NGHTTP2_HEADERS;
    if (may_end && (frame->hd.flags & NGHTTP2_FLAG_END_STREAM)) {
      Of(self).responses_[frame->hd.stream_id].ended = true;
    }
    return 0;
  }
  static int OnClose(nghttp2_session*, int32_t id, uint32_t error, void* self) {
    Of(self).responses_[id].closed = true;
    Of(self).responses_[id].error = error;
    return 0;
  }
  static ssize_t ReadBody(nghttp2_session*, int32_t id, uint8_t* out, size_t bytes_max,
                          uint32_t* flags, nghttp2_data_source*, void* self) {
    Body& body = Of(self).bodies_[id];
    const size_t bytes = body.bytes.copy(reinterpret_cast<char*>(out), bytes_max);
    body.bytes.erase(0, bytes);
    if (body.bytes.empty() && !body.keep_open) *flags |= NGHTTP2_DATA_FLAG_EOF;
    if (bytes == 0 && body.keep_open) return NGHTTP2_ERR_DEFERRED;
    return static_cast<ssize_t>(bytes);
  }

  nghttp2_session* session_ = nullptr;
  std::map<int32_t, Body> bodies_;
  std::map<int32_t, Response> responses_;
  bool goaway_received_ = false;
};

}  // namespace vectron::testing
