#pragma once

#include "api/rest/call.h"
#include "gateway/gateway.h"
#include "model/payload/json_writer.h"

namespace vectron::api::rest {

// Returns the "operation_id" for a write's response: the highest Raft log index among the shards
// that were written.
uint64_t OperationIdOf(const gateway::MergedWriteResult& result);

// Responds with {"operation_id":N,"status":"completed"}.
void SendCompletedResponse(const CallPtr& call, uint64_t operation_id);

// Appends {"operation_id":N,"status":"completed","changed_count":M}, where N is OperationIdOf.
// changed_count is an extension to Qdrant's API; Qdrant clients ignore it.
void AppendCompletedWriteResult(const gateway::MergedWriteResult& result, JsonWriter* json);

// Sends the response to a write. On success, the result is the output of
// AppendCompletedWriteResult. On failure, the error response lists the ids that were written
// ("done"), that were not written ("not_done"), and whose outcome is unknown ("unknown").
void SendWriteResult(const CallPtr& call, const gateway::MergedWriteResult& result);

// Returns `token` to the client in the Vectron-Session header, for read-your-writes consistency.
// Does nothing if the token is empty.
void AddSessionHeader(const CallPtr& call, const SessionToken& token);

// Appends the JSON member "explanations" (each shard's query plan and timings), if there are any.
void WriteExplanations(const Call& call,
                       const std::vector<gateway::SearchResult::Explanation>& explanations,
                       JsonWriter* json);

}  // namespace vectron::api::rest
