#pragma once

#include <vector>

#include "gateway/batch_write.h"
#include "gateway/grpc/grpc_convert.h"

// Converts the write messages of vectron.v1 to the gateway's types. Errors are as in
// grpc_convert.h.

namespace vectron::gateway {

StatusOr<WriteRequest> ToWrite(const v1::StoreVectorRequest& request);
StatusOr<WriteRequest> ToWrite(const v1::DeleteVectorsRequest& request);
StatusOr<WriteRequest> ToWrite(const v1::UpdatePointVectorsRequest& request);
StatusOr<WriteRequest> ToWrite(const v1::DeletePointVectorsRequest& request);
StatusOr<WriteRequest> ToWrite(const v1::SetPayloadRequest& request);
StatusOr<WriteRequest> ToWrite(const v1::OverwritePayloadRequest& request);
StatusOr<WriteRequest> ToWrite(const v1::DeletePayloadKeysRequest& request);
StatusOr<WriteRequest> ToWrite(const v1::ClearPayloadRequest& request);
StatusOr<WriteRequest> ToWrite(const v1::ChangeIdSetRequest& request);

StatusOr<std::vector<WriteRequest>> ToWrites(const v1::WriteBatchRequest& request,
                                             const Limits& limits);

}  // namespace vectron::gateway
