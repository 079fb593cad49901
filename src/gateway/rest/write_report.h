#pragma once

#include "common/payload/json_writer.h"
#include "gateway/gateway.h"
#include "gateway/rest/call.h"

namespace vectron::gateway::rest {

// Answers with {"operation_id":N,"status":"completed"}.
void SendCompleted(const CallPtr& call, uint64_t operation);

// Appends {"operation_id":N,"status":"completed"}: N is the highest log index of the shards that
// took part.
void WriteCompleted(const WriteReport& report, JsonWriter* json);

// Answers a write: {"operation_id":N,"status":"completed"}, or the error with the ids that
// are done, not done and unknown.
void SendWriteReport(const CallPtr& call, const WriteReport& report);

// Adds the header Vectron-Session, unless the token is empty.
void AddSessionHeader(const CallPtr& call, const SessionToken& token);

// Appends the member "explanations", unless there are none.
void WriteExplanations(const std::vector<SearchReport::Explanation>& explanations,
                       JsonWriter* json);

}  // namespace vectron::gateway::rest
