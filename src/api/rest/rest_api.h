#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "api/rest/console_files.h"
#include "api/rest/http/server.h"
#include "api/rest/router.h"
#include "auth/access_control.h"
#include "base/metrics.h"
#include "base/runtime.h"
#include "base/thread_pool.h"
#include "gateway/gateway.h"
#include "model/limits.h"

namespace vectron::backup {
class BackupService;
}

namespace vectron::api::rest {

// The readiness check for /readyz. Returns warnings, one per line, if the node is ready, and an
// error otherwise. Must not block.
using ReadinessCheck = std::function<StatusOr<std::string>()>;

struct RestOptions {
  HttpServerOptions http;
  // limits.request_bytes_max and limits.connections_max override the corresponding `http` options.
  Limits limits;
  std::chrono::milliseconds default_timeout{60'000};  // For requests without a timeout.
  ReadinessCheck readiness = [] { return std::string(); };
  std::vector<std::string> embedding_models = {};  // The names that GET /models lists.
  // Checks the Host header of requests to routes that are not public. Null accepts any.
  Status (*check_host)(std::string_view host) = nullptr;
  // Memory and work limits for decoding one request. See DecodeScope.
  Budget::Options decode_budget = {};
  backup::BackupService* backups = nullptr;                             // Must outlive the server.
  std::span<const ConsoleFile> console_files = EmbeddedConsoleFiles();  // Must outlive the server.
};

// Dependencies of the route handlers. The pointees must outlive the server. Handlers reach the
// gateway through Call::session.
struct RestContext {
  const MetricsRegistry* registry = nullptr;
  Runtime* runtime = nullptr;
  Limits limits;
  Duration default_timeout;
  ReadinessCheck readiness = nullptr;
  std::vector<std::string> embedding_models = {};
  backup::BackupService* backups = nullptr;
  // Pools for handlers that block on backup storage. Uploads and downloads use `transfer_pool` so
  // that they do not delay short requests.
  ThreadPool* backup_pool = nullptr;
  ThreadPool* transfer_pool = nullptr;
  int64_t started_at_ms = 0;  // Wall-clock time.
};

// Returns a function that adds a route whose handler receives `context`. The context must outlive
// the router.
inline auto RouteAdder(const RestContext& context, Router* router) {
  return [&context, router](const char* method, const char* pattern, RouteBody body,
                            void (*handler)(const RestContext&, const CallPtr&)) {
    router->Add(method, pattern, body,
                [&context, handler](const CallPtr& call) { handler(context, call); });
  };
}

// Serves a Qdrant-compatible REST API on top of a Gateway. The extent of compatibility is described
// in docs/reference/qdrant-compatibility.md. Start and Stop must each be called once, from the same
// thread.
class RestServer {
 public:
  // `access`, `registry` and `runtime` must outlive the server. So must the gateway and everything
  // it depends on, because the callbacks of pending gateway requests may still run after Stop.
  RestServer(const RestOptions& options, auth::AccessControl* access, MetricsRegistry* registry,
             Runtime* runtime);
  ~RestServer();
  RestServer(const RestServer&) = delete;
  RestServer& operator=(const RestServer&) = delete;

  Status Start();
  uint16_t port() const;
  void DisableKeepAlive() { server_.DisableKeepAlive(); }
  void Stop();

  const Router& router() const { return router_; }

 private:
  ThreadPool backup_pool_;
  ThreadPool transfer_pool_;
  const RestContext context_;
  Router router_;
  HttpServer server_;
};

// Each function registers a set of related routes.
void AddServiceRoutes(const RestContext& context, Router* router);  // Version, health and metrics.
void AddClusterRoutes(const RestContext& context, Router* router);
void AddApiKeyRoutes(const RestContext& context, Router* router);
void AddAdminRoutes(const RestContext& context, Router* router);
void AddConsoleRoutes(std::span<const ConsoleFile> files, Router* router);
void AddAliasRoutes(const RestContext& context, Router* router);
void AddCollectionRoutes(const RestContext& context, Router* router);
void AddDerivedVectorRoutes(const RestContext& context, Router* router);
void AddPointReadRoutes(const RestContext& context, Router* router);
void AddWriteRoutes(const RestContext& context, Router* router);
void AddQueryRoutes(const RestContext& context, Router* router);
void AddIdSetRoutes(const RestContext& context, Router* router);
void AddChangeRoutes(const RestContext& context, Router* router);  // The change feed.
void AddTenantRoutes(const RestContext& context, Router* router);
void AddGroupedQueryRoutes(const RestContext& context, Router* router);
void AddMatrixRoutes(const RestContext& context, Router* router);  // Distance matrix queries.
void AddBackupRoutes(const RestContext& context, Router* router);
// Registers the routes for Qdrant's "snapshots", which are backups of a single collection.
void AddSnapshotRoutes(const RestContext& context, Router* router);
// Registers the Qdrant routes that Vectron recognizes but does not support.
void AddUnsupportedRoutes(Router* router);

// Handles a read request that has an empty list of ids or queries. Responds with an empty list, or
// with an error if the collection named in the URL does not exist.
void SendEmptyListIfCollectionExists(const CallPtr& call, Deadline deadline);

// Returns the document served at /openapi.json.
std::string_view OpenApiJson();

}  // namespace vectron::api::rest
