#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "consensus/session_table.h"
#include "placement/catalog.h"

namespace vectron::placement {

// Serializes the Raft commands, command results and checkpoints of the catalog, which is the
// placement driver's replicated metadata (proto/vectron/internal/placement.proto). The Decode
// functions check the invariants that other code relies on, and return CORRUPTION if one is broken.

std::string EncodeCommand(const Command& command);
StatusOr<Command> DecodeCommand(std::string_view bytes);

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
