#include "net/grpc/urgency.h"

#include <nghttp2/nghttp2.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <string_view>

namespace vectron::net {
namespace {

constexpr std::string_view kPreface = NGHTTP2_CLIENT_MAGIC;
constexpr size_t kFrameHeadBytes = 9;
constexpr size_t kSettingBytes = 6;  // A 2-byte identifier and a 4-byte value.
constexpr size_t kSettingsMax = 16;  // Maximum number of settings inspected.

size_t NumberAt(std::string_view bytes) {
  return size_t{static_cast<uint8_t>(bytes[0])} << 8 | static_cast<uint8_t>(bytes[1]);
}

}  // namespace

bool IsUrgent(int fd) {
  std::array<char, kPreface.size() + kFrameHeadBytes + kSettingsMax * kSettingBytes> buffer;
  const ssize_t got = recv(fd, buffer.data(), buffer.size(), MSG_PEEK | MSG_DONTWAIT);
  if (got < 0) return false;
  std::string_view bytes(buffer.data(), static_cast<size_t>(got));
  if (!bytes.starts_with(kPreface)) return false;
  bytes.remove_prefix(kPreface.size());
  // The frame header is a 3-byte length, followed by the type, flags and stream id.
  if (bytes.size() < kFrameHeadBytes || bytes[0] != 0 || bytes[3] != NGHTTP2_SETTINGS) return false;
  const size_t length = NumberAt(bytes.substr(1));
  bytes = bytes.substr(kFrameHeadBytes, length);
  for (; bytes.size() >= kSettingBytes; bytes.remove_prefix(kSettingBytes)) {
    if (NumberAt(bytes) == kUrgentSetting) return true;
  }
  return false;
}

}  // namespace vectron::net
