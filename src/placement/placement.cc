#include "placement/placement.h"

#include <fmt/format.h>

#include <filesystem>
#include <system_error>

#include "base/check.h"
#include "placement/driver.h"

namespace vectron::placement {

StatusOr<std::unique_ptr<Placement>> Placement::Start(const PlacementOptions& options,
                                                      const PlacementEnvironment& environment) {
  VECTRON_CHECK(environment.runtime != nullptr && environment.host != nullptr &&
                environment.metrics != nullptr);
  auto driver = std::make_unique<Driver>(options, environment);
  VECTRON_RETURN_IF_ERROR(Annotate(driver->Start(), "placement"));
  return driver;
}

Status Placement::Destroy(const std::string& dir, consensus::Host* host) {
  const Status status = host->DestroyGroup(kPlacementGroup);
  // The host returns kShardNotFound for any unknown Raft group. Here it means that an earlier call
  // already destroyed the placement driver's group.
  if (!status.ok() && ReasonOf(status) != Reason::kShardNotFound) return status;
  std::error_code error;
  std::filesystem::remove_all(dir, error);
  if (error) return Internal(fmt::format("cannot delete {}: {}", dir, error.message()));
  return OkStatus();
}

}  // namespace vectron::placement
