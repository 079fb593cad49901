#pragma once

#include <absl/functional/any_invocable.h>

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "gateway/data_gateway.h"

namespace vectron::gateway {

// Returns a placeholder for `target` if that tenant exists, and for `fallback` otherwise, as in
// Qdrant's tiered multitenancy. Both must be valid names, which the placeholder is not.
Tenants TenantWithFallback(std::string_view target, std::string_view fallback);

// Replaces those placeholders in the calls of one client request. It decides each of them once, so
// that a request with several steps stays in one tenant even if it deletes the target's last point.
//
// Thread-safe.
class FallbackResolver {
 public:
  struct Choice {
    std::string placeholder;
    std::string collection;  // Empty for the request's own.

    auto operator<=>(const Choice&) const = default;
  };

  // Replaces the decided placeholders in a call's arguments. Returns another, if there is one.
  template <typename... Args>
  std::optional<Choice> Substitute(Args*... args) const {
    std::optional<Choice> open;
    (Visit(args, &open), ...);
    return open;
  }

  // Asks the target's shards whether it exists, with the call's `options` and thus its permissions.
  // This object and `gateway` must live until `done` is called.
  void Decide(DataGateway* gateway, std::string collection, const Choice& choice,
              RequestOptions options, absl::AnyInvocable<void(const Status&)> done);

 private:
  using Open = std::optional<Choice>;

  void Replace(std::string_view collection, Tenants* tenants, Open* open) const;
  void Visit(RequestOptions* options, Open* open) const { Replace({}, &options->tenants, open); }
  void Visit(WriteOp* op, Open* open) const;
  void Visit(QueryTree* tree, Open* open) const;
  void Visit(std::vector<QueryTree>* trees, Open* open) const;
  void Visit(GroupQuery* query, Open* open) const { Visit(&query->query, open); }
  void Visit(const void* /*argument_without_tenants*/, Open* /*open*/) const {}

  mutable Mutex mutex_;
  std::map<Choice, std::string> decided_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::gateway
