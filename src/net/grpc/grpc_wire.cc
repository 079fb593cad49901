#include "net/grpc/grpc_wire.h"

#include <absl/strings/escaping.h>

#include <algorithm>
#include <utility>

namespace vectron::net {
namespace {

// The most memory that is reserved in advance for an incoming message. The length in the message's
// prefix is untrusted, so a longer message's buffer grows only as the data arrives.
constexpr size_t kReservedBytesMax = 64 << 10;
constexpr size_t kTimeoutDigitsMax = 8;
constexpr Duration kTimeoutMax = std::chrono::hours(24 * 365);

// Returns the nanoseconds in a grpc-timeout unit, or 0 for an invalid unit.
int64_t UnitNanos(char unit) {
  switch (unit) {
    case 'H':
      return Duration(std::chrono::hours(1)).count();
    case 'M':
      return Duration(std::chrono::minutes(1)).count();
    case 'S':
      return Duration(std::chrono::seconds(1)).count();
    case 'm':
      return Duration(std::chrono::milliseconds(1)).count();
    case 'u':
      return Duration(std::chrono::microseconds(1)).count();
    case 'n':
      return 1;
    default:
      return 0;
  }
}

}  // namespace

void WriteMessagePrefix(size_t bytes, char* prefix) {
  prefix[0] = 0;
  for (int i = 0; i < 4; ++i) prefix[1 + i] = static_cast<char>(bytes >> (8 * (3 - i)));
}

bool IsGrpcTimeout(std::string_view text) {
  if (text.size() < 2 || text.size() > kTimeoutDigitsMax + 1) return false;
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  return UnitNanos(text.back()) != 0 && std::all_of(text.begin(), text.end() - 1, is_digit);
}

std::optional<Duration> ParseGrpcTimeout(std::string_view text) {
  if (!IsGrpcTimeout(text)) return std::nullopt;
  const int64_t unit = UnitNanos(text.back());
  text.remove_suffix(1);
  int64_t value = 0;
  for (char c : text) value = 10 * value + (c - '0');
  if (value > kTimeoutMax.count() / unit) return std::nullopt;
  return Duration(value * unit);
}

std::string FormatGrpcTimeout(Duration timeout) {
  for (const char unit : {'u', 'm', 'S'}) {
    const int64_t value = (timeout.count() - 1) / UnitNanos(unit) + 1;
    if (value < 100'000'000) return std::to_string(value) + unit;
  }
  return "99999999S";
}

std::string EncodeStatusMessage(std::string_view text) {
  constexpr char kHex[] = "0123456789ABCDEF";
  std::string out;
  out.reserve(text.size());
  for (char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte >= 0x20 && byte <= 0x7e && byte != '%') {
      out += c;
    } else {
      out += '%';
      out += kHex[byte >> 4];
      out += kHex[byte & 15];
    }
  }
  return out;
}

std::string DecodeStatusMessage(std::string_view header) {
  const auto digit = [](char c) {
    if (c >= '0' && c <= '9') return c - '0';
    if (c >= 'A' && c <= 'F') return c - 'A' + 10;
    if (c >= 'a' && c <= 'f') return c - 'a' + 10;
    return -1;
  };
  std::string out;
  out.reserve(header.size());
  for (size_t i = 0; i < header.size(); ++i) {
    const bool is_escape = header[i] == '%' && i + 2 < header.size() && digit(header[i + 1]) >= 0 &&
                           digit(header[i + 2]) >= 0;
    if (!is_escape) {
      out += header[i];
      continue;
    }
    out += static_cast<char>(digit(header[i + 1]) << 4 | digit(header[i + 2]));
    i += 2;
  }
  return out;
}

std::string EncodeBinaryHeader(std::string_view bytes) {
  std::string out = absl::Base64Escape({bytes.data(), bytes.size()});
  while (!out.empty() && out.back() == '=') out.pop_back();
  return out;
}

std::string DecodeBinaryHeader(std::string_view header) {
  std::string out;
  if (!absl::Base64Unescape({header.data(), header.size()}, &out)) return {};
  return out;
}

void OutgoingMessage::Set(std::string message) {
  WriteMessagePrefix(message.size(), prefix_);
  message_ = std::move(message);
  unsent_bytes_ = kMessagePrefixBytes + message_.size();
}

size_t OutgoingMessage::Take(char* out, size_t bytes_max) {
  size_t consumed = 0;
  // Even the prefix may have to be sent in pieces, because `bytes_max` depends on the peer's
  // flow-control window, which may be as small as one byte.
  while (consumed < bytes_max && unsent_bytes_ > 0) {
    std::string_view left = message_;
    if (unsent_bytes_ > left.size()) {
      left = {prefix_ + kMessagePrefixBytes - (unsent_bytes_ - left.size()),
              unsent_bytes_ - left.size()};
    } else {
      left.remove_prefix(left.size() - unsent_bytes_);
    }
    const size_t part = left.copy(out + consumed, bytes_max - consumed);
    unsent_bytes_ -= part;
    consumed += part;
  }
  if (unsent_bytes_ == 0) std::string().swap(message_);
  return consumed;
}

size_t MessageAssembler::Feed(std::string_view bytes) {
  size_t consumed = 0;
  while (state_ == State::kIncomplete && prefix_bytes_ < kMessagePrefixBytes) {
    if (consumed == bytes.size()) return consumed;
    prefix_[prefix_bytes_++] = static_cast<uint8_t>(bytes[consumed++]);
    if (prefix_bytes_ == kMessagePrefixBytes) OnPrefix();
  }
  if (state_ != State::kIncomplete) return consumed;
  const size_t chunk_bytes = std::min(message_bytes_ - message_.size(), bytes.size() - consumed);
  message_.append(bytes.substr(consumed, chunk_bytes));
  if (message_.size() == message_bytes_) state_ = State::kComplete;
  return consumed + chunk_bytes;
}

void MessageAssembler::OnPrefix() {
  message_bytes_ = 0;
  for (size_t i = 1; i < kMessagePrefixBytes; ++i)
    message_bytes_ = message_bytes_ << 8 | prefix_[i];
  if (prefix_[0] > (allows_compression_ ? 1 : 0)) {
    state_ = State::kCompressed;
  } else if (message_bytes_ > bytes_max_) {
    state_ = State::kTooLarge;
  } else {
    message_.reserve(std::min(message_bytes_, kReservedBytesMax));
    if (message_bytes_ == 0) state_ = State::kComplete;
  }
}

std::string MessageAssembler::Take() {
  state_ = State::kIncomplete;
  prefix_bytes_ = 0;
  message_bytes_ = 0;
  return std::exchange(message_, {});
}

}  // namespace vectron::net
