#include "net/grpc/grpc_server.h"

#include <fmt/format.h>
#include <google/protobuf/stubs/logging.h>

#include <algorithm>
#include <utility>

#include "base/logging.h"
#include "base/thread.h"
#include "net/event_loop.h"
#include "net/grpc/call_dispatcher.h"
#include "net/grpc/http2_connection.h"
#include "net/grpc/status.h"
#include "net/listener.h"

namespace vectron::net {
namespace {

// How long an idle client has to close its connection during shutdown.
constexpr std::chrono::seconds kClientCloseTimeout{1};
// See ConnectionTable.
constexpr size_t kCandidateConnectionsMax = 128;

// By default protobuf logs parse errors, such as invalid UTF-8, to stderr. Clients could use that
// to flood the log, so this handler logs them at debug level instead.
void LogForProtobuf(google::protobuf::LogLevel /*level*/, const char* /*file*/, int /*line*/,
                    const std::string& message) {
  VECTRON_LOG_DEBUG("protobuf: {}", message);
}

std::vector<std::string> NamesOf(const std::vector<Service*>& services) {
  std::vector<std::string> names;
  names.reserve(services.size());
  for (const Service* service : services) names.push_back(service->name());
  return names;
}

// One thread per four cores.
int DefaultThreadCount() { return std::max(1, UsableCores() / 4); }

}  // namespace

StatusOr<std::unique_ptr<GrpcServer>> GrpcServer::Start(Runtime* runtime,
                                                        const GrpcServerOptions& options,
                                                        const std::vector<Service*>& services) {
  google::protobuf::SetLogHandler(LogForProtobuf);
  std::unique_ptr<GrpcServer> server(new GrpcServer(runtime, options, services));
  VECTRON_RETURN_IF_ERROR(server->StartLoopsAndListen(options));
  return server;
}

GrpcServer::GrpcServer(Runtime* runtime, const GrpcServerOptions& options,
                       const std::vector<Service*>& services)
    : runtime_(*runtime),
      health_(NamesOf(services)),
      reflection_([&] {
        std::vector<std::string> names = NamesOf(services);
        names.push_back(health_.name());
        return names;
      }()),
      call_state_(options.calls_max, options.received_bytes_max, options.total_response_bytes_max,
                  options.authenticate_peer),
      decode_pool_(runtime, {.name = "grpc-large", .thread_count = DefaultThreadCount()}) {
  for (const Service* service : services) AddMethods(*service, &methods_);
  AddMethods(health_, &methods_);
  AddMethods(reflection_, &methods_);
  for (const Service* service : options.high_priority_services)
    AddMethods(*service, &high_priority_methods_);
}

void GrpcServer::AddMethods(const Service& service, Methods* methods) {
  for (const auto& [path, make] : service.methods()) methods->emplace(path, &make);
}

Status GrpcServer::StartLoopsAndListen(const GrpcServerOptions& options) {
  const int thread_count = options.thread_count > 0 ? options.thread_count : DefaultThreadCount();
  for (int i = 0; i < thread_count; ++i) {
    VECTRON_RETURN_IF_ERROR(AddLoop(fmt::format("grpc-{}", i), ThreadPriority::kNormal, &methods_));
  }
  if (!high_priority_methods_.empty()) {
    VECTRON_RETURN_IF_ERROR(
        AddLoop("grpc-priority", ThreadPriority::kLatencyCritical, &high_priority_methods_));
  }
  const auto pick_dispatcher = [this, thread_count](bool is_high_priority) {
    if (is_high_priority && !high_priority_methods_.empty()) return dispatchers_.back().get();
    return dispatchers_[next_loop_++ % static_cast<size_t>(thread_count)].get();
  };
  connection_options_ = std::make_unique<Http2ConnectionOptions>(
      Http2ConnectionOptions{.session = {.message_bytes_max = options.message_bytes_max,
                                         .streams_max = options.streams_per_connection_max},
                             .keepalive_interval = options.keepalive_interval,
                             .keepalive_timeout = options.keepalive_timeout,
                             .handshake_timeout = options.handshake_timeout,
                             .idle_timeout = options.idle_timeout,
                             .request_timeout = options.request_timeout,
                             .tls = options.tls,
                             .call_state = &call_state_,
                             .pick_dispatcher = pick_dispatcher});
  health_.SetServing(options.serving);

  VECTRON_ASSIGN_OR_RETURN(accept_loop_, EventLoop::Start(&runtime_, {.name = "grpc-accept"}));
  const ListenerOptions listener_options{.listen = options.listen,
                                         .limits = {.connections_max = options.connections_max,
                                                    .candidates_max = kCandidateConnectionsMax,
                                                    .on_refused = options.on_connection_refused},
                                         .tcp_user_timeout = options.keepalive_timeout};
  const auto on_accept = [this](std::unique_ptr<Stream> stream) {
    std::make_shared<Http2Connection>(*connection_options_, accept_loop_.get(), std::move(stream))
        ->Start();
  };
  VECTRON_ASSIGN_OR_RETURN(listener_,
                           Listener::Start(listener_options, accept_loop_.get(), on_accept));
  return OkStatus();
}

Status GrpcServer::AddLoop(const std::string& name, ThreadPriority priority,
                           const Methods* methods) {
  VECTRON_ASSIGN_OR_RETURN(auto loop,
                           EventLoop::Start(&runtime_, {.name = name,
                                                        .priority = priority,
                                                        .serves_requests = methods == &methods_}));
  dispatchers_.push_back(std::make_unique<CallDispatcher>(loop.get(), methods, &decode_pool_));
  loops_.push_back(std::move(loop));
  return OkStatus();
}

const std::string& GrpcServer::address() const { return listener_->address(); }

GrpcServer::~GrpcServer() { Shutdown(std::chrono::milliseconds(0)); }

void GrpcServer::Shutdown(std::chrono::milliseconds grace) {
  if (listener_ == nullptr) return;
  listener_->Stop();
  // A connection starts on the accept loop and moves to one of `loops_` before it serves calls.
  // Close those that have not moved yet, so that `loops_` receive no more connections.
  accept_loop_->ForEachConnection([](Connection& connection) { connection.Close(); });
  health_.Shutdown();
  for (const auto& loop : loops_) {
    loop->ForEachConnection([](Connection& connection) { connection.Drain(); });
  }
  if (!call_state_.in_flight.WaitUntilDrained(runtime_, runtime_.Now() + grace)) {
    const GrpcStatus cause{absl::StatusCode::kUnavailable, "the server is shutting down"};
    for (const auto& loop : loops_) {
      loop->ForEachConnection([&](Connection& connection) {
        if (auto* served = dynamic_cast<Http2Connection*>(&connection)) served->AbortCalls(cause);
      });
    }
    call_state_.in_flight.WaitUntilDrained(runtime_, kNoDeadline);
  }
  const TimePoint deadline = runtime_.Now() + kClientCloseTimeout;
  for (const auto& loop : loops_) loop->WaitForConnectionsToClose(deadline);
  for (const auto& loop : loops_) loop->Stop();
  // The accept loop must stop last, because the loop that ran a connection's TLS handshake must
  // keep running until that connection has closed. See Stream::MoveTo.
  accept_loop_->Stop();
  decode_pool_.Stop();
}

}  // namespace vectron::net
