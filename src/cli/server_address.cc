#include "cli/server_address.h"

#include <fmt/format.h>

#include <cstdlib>
#include <string_view>

namespace vectron::cli {
namespace {

struct AddressSource {
  const char* variable;
  std::string_view flag;
  std::string_view default_port;
};
constexpr AddressSource kRestSource{"VECTRON_URL", "--url", ":6333"};
constexpr AddressSource kGrpcSource{"VECTRON_GRPC", "--server", ":6334"};

std::string_view VariableOf(const AddressSource& source) {
  const char* const value = std::getenv(source.variable);
  return value == nullptr ? "" : value;
}

StatusOr<std::string> DefaultAddress(const AddressSource& own, const AddressSource& other,
                                     std::string_view host) {
  if (!VariableOf(own).empty()) return std::string(VariableOf(own));
  if (std::string_view address = VariableOf(other); !address.empty()) {
    if (const size_t at = address.find("://"); at != std::string_view::npos)
      address.remove_prefix(at + 3);
    address = address.substr(0, address.find('/'));
    if (!address.ends_with(other.default_port)) {
      return InvalidArgument(fmt::format("{} does not use port {}, so this command needs {} or {}",
                                         other.variable, other.default_port.substr(1), own.flag,
                                         own.variable));
    }
    host = address.substr(0, address.rfind(':'));
  }
  return std::string(host).append(own.default_port);
}

}  // namespace

StatusOr<std::string> DefaultGrpcAddress() {
  return DefaultAddress(kGrpcSource, kRestSource, "127.0.0.1");
}

StatusOr<std::string> DefaultRestAddress() {
  return DefaultAddress(kRestSource, kGrpcSource, "localhost");
}

}  // namespace vectron::cli
