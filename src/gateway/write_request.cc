#include "gateway/write_request.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>

#include "gateway/embedding/derived_write.h"
#include "gateway/embedding/text_embedding.h"
#include "gateway/merge.h"
#include "gateway/partial_write.h"
#include "model/derived_vectors.h"
#include "model/payload/filter_index_options.h"
#include "model/validation.h"
#include "model/vector_values.h"
#include "model/write_op.h"

namespace vectron::gateway {
namespace {

Status ValidateSession(const WriteSession& session) {
  if (session.session == 0) {
    if (session.sequence == 0 && session.acked_below == 0) return OkStatus();
    return InvalidArgument("a write session's id is 0, it must be a random nonzero number");
  }
  if (session.sequence == 0) {
    return InvalidArgument("a write session's sequence is 0, it must be at least 1");
  }
  if (session.acked_below > session.sequence) {
    return InvalidArgument(
        fmt::format("a write session's acked_below is {}, it must be at most its sequence, {}",
                    session.acked_below, session.sequence));
  }
  return OkStatus();
}

// Formats ids for an error message, such as `point 3` or `points 3, "a", 17 and 4 more`.
std::string FormatPointIds(const std::vector<PointId>& ids) {
  constexpr size_t kShown = 5;
  std::string text = ids.size() == 1 ? "point " : "points ";
  for (size_t i = 0; i < std::min(ids.size(), kShown); ++i) {
    text += fmt::format("{}{}", i == 0 ? "" : ", ", ids[i].ToString());
    if (ids[i].has_tenant()) text += fmt::format(" of '{}'", ids[i].tenant());
  }
  if (ids.size() > kShown) text += fmt::format(" and {} more", ids.size() - kShown);
  return text;
}

// Builds the status of a failed write. `worst` is the most severe error of any shard. The id
// lists in `result` must be complete.
Status FailedWriteStatus(const MergedWriteResult& result, const Status& worst) {
  const bool is_partial = !result.token.seen.empty();  // Some shard committed its part.
  // If a shard committed but `done` is empty, the write is a ChangeIdSet or a DeleteTenant, so
  // there are no point ids to report.
  if (is_partial && result.done.empty()) {
    return PartialWriteError(worst, "the change was applied on only some shards; retry it",
                             result.changed_count);
  }
  const bool has_mixed_outcomes =
      is_partial || (!result.not_done.empty() && !result.unknown.empty());
  if (!has_mixed_outcomes) return worst;
  const auto& failed = IsOutcomeUnknown(worst) ? result.unknown : result.not_done;
  const size_t total = result.done.size() + result.not_done.size() + result.unknown.size();
  const std::string progress =
      fmt::format("{} of {} points applied, {} not applied, {} unknown; {}", result.done.size(),
                  total, result.not_done.size(), result.unknown.size(), FormatPointIds(failed));
  return is_partial ? PartialWriteError(worst, progress, result.changed_count)
                    : Annotate(worst, progress);
}

}  // namespace

WriteOperation::WriteOperation(std::string collection, WriteOp op, RequestOptions options,
                               Callback<MergedWriteResult> reply)
    : OperationBase{std::move(collection), std::move(options)},
      op_(std::move(op)),
      reply_(std::move(reply)) {}

Status WriteOperation::CheckStrictMode(const StrictModeChecker& strict) const {
  VECTRON_RETURN_IF_ERROR(strict.CheckWrite(op_));
  return stored_.has_value() ? strict.CheckCollectionSize(*stored_) : OkStatus();
}

Status WriteOperation::Validate(const cluster::CollectionInfo& info, const Limits& limits) const {
  if (info.is_mirror()) return ReadOnlyError(collection);
  VECTRON_RETURN_IF_ERROR(ValidateSession(options.write_session));
  VECTRON_RETURN_IF_ERROR(CheckEmbeddingModels(info.config, options.embedding_models));
  VECTRON_RETURN_IF_ERROR(ValidateWrite(info.config, op_, limits));
  return CheckClientVectors(info.config, op_);
}

void WriteOperation::Begin(Core& core, const CollectionView& collection) {
  if (options.expects_no_derived_fields && HasDerivedFields(collection->config.vectors))
    AddWarning(options, kEmbeddingPending);
  original_filters_.clear();
  for (FilterRef* filter : FiltersOf(&op_)) {
    original_filters_.push_back(*filter);
    AddIndexOptions(collection->payload_schema, filter);
  }
  if (session_.session == 0) session_ = options.write_session;
  if (session_.session != 0) return;
  ticket_ = core.sessions().Begin();
  session_ = ticket_.identity;
}

void WriteOperation::RestoreInput(std::vector<WriteOp> pieces) {
  op_ = JoinWrite(std::move(pieces));
  auto original = original_filters_.begin();
  for (FilterRef* filter : FiltersOf(&op_)) *filter = *original++;
}

std::vector<std::pair<const cluster::ShardInfo*, WriteOp>> WriteOperation::Split(
    WriteOp op, const ShardPointers& shards) const {
  return SplitWrite(std::move(op), shards);
}

void WriteOperation::Send(cluster::WorkerApi& worker, const Part<WriteOperation>& part,
                          Deadline deadline, Callback<WriteResult> done) const {
  if (options.origin == RequestOptions::Origin::kKeyChange) {
    const Status status = RequireFeature(kStoredShardKeys, part.collection().map->cluster_version);
    if (!status.ok()) return done(status);
  }
  // After a split, only the shards know whether their source has applied the batch.
  if (const auto* batch = std::get_if<AtomicBatch>(&part.input); batch && !part.maybe_applied()) {
    if (Status status = CheckBatchFits(*batch, part.range()); !status.ok()) return done(status);
  }
  // If set, options.expected_versions holds the version of each point when the caller read it, and
  // the shard must skip points that have changed since. A version is the log index of the point's
  // last change. Sending only the highest version is enough: all of a shard's versions were read
  // from the same state, so any later change has a higher version.
  // The highest possible version skips only the points that do not exist.
  const bool is_fill = options.origin == RequestOptions::Origin::kFill;
  uint64_t max_mod_index = is_fill ? UINT64_MAX : 0;
  if (options.expected_versions != nullptr) {
    for (const PointId& id : IdsOf(part.input)) {
      max_mod_index = std::max(max_mod_index, options.expected_versions->at(id));
    }
  }
  // Send a copy, because the part may be retried.
  WriteOp op = part.input;
  RoundVectorsToDatatype(part.collection()->config, &op);
  std::vector<TenantUsage> quotas;
  if (!is_fill) quotas = QuotasOfShard(*part.collection().info, part.shard().range, options);
  worker.Write({part.Route(), session_, std::move(op), deadline, max_mod_index, part.range(),
                std::move(quotas)},
               std::move(done));
}

size_t WriteOperation::MemoryBytesPerShard() const {
  return std::visit(
      [](const auto& op) {
        size_t bytes = 0;
        if constexpr (requires { op.condition; }) bytes += op.condition.ByteSize();
        if constexpr (requires { op.keys; }) {
          for (const std::string& key : op.keys) bytes += kMemoryBytesPerDeletedKey + key.size();
          for (const PayloadPath& path : op.paths)
            bytes += path.steps.size() * kMemoryBytesPerDeletedKey;
        }
        return bytes;
      },
      op_);
}

void WriteOperation::Finish(Core& core, const std::vector<Part<WriteOperation>*>& parts) {
  std::vector<WriteOp> rest;
  for (Part<WriteOperation>* part : parts) {
    if (part->outcome.ok()) {
      result_.changed_count += part->outcome->changed_count;
      result_.step_counts = part->outcome->step_counts;
      result_.token.seen.emplace_back(part->shard().id, part->outcome->index);
      if (options.expected_versions != nullptr) {
        result_.committed_parts.push_back({IdsOf(part->input), *part->outcome});
      }
      continue;
    }
    if (worst_.ok() || (IsOutcomeUnknown(part->outcome.status()) && !IsOutcomeUnknown(worst_)))
      worst_ = part->outcome.status();
    TakeBlamelessPoints(part->outcome.status(), &part->input, &rest);
  }
  if (worst_.ok()) return Reply(core);
  for (const Part<WriteOperation>* part : parts) {
    auto& list = part->outcome.ok()                         ? result_.done
                 : IsOutcomeUnknown(part->outcome.status()) ? result_.unknown
                                                            : result_.not_done;
    std::vector<PointId> ids = IdsOf(part->input);
    std::move(ids.begin(), ids.end(), std::back_inserter(list));
  }
  if (rest.empty()) return Reply(core);
  RestoreInput(std::move(rest));
  StartNextRound(core, std::move(op_));
}

void WriteOperation::TakeBlamelessPoints(const Status& error, WriteOp* write,
                                         std::vector<WriteOp>* rest) const {
  constexpr int kRoundsMax = 64;
  const Tenants rejected = RejectedTenantsOf(error);
  if (rejected.empty() || round_ + 1 == kRoundsMax) return;
  const auto is_rejected = [&](const auto& item) {
    return std::ranges::contains(rejected, IdOf(item).tenant());
  };
  std::visit(
      [&]<typename Op>(Op& op) {
        if constexpr (HasItems<Op>) {
          auto items = std::exchange(ItemsOf(op), {});
          Op others = op;
          for (auto& item : items)
            ItemsOf(is_rejected(item) ? op : others).push_back(std::move(item));
          if (!ItemsOf(others).empty()) rest->emplace_back(std::move(others));
        }
      },
      *write);
}

void WriteOperation::StartNextRound(Core& core, WriteOp op) {
  WriteOperation next(collection, std::move(op), options, std::move(reply_));
  next.options.tenants = TenantsOf(next.op_);
  // The shards remember the rejection under the old session. Any fixed mapping will do.
  next.session_ = session_;
  if (session_.session != 0)
    next.session_.session = (session_.session * 0x9e3779b97f4a7c15 + 0x632be59bd9b4e019) | 1;
  next.ticket_ = ticket_;
  next.stored_ = stored_;
  next.round_ = round_ + 1;
  next.result_ = std::move(result_);
  next.worst_ = worst_;
  RunOperation(&core, std::move(next));
}

void WriteOperation::Reply(Core& core) {
  if (ticket_.identity.session != 0) core.sessions().End(ticket_);
  if (!worst_.ok()) result_.status = FailedWriteStatus(result_, worst_);
  reply_(std::move(result_));
}

void WriteOperation::Fail(Core& core, Status status) {
  std::vector<WriteOp> rest;
  // No shard remembers a rate limit's rejection. A retry in the client's own session could
  // therefore take other rounds, and apply points twice.
  if (ReasonOf(status) == Reason::kRateLimited && options.write_session.session == 0)
    TakeBlamelessPoints(status, &op_, &rest);
  if (round_ > 0 || !rest.empty()) {
    if (worst_.ok()) worst_ = std::move(status);
    for (PointId& id : IdsOf(op_)) result_.not_done.push_back(std::move(id));
    return rest.empty() ? Reply(core) : StartNextRound(core, std::move(rest.front()));
  }
  if (ticket_.identity.session != 0) core.sessions().End(ticket_);
  reply_(std::move(status));
}

}  // namespace vectron::gateway
