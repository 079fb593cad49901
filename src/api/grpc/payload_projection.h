#pragma once

#include <vector>

#include "gateway/gateway.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::api {

// A validated Select message. select() specifies what the shards read, and Apply reduces the
// returned payloads to exactly the requested paths. A value type.
class PayloadProjection {
 public:
  // Errors: INVALID_ARGUMENT, LIMIT_EXCEEDED.
  static StatusOr<PayloadProjection> Of(const ::vectron::v1::Select& select);

  const Select& select() const { return select_; }

  Status Apply(gateway::SearchReport* report) const;
  Status Apply(gateway::GroupsReport* report) const;
  Status Apply(gateway::RecordsReport* report) const;

 private:
  Status Apply(Record* record) const;

  Select select_;
  std::vector<PayloadPath> include_;
  std::vector<PayloadPath> exclude_;
};

}  // namespace vectron::api
