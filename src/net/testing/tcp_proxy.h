#pragma once

#include <netinet/in.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/mutex.h"
#include "base/thread.h"
#include "net/owned_fd.h"
#include "net/testing/raw_connection.h"

namespace vectron::testing {

// A loopback TCP proxy for fault injection. It can stall traffic or close all connections, at once
// or after a given number of bytes. Thread-safe.
class TcpProxy {
 public:
  explicit TcpProxy(uint16_t to_port) : to_port_(to_port) {
    listener_ = net::OwnedFd(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    sockaddr_in bind_address{};
    bind_address.sin_family = AF_INET;
    bind_address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t length = sizeof(bind_address);
    auto* raw = reinterpret_cast<sockaddr*>(&bind_address);
    VECTRON_CHECK(bind(listener_.get(), raw, length) == 0 && listen(listener_.get(), 64) == 0);
    VECTRON_CHECK(getsockname(listener_.get(), raw, &length) == 0);
    address_ = "127.0.0.1:" + std::to_string(ntohs(bind_address.sin_port));
    thread_ = std::make_unique<Thread>("proxy", ThreadPriority::kNormal, [this] { Run(); });
  }
  ~TcpProxy() {
    RunOnProxyThread([this] { stop_requested_ = true; });
    thread_->Join();
  }

  const std::string& address() const { return address_; }

  // Stops forwarding in both directions, on existing and new connections.
  void Stall() {
    RunOnProxyThread([this] { is_stalled_ = true; });
  }
  void Unstall() {
    RunOnProxyThread([this] { is_stalled_ = false; });
  }
  // Closes all connections.
  void DropConnections() {
    RunOnProxyThread([this] { connections_.clear(); });
  }
  // These take effect once another `bytes` bytes, and up to 16 KiB more per connection, have been
  // forwarded to the server.
  void StallAfter(size_t bytes) {
    RunAfter(bytes, [this] { is_stalled_ = true; });
  }
  void DropConnectionsAfter(size_t bytes) {
    RunAfter(bytes, [this] { connections_.clear(); });
  }
  bool is_stalled() const { return is_stalled_; }
  // Totals so far: accepted connections and bytes forwarded to the server.
  int connection_count() const { return connection_count_; }
  size_t sent_bytes() const { return sent_bytes_; }

 private:
  struct ProxiedConnection {
    net::OwnedFd client;
    net::OwnedFd server;
  };

  // Runs `action` on the proxy thread and waits for it to finish.
  void RunOnProxyThread(std::function<void()> action) {
    MutexLock lock(mutex_);
    pending_action_ = std::move(action);
    eventfd_write(wake_.get(), 1);
    while (pending_action_ != nullptr) done_.Wait(mutex_);
  }

  void RunAfter(size_t bytes, std::function<void()> fault) {
    RunOnProxyThread([&] {
      fault_at_bytes_ = sent_bytes_ + bytes;
      fault_ = std::move(fault);
    });
  }

  void Run() {
    while (!stop_requested_) {
      std::vector<pollfd> polled = {{wake_.get(), POLLIN, 0}, {listener_.get(), POLLIN, 0}};
      if (!is_stalled_) {
        for (const ProxiedConnection& connection : connections_) {
          polled.push_back({connection.client.get(), POLLIN, 0});
          polled.push_back({connection.server.get(), POLLIN, 0});
        }
      }
      poll(polled.data(), polled.size(), -1);
      size_t i = 2;
      for (auto connection = connections_.begin(); i < polled.size(); i += 2) {
        const bool keep_open =
            (polled[i].revents == 0 || Forward(connection->client, connection->server, true)) &&
            (polled[i + 1].revents == 0 || Forward(connection->server, connection->client, false));
        connection = keep_open ? std::next(connection) : connections_.erase(connection);
      }
      if (fault_ != nullptr && sent_bytes_ >= fault_at_bytes_) std::exchange(fault_, nullptr)();
      if (polled[1].revents != 0) Accept();
      if (polled[0].revents != 0) {
        eventfd_t ignored = 0;
        eventfd_read(wake_.get(), &ignored);
        MutexLock lock(mutex_);
        if (pending_action_ != nullptr) pending_action_();
        pending_action_ = nullptr;
        done_.NotifyAll();
      }
    }
  }

  void Accept() {
    net::OwnedFd client(accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC));
    if (!client) return;
    ++connection_count_;
    net::OwnedFd server = Connect(to_port_);
    // If the server is unreachable, the client connection is closed immediately.
    if (server) connections_.push_back({std::move(client), std::move(server)});
  }

  bool Forward(const net::OwnedFd& from, const net::OwnedFd& to, bool is_to_server) {
    char buffer[16 << 10];
    const ssize_t bytes_read = recv(from.get(), buffer, sizeof(buffer), 0);
    if (bytes_read <= 0) return false;
    if (is_to_server) sent_bytes_ += static_cast<size_t>(bytes_read);
    return send(to.get(), buffer, static_cast<size_t>(bytes_read), MSG_NOSIGNAL) == bytes_read;
  }

  const uint16_t to_port_;
  net::OwnedFd listener_;
  const net::OwnedFd wake_{eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  std::string address_;
  std::atomic<bool> is_stalled_{false};
  std::atomic<int> connection_count_{0};
  std::atomic<size_t> sent_bytes_{0};

  Mutex mutex_;
  CondVar done_;
  std::function<void()> pending_action_ ABSL_GUARDED_BY(mutex_);

  // Accessed only by the proxy thread.
  std::list<ProxiedConnection> connections_;
  bool stop_requested_ = false;
  std::function<void()> fault_;
  size_t fault_at_bytes_ = 0;
  std::unique_ptr<Thread> thread_;
};

}  // namespace vectron::testing
