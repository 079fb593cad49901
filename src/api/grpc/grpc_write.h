#pragma once

#include <vector>

#include "api/grpc/grpc_convert.h"
#include "gateway/batch_write.h"

// Converts the write requests of the vectron.v1 gRPC API to the gateway's types. Malformed messages
// are rejected with INVALID_ARGUMENT.

namespace vectron::api {

StatusOr<gateway::WriteRequest> ToWrite(const v1::StoreVectorRequest& request);
StatusOr<gateway::WriteRequest> ToWrite(const v1::DeleteVectorsRequest& request);
StatusOr<gateway::WriteRequest> ToWrite(const v1::UpdatePointVectorsRequest& request);
StatusOr<gateway::WriteRequest> ToWrite(const v1::DeletePointVectorsRequest& request);
StatusOr<gateway::WriteRequest> ToWrite(const v1::SetPayloadRequest& request);
StatusOr<gateway::WriteRequest> ToWrite(const v1::OverwritePayloadRequest& request);
StatusOr<gateway::WriteRequest> ToWrite(const v1::DeletePayloadKeysRequest& request);
StatusOr<gateway::WriteRequest> ToWrite(const v1::ClearPayloadRequest& request);
StatusOr<gateway::WriteRequest> ToWrite(const v1::ChangeIdSetRequest& request);

StatusOr<gateway::BatchRequest> ToWrites(const v1::WriteBatchRequest& request,
                                         const Limits& limits);

}  // namespace vectron::api
