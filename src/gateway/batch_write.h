#pragma once

#include <functional>
#include <string>
#include <vector>

#include "gateway/data_gateway.h"

// Entry points for client writes, shared by the gRPC and REST front ends. `gateway` must outlive
// each write. They embed all texts before they write anything.

namespace vectron::gateway {

// A write to the points listed in `op` or, if `filter` is not empty, to the points that match it
// (see WriteByFilter).
struct WriteRequest {
  WriteOp op;
  FilterRef filter = {};
};
void RunWrite(DataGateway* gateway, std::string collection, WriteRequest request,
              RequestOptions options, Callback<MergedWriteResult> done);

struct BatchResult {
  std::vector<MergedWriteResult> done;  // The results of the operations that succeeded, in order.
  Status status;                        // The error of the first operation that failed, or OK.
  // The read-your-writes token for all committed changes, including any that the failed operation
  // committed before it failed.
  SessionToken token;
};
using CallbackWrapper = std::function<Callback<MergedWriteResult>(Callback<MergedWriteResult>)>;
// Runs `requests` in order and stops at the first failure. Each is a separate write that sees the
// previous ones. `options.write_session`, which deduplicates a client's retries, is ignored. If
// `wrap_callback` is not null, it wraps the callback of each write, for example to start the next
// write on another thread.
void RunWrites(DataGateway* gateway, std::string collection, std::vector<WriteRequest> requests,
               RequestOptions options, Callback<BatchResult> done,
               CallbackWrapper wrap_callback = nullptr);

}  // namespace vectron::gateway
