#pragma once

#include <algorithm>
#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "gateway/catalog_check.h"
#include "gateway/core.h"
#include "gateway/memory_bytes.h"
#include "gateway/shard_call.h"
#include "gateway/strict_mode.h"
#include "model/vector_values.h"

namespace vectron::gateway {

// The part of a request that goes to one shard.
template <typename Op>
struct Part : ShardCall {
  using ShardCall::ShardCall;

  typename Op::Input input;
  StatusOr<typename Op::Response> outcome;  // Final once the request finishes.
  // If the shard was split or merged: for a write, the parts that replace this one, and for a read,
  // the collection on which the whole read restarts.
  std::vector<Part> children;
  CollectionView resharded;
};

// Base class of the operations that FanOut executes.
struct OperationBase {
  std::string collection;
  RequestOptions options;  // Always has a deadline.
  // True for a read that is sent only to confirm that the cached metadata is current. One shard
  // accepting the read is enough to confirm that.
  bool is_probe = false;
  // A search can have two phases: the first finds the best hits, and the fetch phase reads their
  // payloads and vectors. The operation's Begin sets `has_fetch_phase`.
  bool has_fetch_phase = false;
  bool is_fetch_phase = false;
  // Set by FanOut after Begin: `options.views`, or the operation's own, or null if it needs none.
  std::shared_ptr<ShardViews> views = nullptr;

  // Memory estimates: the bytes needed to split the request, the bytes of each shard's copy, and
  // the extra bytes for each shard on another node. Operations that can be large redefine these.
  size_t MemoryBytesToSplit() const { return 0; }
  size_t MemoryBytesPerShard() const { return 0; }
  size_t MemoryBytesPerRemoteShard() const { return 0; }

  // Operations that can use a feature of a later cluster version redefine this.
  Status RequireFeatures(ClusterVersion) const { return OkStatus(); }
};

// Executes one operation across the shards of a collection. It resolves the collection, splits the
// input by shard, lets a ShardCall deliver each part, and finishes when every part has an outcome.
// Its callbacks keep it alive through a shared_ptr.
//
// If the metadata turns out to be outdated and nothing has been written, the operation restarts
// with current metadata, and Validate, Begin and TakeInput are called again.
// A read also restarts, from Begin, if a shard has been split or merged. Its other parts may
// overlap the new shards, and how it merges their results may depend on their number.
//
// Thread safety: each part is accessed by one thread at a time, the one that delivers the response
// to its current attempt.
//
// `Op` derives from OperationBase and provides:
//
//   using Input = ...;     // The data sent to one shard.
//   using Response = ...;  // A worker's response.
//   static constexpr bool kIsWrite;
//   std::string_view StageName();              // See Stage::name.
//   Status CheckStrictMode(const StrictModeChecker&);  // Has no default, so none can omit it.
//   Status Validate(const cluster::CollectionInfo&, const Limits&);
//   void Begin(Core&, const CollectionView&);  // Called before anything is sent.
//   Input TakeInput();                         // Returns the input to split.
//   std::vector<std::pair<const cluster::ShardInfo*, Input>> Split(Input, const ShardPointers&);
//   void Send(cluster::WorkerApi&, const Part<Op>&, Deadline, Callback<Response>);
//   void RestoreInput(std::vector<Input>);     // Optional. Undoes TakeInput before a restart.
//   void Finish(Core&, const std::vector<Part<Op>*>&);  // All parts have an outcome.
//   void Fail(Core&, Status);                  // Replaces Finish if the request fails early.
template <typename Op>
class FanOut final : public ShardCall::Owner {
 public:
  FanOut(Core* core, Op op)
      : core_(*core), op_(std::move(op)), memory_(core->BudgetOf(&op_.options)) {
    EnsureCatalogSnapshot(CatalogSnapshot::Pin::kNever, &op_.options.catalog);
  }

