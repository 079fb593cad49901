#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/random.h"
#include "consensus/state_machine.h"
#include "consensus/testing/sim_cluster.h"

namespace vectron::testing {

// The system under test in a RandomizedSimulation, the randomized fault-injection test of a Raft
// group. Supplies the real state machines, a workload, and a reference model. The state machines
// must be deterministic, and their RequestFlush method must complete synchronously.
//
// When a write fails, only the error's Reason is compared with the model's result, not its message.
class SystemUnderTest {
 public:
  virtual ~SystemUnderTest() = default;

  // Adjusts the simulation options to suit the state machines.
  virtual void AdjustOptions(SimCluster::Options* /*options*/) const {}
  // Creates an empty state machine for an initial member, or for a joining replica if `is_joining`
  // is set.
  virtual std::shared_ptr<SimMachine> MakeMachine(bool is_joining) = 0;
  // Returns a write command. Different values of `number` must give different commands.
  // `acknowledged_index` is the highest log index acknowledged to a client.
  virtual std::string MakeCommand(uint64_t number, LogIndex acknowledged_index, Random* random) = 0;

  // Applies the next entry to the model and returns the expected result. Not called for empty
  // entries, or for a retried write whose result is cached.
  virtual consensus::ApplyResult Apply(LogIndex index, std::string_view command) = 0;
  // Returns true if the state machine caches `result` and returns it when the client retries the
  // write. Returns false if the state machine executes the retried write again.
  virtual bool IsResultCached(const consensus::ApplyResult& /*result*/) const { return true; }
  // Describes how a fully caught-up `machine` differs from the model, or returns nullopt.
  virtual std::optional<std::string> Compare(const SimMachine& machine) const = 0;
};

}  // namespace vectron::testing
