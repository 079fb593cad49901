#include "api/rest/http/server.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "api/rest/http/connection.h"
#include "base/check.h"
#include "net/event_loop.h"
#include "net/listener.h"

namespace vectron::api::rest {
namespace {

int ThreadCount(int requested) {
  if (requested > 0) return requested;
  // Use at least two threads, so that one can serve small requests while the other parses a large
  // one.
  return std::clamp(UsableCores(), 2, 8);
}

}  // namespace

HttpServer::HttpServer(HttpServerOptions options, HttpHandler handler, Runtime* runtime)
    : context_(std::make_shared<HttpConnectionContext>(std::move(options), std::move(handler),
                                                       runtime)) {}

HttpServer::~HttpServer() { Stop(); }

size_t HttpServer::connection_count() const {
  return listener_ == nullptr ? 0 : listener_->connection_count();
}

Status HttpServer::Start() {
  VECTRON_CHECK(loops_.empty());
  const int count = ThreadCount(context_->options.thread_count);
  for (int i = 0; i < count; ++i) {
    VECTRON_ASSIGN_OR_RETURN(
        auto loop, net::EventLoop::Start(context_->runtime, {.name = fmt::format("http-{}", i),
                                                             .catches_exceptions = true,
                                                             .serves_requests = true}));
    loops_.push_back(std::move(loop));
  }
  const auto on_accept = [this](std::unique_ptr<net::Stream> stream) {
    const std::shared_ptr<net::EventLoop>& loop = loops_[next_loop_++ % loops_.size()];
    if (!stream->MoveTo(loop.get()).ok()) return;
    auto connection = std::make_shared<HttpConnection>(context_, loop, std::move(stream));
    loop->Post([connection = std::move(connection)] { connection->Start(); });
  };
  const net::ListenerOptions listener_options{
      .listen = context_->options.listen,
      .limits = {.connections_max = context_->options.connections_max}};
  VECTRON_ASSIGN_OR_RETURN(listener_,
                           net::Listener::Start(listener_options, loops_[0].get(), on_accept));
  port_ = listener_->port();
  return OkStatus();
}

void HttpServer::DisableKeepAlive() { context_->allows_keep_alive.store(false); }

void HttpServer::Stop() {
  if (loops_.empty()) return;
  DisableKeepAlive();
  context_->draining.store(true);
  const TimePoint deadline = context_->runtime->Now() + context_->options.drain_timeout;
  listener_.reset();
  for (const auto& loop : loops_) {
    loop->ForEachConnection([](net::Connection& connection) { connection.Drain(); });
  }
  for (const auto& loop : loops_) loop->WaitForConnectionsToClose(deadline);
  for (const auto& loop : loops_) loop->Stop();
  loops_.clear();
}

}  // namespace vectron::api::rest