  void Run() {
    CatalogSnapshot::Resolution resolved = catalog().Resolve(op_.collection, core_.routing());
    Status rejection;
    if (op_.options.guard != nullptr) {
      rejection =
          op_.options.guard->Admit(op_.collection, resolved.collection.info, op_.options.tenants);
    }
    if (!rejection.ok()) {
      // Other rejections are rechecked against current metadata below. These two are not: an
      // invalid name stays invalid, and rate-limited clients could overload the placement driver.
      const bool is_final = ReasonOf(rejection) == Reason::kRateLimited ||
                            !ValidateCollectionName(op_.collection).ok();
      if (is_final) return op_.Fail(core_, std::move(rejection));
    } else if (resolved.is_usable) {
      rejection = Validate(resolved.collection);
      catalog_lookup_ = resolved.catalog_lookup;
      if (rejection.ok()) return Begin(WithLatestShards(std::move(resolved.collection)));
    } else if (resolved.collection) {
      catalog().Invalidate();
      rejection = MetadataChangedError(op_.collection);
    } else {
      rejection = ValidateCollectionName(op_.collection);
      if (!rejection.ok()) return op_.Fail(core_, std::move(rejection));
      rejection = CollectionNotFound(op_.collection);
    }
    if (resolved.is_confirmed || catalog().is_pinned())
      return op_.Fail(core_, std::move(rejection));
    // The rejection is based on cached metadata. Make sure that the metadata is current, and retry.
    ConfirmOrRefreshMetadata(&core_, op_.collection, op_.options,
                             [this, self = shared_from_this()](const StatusOr<bool>& replaced) {
                               replaced.ok() ? Run() : op_.Fail(core_, replaced.status());
                             });
  }

 private:
  using Response = typename Op::Response;
  using PartType = Part<Op>;
  using StaleReason = ShardCall::StaleReason;

  CatalogSnapshot& catalog() { return *op_.options.catalog; }

  Status Validate(const CollectionView& collection) {
    if (!op_.options.tenants.empty() && !collection->config.is_multitenant)
      return NotMultitenantError(op_.collection);
    const BudgetScope scope(memory_.budget());
    VECTRON_RETURN_IF_ERROR(EnforceStrictMode(
        *collection.info, op_.options,
        [this](const StrictModeChecker& strict) { return op_.CheckStrictMode(strict); }));
    VECTRON_RETURN_IF_ERROR(op_.RequireFeatures(collection.map->cluster_version));
    return op_.Validate(*collection.info, core_.limits());
  }

  // Version 0 means that an earlier step of this client request already confirmed the metadata.
  // Shards and replicas may have changed since then, so route with the gateway's latest cluster
  // map.
  CollectionView WithLatestShards(CollectionView collection) const {
    if (catalog_lookup_.version != 0) return collection;
    const CollectionView latest = FindSameCollection(core_.routing().Map(), *collection.info);
    if (!latest || latest.map->version <= collection.map->version) return collection;
    return WithShardsOf(collection, latest, /*is_switched=*/false);
  }

  void Begin(const CollectionView& collection) {
    const TimePoint now = core_.clock().Now();
    context_.deadline = op_.options.deadline;
    if (context_.deadline <= now) {
      return op_.Fail(core_, MakeError(Reason::kDeadlineExceeded,
                                       "the deadline had passed before the request was sent"));
    }
    if (op_.options.allow_partial) {
      // Reserve time to return the results of the shards that did respond.
      context_.deadline = now + (context_.deadline - now) / 10 * 9;
    }
    const ShardPointers shards = ShardsOfTenants(*collection.info, op_.options.tenants);
    // A read sends one copy for each tenant of a shard.
    const size_t copy_count =
        std::max(shards.size(), Op::kIsWrite ? 0 : op_.options.tenants.size());
    Status charge_status = ChargeRequestCopies(shards, copy_count);
    if (!charge_status.ok()) return op_.Fail(core_, std::move(charge_status));
    // Even cheap reads would block the caller's thread for too long if many shards ran them inline.
    constexpr size_t kInlineShardsMax = 8;
    if (copy_count > kInlineShardsMax) op_.options.must_offload = true;
    op_.Begin(core_, collection);
    if (!Op::kIsWrite) ChooseViews(collection);
    MakeParts(collection, op_.TakeInput(), shards, &parts_);
    VECTRON_CHECK(!parts_.empty());
    pending_parts_.store(parts_.size(), std::memory_order_relaxed);
    StartAll(&parts_);
  }

  void ChooseViews(const CollectionView& collection) {
    op_.views = op_.options.views;
    if (!IsEnabled(kPinnedViews, collection.map->cluster_version)) {
      op_.views = nullptr;
    } else if (op_.views == nullptr && (op_.has_fetch_phase || op_.options.tenants.size() > 1)) {
      op_.views = std::make_shared<ShardViews>();
    }
    context_.views = op_.views.get();
  }

