#include "placement/group_client.h"

#include <fmt/format.h>

#include <utility>

#include "base/responder.h"
#include "placement/catalog_codec.h"

namespace vectron::placement {
namespace {

constexpr std::chrono::milliseconds kCallRetryDelay{10};
// While this node cannot reach some of its peers, it retries a call for at most this long, waiting
// for a Raft leader. The node may be on the minority side of a partition, so failing early lets the
// caller try another member of the placement driver's Raft group.
constexpr std::chrono::milliseconds kLeaderWait{1'500};

Status ShuttingDown() {
  return MakeError(Reason::kShuttingDown, "the placement driver is shutting down");
}

Status OutcomeUnknown(std::string_view reason) {
  return MakeError(Reason::kOutcomeUnknown,
                   fmt::format("the change may or may not have been applied: {}", reason));
}

// On a nearly full disk, only creating a collection or a payload index is rejected (kAddData).
// Other commands are allowed, because they are small and are needed to start a node or to free
// space.
DiskSpaceUse SpaceUseOf(const Command& command) {
  const bool adds_data = command.has_create_collection() || command.set_payload_index().has_index();
  return adds_data ? DiskSpaceUse::kAddData : DiskSpaceUse::kEssential;
}

// Whether a call that began at `start` and failed with `status` should be retried on this member.
bool ShouldRetry(const GroupClient::Environment& environment, const Status& status, TimePoint start,
                 Deadline deadline) {
  const Reason reason = ReasonOf(status);
  const bool is_transient = reason == Reason::kUnavailable || reason == Reason::kOutcomeUnknown ||
                            (reason == Reason::kNotLeader &&
                             LeaderHint(status).value_or(environment.self) == environment.self);
  const TimePoint next = environment.runtime->Now() + kCallRetryDelay;
  if (!is_transient || next >= deadline) return false;
  return next < start + kLeaderWait || environment.host->UnreachablePeers().empty();
}

// Has its own copy of the environment, because it may outlive the GroupClient.
struct CatalogRead {
  GroupClient::Environment environment;
  TimePoint start;
  Deadline deadline;
  Responder<CatalogPtr> respond;
};

void TryRead(const std::shared_ptr<CatalogRead>& call) {
  if (call->environment.executor->is_stopped()) return call->respond(ShuttingDown());
  call->environment.host->ReadIndex(
      kPlacementGroup, call->deadline, [call](const StatusOr<LogIndex>& index) {
        Status status = index.status();
        if (index.ok()) {
          CatalogPtr catalog = call->environment.machine->Current();
          if (!catalog->cluster_id.empty()) return call->respond(std::move(catalog));
          status = MakeError(Reason::kUnavailable, "the cluster is being initialized");
        }
        if (!ShouldRetry(call->environment, status, call->start, call->deadline)) {
          return call->respond(std::move(status));
        }
        call->environment.executor->RunAfter(kCallRetryDelay, [call] { TryRead(call); });
      });
}

}  // namespace

GroupClient::GroupClient(const Environment& environment)
    : environment_(environment), session_(environment.runtime->NewSeed() | 1) {}

void GroupClient::Read(Deadline deadline, Callback<CatalogPtr> done) const {
  if (environment_.host->TryReadIndex(kPlacementGroup).has_value()) {
    CatalogPtr catalog = environment_.machine->Current();
    if (!catalog->cluster_id.empty()) return done(std::move(catalog));
  }
  TryRead(std::make_shared<CatalogRead>(CatalogRead{environment_, environment_.runtime->Now(),
                                                    deadline, Responder(std::move(done))}));
}

Task<CatalogPtr> GroupClient::Read(Deadline deadline) const {
  co_return co_await AwaitCall<CatalogPtr>(
      [&](auto done) { Read(deadline, PostingTo(environment_.executor, std::move(done))); });
}

void GroupClient::Propose(const Command& command, Deadline deadline, Callback<CommandResult> done) {
  std::string encoded = EncodeCommand(command);
  // Reject a command that cannot be decoded. Once committed, it would halt every replica.
  const Status decodable = DecodeCommand(encoded).status();
  if (!decodable.ok()) return done(InvalidArgument(std::string(decodable.message())));
  const uint64_t sequence = next_sequence_++;
  proposals_.emplace(sequence, ProposeCall{std::move(encoded), SpaceUseOf(command),
                                           environment_.runtime->Now(), deadline, std::move(done)});
  TryPropose(sequence);
}

Task<CommandResult> GroupClient::Propose(Command command, Deadline deadline) {
  co_return co_await AwaitCall<CommandResult>(
      [&](auto done) { Propose(command, deadline, std::move(done)); });
}

void GroupClient::TryPropose(uint64_t sequence) {
  ProposeCall& call = proposals_.at(sequence);
  call.is_with_host = true;
  const WriteSession session{session_, sequence, /*acked_below=*/proposals_.begin()->first};
  environment_.host->Propose(
      kPlacementGroup, {session, call.command, call.space_use}, call.deadline,
      PostingTo<consensus::ProposalResult>(
          environment_.executor,
          [this, sequence](const auto& applied) { OnProposed(sequence, applied); }));
}

void GroupClient::OnProposed(uint64_t sequence,
                             const StatusOr<consensus::ProposalResult>& applied) {
  if (applied.ok()) return Finish(sequence, DecodeResult(applied->result));
  const Status& status = applied.status();
  ProposeCall& call = proposals_.at(sequence);
  call.is_with_host = false;
  if (IsOutcomeUnknown(status)) call.maybe_applied = true;
  if (!ShouldRetry(environment_, status, call.start, call.deadline))
    return Finish(sequence, status);
  environment_.executor->RunAfter(kCallRetryDelay, [this, sequence] { TryPropose(sequence); });
}

void GroupClient::Stop() {
  while (!proposals_.empty()) {
    auto& [sequence, call] = *proposals_.begin();
    if (call.is_with_host) call.maybe_applied = true;
    Finish(sequence, ShuttingDown());
  }
}

void GroupClient::Finish(uint64_t sequence, StatusOr<CommandResult> result) {
  ProposeCall call = std::move(proposals_.extract(sequence).mapped());
  const Reason reason = result.ok() ? Reason::kNone : ReasonOf(result.status());
  const bool had_no_effect = reason == Reason::kNotLeader || reason == Reason::kUnavailable ||
                             reason == Reason::kOverloaded || reason == Reason::kDiskFull ||
                             reason == Reason::kMemoryFull || reason == Reason::kShuttingDown ||
                             reason == Reason::kCorruption || reason == Reason::kIncompatibleFormat;
  // The last attempt had no effect, but an earlier one may have been applied.
  if (call.maybe_applied && had_no_effect) {
    result = OutcomeUnknown(std::string(result.status().message()));
  }
  call.done(std::move(result));
}

}  // namespace vectron::placement
