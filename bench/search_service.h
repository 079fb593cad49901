#pragma once

#include "index/vector_index.h"
#include "net/grpc/service.h"

namespace vectron::bench {

// Implements vectron.v1's Search directly on one index, without collections, shards, consistency,
// limits or metrics. Its cost is a lower bound for any server built on net::GrpcServer.
class SearchService final : public net::Service {
 public:
  // `index` must outlive this object.
  explicit SearchService(const index::VectorIndex& index);
};

}  // namespace vectron::bench
