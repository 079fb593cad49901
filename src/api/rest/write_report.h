#pragma once

#include "api/rest/call.h"
#include "gateway/gateway.h"
#include "model/payload/json_writer.h"

namespace vectron::api::rest {

// Returns the highest log index among the shards that were written.
uint64_t OperationIdOf(const gateway::WriteReport& report);

// Responds with {"operation_id":N,"status":"completed"}.
void SendCompleted(const CallPtr& call, uint64_t operation_id);

// Appends {"operation_id":N,"status":"completed","changed_count":M}, where N is OperationIdOf.
// Qdrant has no changed_count, and its clients ignore it.
void WriteCompleted(const gateway::WriteReport& report, JsonWriter* json);

// Sends the response to a write. On success, the result is the output of WriteCompleted. On
// failure, the error response lists the ids that were written ("done"), that were not written
// ("not_done"), and whose outcome is unknown ("unknown").
void SendWriteReport(const CallPtr& call, const gateway::WriteReport& report);

// Adds the header Vectron-Session, unless the token is empty.
void AddSessionHeader(const CallPtr& call, const SessionToken& token);

// Appends the JSON member "explanations" (each shard's query plan and timings), unless it is empty.
void WriteExplanations(const std::vector<gateway::SearchReport::Explanation>& explanations,
                       JsonWriter* json);

}  // namespace vectron::api::rest
