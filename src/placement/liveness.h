#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "common/clock.h"
#include "common/ids.h"
#include "rpc/placement_api.h"

namespace vectron::placement {

// What heartbeats tell the placement leader: who is alive, who leads what. Not
// replicated: a new leader begins anew, and until `alive_timeout` has passed takes
// nodes it has not heard of for alive. Not thread-safe; time comes in by argument.
class Liveness {
 public:
  explicit Liveness(std::chrono::nanoseconds alive_timeout) : alive_timeout_(alive_timeout) {}

  // This process became leader.
  void Reset(TimePoint now);

  // This process stood still for so long, and heard nobody: nobody is blamed for it.
  void OnPause(Duration duration);

  // A registration: a sign of life without a report.
  void OnRegister(NodeId node, TimePoint now);
  // Whether it tells anything new but numbers.
  bool OnHeartbeat(const rpc::HeartbeatRequest& request, TimePoint now);

  bool IsAlive(NodeId node, TimePoint now) const { return SilentFor(node, now) <= alive_timeout_; }
  // Since it was heard of, or since this process leads.
  Duration SilentFor(NodeId node, TimePoint now) const;
  // nullopt: not heard of.
  std::optional<TimePoint> LastHeard(NodeId node) const;
  // It has been heard of for as long as it takes to notice that another node died: who came in the
  // place of that one need not be taken for one more.
  bool IsSettled(NodeId node, TimePoint now) const;
  bool HasDiskTrouble(NodeId node) const;
  // The last report; empty if there is none.
  const std::vector<rpc::ReplicaReport>& Replicas(NodeId node) const;
  // What it says of one replica; null if nothing.
  const rpc::ReplicaReport* ReportOf(ShardId shard, const rpc::ShardReplica& replica) const;
  // The same of the heartbeat before the last.
  const rpc::ReplicaReport* EarlierReportOf(ShardId shard, const rpc::ShardReplica& replica) const;
  // For how long it has been reported as one that cannot serve; zero if it is not.
  Duration FailedFor(ShardId shard, const rpc::ShardReplica& replica, TimePoint now) const;
  // The map that the last report reflects; 0 if there is none.
  uint64_t MapVersion(NodeId node) const;
  // Those that their nodes said they are done with.
  std::vector<rpc::Tombstone> Destroyed() const;

  // A node that is alive reported its replica as leader of the shard.
  bool HasLeader(const rpc::ShardInfo& shard, TimePoint now) const;

 private:
  struct Entry {
    TimePoint heard;
    TimePoint since = heard;  // without a gap
    uint64_t map_version = 0;
    std::vector<rpc::ReplicaReport> replicas = {};  // by shard
    std::vector<rpc::ReplicaReport> earlier_replicas = {};
    std::map<std::pair<ShardId, ReplicaId>, TimePoint> failing = {};  // since when
    std::vector<rpc::Tombstone> destroyed = {};
    bool has_disk_trouble = false;
  };

  const std::chrono::nanoseconds alive_timeout_;
  TimePoint leader_since_;
  std::map<NodeId, Entry> entries_;
};

}  // namespace vectron::placement
