#pragma once

#include "api/rest/call.h"
#include "gateway/gateway.h"
#include "model/payload/json_writer.h"

namespace vectron::api::rest {

// Returns the highest log index among the shards that were written.
uint64_t OperationIdOf(const gateway::WriteReport& report);

// Responds with {"operation_id":N,"status":"completed"}.
void SendCompleted(const CallPtr& call, uint64_t operation);

// Appends {"operation_id":N,"status":"completed","changed_count":M}, where N is OperationIdOf.
// Qdrant has no changed_count, and its clients ignore it.
void WriteCompleted(const gateway::WriteReport& report, JsonWriter* json);

// Responds to a write as WriteCompleted does, or with the error and the lists of done, not done and
// unknown ids.
void SendWriteReport(const CallPtr& call, const gateway::WriteReport& report);

// Adds the header Vectron-Session, unless the token is empty.
void AddSessionHeader(const CallPtr& call, const SessionToken& token);

// Appends the member "explanations", unless there are none.
void WriteExplanations(const std::vector<gateway::SearchReport::Explanation>& explanations,
                       JsonWriter* json);

}  // namespace vectron::api::rest
