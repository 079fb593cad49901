#include "net/grpc/grpc_server.h"

#include <fmt/format.h>
#include <google/protobuf/stubs/logging.h>

#include <algorithm>
#include <utility>

#include "base/logging.h"
#include "base/thread.h"
#include "net/grpc/connection_acceptor.h"
#include "net/grpc/server_loop.h"
#include "net/grpc/urgency.h"

namespace vectron::net {
namespace {

// By default protobuf logs parse errors, such as invalid UTF-8, to stderr. Clients could use that
// to flood the log.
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

StatusOr<std::unique_ptr<GrpcServer>> GrpcServer::Start(const GrpcServerOptions& options,
                                                        const std::vector<Service*>& services) {
  google::protobuf::SetLogHandler(LogForProtobuf);
  std::unique_ptr<GrpcServer> server(new GrpcServer(options, services));
  VECTRON_RETURN_IF_ERROR(server->Build(options));
  return server;
}

GrpcServer::GrpcServer(const GrpcServerOptions& options, const std::vector<Service*>& services)
    : health_(NamesOf(services)),
      reflection_([&] {
        std::vector<std::string> names = NamesOf(services);
        names.push_back(health_.name());
        return names;
      }()),
      calls_(options.calls_max, options.responses_bytes_max),
      decode_pool_({.name = "grpc-large", .thread_count = DefaultThreadCount()}) {
  for (const Service* service : services) AddMethods(*service, &methods_);
  AddMethods(health_, &methods_);
  AddMethods(reflection_, &methods_);
  for (const Service* service : options.urgent_services) AddMethods(*service, &urgent_methods_);
}

void GrpcServer::AddMethods(const Service& service, Methods* methods) {
  for (const auto& [path, make] : service.methods()) methods->emplace(path, &make);
}

Status GrpcServer::Build(const GrpcServerOptions& options) {
  ConnectionAcceptorOptions listening;
  listening.listen = options.listen;
  listening.connections_max = options.connections_max;
  listening.unacknowledged_max = options.keepalive_timeout;
  listening.defer_accept = !options.urgent_services.empty();
  listening.on_refused = options.on_connection_refused;
  VECTRON_ASSIGN_OR_RETURN(acceptor_, ConnectionAcceptor::Listen(std::move(listening)));
  ServerLoop::Environment environment{
      .methods = &methods_,
      .decode_pool = &decode_pool_,
      .calls = &calls_,
      .connections = {.session = {.message_bytes_max = options.message_bytes_max,
                                  .streams_max = options.streams_per_connection_max,
                                  .received_bytes_max = options.received_bytes_max},
                      .keepalive_interval = options.keepalive_interval,
                      .keepalive_timeout = options.keepalive_timeout,
                      .handshake_timeout = options.handshake_timeout,
                      .idle_timeout = options.idle_timeout,
                      .request_timeout = options.request_timeout}};
  const int thread_count = options.thread_count > 0 ? options.thread_count : DefaultThreadCount();
  for (int i = 0; i < thread_count; ++i) {
    loops_.push_back(std::make_unique<ServerLoop>(fmt::format("grpc-{}", i), environment));
    VECTRON_RETURN_IF_ERROR(loops_.back()->Start());
  }
  if (!options.urgent_services.empty()) {
    environment.methods = &urgent_methods_;
    loops_.push_back(
        std::make_unique<ServerLoop>("grpc-urgent", environment, ThreadPriority::kLatencyCritical));
    VECTRON_RETURN_IF_ERROR(loops_.back()->Start());
  }
  health_.SetServing(options.serving);
  acceptor_->Start([this, thread_count](AdmittedSocket socket) {
    const bool is_urgent = !urgent_methods_.empty() && IsUrgent(socket.fd.get());
    const size_t next = next_loop_++ % static_cast<size_t>(thread_count);
    loops_[is_urgent ? loops_.size() - 1 : next]->Add(std::move(socket));
  });
  return OkStatus();
}

const std::string& GrpcServer::address() const { return acceptor_->address(); }

GrpcServer::~GrpcServer() { Shutdown(std::chrono::milliseconds(0)); }

void GrpcServer::Shutdown(std::chrono::milliseconds grace) {
  if (acceptor_ == nullptr) return;
  acceptor_->Stop();
  health_.Shutdown();
  for (const auto& loop : loops_) loop->Drain();
  if (!calls_.live.WaitNone(grace)) {
    for (const auto& loop : loops_) loop->AbortCalls();
    calls_.live.WaitNone();
  }
  for (const auto& loop : loops_) loop->Stop();
  decode_pool_.Stop();
}

}  // namespace vectron::net
