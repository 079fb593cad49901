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

enum class QueryParam { kTimeout, kConsistency, kAllowPartial, kWait, kOrdering, kForce };

inline constexpr std::initializer_list<QueryParam> kReadParams = {QueryParam::kTimeout,
                                                                  QueryParam::kConsistency};
inline constexpr std::initializer_list<QueryParam> kSearchParams = {
    QueryParam::kTimeout, QueryParam::kConsistency, QueryParam::kAllowPartial};
inline constexpr std::initializer_list<QueryParam> kWriteParams = {
    QueryParam::kTimeout, QueryParam::kWait, QueryParam::kOrdering};
inline constexpr std::initializer_list<QueryParam> kTimeoutParam = {QueryParam::kTimeout};

// Parses the URL's query parameters. Returns INVALID_ARGUMENT, naming the parameter, if it is not
// in `allowed`, is repeated or has an invalid value.
StatusOr<gateway::RequestOptions> ParseCallOptions(const Call& call,
                                                   std::initializer_list<QueryParam> allowed,
                                                   Duration default_timeout);
// Applies a timeout that the client specified.
void SetTimeout(uint64_t seconds, TimePoint received_at, gateway::RequestOptions* options);
// Returns only the deadline. An invalid timeout is ignored here and reported by ParseCallOptions.
Deadline DeadlineOf(const Call& call, Duration default_timeout);

// Returns true if the query string contains `name`=true.
bool HasFlag(const Call& call, std::string_view name);

// Converts a session token to and from the Vectron-Session header format, a list of
// <shard id>:<Raft log index> pairs such as "17:42,18:3".
std::string FormatSessionToken(const SessionToken& token);
StatusOr<SessionToken> ParseSessionToken(std::string_view text);

}  // namespace vectron::api::rest
