#pragma once

#include "rpc/peer/attached.h"
#include "rpc/peer/hello.h"
#include "rpc/peer/value_call.h"
#include "rpc/placement_api.h"

namespace vectron::rpc {

// Serves this process's member of placement to other processes, whose stubs are in
// placement_stub.h. Thread-safe.
class PlacementService final : public ValueService {
 public:
  // `hello` says which cluster's calls are served, and outlives this.
  explicit PlacementService(const HelloService* hello);

  // From now on calls are `placement`'s; without one they are answered with UNAVAILABLE. Null: when
  // this returns, it gets no more calls. It still answers those that it has.
  void Attach(PlacementApi* placement) { placement_.Set(placement); }

 private:
  // `ask`: asks the placement, given a request, its deadline and the callback.
  template <typename Request, typename Response, typename Ask>
  void Add(std::string_view name, Ask ask);

  const HelloService& hello_;
  Attached<PlacementApi> placement_;
};

}  // namespace vectron::rpc
