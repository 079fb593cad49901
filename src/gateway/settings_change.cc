#include "gateway/settings_change.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

namespace vectron::gateway {
namespace {

constexpr int kAttemptsMax = 64;

struct PendingSettingsChange {
  Gateway& gateway;
  const std::string collection;
  const std::function<Status(cluster::CollectionSettings*)> modify;
  const Deadline deadline;
  Callback<uint64_t> done;
  int attempts = 0;
};

void AttemptSettingsChange(const std::shared_ptr<PendingSettingsChange>& change);

void SubmitSettingsChange(const std::shared_ptr<PendingSettingsChange>& change,
                          const cluster::CollectionSettings& from) {
  cluster::CollectionSettings to = from;
  Status status = change->modify(&to);
  if (!status.ok()) return change->done(std::move(status));
  // This is a compare-and-swap. It fails with STALE_EPOCH if the settings no longer equal `from`.
  change->gateway.ChangeCluster(
      cluster::ChangeSettings{from, std::move(to)}, change->deadline,
      [change](StatusOr<uint64_t> version) {
        if (ReasonOf(version.status()) != Reason::kStaleEpoch) {
          return change->done(std::move(version));
        }
        if (++change->attempts < kAttemptsMax) return AttemptSettingsChange(change);
        change->done(MakeError(Reason::kUnavailable,
                               "too many concurrent changes to the collection's settings"));
      });
}

void AttemptSettingsChange(const std::shared_ptr<PendingSettingsChange>& change) {
  using Infos = std::vector<cluster::CollectionInfo>;
  // ListCollections reads the current settings from the placement driver. The gateway's cached copy
  // could be stale.
  change->gateway.ListCollections(change->deadline, [change](const StatusOr<Infos>& infos) {
    if (!infos.ok()) return change->done(infos.status());
    const auto found = std::find_if(infos->begin(), infos->end(), [&](const auto& info) {
      return info.config.name == change->collection ||
             std::binary_search(info.aliases.begin(), info.aliases.end(), change->collection);
    });
    if (found == infos->end()) return change->done(CollectionNotFound(change->collection));
    SubmitSettingsChange(change, {found->config, found->attributes});
  });
}

}  // namespace

void ChangeSettings(Gateway* gateway, std::string collection,
                    std::function<Status(cluster::CollectionSettings*)> modify, Deadline deadline,
                    Callback<uint64_t> done) {
  AttemptSettingsChange(std::make_shared<PendingSettingsChange>(PendingSettingsChange{
      *gateway, std::move(collection), std::move(modify), deadline, std::move(done)}));
}

}  // namespace vectron::gateway
