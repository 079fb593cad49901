#pragma once

#include <functional>
#include <string>
#include <vector>

#include "gateway/gateway.h"

// Writes as clients of either interface give them. `gateway` outlives them.

namespace vectron::gateway {

// To the points that `op` names, or, if `filter` is not "", to those that pass it (WriteByFilter).
struct WriteRequest {
  WriteOp op;
  std::string filter = {};
};
void RunWrite(Gateway* gateway, std::string collection, WriteRequest request,
              RequestOptions options, Callback<WriteReport> done);

struct BatchReport {
  std::vector<WriteReport> done;
  Status status;       // of the one behind these, if that failed
  SessionToken token;  // covers everything committed, also by a failed operation
};
using RouteAnswer = std::function<Callback<WriteReport>(Callback<WriteReport>)>;
// One after the other, each seeing those before it. The first that fails ends it. Each is a write
// of its own: the client's write session is not used. `route`, unless null, wraps the callback of
// each: it can have the next one begin on another thread than that which answered.
void RunWrites(Gateway* gateway, std::string collection, std::vector<WriteRequest> requests,
               RequestOptions options, Callback<BatchReport> done, RouteAnswer route = nullptr);

}  // namespace vectron::gateway
