#pragma once

#include <initializer_list>
#include <string>
#include <string_view>

#include "api/rest/call.h"
#include "base/clock.h"
#include "base/error.h"
#include "gateway/gateway.h"
#include "model/data_ops.h"

namespace vectron::api::rest {

enum class QueryParam {
  kTimeout,
  kConsistency,
  kAllowPartial,
  kWait,
  kOrdering,
  kForce,
  kShardKey,
  kOffset,
  kLimit
};

inline constexpr std::initializer_list<QueryParam> kReadParams = {QueryParam::kTimeout,
                                                                  QueryParam::kConsistency};
inline constexpr std::initializer_list<QueryParam> kSearchParams = {
    QueryParam::kTimeout, QueryParam::kConsistency, QueryParam::kAllowPartial};
inline constexpr std::initializer_list<QueryParam> kWriteParams = {
    QueryParam::kTimeout, QueryParam::kWait, QueryParam::kOrdering};
// For the routes that take the tenant from the URL.
inline constexpr std::initializer_list<QueryParam> kKeyedReadParams = {
    QueryParam::kTimeout, QueryParam::kConsistency, QueryParam::kShardKey};
inline constexpr std::initializer_list<QueryParam> kKeyedWriteParams = {
    QueryParam::kTimeout, QueryParam::kWait, QueryParam::kOrdering, QueryParam::kShardKey};
inline constexpr std::initializer_list<QueryParam> kTimeoutParam = {QueryParam::kTimeout};

// Parses the URL's query parameters. Returns INVALID_ARGUMENT if a parameter is repeated, has an
// invalid value, or is not in `allowed` and not one for IsHarmlessOption. The error message names
// the parameter.
StatusOr<gateway::RequestOptions> ParseCallOptions(const Call& call,
                                                   std::initializer_list<QueryParam> allowed,
                                                   Duration default_timeout);
// Applies a timeout that the client specified.
void SetTimeout(uint64_t seconds, TimePoint received_at, gateway::RequestOptions* options);
// Lets a write of several steps run to its end, unless its client waits for it and has specified a
// timeout. Call it after SetTimeout.
void SetStepTimeout(bool waits, Duration default_timeout, gateway::RequestOptions* options);
// Returns the call's deadline without parsing the other options. Ignores an invalid timeout
// parameter, which ParseCallOptions reports.
Deadline DeadlineOf(const Call& call, Duration default_timeout);

// Returns the `offset` and the `limit` of a list of tenants, which ParseCallOptions does not read.
StatusOr<TenantAggregation> ParseTenantPage(const Call& call);

// Returns true if the query string contains `name`=true.
bool IsQueryParamTrue(const Call& call, std::string_view name);

// Converts a session token (used for read-your-writes consistency) to and from the format of the
// Vectron-Session header: a list of <shard id>:<Raft log index> pairs such as "17:42,18:3".
std::string FormatSessionToken(const SessionToken& token);
StatusOr<SessionToken> ParseSessionToken(std::string_view text);

}  // namespace vectron::api::rest
