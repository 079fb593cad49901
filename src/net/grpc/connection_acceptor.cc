#include "net/grpc/connection_acceptor.h"

#include <fmt/format.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <string_view>

#include "base/check.h"
#include "base/logging.h"
#include "net/host_port.h"

namespace vectron::net {
namespace {

using std::chrono::milliseconds;

// Backoff after running out of file descriptors or memory. Retrying immediately would spin.
constexpr milliseconds kAcceptRetryDelay{100};
constexpr std::chrono::seconds kWarnPeriod{10};
// How many rejected connections are kept open so that their clients can read the error, and for how
// long. Any others are closed without a response.
constexpr size_t kRefusedMax = 256;
constexpr milliseconds kRefusedTimeMax{2'000};
// Maximum connections accepted from one listener per loop iteration.
constexpr int kAcceptsPerTurn = 64;
// With port 0, the port picked for the host's first address may be in use on its other addresses.
constexpr int kPortAttempts = 10;

std::string ErrorText(int error) { return std::generic_category().message(error); }

struct AddressList {
  addrinfo* first = nullptr;
  ~AddressList() {
    if (first != nullptr) freeaddrinfo(first);
  }
};

void SetPort(uint16_t port, sockaddr_storage* address) {
  if (address->ss_family == AF_INET6) {
    reinterpret_cast<sockaddr_in6*>(address)->sin6_port = htons(port);
  } else {
    reinterpret_cast<sockaddr_in*>(address)->sin_port = htons(port);
  }
}

uint16_t PortOf(const sockaddr_storage& address) {
  return ntohs(address.ss_family == AF_INET6
                   ? reinterpret_cast<const sockaddr_in6&>(address).sin6_port
                   : reinterpret_cast<const sockaddr_in&>(address).sin_port);
}

// Returns a listening socket, or an invalid one with errno in `error`. If `*port` is 0, it is set
// to the port that was bound.
OwnedFd ListenOn(const addrinfo& info, uint16_t* port, int* error) {
  sockaddr_storage address{};
  std::memcpy(&address, info.ai_addr, info.ai_addrlen);
  SetPort(*port, &address);
  auto* raw = reinterpret_cast<sockaddr*>(&address);
  OwnedFd fd(socket(info.ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, IPPROTO_TCP));
  constexpr int kOn = 1;
  constexpr int kOff = 0;
  bool ok = fd && setsockopt(fd.get(), SOL_SOCKET, SO_REUSEADDR, &kOn, sizeof(kOn)) == 0;
  // [::] covers both IPv4 and IPv6.
  if (ok && info.ai_family == AF_INET6) {
    ok = setsockopt(fd.get(), IPPROTO_IPV6, IPV6_V6ONLY, &kOff, sizeof(kOff)) == 0;
  }
  ok = ok && bind(fd.get(), raw, info.ai_addrlen) == 0 && listen(fd.get(), SOMAXCONN) == 0;
  socklen_t length = sizeof(address);
  ok = ok && getsockname(fd.get(), raw, &length) == 0;
  if (!ok) {
    *error = errno;
    return {};
  }
  *port = PortOf(address);
  return fd;
}

// Listens on the same port on every address in the list. Skips addresses and address families that
// are not available on this machine.
std::vector<OwnedFd> ListenOnAll(const addrinfo* first, uint16_t* port, int* error) {
  std::vector<OwnedFd> listeners;
  for (const addrinfo* info = first; info != nullptr; info = info->ai_next) {
    int cause = 0;
    OwnedFd fd = ListenOn(*info, port, &cause);
    if (fd) {
      listeners.push_back(std::move(fd));
      continue;
    }
    *error = cause;
    if (cause != EADDRNOTAVAIL && cause != EAFNOSUPPORT) return {};
  }
  return listeners;
}

// One send suffices because the whole rejection fits into a new connection's socket buffer.
bool SendAll(int fd, std::string_view bytes) {
  return send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL) == static_cast<ssize_t>(bytes.size());
}

bool IsOutOfResources(int error) {
  return error == EMFILE || error == ENFILE || error == ENOBUFS || error == ENOMEM;
}

}  // namespace

StatusOr<std::unique_ptr<ConnectionAcceptor>> ConnectionAcceptor::Listen(
    ConnectionAcceptorOptions options) {
  VECTRON_ASSIGN_OR_RETURN(const HostPort where, ParseHostPort(options.listen));
  const auto cannot = [&](std::string_view cause) {
    return MakeError(Reason::kUnavailable,
                     fmt::format("cannot listen on {}: {}", options.listen, cause));
  };
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  AddressList list;
  const int failed = getaddrinfo(where.host.c_str(), nullptr, &hints, &list.first);
  if (failed != 0) return cannot(gai_strerror(failed));

  uint16_t port = 0;
  int error = 0;
  std::vector<OwnedFd> listeners;
  for (int attempt = 0; attempt < kPortAttempts && listeners.empty(); ++attempt) {
    port = where.port;
    listeners = ListenOnAll(list.first, &port, &error);
    if (where.port != 0 || error != EADDRINUSE) break;
  }
  if (listeners.empty()) return cannot(ErrorText(error));
  for (const OwnedFd& listener : listeners) {
    constexpr int kSecondsMax = 1;
    if (!options.defer_accept) break;
    // Without this, the server could not identify urgent clients at accept time.
    setsockopt(listener.get(), IPPROTO_TCP, TCP_DEFER_ACCEPT, &kSecondsMax, sizeof(kSecondsMax));
  }
  OwnedFd wake(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  if (!wake) return cannot(ErrorText(errno));
  return std::unique_ptr<ConnectionAcceptor>(
      new ConnectionAcceptor(std::move(options), std::move(listeners), std::move(wake),
                             fmt::format("{}:{}", where.display_host, port)));
}

ConnectionAcceptor::ConnectionAcceptor(ConnectionAcceptorOptions options,
                                       std::vector<OwnedFd> listeners, OwnedFd wake,
                                       std::string address)
    : options_(std::move(options)),
      address_(std::move(address)),
      refusal_(MakeError(
          Reason::kTooManyConnections,
          fmt::format("too many connections, the limit is {}", options_.connections_max))),
      listeners_(std::move(listeners)),
      wake_(std::move(wake)) {}

ConnectionAcceptor::~ConnectionAcceptor() { Stop(); }

void ConnectionAcceptor::Start(TakeSocket take) {
  VECTRON_CHECK(thread_ == nullptr && !listeners_.empty());
  take_ = std::move(take);
  thread_ = std::make_unique<Thread>("grpc-accept", ThreadPriority::kNormal, [this] { Run(); });
}

void ConnectionAcceptor::Stop() {
  if (thread_ != nullptr) {
    VECTRON_CHECK(eventfd_write(wake_.get(), 1) == 0);
    thread_->Join();
    thread_.reset();
  }
  listeners_.clear();
  refused_.clear();
}

void ConnectionAcceptor::Run() {
  while (Poll()) {
    for (int listener : ready_) AcceptFrom(listener);
    ServeRefused();
  }
}

bool ConnectionAcceptor::Poll() {
  const TimePoint now = options_.clock->Now();
  TimePoint until = TimePoint::max();
  std::vector<pollfd> polled = {{.fd = wake_.get(), .events = POLLIN, .revents = 0}};
  for (const Refused& refused : refused_) {
    polled.push_back({.fd = refused.socket.get(), .events = POLLIN, .revents = 0});
    until = std::min(until, refused.close_at);
  }
  const size_t first_listener = polled.size();
  if (now < accept_again_at_) {
    until = std::min(until, accept_again_at_);
  } else {
    for (const OwnedFd& listener : listeners_) {
      polled.push_back({.fd = listener.get(), .events = POLLIN, .revents = 0});
    }
  }
  int timeout_ms = -1;
  if (until != TimePoint::max()) {
    // Round up, because there is nothing to do before the timeout expires.
    timeout_ms = static_cast<int>(std::chrono::ceil<milliseconds>(until - now).count());
    timeout_ms = std::max(timeout_ms, 0);
  }
  poll(polled.data(), polled.size(), timeout_ms);
  ready_.clear();
  for (size_t i = first_listener; i < polled.size(); ++i) {
    if (polled[i].revents != 0) ready_.push_back(polled[i].fd);
  }
  return polled[0].revents == 0;
}

void ConnectionAcceptor::AcceptFrom(int listener) {
  for (int i = 0; i < kAcceptsPerTurn; ++i) {
    OwnedFd socket(accept4(listener, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC));
    if (socket) {
      Admit(std::move(socket));
    } else if (errno == EAGAIN || errno == EWOULDBLOCK) {
      return;
    } else if (IsOutOfResources(errno)) {
      return OnAcceptError(errno);
    }
    // Other errors affect only this connection (see accept(2)), so continue with the next one.
  }
}

void ConnectionAcceptor::OnAcceptError(int error) {
  const TimePoint now = options_.clock->Now();
  accept_again_at_ = now + kAcceptRetryDelay;
  if (now < warn_again_at_) return;
  warn_again_at_ = now + kWarnPeriod;
  VECTRON_LOG_WARN("cannot accept a gRPC connection: {}", ErrorText(error));
}

void ConnectionAcceptor::Admit(OwnedFd socket) {
  if (open_count_->load(std::memory_order_relaxed) >= options_.connections_max) {
    options_.on_refused();
    return Refuse(std::move(socket));
  }
  constexpr int kOn = 1;
  setsockopt(socket.get(), IPPROTO_TCP, TCP_NODELAY, &kOn, sizeof(kOn));
  const auto timeout_ms = static_cast<unsigned>(options_.unacknowledged_max.count());
  setsockopt(socket.get(), IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof(timeout_ms));
  open_count_->fetch_add(1, std::memory_order_relaxed);
  const auto release_slot = [count = open_count_](void*) {
    count->fetch_sub(1, std::memory_order_relaxed);
  };
  take_({.slot = std::shared_ptr<void>(nullptr, release_slot), .fd = std::move(socket)});
}

void ConnectionAcceptor::Refuse(OwnedFd socket) {
  if (refused_.size() >= kRefusedMax || !SendAll(socket.get(), refusal_.preface())) return;
  refused_.push_back({std::move(socket), options_.clock->Now() + kRefusedTimeMax});
}

void ConnectionAcceptor::ServeRefused() {
  const TimePoint now = options_.clock->Now();
  const auto ended = std::remove_if(refused_.begin(), refused_.end(), [&](Refused& refused) {
    if (!Read(&refused)) return true;
    if (now < refused.close_at) return false;
    if (!refused.responded) SendAll(refused.socket.get(), refusal_.Respond({}));
    return true;
  });
  refused_.erase(ended, refused_.end());
}

// Keeps reading after the response until the client closes. Closing a socket with unread data
// resets the connection, and the client might then never see the response.
bool ConnectionAcceptor::Read(Refused* refused) {
  std::array<char, 4096> bytes;
  const int fd = refused->socket.get();
  const ssize_t got = recv(fd, bytes.data(), bytes.size(), 0);
  if (got == 0) return false;
  if (got < 0) return errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR;
  std::vector<uint32_t> streams;
  refused->finder.Read({bytes.data(), static_cast<size_t>(got)}, &streams);
  if (streams.empty() || refused->responded) return true;
  refused->responded = true;
  return SendAll(fd, refusal_.Respond(streams)) && shutdown(fd, SHUT_WR) == 0;
}

}  // namespace vectron::net
