#include "api/rest/call_options.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <optional>

#include "api/rest/http/response.h"
#include "api/rest/qdrant_json/json_reader.h"

namespace vectron::api::rest {
namespace {

constexpr uint64_t kTimeoutSecondsMax = 24 * 3600;

std::optional<QueryParam> ParamFromName(std::string_view name) {
  if (name == "timeout") return QueryParam::kTimeout;
  if (name == "consistency") return QueryParam::kConsistency;
  if (name == "allow_partial") return QueryParam::kAllowPartial;
  if (name == "wait") return QueryParam::kWait;
  if (name == "force") return QueryParam::kForce;
  if (name == "ordering") return QueryParam::kOrdering;
  if (name == "shard_key") return QueryParam::kShardKey;
  if (name == "offset") return QueryParam::kOffset;
  if (name == "limit") return QueryParam::kLimit;
  return std::nullopt;
}

std::optional<uint64_t> ParseUint(std::string_view text) {
  uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (text.empty() || error != std::errc() || end != text.data() + text.size()) {
    return std::nullopt;
  }
  return value;
}

Status InvalidParamError(std::string_view name, std::string_view value, std::string_view accepted) {
  return InvalidArgument(
      fmt::format("parameter '{}' is '{}', it must be {}", name, value.substr(0, 64), accepted));
}

StatusOr<bool> ParseBool(std::string_view name, std::string_view value) {
  if (value == "true") return true;
  if (value == "false") return false;
  return InvalidParamError(name, value, "true or false");
}

StatusOr<Consistency> ParseConsistency(std::string_view value) {
  // Qdrant's consistency levels are "majority", "quorum", "all" and a number of replicas. A
  // linearizable read is stronger than each of them, so they all map to it.
  for (std::string_view level : {"", "linearizable", "majority", "quorum", "all"}) {
    if (value == level) return Consistency::kLinearizable;
  }
  if (const auto count = ParseUint(value); count.has_value() && *count >= 1) {
    return Consistency::kLinearizable;
  }
  if (value == "session") return Consistency::kSession;
  if (value == "eventual") return Consistency::kEventual;
  return InvalidParamError("consistency", value,
                           "linearizable, session, eventual, majority, quorum, all or a number");
}

Status ApplyQueryParam(QueryParam param, const std::string& name, const std::string& value,
                       TimePoint received_at, gateway::RequestOptions* options) {
  switch (param) {
    case QueryParam::kTimeout: {
      const auto seconds = ParseUint(value);
      if (seconds == 0u) {
        return MakeError(Reason::kInvalidArgument,
                         "Validation error in parameters: [timeout: value 0 invalid, must be 1 or "
                         "larger]",
                         {{std::string(kInvalidFieldDetail), name}});
      }
      if (!seconds.has_value()) {
        return InvalidParamError(name, value, "a number of seconds, at least 1");
      }
      SetTimeout(*seconds, received_at, options);
      return OkStatus();
    }
    case QueryParam::kConsistency: {
      VECTRON_ASSIGN_OR_RETURN(options->consistency, ParseConsistency(value));
      return OkStatus();
    }
    case QueryParam::kAllowPartial: {
      VECTRON_ASSIGN_OR_RETURN(options->allow_partial, ParseBool(name, value));
      return OkStatus();
    }
    case QueryParam::kForce:
    case QueryParam::kWait:
      // Only validated here. Routes that use these flags read them with IsQueryParamTrue. A write
      // is always committed by a majority and applied before the response, regardless of `wait`.
      return ParseBool(name, value).status();
    case QueryParam::kShardKey:
      options->tenants = {value};
      return ValidateTenant(value);
    case QueryParam::kOffset:
    case QueryParam::kLimit:
      return OkStatus();
    case QueryParam::kOrdering:
      // Ignored: writes to a point are always totally ordered.
      if (value == "weak" || value == "medium" || value == "strong") return OkStatus();
      return InvalidParamError(name, value, "weak, medium or strong");
  }
  return OkStatus();
}

}  // namespace

StatusOr<gateway::RequestOptions> ParseCallOptions(const Call& call,
                                                   std::initializer_list<QueryParam> allowed,
                                                   Duration default_timeout) {
  gateway::RequestOptions options;
  options.deadline = call.request().received_at + default_timeout;
  options.cancelled = call.exchange().client_disconnected();
  options.normalize_cosine = true;
  options.is_thread_busy = call.request().is_thread_busy;
  std::vector<QueryParam> seen;
  for (const auto& [name, value] : call.query()) {
    const auto param = ParamFromName(name);
    if (!param.has_value() || !std::ranges::contains(allowed, *param)) {
      if (IsHarmlessOption(name)) continue;
      return InvalidArgument(fmt::format("unknown parameter '{}'", name.substr(0, 64)));
    }
    if (std::ranges::contains(seen, *param)) {
      return InvalidArgument(fmt::format("parameter '{}' appears twice", name));
    }
    seen.push_back(*param);
    VECTRON_RETURN_IF_ERROR(
        ApplyQueryParam(*param, name, value, call.request().received_at, &options));
  }
  const auto waits = [](const auto& param) {
    return param.first != "wait" || param.second != "false";
  };
  SetStepTimeout(std::all_of(call.query().begin(), call.query().end(), waits), default_timeout,
                 &options);
  if (options.consistency == Consistency::kSession) {
    if (call.request().session_token.empty()) {
      return InvalidArgument("consistency 'session' needs the header Vectron-Session");
    }
    VECTRON_ASSIGN_OR_RETURN(options.session, ParseSessionToken(call.request().session_token));
  }
  return options;
}

void SetTimeout(uint64_t seconds, TimePoint received_at, gateway::RequestOptions* options) {
  options->timeout_s = seconds;
  options->deadline = received_at + std::chrono::seconds(std::min(seconds, kTimeoutSecondsMax));
}

void SetStepTimeout(bool waits, Duration default_timeout, gateway::RequestOptions* options) {
  if (waits && options->timeout_s.has_value()) return;
  const std::chrono::seconds timeout(std::min(options->timeout_s.value_or(0), kTimeoutSecondsMax));
  options->step_timeout = std::max<Duration>(default_timeout, timeout);
}

Deadline DeadlineOf(const Call& call, Duration default_timeout) {
  gateway::RequestOptions options;
  options.deadline = call.request().received_at + default_timeout;
  for (const auto& [name, value] : call.query()) {
    if (ParamFromName(name) != QueryParam::kTimeout) continue;
    ApplyQueryParam(QueryParam::kTimeout, name, value, call.request().received_at, &options)
        .IgnoreError();
  }
  return options.deadline;
}

StatusOr<TenantAggregation> ParseTenantPage(const Call& call) {
  constexpr uint32_t kLimitMax = 10'000;
  TenantAggregation page;
  for (const auto& [name, value] : call.query()) {
    if (name == "offset") page.from = value;
    if (name != "limit") continue;
    const uint64_t limit = ParseUint(value).value_or(0);
    if (limit == 0 || limit > kLimitMax)
      return InvalidParamError(name, value, fmt::format("from 1 to {}", kLimitMax));
    page.limit = static_cast<uint32_t>(limit);
  }
  return page;
}

bool IsQueryParamTrue(const Call& call, std::string_view name) {
  return std::any_of(call.query().begin(), call.query().end(), [&](const auto& param) {
    return param.first == name && param.second == "true";
  });
}

std::string FormatSessionToken(const SessionToken& token) {
  std::string text;
  for (const auto& [shard, index] : token.seen) {
    if (!text.empty()) text.push_back(',');
    text += fmt::format("{}:{}", shard.value(), index.value());
  }
  return text;
}

StatusOr<SessionToken> ParseSessionToken(std::string_view text) {
  SessionToken token;
  while (!text.empty()) {
    const size_t comma = text.find(',');
    const std::string_view pair = text.substr(0, comma);
    const size_t colon = pair.find(':');
    const auto shard = ParseUint(pair.substr(0, colon));
    const auto index =
        colon == std::string_view::npos ? std::nullopt : ParseUint(pair.substr(colon + 1));
    if (!shard.has_value() || !index.has_value()) {
      return InvalidArgument("the header Vectron-Session is malformed");
    }
    token.seen.emplace_back(ShardId(*shard), LogIndex(*index));
    text = comma == std::string_view::npos ? std::string_view() : text.substr(comma + 1);
  }
  return token;
}

}  // namespace vectron::api::rest
