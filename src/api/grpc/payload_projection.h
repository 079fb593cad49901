#pragma once

#include <vector>

#include "gateway/gateway.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::api {

// Reduces the payloads in a report to the paths that a Select requests. A value type.
class PayloadProjection {
 public:
  // Errors: INVALID_ARGUMENT, LIMIT_EXCEEDED.
  static StatusOr<PayloadProjection> Of(const ::vectron::v1::Select& select);

  Status Apply(gateway::SearchReport* report) const;
  Status Apply(gateway::GroupsReport* report) const;
  Status Apply(gateway::RecordsReport* report) const;

 private:
  Status Apply(Record* record) const;

  std::vector<PayloadPath> include_;
  std::vector<PayloadPath> exclude_;
};

}  // namespace vectron::api
