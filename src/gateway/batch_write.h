#pragma once

#include <functional>
#include <string>
#include <vector>

#include "gateway/data_gateway.h"

// Entry points for client writes, shared by the gRPC and REST front ends. `gateway` must outlive
// each write. They embed all texts before they write anything.

namespace vectron::gateway {

// A write by filter outside a batch is not atomic (see WriteByFilter). If the request has tenants,
// they replace RequestOptions::tenants.
using WriteRequest = WriteStep;

void RunWrite(DataGateway* gateway, std::string collection, WriteRequest request,
              RequestOptions options, Callback<MergedWriteResult> done);

struct BatchRequest {
  std::vector<WriteRequest> writes;
  bool must_be_atomic = false;
  bool aborts_on_failed_condition = false;  // See AtomicBatch. Implies `must_be_atomic`.
};

struct BatchResult {
  std::vector<MergedWriteResult> done;  // The results of the operations that succeeded, in order.
  Status status;                        // The error of the first operation that failed, or OK.
  // The read-your-writes token for all committed changes, including any that the failed operation
  // committed before it failed.
  SessionToken token;
  bool is_atomic = false;  // Whether the operations succeeded or failed as one.
};
using CallbackWrapper = std::function<Callback<MergedWriteResult>(Callback<MergedWriteResult>)>;
// Runs the writes as one AtomicBatch if they fall on one shard. Otherwise it fails with NOT_ATOMIC
// if the batch must be atomic, or else runs them one by one and stops at the first failure.
//
// `options.write_session`, which deduplicates a client's retries, is ignored. If `wrap_callback` is
// not null, it wraps the callback of each write, for example to start the next write on another
// thread.
void RunWrites(DataGateway* gateway, std::string collection, BatchRequest request,
               RequestOptions options, Callback<BatchResult> done,
               CallbackWrapper wrap_callback = nullptr);

}  // namespace vectron::gateway
