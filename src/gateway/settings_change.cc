#include "gateway/settings_change.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/task.h"
#include "gateway/embedding/model_change.h"

namespace vectron::gateway {
namespace {

constexpr int kAttemptsMax = 64;

Task<cluster::CollectionSettings> ReadSettings(Gateway* gateway, std::string collection,
                                               Deadline deadline) {
  // ListCollections reads the current settings from the placement driver. The gateway's cached copy
  // could be stale.
  const auto infos = co_await AwaitCall<std::vector<cluster::CollectionInfo>>(
      [&](auto done) { gateway->ListCollections(deadline, std::move(done)); });
  VECTRON_CO_RETURN_IF_ERROR(infos.status());
  const auto found = std::find_if(infos->begin(), infos->end(), [&](const auto& info) {
    return info.config.name == collection ||
           std::binary_search(info.aliases.begin(), info.aliases.end(), collection);
  });
  if (found == infos->end()) co_return CollectionNotFound(collection);
  co_return cluster::CollectionSettings{found->config, found->attributes};
}

Task<uint64_t> SwapSettings(Gateway* gateway, std::string collection,
                            std::function<Status(cluster::CollectionSettings*)> modify,
                            Deadline deadline, bool is_forced) {
  for (int attempt = 0; attempt < kAttemptsMax; ++attempt) {
    VECTRON_CO_ASSIGN_OR_RETURN(const cluster::CollectionSettings from,
                                co_await ReadSettings(gateway, collection, deadline));
    cluster::CollectionSettings to = from;
    VECTRON_CO_RETURN_IF_ERROR(modify(&to));
    CopyChangesToAlternates(from, &to);
    // This is a compare-and-swap. It fails with STALE_EPOCH if the settings no longer equal `from`.
    const StatusOr<uint64_t> version = co_await AwaitCall<uint64_t>([&](auto done) {
      gateway->ChangeCluster(cluster::ChangeSettings{from, std::move(to), is_forced}, deadline,
                             std::move(done));
    });
    if (ReasonOf(version.status()) != Reason::kStaleEpoch) co_return version;
  }
  co_return MakeError(Reason::kUnavailable,
                      "too many concurrent changes to the collection's settings");
}

}  // namespace

void ChangeSettings(Gateway* gateway, std::string collection,
                    std::function<Status(cluster::CollectionSettings*)> modify, Deadline deadline,
                    Callback<uint64_t> done, bool is_forced) {
  SwapSettings(gateway, std::move(collection), std::move(modify), deadline, is_forced)
      .Start(std::move(done));
}

}  // namespace vectron::gateway
