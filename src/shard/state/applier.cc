#include "shard/state/applier.h"

#include <fmt/format.h>

#include <iterator>
#include <utility>
#include <variant>

#include "base/check.h"
#include "base/retry_window.h"
#include "model/resharding.h"
#include "model/write_op.h"
#include "shard/apply/write_outcome.h"
#include "shard/apply/write_stage.h"

namespace vectron::shard {
namespace {

using consensus::ApplyResult;
using consensus::CommittedEntry;

// Log entries are added to a write batch until the batch holds this many bytes. Limiting the size
// of the entries would not be enough, because a small entry can rewrite many large records.
constexpr size_t kStageBytesMax = 32 << 20;

// Returns the descriptor (the shard's hash range and vector fields) that must be installed before
// `command` is applied, or null if `current` is already correct. `index` is the command's log
// index, and `stored` is the state of the store before the command.
ShardDescriptorPtr DescriptorNeededBy(const Command& command, LogIndex index,
                                      const ShardDescriptor& current, const StoreState& stored) {
  // One of the shard's initial replicas may be created later than the others, from a newer cluster
  // map with different vector fields. To keep the replicas identical, a replica that is still empty
  // replaces its descriptor with the one in the log. The newer vector fields reach all replicas
  // later, in the log entry that raises the shard's fence (the minimum cluster map version that the
  // shard accepts in requests; see model/fence.h).
  const ShardDescriptorPtr& logged = command.header.descriptor;
  const bool is_unmodified =
      stored.fence.version() == 0 && stored.hash.point_count == 0 && current.field_states.empty();
  if (is_unmodified && logged != nullptr && !HasSameVectorFields(*logged, current)) return logged;
  if (!command.desired_vectors.has_value() || !command.fence.has_value() ||
      command.fence->version() <= stored.fence.version()) {
    return nullptr;
  }
  ShardDescriptor next =
      WithDesiredVectorFields(current, *command.desired_vectors, stored.fence.version(),
                              command.fence->version(), index.value());
  return next == current ? nullptr : std::make_shared<const ShardDescriptor>(std::move(next));
}

// Id sets are read from the store, which does not yet contain the staged writes. Entries that
// change them therefore need a batch of their own. So does the deletion of a tenant.
bool NeedsOwnBatch(const Command& command) {
  if (!command.op.has_value())
    return command.handover.has_value() || command.feed.has_value() || command.seed_id != 0;
  return std::holds_alternative<ChangeIdSet>(*command.op) ||
         std::holds_alternative<DeleteTenant>(*command.op);
}

}  // namespace

Status CheckRangeVersion(ShardId shard, const ShardDescriptorPtr& descriptor, uint64_t version) {
  const uint64_t current = descriptor == nullptr ? 0 : descriptor->version;
  if (version == current) return OkStatus();
  return MakeError(
      version < current ? Reason::kStaleEpoch : Reason::kUnavailable,
      fmt::format("shard {} has range version {}, but the request was routed with version {}",
                  shard.value(), current, version));
}

struct Applier::Batch {
  ShardState& state;
  consensus::SessionTable& sessions;
  const ReadViewPtr view = state.view();
  WriteStage stage{*view->store, view->state};
  std::vector<consensus::SessionChange> session_changes = {};
  Results results = {};
  ShardDescriptorPtr required_descriptor = {};  // If set, nothing was staged.
  uint64_t seed_id = 0;                         // Of the last entry.
};

StatusOr<Applier::Results> Applier::Apply(ShardState& state, Entries entries) {
  MutexLock lock(state.apply_mutex);
  VECTRON_RETURN_IF_ERROR(state.CorruptionStatus());
  VECTRON_RETURN_IF_ERROR(failure_);
  Results results;
  const LogIndex applied = state.view()->applied();
  VECTRON_CHECK(entries.empty() || entries.front().index <= Next(applied));
  // An earlier call may have applied some of these entries and then returned early, to let other
  // shards run or because the disk was full. Return the saved results for those entries.
  for (; !entries.empty() && entries.front().index <= applied; entries = entries.subspan(1)) {
    const auto saved = unreported_results_.find(entries.front().index);
    results.push_back(saved == unreported_results_.end() ? ApplyResult(std::string())
                                                         : saved->second);
  }
  for (scan_bytes_ = 0; !entries.empty();) {
    StatusOr<Results> batch_results =
        scan_bytes_ < yield_bytes_
            ? ApplyBatch(state, entries)
            : MakeError(Reason::kDeadlineExceeded, "apply yielded to other shards");
    if (!batch_results.ok()) {
      uint64_t index = entries.front().index.value() - results.size();
      for (ApplyResult& result : results)
        unreported_results_[LogIndex(index++)] = std::move(result);
      return batch_results.status();
    }
    entries = entries.subspan(batch_results->size());
    std::move(batch_results->begin(), batch_results->end(), std::back_inserter(results));
  }
  unreported_results_.clear();
  return results;
}

StatusOr<Applier::Results> Applier::ApplyBatch(ShardState& state, Entries entries) {
  Batch batch{state, state.sessions};
  Status status = StageEntries(entries, &batch);
  if (batch.required_descriptor != nullptr) {
    VECTRON_RETURN_IF_ERROR(state.ChangeDescriptor(std::move(batch.required_descriptor)));
    return Results();
  }
  scan_bytes_ += batch.stage.scan_bytes();
  if (status.ok()) {
    batch.stage.SetApplied(entries[batch.results.size() - 1].index);
    Store::PutSessionChanges(batch.session_changes, &batch.stage.batch());
    status = state.Commit(&batch.stage);
  }
  if (status.ok() && batch.seed_id != 0) CallMarkerHook(batch.seed_id, state);
  if (status.ok()) return std::move(batch.results);
  // The store is unchanged, but staging has modified the session table in memory.
  StatusOr<consensus::SessionTable> sessions = batch.view->store->ReadSessions();
  if (!sessions.ok()) return failure_ = sessions.status();
  state.sessions = *std::move(sessions);
  return status;
}

void Applier::AddMarkerHook(uint64_t seed_id, std::weak_ptr<MarkerHook> hook) {
  MutexLock lock(mutex_);
  std::erase_if(hooks_, [](const auto& entry) { return entry.second.expired(); });
  hooks_[seed_id] = std::move(hook);
}

void Applier::CallMarkerHook(uint64_t seed_id, ShardState& state) {
  std::shared_ptr<MarkerHook> hook;
  {
    MutexLock lock(mutex_);
    if (const auto entry = hooks_.extract(seed_id)) hook = entry.mapped().lock();
  }
  if (hook != nullptr) (*hook)(state);
}

Status Applier::StageEntries(Entries entries, Batch* batch) {
  Results& results = batch->results;
  const ShardDescriptorPtr& descriptor = batch->view->store->descriptor();
  UsageRule usage_rule = UsageRule::kEstimate;
  for (const CommittedEntry& entry : entries) {
    if (batch->stage.memory_bytes() >= kStageBytesMax || batch->stage.scan_bytes() >= yield_bytes_)
      break;
    const ApplyResult known = entry.command.empty()
                                  ? std::string()
                                  : batch->sessions.Find(entry.session).value_or(std::string());
    if (entry.command.empty() || !known.ok()) {
      results.push_back(known);
      continue;
    }
    StatusOr<Command> command = DecodeCommand(entry.command);
    if (command.ok() && descriptor == nullptr && command->header.descriptor == nullptr)
      command = Corruption("the first command in the log has no descriptor");
    if (!command.ok()) {
      return Annotate(command.status(), fmt::format("shard {}, log index {}", shard_id_.value(),
                                                    entry.index.value()));
    }
    if (command->header.descriptor != nullptr) batch->state.is_descriptor_in_log = true;
    ShardDescriptorPtr next =
        descriptor == nullptr
            ? command->header.descriptor
            : DescriptorNeededBy(*command, entry.index, *descriptor, batch->stage.state());
    // A tenant is converted to another rule by what the store has.
    const bool has_other_rule =
        std::exchange(usage_rule, command->header.usage_rule) != command->header.usage_rule;
    const bool needs_own_batch = NeedsOwnBatch(*command);
    if ((next != nullptr || needs_own_batch || has_other_rule) && !results.empty()) break;
    batch->required_descriptor = std::move(next);
    if (batch->required_descriptor != nullptr) break;
    batch->seed_id = command->seed_id;
    ApplyResult& result = results.emplace_back(EncodeWriteResult(0));
    VECTRON_RETURN_IF_ERROR(batch->state.RecordIfCorrupt(
        StageCommand(entry, *std::move(command), *known, batch, &result)));
    if (needs_own_batch) break;
  }
  return OkStatus();
}

Status Applier::StageCommand(const CommittedEntry& entry, Command command,
                             const std::string& earlier_outcome, Batch* batch,
                             ApplyResult* result) {
  WriteStage& stage = batch->stage;
  if (command.op.has_value()) {
    VECTRON_ASSIGN_OR_RETURN(WriteOutcome outcome, WriteOutcome::Decode(earlier_outcome));
    return StageWrite(entry, std::move(command), std::move(outcome), batch, result);
  }
  if (command.feed.has_value()) {
    VECTRON_RETURN_IF_ERROR(batch->state.database().CreateMissingFamilies());
    return stage.ApplyFeed(entry.index, std::move(command), &batch->sessions,
                           &batch->session_changes, result);
  }
  if (command.handover.has_value()) return stage.ApplyHandover(entry.index, *command.handover);
  if (command.retention.has_value()) {
    stage.ApplyRetention(entry.index, *command.retention);
  } else if (command.fence.has_value()) {
    stage.RaiseFence(*command.fence, command.is_read_only);
  } else {
    stage.RecordHashAt(entry.index);
  }
  return OkStatus();
}

Status Applier::StageWrite(const CommittedEntry& entry, Command command, WriteOutcome outcome,
                           Batch* batch, ApplyResult* result) {
  WriteStage* const stage = &batch->stage;
  const Store& store = *batch->view->store;
  const CommandHeader& header = command.header;
  const HashRange shard_range = store.descriptor()->range;
  const HashRange range = header.range.Intersection(shard_range);
  const auto* const atomic = std::get_if<AtomicBatch>(&*command.op);
  if (atomic != nullptr && !outcome.empty()) {
    *result = outcome.BatchResult();
    return OkStatus();
  }
  const StatusOr<uint64_t> earlier_count = outcome.RemoveApplied(range, &*command.op);
  if (!earlier_count.ok() || outcome.Covers(range)) {
    *result = earlier_count.ok() ? ApplyResult(EncodeWriteResult(*earlier_count))
                                 : earlier_count.status();
    return OkStatus();
  }

  Status routed = header.range_version == 0
                      ? OkStatus()
                      : CheckRangeVersion(shard_id_, store.descriptor(), header.range_version);
  if (atomic != nullptr) routed.Update(CheckBatchFits(*atomic, shard_range));
  // Gateways refuse the writes to a mirror. One that gets here has met a change of role.
  if (stage->state().resharding.is_read_only())
    routed = RecoveringError("the shard is read-only while the cluster changes its role");
  if (!stage->state().fence.Admits(header.catalog)) routed = FencedError();
  if (stage->state().resharding.handover().is_sealed()) routed = SealedError();
  if (stage->state().resharding.is_filling()) routed = RecoveringError("the shard is filling");
  if (!routed.ok()) {
    // Do not save this error in the session table. The gateway will route the write again and
    // retry it with the same sequence number, and the retry must not get the saved error.
    *result = std::move(routed);
    return OkStatus();
  }

  IdScope scope;
  if (range != shard_range || !outcome.empty()) {
    scope = [range, outcome](const PointId& id) {
      return range.Contains(id.ShardingHash()) && !outcome.Contains(id.ShardingHash());
    };
  }
  const size_t item_count = CountIds(*command.op);
  // Column families are created lazily, on the first write.
  VECTRON_RETURN_IF_ERROR(store.database().CreateMissingFamilies());
  VECTRON_RETURN_IF_ERROR(stage->Apply(entry.index, std::move(command), result, std::move(scope)));
  // A batch that another write has overtaken is retried too.
  if (ReasonOf(result->status()) == Reason::kUnavailable) return OkStatus();
  writes_.Add(1);
  outcome.Add(range, item_count, *result);
  batch->sessions.Record(entry.session, entry.index, outcome.message().SerializeAsString(),
                         &batch->session_changes);
  if (result->ok() && *earlier_count > 0) {
    *result = EncodeWriteResult(*earlier_count + *DecodeWriteResult(**result));
  }
  return OkStatus();
}

}  // namespace vectron::shard