  Status ChargeRequestCopies(const ShardPointers& shards, size_t copy_count) {
    VECTRON_RETURN_IF_ERROR(memory_.Add(op_.MemoryBytesToSplit()));
    if (copy_count == 1) return OkStatus();
    const size_t remote_count = std::count_if(shards.begin(), shards.end(), [&](const auto* shard) {
      return shard->copy_count() != 1 || shard->replicas[0].node != core_.options().node;
    });
    return memory_.Add(copy_count * op_.MemoryBytesPerShard() +
                       remote_count * copy_count / shards.size() * op_.MemoryBytesPerRemoteShard());
  }

  void MakeParts(const CollectionView& collection, typename Op::Input input,
                 const ShardPointers& shards, std::vector<PartType>* parts) {
    auto pieces = op_.Split(std::move(input), shards);
    parts->reserve(pieces.size());
    std::optional<uint64_t> ranking_seed;
    for (auto& [shard, piece] : pieces) {
      PartType& part = parts->emplace_back(&context_, collection, shard, catalog_lookup_);
      part.input = std::move(piece);
      if (Op::kIsWrite || shard->copy_count() <= 1) continue;
      if (!ranking_seed.has_value()) ranking_seed = core_.replica_selector().NewRankingSeed();
      part.ChooseReadReplica(*ranking_seed);
    }
  }

  void StartAll(std::vector<PartType>* parts) {
    // The last response may finish the request, so keep this object alive until the loop ends.
    const auto self = shared_from_this();
    for (PartType& part : *parts) part.Start();
  }

  void SendAttempt(ShardCall* call, cluster::WorkerApi& worker) override {
    // Capturing only one shared_ptr lets the callback avoid a heap allocation.
    auto on_response =
        [part = std::shared_ptr<PartType>(shared_from_this(), static_cast<PartType*>(call))](
            StatusOr<Response> response) {
          auto* const self = static_cast<FanOut*>(part->owner());
          self->RecordStage(*part, response);
          part->outcome = self->ChargeResponse(std::move(response));
          if constexpr (requires { response->seen_index; }) {
            if (part->outcome.ok()) return part->OnResponse(OkStatus(), part->outcome->seen_index);
          }
          part->OnResponse(part->outcome.status());
        };
    op_.Send(worker, *static_cast<PartType*>(call), context_.deadline, std::move(on_response));
  }

  void RecordStage(const PartType& part, const StatusOr<Response>& response) {
    if (op_.options.trace == nullptr) return;
    Stage stage{op_.StageName(), part.sent_at(), core_.clock().Now(),
                part.shard().id, part.target(),  OutcomeOf(response.status())};
    if constexpr (requires { response->times; }) {
      if (response.ok()) stage.times = response->times;
    }
    op_.options.trace->AddStage(std::move(stage));
  }

  // Counts a read's response against the request's work and memory budget. A response that exceeds
  // either limit is replaced by an error.
  StatusOr<Response> ChargeResponse(StatusOr<Response> response) {
    if constexpr (requires { response->work_used; }) {
      if (!response.ok()) return response;
      memory_.budget()->AddWork(response->work_used);
      VECTRON_RETURN_IF_ERROR(memory_.budget()->CheckWork());
      VECTRON_RETURN_IF_ERROR(memory_.Add(MemoryBytes(*response)));
    }
    return response;
  }

  void OnResharded(ShardCall* call, const CollectionView& collection) override {
    auto* const part = static_cast<PartType*>(call);
    if (!Op::kIsWrite) {
      part->resharded = collection;
      return OnFinished(call, MetadataChangedError(op_.collection));
    }
    ShardPointers shards = ShardsOfTenants(*collection.info, op_.options.tenants);
    std::erase_if(shards, [&](const auto* shard) { return !shard->range.Overlaps(part->range()); });
    MakeParts(collection, std::move(part->input), shards, &part->children);
    for (PartType& child : part->children) child.TakeOverFrom(*part);
    pending_parts_.fetch_add(part->children.size() - 1, std::memory_order_acq_rel);
    StartAll(&part->children);
  }

  void OnFinished(ShardCall* call, Status status) override {
    if (!status.ok()) static_cast<PartType*>(call)->outcome = std::move(status);
    if (pending_parts_.fetch_sub(1, std::memory_order_acq_rel) != 1) return;
    // Merge large responses on a compute thread, so as not to block the thread that delivered the
    // last response.
    constexpr size_t kInlineMergeBytesMax = 1 << 20;
    if (Op::kIsWrite || parts_.size() == 1 || memory_.bytes() <= kInlineMergeBytesMax) {
      return OnAllPartsFinished();
    }
    core_.RunOnComputePool(SchedulingKeyOfRequest(op_.collection, op_.options), op_.options.budget,
                           [this, self = shared_from_this()] { OnAllPartsFinished(); });
  }

