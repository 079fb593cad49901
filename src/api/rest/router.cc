#include "api/rest/router.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "api/rest/call_options.h"
#include "api/rest/http/media_type.h"
#include "api/rest/http/response.h"
#include "api/rest/http/url.h"
#include "base/check.h"
#include "gateway/decode_budget.h"
#include "net/inflate.h"

namespace vectron::api::rest {
namespace {

bool IsParam(std::string_view segment) { return segment.starts_with('{'); }

// A request without a content type is treated as JSON, unless it has an Origin header, which shows
// that a browser sent it. Browsers send requests without a content type from any site and skip the
// CORS preflight for them, so accepting those requests would allow cross-site request forgery.
Status CheckContentType(const HttpRequest& request) {
  if (request.content_type.empty() && request.origin.empty()) return OkStatus();
  if (IsJsonContentType(request.content_type)) return OkStatus();
  return MakeError(Reason::kUnsupportedMediaType,
                   fmt::format("the content type is '{}', it must be application/json in UTF-8",
                               request.content_type));
}

// Decompresses the request body in place, if it is compressed. The HTTP server accounts only for
// the compressed bytes, so the decompressed size is added to `memory`.
Status DecompressBody(HttpExchange* exchange, MemoryCharge* memory) {
  const HttpRequest& request = exchange->request();
  if (request.decompressed_bytes_max == 0) return OkStatus();
  VECTRON_ASSIGN_OR_RETURN(std::string body,
                           net::Inflate(request.body, request.decompressed_bytes_max));
  VECTRON_RETURN_IF_ERROR(memory->Add(body.size()));
  exchange->ReplaceBody(std::move(body));
  return OkStatus();
}

}  // namespace

struct Router::Entry {
  std::string method;
  std::string pattern;
  std::vector<std::string> segments;
  RouteBody body = RouteBody::kNone;
  bool supported = true;
  RouteNeeds needs = RouteNeeds::kGateway;
  RouteHandler handler;
  std::unique_ptr<RouteMetrics> metrics;

