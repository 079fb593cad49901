#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "base/task.h"
#include "base/timer_queue.h"
#include "cluster/placement_api.h"
#include "standby/standby_service.h"

namespace vectron::standby {

// The timeout of a call that does a small amount of work, in this cluster or the other.
inline constexpr std::chrono::seconds kCallTimeout{3};

// What the parts of a node's StandbyService share. They all run on `executor`, and so need no
// locks. If that stops, their coroutines are destroyed.
struct Context : StandbyService::Environment {
  std::shared_ptr<TimerQueue> executor;
  uint64_t owner_id = 0;  // See Standby.owner.

  TimePoint Now() const { return runtime->Now(); }

  // Like AwaitCall, but the coroutine continues on the executor.
  template <typename T, typename Call>
  Task<T> Await(Call call) const {
    co_return co_await AwaitCall<T>(
        [&](auto done) { call(PostingTo<T>(executor, std::move(done))); });
  }
  Task<> Sleep(Duration duration) const {
    co_return co_await AwaitCall([&](auto done) {
      executor->RunAfter(duration, [done = std::move(done)]() mutable { done(OkStatus()); });
    });
  }

  // Linearizable.
  Task<cluster::ClusterMapPtr> ReadMap() const {
    co_return co_await Await<cluster::ClusterMapPtr>(
        [&](auto done) { placement->GetMap(Now() + kCallTimeout, std::move(done)); });
  }
  // Commits `change`, which was planned for `map`. Fails with CONDITION_FAILED if another change
  // of the standby has come first.
  Task<uint64_t> Commit(cluster::ClusterMapPtr map, cluster::ChangeStandby change) const {
    change.standby.message.set_revision(map->standby.message.revision() + 1);
    co_return co_await Await<uint64_t>([&](auto done) {
      placement->ChangeCluster(std::move(change), Now() + kCallTimeout, std::move(done));
    });
  }
};

}  // namespace vectron::standby
