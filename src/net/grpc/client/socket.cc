#include "net/grpc/client/socket.h"

#include <fmt/format.h>
#include <linux/tcp.h>
#include <netdb.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstring>
#include <memory>

namespace vectron::net {
namespace {

// Heartbeats and pings overtake bulk data only until it is in the kernel's send buffer, which by
// default holds megabytes: longer than an election timeout on a slow link.
constexpr int kUnsentBytesMax = 64 << 10;

using AddressList = std::unique_ptr<addrinfo, void (*)(addrinfo*)>;

StatusOr<AddressList> GetAddresses(const std::string& host, uint16_t port, int flags) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICSERV | flags;
  addrinfo* found = nullptr;
  const int error = getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &found);
  if (error == 0) return AddressList(found, freeaddrinfo);
  return MakeError(Reason::kUnavailable, fmt::format("DNS lookup failed: {}", gai_strerror(error)));
}

std::string FormatIp(const sockaddr* address, socklen_t length) {
  char ip[NI_MAXHOST];
  return getnameinfo(address, length, ip, sizeof(ip), nullptr, 0, NI_NUMERICHOST) == 0 ? ip : "";
}

}  // namespace

bool IsIpAddress(const std::string& host) { return GetAddresses(host, 0, AI_NUMERICHOST).ok(); }

StatusOr<std::vector<std::string>> LookUpHost(const std::string& host) {
  VECTRON_ASSIGN_OR_RETURN(const AddressList list, GetAddresses(host, 0, 0));
  std::vector<std::string> ips;
  for (const addrinfo* info = list.get(); info != nullptr; info = info->ai_next) {
    ips.push_back(FormatIp(info->ai_addr, info->ai_addrlen));
  }
  return ips;
}

StatusOr<OwnedFd> BeginConnect(const std::string& ip, uint16_t port) {
  VECTRON_ASSIGN_OR_RETURN(const AddressList to, GetAddresses(ip, port, AI_NUMERICHOST));
  OwnedFd fd(socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, IPPROTO_TCP));
  if (!fd) return MakeError(Reason::kUnavailable, std::strerror(errno));
  constexpr int kOn = 1;
  setsockopt(fd.get(), IPPROTO_TCP, TCP_NODELAY, &kOn, sizeof(kOn));
  setsockopt(fd.get(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &kUnsentBytesMax, sizeof(kUnsentBytesMax));
  if (connect(fd.get(), to->ai_addr, to->ai_addrlen) != 0 && errno != EINPROGRESS) {
    return MakeError(Reason::kUnavailable, std::strerror(errno));
  }
  return fd;
}

std::string LocalIp(int socket) {
  sockaddr_storage storage{};
  socklen_t length = sizeof(storage);
  auto* const address = reinterpret_cast<sockaddr*>(&storage);
  return getsockname(socket, address, &length) == 0 ? FormatIp(address, length) : "";
}

SendProgress SendProgressOf(int socket) {
  tcp_info info{};
  socklen_t length = sizeof(info);
  getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &length);
  return {std::chrono::microseconds(info.tcpi_rtt), info.tcpi_bytes_acked,
          info.tcpi_notsent_bytes > 0};
}

}  // namespace vectron::net
