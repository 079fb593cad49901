// TCP sockets. Each is really a Unix socket whose other end the simulator holds. The kernel passes
// data between such sockets at once, so the real epoll is deterministic as long as it never blocks.

#include <arpa/inet.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdio>
#include <cstring>
#include <map>

#include "scheduler.h"
#include "simulator.h"

using namespace vectron::simulation;

namespace {

struct Addresses {
  sockaddr_in local{.sin_family = AF_INET, .sin_addr = {inet_addr(Setting("SIMULATION_IP"))}};
  sockaddr_in remote{.sin_family = AF_INET};
};

// By file descriptor. A closed socket's entry stays until the descriptor is a socket again.
std::map<int, Addresses>& Sockets() {
  static auto& sockets = *new std::map<int, Addresses>;
  return sockets;
}

int Fail(int error) {
  errno = error;
  return -1;
}

int CopyAddress(const sockaddr_in& from, sockaddr* to, socklen_t* length) {
  if (to == nullptr) return 0;
  std::memcpy(to, &from, std::min<size_t>(*length, sizeof(from)));
  *length = sizeof(from);
  return 0;
}

// Calls bind or connect with the Unix address of one of this machine's ports. The simulator listens
// on port 0.
int CallWithPort(int (*call)(int, const sockaddr*, socklen_t), int fd, int port) {
  sockaddr_un address{.sun_family = AF_UNIX};  // A leading zero selects the abstract namespace.
  const int size = std::snprintf(address.sun_path + 1, sizeof(address.sun_path) - 1, "%s:%d",
                                 Setting("SIMULATION_SOCKET_PREFIX"), port);
  return call(fd, reinterpret_cast<sockaddr*>(&address),
              static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + size));
}

int64_t DeadlineAfterMs(int timeout_ms) {
  return timeout_ms < 0 ? kNever : NowNs() + int64_t{timeout_ms} * 1'000'000;
}

}  // namespace

extern "C" {

int socket(int domain, int type, int) noexcept {
  if (domain != AF_INET) return Fail(EAFNOSUPPORT);
  const int fd = REAL(socket)(AF_UNIX, type, 0);
  if (fd >= 0) Sockets()[fd] = {};
  return fd;
}

int bind(int fd, const sockaddr* address, socklen_t) noexcept {
  Sockets()[fd].local = *reinterpret_cast<const sockaddr_in*>(address);
  return CallWithPort(REAL(bind), fd, ntohs(Sockets()[fd].local.sin_port));
}

int connect(int fd, const sockaddr* address, socklen_t) {
  const sockaddr_in& remote = Sockets()[fd].remote = *reinterpret_cast<const sockaddr_in*>(address);
  if (CallWithPort(REAL(connect), fd, 0) != 0) return -1;
  const Reply reply = Ask({.kind = Request::Kind::kConnect,
                           .value = ntohl(remote.sin_addr.s_addr),
                           .size = ntohs(remote.sin_port)});
  return reply.error == 0 ? 0 : Fail(static_cast<int>(reply.error));
}

int accept4(int listener, sockaddr* address, socklen_t* length, int flags) {
  const int fd = REAL(accept4)(listener, nullptr, nullptr, flags);
  if (fd < 0) return -1;
  Addresses& addresses = Sockets()[fd] = {};
  addresses.local.sin_port = Sockets()[listener].local.sin_port;
  // The simulator begins each connection with the peer's IP address.
  recv(fd, &addresses.remote.sin_addr, sizeof(in_addr), 0);
  CopyAddress(addresses.remote, address, length);
  return fd;
}

int accept(int listener, sockaddr* address, socklen_t* length) {
  return accept4(listener, address, length, 0);
}

int getsockname(int fd, sockaddr* address, socklen_t* length) noexcept {
  return CopyAddress(Sockets()[fd].local, address, length);
}

int getpeername(int fd, sockaddr* address, socklen_t* length) noexcept {
  return CopyAddress(Sockets()[fd].remote, address, length);
}

int setsockopt(int, int, int, const void*, socklen_t) noexcept { return 0; }

int epoll_wait(int fd, epoll_event* events, int count_max, int timeout_ms) {
  const int64_t deadline_ns = DeadlineAfterMs(timeout_ms);
  for (;;) {
    if (timeout_ms != 0 && !WaitReadable(fd, deadline_ns)) return 0;
    const int count = REAL(epoll_wait)(fd, events, count_max, 0);
    if (count != 0 || timeout_ms == 0) return count;
  }
}

int poll(pollfd* files, nfds_t file_count, int timeout_ms) {
  constexpr int64_t kPeriodNs = 1'000'000;
  const int64_t deadline_ns = DeadlineAfterMs(timeout_ms);
  for (;;) {
    const int count = REAL(poll)(files, file_count, 0);
    if (count != 0 || NowNs() >= deadline_ns) return count;
    Sleep(kPeriodNs);
  }
}

// Boost.Asio then uses the timeout of epoll_wait.
int timerfd_create(int, int) noexcept { return Fail(ENOSYS); }

}  // extern "C"