  // Returns -1 if `path` does not match the pattern. Otherwise returns the number of pattern
  // segments that are not {parameters}. The matching route with the highest number is chosen.
  int Match(const std::vector<std::string>& path) const {
    if (path.size() != segments.size()) return -1;
    int literals = 0;
    for (size_t i = 0; i < path.size(); ++i) {
      if (IsParam(segments[i])) continue;
      if (segments[i] != path[i]) return -1;
      ++literals;
    }
    return literals;
  }
};

Router::Router(MetricsRegistry* registry, Runtime* runtime, Budget::Options decode_budget,
               Duration default_timeout)
    : registry_(registry),
      clock_(runtime),
      decode_budget_(std::move(decode_budget)),
      default_timeout_(default_timeout),
      unmatched_metrics_(std::make_unique<RouteMetrics>(registry, "other")),
      codec_executor_(std::make_shared<FairExecutor>(
          runtime, FairExecutor::Options{.name = "rest-codec", .concurrency = UsableCores()})) {}

Router::~Router() = default;

void Router::Add(std::string_view method, std::string_view pattern, RouteBody body,
                 RouteHandler handler) {
  auto target = ParseTarget(pattern);
  VECTRON_CHECK(target.ok());
  auto entry = std::make_unique<Entry>();
  entry->method = method;
  entry->pattern = pattern;
  entry->segments = std::move(target->segments);
  entry->body = body;
  if (body == RouteBody::kStreamed) streamed_suffixes_.push_back(entry->segments.back());
  entry->handler = std::move(handler);
  entry->metrics = std::make_unique<RouteMetrics>(registry_, fmt::format("{} {}", method, pattern));
  entries_.push_back(std::move(entry));
}

void Router::AddGet(std::string_view pattern, RouteNeeds needs, RouteHandler handler) {
  Add("GET", pattern, RouteBody::kNone, std::move(handler));
  entries_.back()->needs = needs;
}

RouteNeeds Router::NeedsOf(std::string_view method, std::string_view target) const {
  if (method == "OPTIONS") return RouteNeeds::kNothing;
  if (method != "GET" && method != "HEAD") return RouteNeeds::kGateway;
  const auto parsed = ParseTarget(target);
  std::vector<std::string> allowed_methods;
  const Entry* entry = parsed.ok() ? Find("GET", parsed->segments, &allowed_methods) : nullptr;
  return entry != nullptr ? entry->needs : RouteNeeds::kGateway;
}

bool Router::StreamsBody(std::string_view method, std::string_view target) const {
  // Fast path: `streamed_suffixes_` holds the last path segment of each route that streams its
  // request body. A target that contains none of them cannot match such a route.
  const auto is_in_target = [&](const std::string& text) { return target.contains(text); };
  if (std::none_of(streamed_suffixes_.begin(), streamed_suffixes_.end(), is_in_target))
    return false;
  const auto parsed = ParseTarget(target);
  std::vector<std::string> allowed_methods;
  const Entry* entry = parsed.ok() ? Find(method, parsed->segments, &allowed_methods) : nullptr;
  return entry != nullptr && entry->body == RouteBody::kStreamed;
}

void Router::AddUnsupported(std::string_view method, std::string_view pattern) {
  Add(method, pattern, RouteBody::kNone,
      [name = fmt::format("{} {}", method, pattern)](const CallPtr& call) {
        call->SendError(MakeError(Reason::kUnsupported, fmt::format("{} is not supported", name)));
      });
  entries_.back()->supported = false;
}

const Router::Entry* Router::Find(std::string_view method, const std::vector<std::string>& segments,
                                  std::vector<std::string>* allowed_methods) const {
  const Entry* best = nullptr;
  int best_literals = -1;
  for (const auto& entry : entries_) {
    const int literals = entry->Match(segments);
    if (literals < 0) continue;
    if (std::find(allowed_methods->begin(), allowed_methods->end(), entry->method) ==
        allowed_methods->end()) {
      allowed_methods->push_back(entry->method);
    }
    if (entry->method == method && literals > best_literals) {
      best = entry.get();
      best_literals = literals;
    }
  }
  return best;
}

void Router::Reject(const HttpExchangePtr& exchange, HttpResponse response) {
  CountRejected(response.status);
  exchange->Respond(std::move(response));
}

void Router::Route(const HttpExchangePtr& exchange) {
  const HttpRequest& request = exchange->request();
  auto target = ParseTarget(request.target);
  if (!target.ok()) return Reject(exchange, MakeErrorResponse(target.status(), request.id));

  const std::string method = request.method == "HEAD" ? "GET" : request.method;
  std::vector<std::string> allowed_methods;
  const Entry* entry = Find(method, target->segments, &allowed_methods);
  if (allowed_methods.empty()) {
    const Status status = MakeError(
        Reason::kUnknownRoute, fmt::format("there is no route {} {}", request.method,
                                           request.target.substr(0, request.target.find('?'))));
    return Reject(exchange, MakeErrorResponse(status, request.id));
  }
  if (entry == nullptr) {
    if (std::count(allowed_methods.begin(), allowed_methods.end(), "GET") > 0)
      allowed_methods.push_back("HEAD");
    allowed_methods.push_back("OPTIONS");
    const std::string list = fmt::format("{}", fmt::join(allowed_methods, ", "));
    HttpResponse response;
    if (method == "OPTIONS") {
      response.status = 204;
    } else {
      response = MakeErrorResponse(
          MakeError(Reason::kMethodNotAllowed,
                    fmt::format("this path supports {}, not {}", list, request.method)),
          request.id);
    }
    response.headers.emplace_back("Allow", list);
    return Reject(exchange, std::move(response));
  }

  std::vector<std::string> params;
  for (size_t i = 0; i < entry->segments.size(); ++i) {
    if (IsParam(entry->segments[i])) params.push_back(std::move(target->segments[i]));
  }
  const auto call = std::make_shared<Call>(exchange, std::move(params), std::move(target->query),
                                           entry->metrics.get(), clock_, codec_executor_);
  const Status content_type_status =
      entry->body == RouteBody::kJson ? CheckContentType(request) : OkStatus();
  if (!content_type_status.ok()) return call->SendError(content_type_status);
  if (entry->needs == RouteNeeds::kNothing || call->session()->is_authenticated())
    return Dispatch(entry, call);
  call->session()->FinishAuthentication(DeadlineOf(*call, default_timeout_),
                                        [this, call, entry](const Status& status) {
                                          if (!status.ok()) return call->SendError(status);
                                          Dispatch(entry, call);
                                        });
}

void Router::Dispatch(const Entry* entry, const CallPtr& call) {
  call->Run(nullptr, [this, call, entry] {
    const ClientId client =
        entry->needs == RouteNeeds::kNothing ? ClientId() : call->session()->client();
    const std::shared_ptr<MemoryCharge> memory =
        gateway::MakeDecodeCharge(decode_budget_, client, DeadlineOf(*call, default_timeout_),
                                  call->exchange().client_disconnected());
    call->HoldMemoryCharge(memory);
    const gateway::DecodeScope scope(memory.get());
    RunCatchingExceptions(call, [&] {
      const Status decompressed = DecompressBody(&call->exchange(), memory.get());
      decompressed.ok() ? entry->handler(call) : call->SendError(decompressed);
    });
  });
}

std::vector<std::string> Router::SupportedRoutes() const {
  std::vector<std::string> routes;
  for (const auto& entry : entries_) {
    if (entry->supported) routes.push_back(fmt::format("{} {}", entry->method, entry->pattern));
  }
  return routes;
}

}  // namespace vectron::api::rest
