#include "index/postings/sparse_vector.h"

#include <fmt/format.h>

#include <cmath>

namespace vectron::index {

Status ValidateSparse(std::span<const uint32_t> terms, std::span<const float> weights,
                      const char* what) {
  if (terms.size() != weights.size()) {
    return InvalidArgument(fmt::format("the sparse {} has {} indices and {} values", what,
                                       terms.size(), weights.size()));
  }
  for (size_t i = 0; i < terms.size(); ++i) {
    if (!std::isfinite(weights[i])) {
      return InvalidArgument(
          fmt::format("the sparse {} has a weight that is not finite for term {}", what, terms[i]));
    }
    if (i > 0 && terms[i - 1] >= terms[i]) {
      return InvalidArgument(
          fmt::format("the sparse {} has a duplicate or out-of-order term {}", what, terms[i]));
    }
  }
  return OkStatus();
}

}  // namespace vectron::index
