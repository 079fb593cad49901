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

// The system under test in a RandomRun. Supplies a real state machine, a workload, and a reference
// model. The state machines must be deterministic, and RequestFlush must complete synchronously.
//
// Errors returned for writes are compared by reason only.
class SystemUnderTest {
 public:
  virtual ~SystemUnderTest() = default;

  // Adjusts the simulation options to suit the state machines.
  virtual void AdjustOptions(SimCluster::Options* /*options*/) const {}
  // Creates an empty state machine for an initial member, or for a joining replica if `is_joining`
  // is set.
  virtual std::shared_ptr<SimMachine> MakeMachine(bool is_joining) = 0;
  // Returns a write command that is unique to `number`. `acknowledged_index` is the highest log
  // index acknowledged to a client.
  virtual std::string MakeCommand(uint64_t number, LogIndex acknowledged_index, Random* random) = 0;

  // Applies the next entry to the model and returns the expected result. Not called for empty
  // entries or duplicates.
  virtual consensus::ApplyResult Apply(LogIndex index, std::string_view command) = 0;
  // Returns true if a retry gets the stored result, or false if it is executed again.
  virtual bool IsResultCached(const consensus::ApplyResult& /*result*/) const { return true; }
  // Describes how a fully caught-up `machine` differs from the model, or returns nullopt.
  virtual std::optional<std::string> Compare(const SimMachine& machine) const = 0;
};

}  // namespace vectron::testing
