#include <algorithm>
#include <optional>
#include <utility>

#include "base/responder.h"
#include "shard/command.h"
#include "worker/request_handler.h"

// Requests that address every replica of a shard at a mark in its log: verify and compact.

namespace vectron::worker {

struct RequestHandler::VerifyCall {
  cluster::VerifyRequest request;
  HostedShardPtr hosted;
  Responder<cluster::ContentHash> responder;
};

void RequestHandler::Mark(cluster::MarkRequest request, Callback<cluster::MarkResult> done) {
  RequestTracker::Ticket entered = environment_.tracker->Enter();
  const bool is_open = static_cast<bool>(entered);
  auto finish = Counted(Operation::kMark, std::move(entered), std::move(done));
  if (!is_open) return finish(ShuttingDown());
  StatusOr<HostedShardPtr> hosted = FindShard(request.route);
  if (!hosted.ok()) return finish(hosted.status());
  const shard::DescriptionPtr description = (*hosted)->shard->description();
  // A blank replica cannot be the leader either.
  if (description == nullptr) {
    return finish(MakeError(Reason::kUnavailable,
                            "this replica has not yet received the shard's description"));
  }
  auto responder = std::make_shared<Responder<cluster::MarkResult>>(std::move(finish));
  environment_.host->Propose(
      (*hosted)->group(),
      {{}, shard::EncodeDescriptionCommand(description), DiskSpaceUse::kRemoval}, request.deadline,
      [self = shared_from_this(), responder,
       shard = request.route.shard](StatusOr<consensus::Applied> applied) {
        if (!applied.ok()) return (*responder)(self->TranslateGroupError(applied.status(), shard));
        (*responder)(cluster::MarkResult{applied->index});
      });
}

void RequestHandler::Compact(cluster::CompactRequest request,
                             Callback<cluster::CompactResult> done) {
  // The request's deadline is sized for a long compaction. A partitioned replica should fail
  // sooner.
  constexpr std::chrono::seconds kCatchUpTimeout{30};
  RequestTracker::Ticket entered = environment_.tracker->Enter();
  const bool is_open = static_cast<bool>(entered);
  auto finish = Counted(Operation::kCompact, std::move(entered), std::move(done));
  if (!is_open) return finish(ShuttingDown());
  const StatusOr<HostedShardPtr> hosted = FindShard(request.route);
  if (!hosted.ok()) return finish(hosted.status());
  environment_.host->WaitApplied(
      (*hosted)->group(), request.mark,
      std::min(request.read.deadline, environment_.clock->Now() + kCatchUpTimeout),
      [self = shared_from_this(), request,
       finish = std::move(finish)](const StatusOr<LogIndex>& applied) mutable {
        if (!applied.ok())
          return finish(Annotate(applied.status(), "the replica has not caught up"));
        self->environment_.compactor->Compact(request.route.shard, request.read, std::move(finish));
      });
}

void RequestHandler::Verify(cluster::VerifyRequest request, Callback<cluster::ContentHash> done) {
  RequestTracker::Ticket entered = environment_.tracker->Enter();
  const bool is_open = static_cast<bool>(entered);
  auto finish = Counted(Operation::kVerify, std::move(entered), std::move(done));
  if (!is_open) return finish(ShuttingDown());
  StatusOr<HostedShardPtr> hosted = FindShard(request.route);
  if (!hosted.ok()) return finish(hosted.status());
  const GroupId group = (*hosted)->group();
  auto call = std::make_shared<VerifyCall>(
      VerifyCall{request, *std::move(hosted), Responder(std::move(finish))});
  environment_.host->WaitApplied(
      group, request.mark, request.read.deadline,
      [self = shared_from_this(), call](const StatusOr<LogIndex>& applied) {
        if (!applied.ok()) {
          return call->responder(
              self->TranslateGroupError(applied.status(), call->hosted->info.id));
        }
        if (self->is_verifying_.exchange(true)) {
          return call->responder(
              MakeError(Reason::kOverloaded,
                        "this worker is already verifying another replica; retry later"));
        }
        const bool submitted = self->environment_.background->TrySubmit([self, call] {
          StatusOr<cluster::ContentHash> hash = self->VerifyNow(*call);
          self->is_verifying_ = false;
          call->responder(std::move(hash));
        });
        if (submitted) return;
        self->is_verifying_ = false;
        call->responder(ShuttingDown());
      });
}

StatusOr<cluster::ContentHash> RequestHandler::VerifyNow(const VerifyCall& call) const {
  const auto check_cancelled = [&]() -> Status {
    if (environment_.tracker->closed()) return ShuttingDown();
    return CheckReadActive(call.request.read, environment_.clock->Now());
  };
  VECTRON_ASSIGN_OR_RETURN(const shard::StateHash hash,
                           call.hosted->shard->Verify(call.request.mark, check_cancelled));
  return cluster::ContentHash{hash.point_count, hash.low, hash.high};
}

}  // namespace vectron::worker
