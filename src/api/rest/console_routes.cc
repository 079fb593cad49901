#include <fmt/format.h>

#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "api/rest/console_files.h"
#include "api/rest/rest_api.h"

// Routes for the files of the web console (docs/adr/0063-web-console.md). They need no
// authentication: the files hold no user data, and a browser must load them before it can prompt
// for an API key.

namespace vectron::api::rest {
namespace {

constexpr std::string_view kConsoleIndex = "index.html";

// Inline styles are allowed because the console's UI component library and its code editor create
// <style> elements.
constexpr char kConsoleSecurityPolicy[] =
    "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self'; "
    "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const char* ConsoleMediaType(std::string_view name) {
  if (name.ends_with(".html")) return "text/html; charset=utf-8";
  if (name.ends_with(".js")) return "text/javascript; charset=utf-8";
  if (name.ends_with(".css")) return "text/css; charset=utf-8";
  if (name.ends_with(".svg")) return "image/svg+xml";
  return "application/octet-stream";
}

// `name` is only compared with the names of `files`. It never reaches the file system.
void SendConsoleFile(std::span<const ConsoleFile> files, std::string_view name, Call* call) {
  for (const ConsoleFile& file : files) {
    if (file.name != name) continue;
    // Non-HTML files can be cached indefinitely, because their names contain a content hash.
    const char* cache_control =
        name.ends_with(".html") ? "no-cache" : "max-age=31536000, immutable";
    return call->Send({.content_type = ConsoleMediaType(name),
                       .body = std::string(file.content),
                       .headers = {{"Cache-Control", cache_control},
                                   {"Content-Security-Policy", kConsoleSecurityPolicy},
                                   {"Referrer-Policy", "no-referrer"},
                                   {"X-Content-Type-Options", "nosniff"}}});
  }
  call->SendError(MakeError(Reason::kUnknownRoute,
                            files.empty() ? "this binary was built without the web console"
                                          : fmt::format("the console has no file '{}'", name)));
}

}  // namespace

void AddConsoleRoutes(std::span<const ConsoleFile> files, Router* router) {
  router->AddGet("/dashboard", RouteNeeds::kNothing, [files](const CallPtr& call) {
    SendConsoleFile(files, kConsoleIndex, call.get());
  });
  router->AddGet("/dashboard/{file}", RouteNeeds::kNothing, [files](const CallPtr& call) {
    SendConsoleFile(files, call->param(0), call.get());
  });
}

}  // namespace vectron::api::rest
