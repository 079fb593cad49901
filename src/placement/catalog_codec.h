#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "base/proto_mapping.h"
#include "consensus/session_table.h"
#include "placement/catalog.h"

namespace vectron {
// Read a stored catalog with CatalogFromProto, which also checks its invariants.
VECTRON_DECLARE_PROTO(placement::Catalog, internal::placement::Catalog);
}  // namespace vectron

namespace vectron::placement {

// Serializes the Raft commands, command results and checkpoints of the catalog, which is the
// placement driver's replicated metadata (proto/vectron/internal/placement.proto). The Decode
// functions check the invariants that other code relies on, and return CORRUPTION if one is broken.

std::string EncodeCommand(const Command& command);
// Also rejects fields and enum values that only a newer version knows. Ignoring one that other
// replicas act on would make this replica diverge.
StatusOr<Command> DecodeCommand(std::string_view bytes);

// These convert parts of a command. They fail only if DecodeCommand would.
StatusOr<ReshardingStep> StepOf(const pb::AdvanceResharding& advance);
StatusOr<cluster::NodeState> StateOf(const pb::SetNodeState& change);
StatusOr<FenceScopes> ScopesOf(const pb::RaiseFences& raise);
StatusOr<cluster::SetPayloadIndex> IndexChangeOf(const pb::SetPayloadIndex& change);

StatusOr<Catalog> CatalogFromProto(const pb::Catalog& in);

std::string EncodeResult(const CommandResult& result);
StatusOr<CommandResult> DecodeResult(std::string_view bytes);

struct CheckpointState {
  LogIndex applied;
  Catalog catalog;
  // The client sessions that deduplicate retried commands, as returned by SessionTable::Dump.
  std::vector<consensus::SessionChange> sessions;
};

std::string EncodeCheckpoint(const CheckpointState& state);
StatusOr<CheckpointState> DecodeCheckpoint(std::string_view bytes);

}  // namespace vectron::placement
