#include "api/rest/rest_api.h"

#include <fmt/format.h>

#include <utility>

namespace vectron::api::rest {
namespace {

HttpServerOptions MakeHttpOptions(const RestOptions& options, auth::AccessControl* access,
                                  Router* router) {
  HttpServerOptions http = options.http;
  http.body_bytes_max = options.limits.request_bytes_max;
  http.connections_max = options.limits.connections_max;
  http.streams_body = [router](std::string_view method, std::string_view target) {
    return router->StreamsBody(method, target);
  };
  http.on_server_generated_response = [router](int status) { router->CountRejected(status); };
  http.authenticate = [access, router, check_host = options.check_host](
                          const HttpRequestHead& head) -> StatusOr<HttpCaller> {
    const RouteNeeds needs = router->NeedsOf(head.method, head.target);
    // A public route needs no authentication, unless the request has a body: the server must not
    // buffer a body for an unauthenticated client.
    if (!head.has_body && needs == RouteNeeds::kNothing) return HttpCaller();
    if (check_host != nullptr) VECTRON_RETURN_IF_ERROR(check_host(head.host));
    // `operation` appears in the audit log, so omit the query string, which may contain secrets.
    const std::string operation =
        fmt::format("{} {}", head.method, head.target.substr(0, head.target.find('?')));
    VECTRON_ASSIGN_OR_RETURN(
        std::shared_ptr<auth::Session> session,
        access->Authenticate({head.api_key, head.authorization, operation, head.peer,
                              /*needs_gateway=*/needs == RouteNeeds::kGateway, head.request_id,
                              head.traceparent}));
    const ClientId client = session->client();
    return HttpCaller{std::move(session), client};
  };
  return http;
}

}  // namespace

RestServer::RestServer(const RestOptions& options, auth::AccessControl* access,
                       MetricsRegistry* registry, Runtime* runtime)
    : backup_pool_(runtime, {.name = "rest-backup", .thread_count = 2, .queue_length_max = 64}),
      transfer_pool_(runtime, {.name = "rest-transfer", .thread_count = 2, .queue_length_max = 16}),
      context_{.registry = registry,
               .runtime = runtime,
               .limits = options.limits,
               .default_timeout = options.default_timeout,
               .readiness = options.readiness,
               .embedding_models = options.embedding_models,
               .backups = options.backups,
               .backup_pool = &backup_pool_,
               .transfer_pool = &transfer_pool_,
               .started_at_ms = runtime->WallTimeMs()},
      router_(registry, runtime, options.decode_budget, options.default_timeout),
      server_(
          MakeHttpOptions(options, access, &router_),
          [this](const HttpExchangePtr& exchange) { router_.Route(exchange); }, runtime) {
  AddServiceRoutes(context_, &router_);
  AddClusterRoutes(context_, &router_);
  AddApiKeyRoutes(context_, &router_);
  AddAdminRoutes(context_, &router_);
  AddConsoleRoutes(options.console_files, &router_);
  AddAliasRoutes(context_, &router_);
  AddCollectionRoutes(context_, &router_);
  AddPointReadRoutes(context_, &router_);
  AddWriteRoutes(context_, &router_);
  AddQueryRoutes(context_, &router_);
  AddIdSetRoutes(context_, &router_);
  AddChangeRoutes(context_, &router_);
  AddTenantRoutes(context_, &router_);
  AddDerivedVectorRoutes(context_, &router_);
  AddGroupedQueryRoutes(context_, &router_);
  AddMatrixRoutes(context_, &router_);
  AddBackupRoutes(context_, &router_);
  AddSnapshotRoutes(context_, &router_);
  AddUnsupportedRoutes(&router_);
}

RestServer::~RestServer() { Stop(); }

Status RestServer::Start() { return server_.Start(); }

uint16_t RestServer::port() const { return server_.port(); }

void RestServer::Stop() {
  server_.Stop();
  router_.Stop();
  backup_pool_.Stop();
  transfer_pool_.Stop();
}

}  // namespace vectron::api::rest
