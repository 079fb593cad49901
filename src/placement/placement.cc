#include "placement/placement.h"

#include <fmt/format.h>

#include <filesystem>
#include <system_error>
#include <utility>

#include "base/check.h"
#include "placement/driver.h"

namespace vectron::placement {
namespace {

// Implements the public interface of the placement driver by forwarding to a Driver, which it owns
// and stops on destruction.
class PlacementImpl final : public Placement {
 public:
  explicit PlacementImpl(std::shared_ptr<Driver> driver) : driver_(std::move(driver)) {}
  ~PlacementImpl() override { driver_->Stop(/*with_checkpoint=*/false); }

  void Stop() override { driver_->Stop(/*with_checkpoint=*/true); }

  void CreateCollection(cluster::CollectionSettings settings, Deadline deadline,
                        Callback<cluster::CollectionInfo> done) override {
    driver_->CreateCollection(std::move(settings), deadline, std::move(done));
  }
  void DropCollection(std::string name, Deadline deadline, Callback<bool> done) override {
    driver_->DropCollection(std::move(name), deadline, std::move(done));
  }
  void GetMap(Deadline deadline, Callback<cluster::ClusterMapPtr> done) override {
    driver_->GetMap(deadline, std::move(done));
  }
  void WatchMap(uint64_t known_version, Deadline deadline,
                Callback<cluster::ClusterMapPtr> done) override {
    driver_->WatchMap(known_version, deadline, std::move(done));
  }
  void ChangeCluster(cluster::ClusterChange change, Deadline deadline,
                     Callback<uint64_t> done) override {
    driver_->ChangeCluster(std::move(change), deadline, std::move(done));
  }
  void Register(cluster::RegisterRequest request, Deadline deadline,
                Callback<cluster::RegisterResponse> done) override {
    driver_->Register(std::move(request), deadline, std::move(done));
  }
  void Heartbeat(cluster::HeartbeatRequest request,
                 Callback<cluster::HeartbeatResponse> done) override {
    driver_->Heartbeat(request, std::move(done));
  }
  void GetStatus(Deadline deadline, Callback<cluster::ClusterStatus> done) override {
    driver_->GetStatus(deadline, std::move(done));
  }

 private:
  const std::shared_ptr<Driver> driver_;
};

}  // namespace

StatusOr<std::unique_ptr<Placement>> Placement::Start(const PlacementOptions& options,
                                                      const PlacementEnvironment& environment) {
  VECTRON_CHECK(environment.clock != nullptr && environment.host != nullptr &&
                environment.metrics != nullptr);
  auto driver = std::make_shared<Driver>(options, environment);
  auto placement = std::make_unique<PlacementImpl>(driver);
  VECTRON_RETURN_IF_ERROR(Annotate(driver->Start(), "placement"));
  return placement;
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
