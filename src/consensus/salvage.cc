#include "consensus/salvage.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "consensus/membership.h"

namespace vectron::consensus {
namespace {

constexpr Term kSalvageTerm{1};

}  // namespace

LogIndex IndexBeforeEntries(const LogStore* log, GroupId group) {
  const std::optional<GroupLogState> state = log == nullptr ? std::nullopt : log->GetState(group);
  if (!state.has_value()) return LogIndex();
  if (state->term_runs.empty()) return std::max(state->last_index, state->hard_state.commit);
  return LogIndex(state->term_runs.front().first.value() - 1);
}

SalvagedEntries SalvageEntries(const LogStore* log, GroupId group, LogIndex after) {
  SalvagedEntries salvaged{after, after};
  const std::optional<GroupLogState> state = log == nullptr ? std::nullopt : log->GetState(group);
  if (!state.has_value()) return salvaged;
  const auto append = [&salvaged](std::string_view context, std::string_view command) {
    salvaged.last = Next(salvaged.last);
    AppendEntry({salvaged.last, kSalvageTerm, EntryType::kNormal, context, command},
                &salvaged.block);
  };
  const LogIndex last = std::max(state->last_index, state->hard_state.commit);
  while (salvaged.last < last) {
    const StatusOr<EntryBlock> block = log->Read(group, Next(salvaged.last), last, 0);
    if (!block.ok()) {
      append("", "");
      if (salvaged.lost_count++ == 0) salvaged.first_lost = salvaged.last;
      continue;
    }
    EntryReader reader(block->first, block->bytes);
    while (const auto entry = reader.Next()) {
      entry->type == EntryType::kNormal ? append(entry->context, entry->data) : append("", "");
    }
  }
  return salvaged;
}

bool CanResumeFrom(const LogStore& log, GroupId group, ReplicaId self, LogIndex applied) {
  const std::optional<GroupLogState> state = log.GetState(group);
  if (!state.has_value()) return false;
  const StatusOr<LocalMembership> local = DecodeLocalMembership(state->membership);
  return local.ok() && local->self == self && state->truncated_index <= applied &&
         applied <= state->last_index;
}

Status ReplaceGroupLog(GroupId group, ReplicaId self, const std::vector<Member>& members,
                       SalvagedEntries entries, LogStore* log) {
  VECTRON_ASSIGN_OR_RETURN(const Membership membership, MembershipOf(members));
  LogBatch batch;
  batch.InstallSnapshot(group,
                        {entries.after, kSalvageTerm, EncodeLocalMembership({membership, self})});
  if (!entries.block.empty()) batch.Append(group, Next(entries.after), std::move(entries.block));
  batch.SetHardState(group, {kSalvageTerm, ReplicaId(), entries.last});
  batch.RequireSync();
  return log->Write(batch);
}

}  // namespace vectron::consensus
