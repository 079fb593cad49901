#include "net/grpc/channel.h"

#include <absl/synchronization/mutex.h>
#include <grpc/support/log.h>
#include <grpcpp/support/client_interceptor.h>

#include <mutex>
#include <utility>
#include <vector>

#include "base/logging.h"

namespace vectron::net {
namespace {

// Redirects gRPC's log output, which by default goes to stderr in its own format.
void LogForGrpc(gpr_log_func_args* line) {
  switch (line->severity) {
    case GPR_LOG_SEVERITY_DEBUG:
      return VECTRON_LOG_DEBUG("gRPC: {}", line->message);
    case GPR_LOG_SEVERITY_INFO:
      return VECTRON_LOG_INFO("gRPC: {}", line->message);
    case GPR_LOG_SEVERITY_ERROR:
      return VECTRON_LOG_ERROR("gRPC: {}", line->message);
  }
}

// Process-wide initialization. Must run before the first channel is created.
void SetUpGrpc() {
  static std::once_flag once;
  std::call_once(once, [] {
    // The Linux distribution's Abseil package has deadlock detection enabled, which slows down
    // every lock that gRPC takes.
    absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
    gpr_set_log_function(LogForGrpc);
  });
}

// Adds the `api-key` metadata to every call. An interceptor is used instead of gRPC's call
// credentials, because those require TLS.
class ApiKeyInterceptorFactory final
    : public grpc::experimental::ClientInterceptorFactoryInterface {
 public:
  explicit ApiKeyInterceptorFactory(std::string key) : key_(std::move(key)) {}

  grpc::experimental::Interceptor* CreateClientInterceptor(
      grpc::experimental::ClientRpcInfo*) override {
    return new Interceptor(key_);
  }

 private:
  struct Interceptor final : grpc::experimental::Interceptor {
    explicit Interceptor(std::string key) : key(std::move(key)) {}

    void Intercept(grpc::experimental::InterceptorBatchMethods* batch) override {
      if (batch->QueryInterceptionHookPoint(
              grpc::experimental::InterceptionHookPoints::PRE_SEND_INITIAL_METADATA)) {
        batch->GetSendInitialMetadata()->emplace("api-key", key);
      }
      batch->Proceed();
    }

    const std::string key;
  };

  const std::string key_;
};

}  // namespace

using std::chrono::milliseconds;
using std::chrono::system_clock;

std::shared_ptr<grpc::Channel> MakeChannel(const std::string& address,
                                           const ChannelOptions& options) {
  SetUpGrpc();
  grpc::ChannelArguments arguments;
  arguments.SetMaxReceiveMessageSize(static_cast<int>(options.message_bytes_max));
  arguments.SetMaxSendMessageSize(-1);  // The server enforces its own limit.
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS,
                   static_cast<int>(options.keepalive_interval.count()));
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS,
                   static_cast<int>(options.keepalive_timeout.count()));
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 50);
  // Despite its name, this is the timeout of one connection attempt, including the handshake. It
  // is long because handshakes are slow on a busy machine.
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, 5'000);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS,
                   static_cast<int>(options.reconnect_backoff_max.count()));
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, options.dedicated_connection ? 1 : 0);
  std::shared_ptr<grpc::ChannelCredentials> credentials = grpc::InsecureChannelCredentials();
  if (!options.trusted_roots.empty()) {
    credentials = grpc::SslCredentials({.pem_root_certs = options.trusted_roots});
    if (!options.tls_server_name.empty())
      arguments.SetSslTargetNameOverride(options.tls_server_name);
  }
  std::vector<std::unique_ptr<grpc::experimental::ClientInterceptorFactoryInterface>> interceptors;
  if (!options.api_key.empty()) {
    interceptors.push_back(std::make_unique<ApiKeyInterceptorFactory>(options.api_key));
  }
  return grpc::experimental::CreateCustomChannelWithInterceptors(address, credentials, arguments,
                                                                 std::move(interceptors));
}

// gRPC deadlines use wall time, so add the remaining time to the current wall time.
void SetDeadline(Deadline deadline, const Clock& clock, grpc::ClientContext* context) {
  if (deadline == kNoDeadline) return;
  const system_clock::time_point now{milliseconds(clock.WallTimeMs())};
  context->set_deadline(now +
                        std::chrono::duration_cast<system_clock::duration>(deadline - clock.Now()));
}

}  // namespace vectron::net
