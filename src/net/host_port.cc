#include "net/host_port.h"

#include <fmt/format.h>

#include <charconv>

namespace vectron::net {

StatusOr<HostPort> ParseHostPort(std::string_view text) {
  const auto invalid = [&] { return InvalidArgument(fmt::format("'{}' is not HOST:PORT", text)); };
  const size_t colon = text.rfind(':');
  if (colon == std::string_view::npos || colon == 0) return invalid();
  const std::string_view host_text = text.substr(0, colon);
  std::string_view host = host_text;
  if (host.front() == '[') {
    if (host.back() != ']') return invalid();
    host = host.substr(1, host.size() - 2);
  } else if (host.contains(':')) {
    return invalid();
  }
  uint16_t port = 0;
  const std::string_view digits = text.substr(colon + 1);
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), port);
  if (error != std::errc() || end != digits.data() + digits.size() || host.empty())
    return invalid();
  return HostPort{std::string(host), port, std::string(host_text)};
}

}  // namespace vectron::net
