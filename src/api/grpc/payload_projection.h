#pragma once

#include <vector>

#include "gateway/gateway.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::api {

// A validated v1::Select message, which lists the parts of each point that the client wants.
// select() tells the shards what to read. Apply() then reduces the payloads that the shards return
// to exactly the requested paths. Copyable.
class PayloadProjection {
 public:
  // Errors: INVALID_ARGUMENT, LIMIT_EXCEEDED.
  static StatusOr<PayloadProjection> Of(const ::vectron::v1::Select& select);

  const Select& select() const { return select_; }

  Status Apply(gateway::SearchResult* result) const;
  Status Apply(gateway::RecordsResult* result) const;

 private:
  Status Apply(Record* record) const;

  Select select_;
  std::vector<PayloadPath> include_;
  std::vector<PayloadPath> exclude_;
};

}  // namespace vectron::api
