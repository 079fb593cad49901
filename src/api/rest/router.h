#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "api/rest/call.h"
#include "api/rest/http/types.h"
#include "api/rest/rest_metrics.h"
#include "base/metrics.h"
#include "base/runtime.h"

namespace vectron::api::rest {

// The kind of request body that a route accepts. A kStreamed body is not buffered in advance: the
// handler reads it with HttpExchange::ReadBodyChunk.
enum class RouteBody { kNone, kJson, kStreamed };

// What a route needs in order to serve a request.
enum class RouteNeeds {
  kNothing,     // A public route. Its handler gets no auth::Session.
  kCredential,  // The handler does not use the gateway, so it also runs while the node is starting.
  kGateway,     // A credential and the gateway.
};

// Dispatches requests to route handlers. All routes must be added before the first request. After
// that the router is read-only and thread-safe.
class Router {
 public:
  // `registry` and `runtime` must outlive the router.
  Router(MetricsRegistry* registry, Runtime* runtime, Budget::Options decode_budget,
         Duration default_timeout);
  ~Router();

  // Adds a route such as "/collections/{name}/points". A segment in braces matches any segment, and
  // literal segments take precedence. With kJson, other content types are rejected.
  void Add(std::string_view method, std::string_view pattern, RouteBody body, RouteHandler handler);
  // Adds a GET route that needs less than RouteNeeds::kGateway, which Add implies.
  void AddGet(std::string_view pattern, RouteNeeds needs, RouteHandler handler);
  // Adds a route of Qdrant's REST API that Vectron does not implement. Requests for it get an error
  // that names the route.
  void AddUnsupported(std::string_view method, std::string_view pattern);

  // Returns kGateway for an unknown route. Returns kNothing for OPTIONS, because browsers send no
  // credentials in a CORS preflight.
  RouteNeeds NeedsOf(std::string_view method, std::string_view target) const;

  // Whether the request is for a kStreamed route. For speed, it first searches the undecoded
  // `target` for the route's last path segment, so it returns false if the client percent-encoded
  // that segment.
  bool StreamsBody(std::string_view method, std::string_view target) const;

  // Dispatches a request. Handles 404, 405 and OPTIONS itself, and serves HEAD with the GET
  // handler.
  void Route(const HttpExchangePtr& exchange);

  // Waits for the tasks that are parsing large requests or encoding large responses. Call it after
  // the HTTP server has stopped.
  void Stop() { codec_executor_->Stop(); }

  // Counts a response that the server sent without routing the request.
  void CountRejected(int status) { unmatched_metrics_->Count(status); }

  // Returns all supported routes, such as "GET /collections/{name}", in registration order.
  std::vector<std::string> SupportedRoutes() const;

 private:
  struct Entry;

  // Returns the most specific matching route, or null. `allowed_methods` receives the methods of
  // all routes that match the path.
  const Entry* Find(std::string_view method, const std::vector<std::string>& segments,
                    std::vector<std::string>* allowed_methods) const;
  void Dispatch(const Entry* entry, const CallPtr& call);
  void Reject(const HttpExchangePtr& exchange, HttpResponse response);

  MetricsRegistry* const registry_;
  const Clock* const clock_;
  const Budget::Options decode_budget_;
  const Duration default_timeout_;
  std::vector<std::unique_ptr<Entry>> entries_;
  std::vector<std::string> streamed_suffixes_;       // The last segment of each kStreamed route.
  std::unique_ptr<RouteMetrics> unmatched_metrics_;  // Metrics of requests that match no route.
  // Runs the tasks that parse large requests and encode large responses. Each connection has only
  // one request in flight, so the connection limit bounds the number of queued tasks.
  const std::shared_ptr<FairExecutor> codec_executor_;
};

}  // namespace vectron::api::rest
