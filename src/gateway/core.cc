#include "gateway/core.h"

#include <algorithm>
#include <utility>

#include "base/runtime.h"

namespace vectron::gateway {

Core::Core(GatewayOptions options)
    : options_(std::move(options)),
      metrics_(options_.metrics),
      sessions_(options_.runtime->NewSeed()),
      replica_selector_(
          std::make_shared<ReplicaSelector>(options_.node, options_.runtime->NewSeed())),
      random_(options_.runtime->NewSeed()),
      timers_(options_.runtime, "gateway-timer"),
      routing_(std::make_shared<RoutingTable>(
          RoutingTable::Options{.placement = options_.placement,
                                .clock = options_.runtime,
                                .timers = &timers_,
                                .poll_peers_for_map = options_.poll_peers_for_map,
                                .key_staleness_max = options_.key_staleness_max})) {
  routing_->Start();
}

Core::~Core() {
  compute_.Stop();
  routing_->Stop();
  timers_.Stop();
}

const std::shared_ptr<Budget>& Core::BudgetOf(RequestOptions* request) const {
  if (request->budget == nullptr) {
    request->budget = std::make_shared<Budget>(
        Budget::Options{.work_max = limits().read_work_max,
                        .memory_bytes_max = limits().request_memory_bytes_max,
                        .pool = options_.request_memory,
                        .clock = options_.runtime,
                        .deadline = request->deadline,
                        .cancelled = request->cancelled,
                        .client = request->client});
  }
  return request->budget;
}

void Core::RunOnComputePool(SchedulingKey scheduling_key, std::shared_ptr<Budget> budget,
                            FairExecutor::Task stage) {
  auto is_abandoned = [budget = std::move(budget)] { return !budget->Check().ok(); };
  if (compute_.TrySubmit(scheduling_key, std::move(stage), std::move(is_abandoned))) return;
  stage();  // NOLINT(bugprone-use-after-move): not moved if TrySubmit fails
}

Duration Core::Backoff(uint32_t attempt) {
  constexpr Duration kMin = std::chrono::milliseconds(5);
  constexpr Duration kMax = std::chrono::milliseconds(500);
  // The delay doubles only every second attempt, so that a request that is waiting for a leader
  // election retries soon after the election ends.
  const Duration delay = std::min<Duration>(kMin * (1u << std::min(attempt / 2, 10u)), kMax);
  MutexLock lock(mutex_);
  return delay / 2 + Duration(random_.Below(static_cast<uint64_t>(delay.count() / 2) + 1));
}

}  // namespace vectron::gateway
