#pragma once

#include <vector>

#include "gateway/gateway.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::gateway {

// Leaves of the payloads in a report what a Select asks for. A value.
class PayloadCut {
 public:
  // INVALID_ARGUMENT, LIMIT_EXCEEDED.
  static StatusOr<PayloadCut> Of(const ::vectron::v1::Select& select);

  Status Apply(SearchReport* report) const;
  Status Apply(GroupsReport* report) const;
  Status Apply(RecordsReport* report) const;

 private:
  Status Apply(Record* record) const;

  std::vector<PayloadPath> include_;
  std::vector<PayloadPath> exclude_;
};

}  // namespace vectron::gateway
