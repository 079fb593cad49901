#include "placement/group_client.h"

#include <fmt/format.h>

#include <utility>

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
  const auto* set_index = std::get_if<SetPayloadIndex>(&command.body);
  const bool adds_data = std::holds_alternative<CreateCollection>(command.body) ||
                         (set_index != nullptr && set_index->index.has_value());
  return adds_data ? DiskSpaceUse::kAddData : DiskSpaceUse::kEssential;
}

}  // namespace

struct GroupClient::ReadCall {
  TimePoint start;
  Deadline deadline;
  Responder<CatalogPtr> respond;
};

struct GroupClient::ProposeCall {
  ProposeCall(const Command& change, Deadline until, Callback<CommandResult> done)
      : command(EncodeCommand(change)),
        space_use(SpaceUseOf(change)),
        deadline(until),
        respond(std::move(done)) {}
  // If the call is destroyed between two attempts, an earlier attempt may have been applied.
  ~ProposeCall() {
    if (maybe_applied && respond.pending()) {
      respond(OutcomeUnknown("the placement driver is shutting down"));
    }
  }

  const std::string command;
  const DiskSpaceUse space_use;
  WriteSession session;
  TimePoint start;
  const Deadline deadline;
  bool maybe_applied = false;  // an earlier attempt's outcome is unknown
  Responder<CommandResult> respond;
};

GroupClient::GroupClient(const Environment& environment, uint64_t session)
    : environment_(environment), session_(session) {}

bool GroupClient::IsTransient(const Status& status) const {
  switch (ReasonOf(status)) {
    case Reason::kUnavailable:
    case Reason::kOutcomeUnknown:
      return true;
    case Reason::kNotLeader: {
      const std::optional<NodeId> leader = LeaderHint(status);
      return !leader.has_value() || *leader == environment_.self;
    }
    default:
      return false;
  }
}

bool GroupClient::HasTimeToRetry(TimePoint start, Deadline deadline) const {
  const TimePoint next = environment_.clock->Now() + kCallRetryDelay;
  if (next >= deadline) return false;
  return next < start + kLeaderWait || environment_.host->UnreachablePeers().empty();
}

void GroupClient::Read(Deadline deadline, Callback<CatalogPtr> done) {
  if (environment_.host->TryReadIndex(kPlacementGroup).has_value()) {
    CatalogPtr catalog = environment_.machine->Current();
    if (!catalog->cluster_id.empty()) return done(std::move(catalog));
  }
  TryRead(std::make_shared<ReadCall>(
      ReadCall{environment_.clock->Now(), deadline, Responder(std::move(done))}));
}

void GroupClient::TryRead(const std::shared_ptr<ReadCall>& call) {
  if (stopped_) return call->respond(ShuttingDown());
  environment_.host->ReadIndex(
      kPlacementGroup, call->deadline,
      [self = shared_from_this(), call](const StatusOr<LogIndex>& index) {
        Status status = index.status();
        if (index.ok()) {
          CatalogPtr catalog = self->environment_.machine->Current();
          if (!catalog->cluster_id.empty()) return call->respond(std::move(catalog));
          status = MakeError(Reason::kUnavailable, "the cluster is being initialized");
        }
        const bool in_time = self->HasTimeToRetry(call->start, call->deadline);
        if (!self->IsTransient(status) || !in_time) return call->respond(std::move(status));
        self->environment_.timers->RunAfter(kCallRetryDelay, [self, call] { self->TryRead(call); });
      });
}

void GroupClient::Propose(const Command& command, Deadline deadline, Callback<CommandResult> done) {
  auto call = std::make_shared<ProposeCall>(command, deadline, std::move(done));
  call->start = environment_.clock->Now();
  // Reject a command that cannot be decoded. Once committed, it would halt every replica.
  const Status decodable = DecodeCommand(call->command).status();
  if (!decodable.ok()) return call->respond(InvalidArgument(std::string(decodable.message())));
  {
    MutexLock lock(mutex_);
    call->session = {session_, next_sequence_++, 0};
    outstanding_.insert(call->session.sequence);
  }
  TryPropose(call);
}

void GroupClient::TryPropose(const std::shared_ptr<ProposeCall>& call) {
  if (stopped_) return Finish(call, ShuttingDown());
  {
    MutexLock lock(mutex_);
    call->session.acked_below = *outstanding_.begin();
  }
  environment_.host->Propose(
      kPlacementGroup, {call->session, call->command, call->space_use}, call->deadline,
      [self = shared_from_this(), call](const StatusOr<consensus::ProposalResult>& applied) {
        self->OnProposed(call, applied);
      });
}

void GroupClient::OnProposed(const std::shared_ptr<ProposeCall>& call,
                             const StatusOr<consensus::ProposalResult>& applied) {
  if (applied.ok()) return Finish(call, DecodeResult(applied->result));
  const Status& status = applied.status();
  if (IsOutcomeUnknown(status)) call->maybe_applied = true;
  const bool in_time = HasTimeToRetry(call->start, call->deadline);
  if (IsTransient(status) && in_time) {
    environment_.timers->RunAfter(kCallRetryDelay,
                                  [self = shared_from_this(), call] { self->TryPropose(call); });
    return;
  }
  Finish(call, status);
}

void GroupClient::Finish(const std::shared_ptr<ProposeCall>& call, StatusOr<CommandResult> result) {
  {
    MutexLock lock(mutex_);
    outstanding_.erase(call->session.sequence);
  }
  const Reason reason = result.ok() ? Reason::kNone : ReasonOf(result.status());
  const bool had_no_effect = reason == Reason::kNotLeader || reason == Reason::kUnavailable ||
                             reason == Reason::kOverloaded || reason == Reason::kDiskFull ||
                             reason == Reason::kMemoryFull || reason == Reason::kShuttingDown ||
                             reason == Reason::kCorruption || reason == Reason::kIncompatibleFormat;
  // The last attempt had no effect, but an earlier one may have been applied.
  if (call->maybe_applied && had_no_effect) {
    result = OutcomeUnknown(std::string(result.status().message()));
  }
  call->respond(std::move(result));
}

}  // namespace vectron::placement
