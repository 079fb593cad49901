#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"

// Message framing and header encoding from the "gRPC over HTTP2" specification (PROTOCOL-HTTP2.md).
// This code does no I/O and treats all input as untrusted.

namespace vectron::net {

// Every message is prefixed with a compression flag and its length.
inline constexpr size_t kMessagePrefixBytes = 5;

// Writes the prefix of an uncompressed message of size `bytes`, which must be less than 4 GiB.
void WriteMessagePrefix(size_t bytes, char* prefix);

// Returns true if `text` is a valid grpc-timeout header value, such as "1500m".
bool IsGrpcTimeout(std::string_view text);
// Returns nullopt if `text` is invalid or the timeout exceeds one year.
std::optional<Duration> ParseGrpcTimeout(std::string_view text);
// `timeout` must be positive. It may be rounded up.
std::string FormatGrpcTimeout(Duration timeout);

// Percent-encodes '%' and all bytes outside printable ASCII for the grpc-message header.
std::string EncodeStatusMessage(std::string_view text);
// The inverse of EncodeStatusMessage. Invalid escapes are left unchanged.
std::string DecodeStatusMessage(std::string_view header);

// Encodes the value of a "-bin" header as base64 without padding.
std::string EncodeBinaryHeader(std::string_view bytes);
// Decodes base64 with or without padding. Returns an empty string for invalid input.
std::string DecodeBinaryHeader(std::string_view header);

// A length-prefixed message that is copied out in pieces.
class OutgoingMessage {
 public:
  void Set(std::string message);
  // Copies up to `bytes_max` of the remaining bytes to `out` and returns the number copied.
  size_t Take(char* out, size_t bytes_max);
  size_t unsent_bytes() const { return unsent_bytes_; }

 private:
  char prefix_[kMessagePrefixBytes] = {};
  std::string message_;
  size_t unsent_bytes_ = 0;  // Includes the prefix.
};

// Reassembles the length-prefixed messages of a call from its byte stream, one at a time.
class MessageAssembler {
 public:
  enum class State {
    kIncomplete,
    kComplete,
    // Terminal errors. The rest of the stream cannot be parsed.
    kTooLarge,
    kCompressed,  // The message is compressed, but AllowCompression was not called.
  };

  // `bytes_max` is the maximum message size.
  explicit MessageAssembler(size_t bytes_max) : bytes_max_(bytes_max) {}

  // Accepts compressed messages from now on. Take returns them still compressed.
  void AllowCompression() { allows_compression_ = true; }

  // Consumes bytes up to the end of the current message and returns the number consumed. Consumes
  // nothing unless the state is kIncomplete.
  size_t Feed(std::string_view bytes);

  State state() const { return state_; }
  // Returns true if no byte of the next message has arrived.
  bool is_empty() const { return state_ == State::kIncomplete && prefix_bytes_ == 0; }
  // Bytes of the current message received so far.
  size_t received_bytes() const { return message_.size(); }
  // The message size declared in the prefix.
  size_t message_bytes() const { return message_bytes_; }
  // Whether the prefix marks the message as compressed. Requires state kComplete.
  bool is_compressed() const { return prefix_[0] != 0; }
  // Returns the message and starts the next one. Requires state kComplete.
  std::string Take();
  // Frees the buffered part of a message that is no longer needed.
  void Drop() { std::string().swap(message_); }

 private:
  void OnPrefix();

  const size_t bytes_max_;
  bool allows_compression_ = false;
  State state_ = State::kIncomplete;
  uint8_t prefix_[kMessagePrefixBytes] = {};
  size_t prefix_bytes_ = 0;  // Prefix bytes received so far.
  size_t message_bytes_ = 0;
  std::string message_;
};

}  // namespace vectron::net