  void OnAllPartsFinished() {
    // From here on, the merged result counts against the memory budget instead of the parts.
    memory_.Release();
    std::vector<PartType*> leaves;
    leaves.reserve(parts_.size());
    CollectLeaves(&parts_, &leaves);
    bool any_ok = false;
    bool any_maybe_applied = false;
    bool any_outdated = false;
    CollectionView resharded;
    for (const PartType* part : leaves) {
      any_ok |= part->outcome.ok();
      any_maybe_applied |= part->maybe_applied();
      any_outdated |= part->stale_reason() != StaleReason::kNone;
      if (part->resharded) resharded = part->resharded;
    }
    const bool has_effects = Op::kIsWrite && (any_ok || any_maybe_applied);
    if (op_.is_probe && any_ok) {
      catalog().Confirm(op_.collection);
    } else if (any_outdated && !has_effects) {
      catalog().Invalidate();
      if (!catalog().is_pinned()) return Restart(leaves);
    } else if (resharded) {
      replaced_parts_.push_back(std::exchange(parts_, {}));
      return Begin(resharded);
    } else if (any_ok) {
      catalog().Confirm(op_.collection);
      if (any_outdated && ResendFenced(leaves)) return;
    }
    if (op_.options.normalize_cosine) {
      for (PartType* part : leaves) {
        if (part->outcome.ok()) NormalizeRecords(part->collection()->config, *part->outcome);
      }
    }
    op_.Finish(core_, leaves);
  }

  static void NormalizeRecords([[maybe_unused]] const CollectionConfig& config,
                               [[maybe_unused]] Response& response) {
    if constexpr (requires { response.results; }) {
      for (auto& hits : response.results) {
        for (ScoredRecord& hit : hits) NormalizeCosineVectors(config, &hit.record.vectors);
      }
    } else if constexpr (requires { response.records; }) {
      for (Record& record : response.records) NormalizeCosineVectors(config, &record.vectors);
    } else if constexpr (requires { response.page.records; }) {
      for (Record& record : response.page.records) NormalizeCosineVectors(config, &record.vectors);
    }
  }

  void Restart(const std::vector<PartType*>& leaves) {
    if constexpr (requires { &Op::RestoreInput; }) {
      std::vector<typename Op::Input> pieces;
      for (PartType* part : leaves) pieces.push_back(std::move(part->input));
      op_.RestoreInput(std::move(pieces));
    }
    replaced_parts_.push_back(std::exchange(parts_, {}));
    Run();
  }

  // Resends the parts that a shard's fence rejected, this time bypassing the fence. Returns false
  // if there are no such parts. Called only after another shard has applied its part of the write.
  // That shard's fence had not been raised yet, so the metadata was still current when the request
  // began, and bypassing the fence is safe.
  bool ResendFenced(std::vector<PartType*> parts) {
    std::erase_if(
        parts, [](const PartType* part) { return part->stale_reason() != StaleReason::kFenced; });
    const auto self = shared_from_this();
    catalog_lookup_ = {};
    pending_parts_.store(parts.size(), std::memory_order_relaxed);
    for (PartType* part : parts) part->RestartUnfenced();
    return !parts.empty();
  }

  static void CollectLeaves(std::vector<PartType>* parts, std::vector<PartType*>* leaves) {
    for (PartType& part : *parts) {
      if (part.children.empty()) {
        leaves->push_back(&part);
      } else {
        CollectLeaves(&part.children, leaves);
      }
    }
  }

  Core& core_;
  Op op_;
  MemoryCharge memory_;  // Covers the parts and their responses.
  ShardCall::Context context_{.owner = this,
                              .core = &core_,
                              .collection = op_.collection,
                              .options = &op_.options,
                              .is_write = Op::kIsWrite,
                              .is_fetch_phase = op_.is_fetch_phase};
  std::vector<PartType> parts_;  // Never resized while a part is in flight.
  // The parts from before each restart, kept because the thread that sent them may still be using
  // them.
  std::vector<std::vector<PartType>> replaced_parts_;
  std::atomic<size_t> pending_parts_{0};
  CatalogLookup catalog_lookup_;  // Given to new parts.
};

template <typename Op>
void RunOperation(Core* core, Op op) {
  std::make_shared<FanOut<Op>>(core, std::move(op))->Run();
}

}  // namespace vectron::gateway
