#pragma once

#include <vector>

#include "api/qdrant_grpc/fields.h"
#include "gateway/batch_write.h"
#include "model/limits.h"

// Converts Qdrant's gRPC write requests to gateway::WriteRequest. Validation that depends on the
// collection's settings is left to the gateway.

namespace vectron::api::qdrant_grpc {

StatusOr<gateway::WriteRequest> ToWrite(const pb::UpsertPoints& request);
StatusOr<gateway::WriteRequest> ToWrite(const pb::DeletePoints& request);
StatusOr<gateway::WriteRequest> ToWrite(const pb::UpdatePointVectors& request);
StatusOr<gateway::WriteRequest> ToWrite(const pb::DeletePointVectors& request);
StatusOr<gateway::WriteRequest> ToWrite(const pb::SetPayloadPoints& request);
StatusOr<gateway::WriteRequest> ToWrite(const pb::DeletePayloadPoints& request);
StatusOr<gateway::WriteRequest> ToWrite(const pb::ClearPayloadPoints& request);
// Not a ToWrite overload, because OverwritePayload has the same request message as SetPayload.
StatusOr<gateway::WriteRequest> ToOverwritePayloadWrite(const pb::SetPayloadPoints& request);

StatusOr<std::vector<gateway::WriteRequest>> ToWrites(const pb::UpdateBatchPoints& request,
                                                      const Limits& limits);

}  // namespace vectron::api::qdrant_grpc
