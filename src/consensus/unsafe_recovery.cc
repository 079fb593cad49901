#include "consensus/unsafe_recovery.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/logging.h"
#include "consensus/raw_node.h"

namespace vectron::consensus {
namespace {

// Creates a RawNode for the surviving replica, whose ID is `options.recovered_from`, and applies
// all membership changes in that replica's log.
StatusOr<std::unique_ptr<RawNode>> ReplayMembership(const GroupOptions& options, LogIndex applied,
                                                    const LogStore& log, const GroupLogState& state,
                                                    const Membership& initial_membership) {
  RawNode::Options node_options;
  node_options.group = options.group;
  node_options.self = options.recovered_from;
  node_options.applied = applied;
  VECTRON_ASSIGN_OR_RETURN(std::unique_ptr<RawNode> node,
                           RawNode::Create(node_options, state, initial_membership));
  for (const LogIndex index : state.conf_changes) {
    if (index <= state.membership_index) continue;
    VECTRON_ASSIGN_OR_RETURN(const EntryBlock block, log.Read(options.group, index, index, 0));
    const auto entry = EntryReader(index, block.bytes).Next();
    if (!entry.has_value()) return Corruption("a membership change is malformed");
    const Status status = node->ApplyMembershipChange(entry->data);
    // Ignore an invalid change. Every replica rejects it and keeps its membership.
    if (!status.ok() && ReasonOf(status) != Reason::kInvalidArgument) {
      return status;
    }
  }
  return node;
}

// Returns the membership changes that make `new_member` the only member. Members are added and
// removed one at a time, because joint consensus would need votes from the lost replicas.
std::vector<std::string> ChangesToSoleMember(const Member& new_member, const Membership& from) {
  std::vector<std::string> changes;
  if (from.IsJoint()) changes.emplace_back();  // An empty change exits joint consensus.
  changes.push_back(RawNode::EncodeAddMemberChange(new_member));
  for (const auto* replicas : {&from.voters, &from.learners, &from.learners_next}) {
    for (const ReplicaId replica : *replicas)
      changes.push_back(RawNode::EncodeRemoveMemberChange(replica));
  }
  return changes;
}

}  // namespace

Status UnsafeRecover(const GroupOptions& options, NodeId node, LogIndex applied,
                     const LogStore& log, GroupLogState* state, LocalMembership* local,
                     LogBatch* batch) {
  VECTRON_ASSIGN_OR_RETURN(const std::unique_ptr<RawNode> raw_node,
                           ReplayMembership(options, applied, log, *state, local->membership));
  if (!raw_node->membership().HasReplica(options.recovered_from)) {
    return InvalidArgument(
        fmt::format("cannot recover from replica {} of group {}: it is not a member",
                    options.recovered_from.value(), options.group.value()));
  }
  const LogIndex old_last_index = state->last_index;
  const Term last_term =
      state->term_runs.empty() ? state->truncated_term : state->term_runs.back().term;
  const Term term(std::max(state->hard_state.term, last_term).value() + 1);
  std::string block;
  for (const std::string& change :
       ChangesToSoleMember({options.self, node, false}, raw_node->membership())) {
    VECTRON_RETURN_IF_ERROR(raw_node->ApplyMembershipChange(change));
    state->last_index = Next(state->last_index);
    state->conf_changes.push_back(state->last_index);
    AppendEntry({state->last_index, term, EntryType::kConfChangeV2, "", change}, &block);
  }
  const Membership& final_membership = raw_node->membership();
  VECTRON_CHECK(final_membership.voters == std::vector{options.self} &&
                final_membership.nodes.size() == 1);
  VECTRON_LOG_WARN(
      "group {}: unsafe recovery: replica {} continues as sole replica {} after entry {}; {} "
      "entries were not known to be committed",
      options.group.value(), options.recovered_from.value(), options.self.value(),
      old_last_index.value(),
      old_last_index.value() - std::min(old_last_index, state->hard_state.commit).value());
  state->hard_state = {term, ReplicaId(), state->last_index};
  state->term_runs.push_back({Next(old_last_index), term});
  *local = {final_membership, options.self, false};
  state->membership = EncodeLocalMembership(*local);
  state->membership_index = state->last_index;
  batch->Append(options.group, Next(old_last_index), std::move(block));
  batch->SetHardState(options.group, state->hard_state);
  batch->SetMembership(options.group, state->membership_index, state->membership);
  batch->RequireSync();
  return OkStatus();
}

}  // namespace vectron::consensus
