#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/any_invocable.h>

#include <atomic>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/mutex.h"
#include "base/thread.h"

namespace vectron::api::rest {

class HttpConnection;

// An event loop and its thread. It owns its connections, which are accessed and destroyed only on
// that thread. Other threads reach a connection by number through Post. Post is safe at any time,
// even after Stop, because exchanges keep the loop alive.
class HttpLoop {
 public:
  explicit HttpLoop(const std::string& name);
  ~HttpLoop();

  boost::asio::io_context& io() { return *io_; }

  // Queues `task` to run on the loop's thread. The task is dropped if the loop has stopped.
  void Post(absl::AnyInvocable<void()> task);
  // Like Post, but runs `task` immediately if called on the loop's thread.
  void Run(absl::AnyInvocable<void()> task);

  // Must be called on the loop's thread.
  uint64_t Add(std::shared_ptr<HttpConnection> connection);
  void Remove(uint64_t connection);
  HttpConnection* Find(uint64_t connection);
  // DrainConnections lets each connection finish its request before closing. CloseConnections
  // closes all of them immediately.
  void DrainConnections();
  void CloseConnections();

  // Stops and joins the thread, then drops queued tasks. Must not be called on the loop's thread.
  void Stop();

 private:
  void ThreadBody() noexcept;

  Mutex mutex_;
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  // Destroyed by Stop, together with any queued tasks.
  std::unique_ptr<boost::asio::io_context> io_;
  std::optional<boost::asio::executor_work_guard<boost::asio::io_context::executor_type>> work_;
  absl::flat_hash_map<uint64_t, std::shared_ptr<HttpConnection>> connections_;
  uint64_t next_connection_ = 1;
  std::unique_ptr<Thread> thread_;
};

}  // namespace vectron::api::rest
