#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "consensus/session_table.h"
#include "placement/catalog.h"

namespace vectron::placement {

// Serialization of commands, results and checkpoints (proto/vectron/internal/placement.proto).
// Decoding validates the invariants that other code relies on and returns a descriptive CORRUPTION
// error.

std::string EncodeCommand(const Command& command);
StatusOr<Command> DecodeCommand(std::string_view bytes);

std::string EncodeResult(const CommandResult& result);
StatusOr<CommandResult> DecodeResult(std::string_view bytes);

struct CheckpointState {
  LogIndex applied;
  Catalog catalog;
  std::vector<consensus::SessionChange> sessions;  // from SessionTable::Dump
};

std::string EncodeCheckpoint(const CheckpointState& state);
StatusOr<CheckpointState> DecodeCheckpoint(std::string_view bytes);

}  // namespace vectron::placement
