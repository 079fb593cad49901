#include "cli/exit_codes.h"

#include <fmt/format.h>

#include <cstdio>

#include "server/data_dir.h"

namespace vectron::cli {

Status RejectedByCluster(const Status& cause) {
  return absl::PermissionDeniedError(cause.message());
}

ExitCode ExitCodeOf(const Status& status) {
  if (status.ok()) return kExitOk;
  if (server::IsDataDirInUse(status)) return kExitDataDirInUse;
  // Matches the errors that RejectedByCluster creates.
  if (absl::IsPermissionDenied(status) && ReasonOf(status) == Reason::kNone) return kExitRejected;
  switch (ReasonOf(status)) {
    case Reason::kInvalidArgument:
    case Reason::kUnsupported:
    case Reason::kLimitExceeded:
      return kExitUsage;
    case Reason::kCorruption:
    case Reason::kIncompatibleFormat:
      return kExitBadData;
    default:
      break;
  }
  // A missing input file is a usage error.
  const bool no_file =
      status.code() == absl::StatusCode::kNotFound && ReasonOf(status) == Reason::kNone;
  return no_file ? kExitUsage : kExitFailure;
}

ExitCode ReportError(const Status& status) {
  const std::string_view message(status.message().data(), status.message().size());
  fmt::print(stderr, "vectron: {}\n", message);
  return ExitCodeOf(status);
}

}  // namespace vectron::cli
