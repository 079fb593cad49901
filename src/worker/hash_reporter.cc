#include "worker/hash_reporter.h"

#include <utility>

#include "shard/apply/command.h"

namespace vectron::worker {

void HashReporter::Tick() {
  for (const HostedShardPtr& hosted : TakeDueShards()) {
    const StatusOr<consensus::GroupStatus> group = host_.GetStatus(hosted->group());
    const shard::ShardDescriptorPtr descriptor = hosted->shard->applied().descriptor;
    if (!group.ok() || !group->is_leader || descriptor == nullptr) continue;
    host_.Propose(hosted->group(),
                  {{}, shard::EncodeDescriptorCommand(descriptor), DiskSpaceUse::kAddData},
                  clock_.Now() + kMarkerPeriod, [](const StatusOr<consensus::ProposalResult>&) {});
  }
}

std::vector<HostedShardPtr> HashReporter::TakeDueShards() {
  const TimePoint now = clock_.Now();
  std::vector<HostedShardPtr> due;
  MutexLock lock(mutex_);
  std::map<ReplicaId, Replica> previous = std::exchange(replicas_, {});
  for (const HostedShardPtr& hosted : table_.All()) {
    replicas_.insert(previous.extract(hosted->replica));
    Replica& replica = replicas_[hosted->replica];
    const LogIndex applied = hosted->shard->AppliedIndex();
    // The marker must not wake a group, so it follows only a shard that has kept changing.
    if (std::exchange(replica.applied, applied) == applied || replica.next_marker == TimePoint()) {
      replica.next_marker = now + kMarkerPeriod;
    } else if (now >= replica.next_marker && hosted->info.copy_count() > 1) {
      replica.next_marker = now + kMarkerPeriod;
      due.push_back(hosted);
    }
  }
  return due;
}

void HashReporter::OnVerified(ReplicaId replica, const Status& status) {
  if (!status.ok() && ReasonOf(status) != Reason::kCorruption) return;
  MutexLock lock(mutex_);
  replicas_[replica].has_failed_verification = !status.ok();
}

void HashReporter::AddHashes(const HostedShard& hosted, cluster::ReplicaReport* report) const {
  if (hosted.info.copy_count() == 1) return;
  LogIndex last;
  const shard::AppliedState state = hosted.shard->applied();
  for (const shard::StateHash& hash : {state.marker_hash, state.hash}) {
    if (std::exchange(last, hash.index) < hash.index)
      report->hashes.push_back({hash.index, hash.low});
  }
  MutexLock lock(mutex_);
  const auto found = replicas_.find(hosted.replica);
  report->has_failed_verification =
      found != replicas_.end() && found->second.has_failed_verification;
}

}  // namespace vectron::worker
