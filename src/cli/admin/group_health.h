#pragma once

#include <string>

#include "vectron/v1/vectron.pb.h"

namespace vectron::cli {

// The health of a Raft group, ordered from worst to best. Each shard has a Raft group, and so does
// the placement driver.
enum class Condition {
  kNoLeader,  // cannot accept writes
  kDegraded,  // a replica has failed or is unreachable
  kWaiting,   // a necessary replica change is blocked (see GroupStatus.blocked_reason)
  kChanging,  // replicas are being added or removed
  kHealthy,
};

struct Health {
  Condition condition = Condition::kHealthy;
  std::string text;  // description of every problem; empty if healthy
};

Health HealthOf(const v1::GroupStatus& group);

std::string ConditionName(Condition condition);
// A name for messages, for example "shard 17 of 'c'".
std::string NameOf(const v1::GroupStatus& group);
// For example "splitting shard 17 into 20, 21: 40% copied".
std::string Describe(const v1::ReshardingStatus& resharding);

}  // namespace vectron::cli
