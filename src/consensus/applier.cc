#include "consensus/applier.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/logging.h"

namespace vectron::consensus {
namespace {

constexpr size_t kApplyBytes = 4 << 20;  // Approximate size limit of one Apply call.
constexpr size_t kReadBytes = 8 << 20;   // Size limit of one log read.

Status EntryOverwrittenError() {
  return MakeError(Reason::kUnavailable,
                   "the leader changed before the write was committed; it was not applied");
}

}  // namespace

WriteSession DecodeSession(std::string_view context) {
  WriteSession session;
  Reader reader(context);
  session.session = reader.Fixed64();
  session.sequence = reader.Fixed64();
  session.acked_below = reader.Fixed64();
  return reader.Done() ? session : WriteSession{};
}

std::string EncodeSession(const WriteSession& session) {
  std::string context;
  if (session.session == 0) return context;
  PutFixed64(session.session, &context);
  PutFixed64(session.sequence, &context);
  PutFixed64(session.acked_below, &context);
  return context;
}

// The executor shares its threads fairly among scheduling keys, usually one per collection.
void Applier::Push(const std::shared_ptr<Replica>& replica, ApplyTask task) {
  if (replica->Push(std::move(task))) {
    executor_->Submit(replica->scheduling_key(), [this, replica] { Run(replica); });
  }
}

void Applier::Resume(const std::shared_ptr<Replica>& replica) {
  if (replica->Resume()) {
    executor_->Submit(replica->scheduling_key(), [this, replica] { Run(replica); });
  }
}

void Applier::Run(const std::shared_ptr<Replica>& replica) {
  std::vector<ApplyTask> tasks = replica->DequeueApplyTasks(kApplyBytes);
  if (tasks.empty()) return;
  const bool is_restore = !tasks.front().snapshot_dir.empty();
  const Status status = is_restore ? Restore(replica, tasks.front()) : ApplyTasks(replica, tasks);
  if (!is_restore && ReasonOf(status) == Reason::kDeadlineExceeded) {
    // Here kDeadlineExceeded is not a failure: the state machine yielded so that other replicas can
    // use the thread. Requeue the tasks.
    replica->RequeueApplyTasks(std::move(tasks));
    return Resume(replica);
  }
  if (ReasonOf(status) == Reason::kDiskFull) {
    VECTRON_LOG_WARN("group {}: apply is waiting for free disk space: {}", replica->group().value(),
                     std::string(status.message()));
    replica->RequeueApplyTasks(std::move(tasks));
    return;
  }
  if (!status.ok()) {
    VECTRON_LOG_ERROR("group {}: apply failed: {}", replica->group().value(),
                      std::string(status.message()));
    replica->Fail(status);
    report_({replica, replica->applied(), {}, is_restore, status});
  }
  // Resubmit instead of looping, so that other replicas get a turn.
  executor_->Submit(replica->scheduling_key(), [this, replica] { Run(replica); });
}

Status Applier::Restore(const std::shared_ptr<Replica>& replica, const ApplyTask& task) {
  VECTRON_RETURN_IF_ERROR(
      Annotate(replica->machine().RestoreSnapshot(task.snapshot_dir), "restoring a snapshot"));
  replica->SetApplied(task.last);
  report_({replica, task.last, {}, true, OkStatus()});
  return OkStatus();
}

Status Applier::ApplyTasks(const std::shared_ptr<Replica>& replica,
                           const std::vector<ApplyTask>& tasks) {
  std::vector<std::pair<LogIndex, std::string_view>> blocks;
  std::vector<AppendedProposal> proposals;
  for (const ApplyTask& task : tasks) {
    if (!task.in_memory) return ApplyFromLog(replica, task);
    blocks.emplace_back(task.first, task.block);
    proposals.insert(proposals.end(), task.proposals.begin(), task.proposals.end());
  }
  return ApplyBlocks(replica, blocks, proposals);
}

Status Applier::ApplyFromLog(const std::shared_ptr<Replica>& replica, const ApplyTask& task) {
  // An earlier attempt may have stopped partway through because the disk was full.
  for (LogIndex next = std::max(task.first, Next(replica->applied())); next <= task.last;) {
    VECTRON_ASSIGN_OR_RETURN(const EntryBlock block,
                             log_->Read(replica->group(), next, task.last, kReadBytes));
    VECTRON_RETURN_IF_ERROR(ApplyBlocks(replica, {{block.first, block.bytes}}, task.proposals));
    next = Next(block.last);
  }
  return OkStatus();
}

Status Applier::ApplyBlocks(const std::shared_ptr<Replica>& replica,
                            const std::vector<std::pair<LogIndex, std::string_view>>& blocks,
                            const std::vector<AppendedProposal>& proposals) {
  std::vector<CommittedEntry> entries;
  std::vector<AppliedChange> changes;
  for (const auto& [first, block] : blocks) {
    EntryReader reader(first, block);
    while (const auto entry = reader.Next()) {
      const bool is_normal = entry->type == EntryType::kNormal;
      entries.push_back({entry->index, entry->term, DecodeSession(entry->context),
                         is_normal ? entry->data : std::string_view()});
      if (!is_normal) changes.push_back({entry->index, entry->term, std::string(entry->data)});
    }
    if (reader.malformed()) return Corruption("committed entries are malformed");
  }
  if (entries.empty()) return OkStatus();
  VECTRON_ASSIGN_OR_RETURN(std::vector<ApplyResult> results, replica->machine().Apply(entries));
  if (results.size() != entries.size()) {
    return Internal("the state machine did not return one result per entry");
  }
  const LogIndex first = entries.front().index;
  const LogIndex last = entries.back().index;
  replica->SetApplied(last);
  for (const AppendedProposal& proposal : proposals) {
    if (proposal.index < first || proposal.index > last) continue;
    const size_t i = proposal.index.value() - first.value();
    VECTRON_CHECK(entries[i].index == proposal.index);
    if (entries[i].term != proposal.term) {
      proposal.waiter->Complete(EntryOverwrittenError());
    } else if (results[i].ok()) {
      proposal.waiter->Complete(ProposalResult{proposal.index, std::move(*results[i])});
    } else {
      proposal.waiter->Complete(results[i].status());
    }
  }
  report_({replica, last, std::move(changes), false, OkStatus()});
  return OkStatus();
}

}  // namespace vectron::consensus
