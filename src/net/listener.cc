#include "net/listener.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <netinet/tcp.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <set>
#include <utility>
#include <vector>

#include "base/logging.h"
#include "net/dns.h"
#include "net/host_port.h"

namespace vectron::net {
namespace {

namespace asio = boost::asio;
using asio::ip::tcp;
using ErrorCode = boost::system::error_code;

// Backoff after running out of file descriptors or memory. Retrying immediately would spin.
constexpr std::chrono::milliseconds kAcceptRetryDelay{100};
constexpr std::chrono::seconds kWarnPeriod{10};
// With port 0, the kernel picks a free port for the host's first IP address. That port may be in
// use on the host's other addresses, so the listener tries up to this many ports.
constexpr int kPortAttempts = 10;

// If `*port` is 0, sets it to the port that was bound.
ErrorCode ListenOn(const std::string& ip, uint16_t* port, tcp::acceptor* acceptor) {
  ErrorCode error;
  const tcp::endpoint endpoint(asio::ip::make_address(ip, error), *port);
  if (!error) acceptor->open(endpoint.protocol(), error);
  if (!error) fcntl(acceptor->native_handle(), F_SETFD, FD_CLOEXEC);
  if (!error) acceptor->set_option(tcp::acceptor::reuse_address(true), error);
  // [::] covers both IPv4 and IPv6.
  if (!error && endpoint.address().is_v6()) acceptor->set_option(asio::ip::v6_only(false), error);
  if (!error) acceptor->bind(endpoint, error);
  if (!error) acceptor->listen(tcp::acceptor::max_listen_connections, error);
  if (!error) *port = acceptor->local_endpoint(error).port();
  return error;
}

// Listens on the same port on every address, skipping those that this machine does not have.
std::vector<tcp::acceptor> ListenOnAll(const std::vector<std::string>& ips, EventLoop* loop,
                                       uint16_t* port, ErrorCode* error) {
  std::vector<tcp::acceptor> acceptors;
  for (const std::string& ip : std::set<std::string>(ips.begin(), ips.end())) {
    tcp::acceptor acceptor(loop->io());
    *error = ListenOn(ip, port, &acceptor);
    if (!*error) {
      acceptors.push_back(std::move(acceptor));
    } else if (error->value() != EADDRNOTAVAIL && error->value() != EAFNOSUPPORT) {
      return {};
    }
  }
  return acceptors;
}

}  // namespace

// Pending accepts keep the state alive after the listener is destroyed.
class Listener::State : public std::enable_shared_from_this<State> {
 public:
  State(ListenerOptions options, EventLoop* loop, OnAccept on_accept,
        std::vector<tcp::acceptor> acceptors)
      : options_(std::move(options)),
        loop_(*loop),
        on_accept_(std::move(on_accept)),
        acceptors_(std::move(acceptors)) {}

  void Start() {
    loop_.Post([self = shared_from_this()] {
      for (size_t i = 0; i < self->acceptors_.size(); ++i) self->Accept(i);
    });
  }
  void Stop() {
    loop_.RunAndWait([this] {
      acceptors_.clear();
      on_accept_ = nullptr;
    });
  }
  size_t connection_count() const { return connections_->size(); }

 private:
  void Accept(size_t i) {
    if (acceptors_.empty()) return;
    acceptors_[i].async_accept([self = shared_from_this(), i](ErrorCode error, tcp::socket socket) {
      if (self->acceptors_.empty()) return;
      if (error) return self->OnError(i, error);
      self->Accept(i);
      self->Admit(std::move(socket));
    });
  }

  void OnError(size_t i, const ErrorCode& error) {
    loop_.PostAfter(kAcceptRetryDelay, [self = shared_from_this(), i] { self->Accept(i); });
    const TimePoint now = loop_.Now();
    if (now < warn_again_at_) return;
    warn_again_at_ = now + kWarnPeriod;
    VECTRON_LOG_WARN("cannot accept a connection on {}: {}", options_.listen, error.message());
  }

  void Admit(tcp::socket socket) {
    const auto timeout_ms = static_cast<unsigned>(options_.tcp_user_timeout.count());
    setsockopt(socket.native_handle(), IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms,
               sizeof(timeout_ms));
    ErrorCode ignored;
    const bool is_ipv6 = socket.local_endpoint(ignored).address().is_v6();
    auto stream = Stream::Adopt(&loop_, socket.release(ignored), is_ipv6, connections_.get());
    if (stream.ok()) on_accept_(*std::move(stream));
  }

  const ListenerOptions options_;
  EventLoop& loop_;
  const std::shared_ptr<ConnectionTable> connections_ =
      std::make_shared<ConnectionTable>(options_.limits);

  // Accessed only by the loop thread.
  OnAccept on_accept_;
  std::vector<tcp::acceptor> acceptors_;  // Empty after Stop.
  TimePoint warn_again_at_;
};

StatusOr<std::unique_ptr<Listener>> Listener::Start(ListenerOptions options, EventLoop* loop,
                                                    OnAccept on_accept) {
  VECTRON_ASSIGN_OR_RETURN(const HostPort host_port, ParseHostPort(options.listen));
  const auto listen_error = [&](const std::string& cause) {
    return MakeError(Reason::kUnavailable,
                     fmt::format("cannot listen on {}: {}", options.listen, cause));
  };
  const StatusOr<std::vector<std::string>> ips = LookUpHost(host_port.host);
  if (!ips.ok()) return listen_error(std::string(ips.status().message()));
  uint16_t port = 0;
  ErrorCode error;
  std::vector<tcp::acceptor> acceptors;
  for (int attempt = 0; attempt < kPortAttempts && acceptors.empty(); ++attempt) {
    port = host_port.port;
    acceptors = ListenOnAll(*ips, loop, &port, &error);
    if (host_port.port != 0 || error != asio::error::address_in_use) break;
  }
  if (acceptors.empty()) return listen_error(error.message());
  auto state =
      std::make_shared<State>(std::move(options), loop, std::move(on_accept), std::move(acceptors));
  state->Start();
  return std::unique_ptr<Listener>(
      new Listener(std::move(state), fmt::format("{}:{}", host_port.display_host, port), port));
}

Listener::Listener(std::shared_ptr<State> state, std::string address, uint16_t port)
    : state_(std::move(state)), address_(std::move(address)), port_(port) {}

Listener::~Listener() { Stop(); }

void Listener::Stop() { state_->Stop(); }

size_t Listener::connection_count() const { return state_->connection_count(); }

}  // namespace vectron::net
