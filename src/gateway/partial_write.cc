#include "gateway/partial_write.h"

#include <string>

namespace vectron::gateway {

Status PartialWriteError(const Status& cause, std::string_view progress, uint64_t changed_count) {
  ErrorDetails details = DetailsOf(cause);
  details.emplace_back("applied", "partial");
  details.emplace_back("changed_count", std::to_string(changed_count));
  // The details are serialized only if the error has a Reason. A transport error has no Reason, so
  // use INTERNAL for it.
  const Reason reason = ReasonOf(cause) == Reason::kNone ? Reason::kInternal : ReasonOf(cause);
  return Annotate(MakeError(reason, std::string(cause.message()), details), progress);
}

}  // namespace vectron::gateway
