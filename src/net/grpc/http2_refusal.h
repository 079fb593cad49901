#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"

namespace vectron::net {

// Builds the HTTP/2 frames (RFC 9113) that reject a connection.
//
// A bare GOAWAY is not enough. gRPC clients would reconnect in a loop until the pending call's
// deadline, and the call would fail without the reason. Instead, every request receives the error,
// and then the connection is closed.
class Http2Refusal {
 public:
  explicit Http2Refusal(const Status& cause);

  // The server connection preface, an empty SETTINGS frame.
  const std::string& preface() const { return preface_; }
  // Returns a gRPC error response for each of `streams` (in ascending order), followed by GOAWAY.
  std::string Respond(std::span<const uint32_t> streams) const;

 private:
  std::string preface_;
  std::string text_;
  std::string headers_;  // HPACK-encoded.
};

// Scans an HTTP/2 client's byte stream for requests, without buffering frame payloads.
class Http2RequestFinder {
 public:
  // Consumes `bytes` and appends the stream ids of the requests that start in them.
  void Read(std::string_view bytes, std::vector<uint32_t>* streams);

 private:
  static constexpr size_t kPrefaceBytes = 24;
  static constexpr size_t kFrameHeaderBytes = 9;

  size_t skip_bytes_ = kPrefaceBytes;  // Bytes left before the next frame header.
  std::string header_;                 // The partially received frame header.
};

}  // namespace vectron::net
