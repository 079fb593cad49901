#include "worker/request_handler.h"

#include <absl/container/flat_hash_set.h>
#include <absl/strings/ascii.h>
#include <absl/strings/numbers.h>
#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <cmath>
#include <map>
#include <optional>
#include <utility>

#include "base/coverage_mark.h"
#include "base/request_thread.h"
#include "base/responder.h"
#include "base/retry_window.h"
#include "model/change_feed.h"
#include "model/derived_vectors.h"
#include "model/payload/filter.h"
#include "model/resharding.h"
#include "model/validation.h"
#include "model/vector_values.h"
#include "model/write_codec.h"
#include "model/write_op.h"
#include "shard/apply/change_feed.h"
#include "shard/apply/command.h"
#include "shard/maintenance/change_log_reader.h"
#include "shard/maintenance/verification.h"
#include "shard/read/search_effort.h"
#include "shard/read/shard_reader.h"
#include "shard/state/applier.h"
#include "worker/expirer.h"
#include "worker/monitoring_reads.h"

namespace vectron::worker {
namespace {

Status OutOfRange(const PointId& id, const HostedShard& hosted) {
  return MakeError(Reason::kStaleEpoch, fmt::format("point {} does not belong to shard {}",
                                                    id.ToString(), hosted.info.id.value()));
}

// Checks that all points or ids are in `range`, and in the shard's hash range.
template <typename Item>
Status CheckRange(const std::vector<Item>& items, const HostedShard& hosted, HashRange range = {}) {
  const shard::ShardDescriptorPtr shard = hosted.shard->applied().descriptor;
  if (shard == nullptr) return OkStatus();
  if (!range.Overlaps(shard->range)) return InvalidArgument("the request's hash range is invalid");
  range = range.Intersection(shard->range);
  if (range == HashRange{}) return OkStatus();
  for (const Item& item : items) {
    if (!range.Contains(IdOf(item).ShardingHash())) return OutOfRange(IdOf(item), hosted);
  }
  return OkStatus();
}

Status CheckRange(const WriteOp& op, const HostedShard& hosted, const HashRange& range) {
  // The range of a batch is checked when it is applied, because it may be a retry of one that a
  // larger shard has applied.
  return std::visit(
      [&]<typename Op>(const Op& body) {
        if constexpr (HasItems<Op>) return CheckRange(ItemsOf(body), hosted, range);
        return CheckRange(std::vector<PointId>(), hosted, range);
      },
      op);
}

// A fence is the minimum metadata version that a request must carry (model/fence.h). A new fence
// appears first in the cluster map, and the shard then commits it to its Raft log. That is normally
// quick, but takes longer on a full disk or after an unsafe recovery.
//
// Returns UNAVAILABLE, so that the caller retries, if the cluster map's fence rejects a write that
// the shard's fence still accepts. FencedError would be wrong here, because it guarantees that no
// earlier attempt of the write was applied, and the shard can check that only when it applies the
// write.
Status CheckPendingFence(const CatalogLookup& catalog_lookup, const HostedShard& hosted) {
  if (hosted.info.fence.Admits(catalog_lookup) ||
      !hosted.shard->applied().fence.Admits(catalog_lookup))
    return OkStatus();
  return MakeError(Reason::kUnavailable, "the shard is committing a metadata change");
}

// While a vector field is being added or removed, this node's cluster map and the shard briefly
// have different schemas, and either may reject a request that the gateway found valid. Makes such
// an error retryable.
Status MakeRetryableIfVectorsChanging(Status status, const HostedShard& hosted) {
  if (ReasonOf(status) != Reason::kInvalidArgument || !hosted.IsChangingVectorFields())
    return status;
  return MakeError(Reason::kUnavailable, "the shard is changing its vector fields");
}

// Checks that a shard with these vector fields and this fence has the models that the request was
// made for. During a change of model, either side may be ahead of the other.
Status CheckDerivedFields(const cluster::ShardRoute& route, const std::vector<VectorConfig>& fields,
                          const Fence& fence) {
  if (!route.derived_fields_hash.has_value()) return OkStatus();
  if (HashDerivedFields(fields) == route.derived_fields_hash) return OkStatus();
  // The gateway does not know the fields that the catalog lost in an unsafe recovery.
  std::vector<VectorConfig> known = fields;
  std::erase_if(known, shard::IsOrphaned);
  if (HashDerivedFields(known) == route.derived_fields_hash) return OkStatus();
  CoverageMark("read_met_other_model");
  if (fence.version() >= route.fence_version) return FencedError();
  return MakeError(Reason::kUnavailable, "the shard is changing its vector fields");
}

Status ValidateSearches(const CollectionConfig& config, const cluster::SearchRequest& request,
                        const Limits& limits) {
  if (request.queries.empty()) return InvalidArgument("a search needs at least one query");
  if (request.queries.size() > limits.batch_queries_max) {
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("{} queries in one request, the limit is {}",
                                 request.queries.size(), limits.batch_queries_max));
  }
  for (size_t i = 0; i < request.queries.size(); ++i) {
    const Status status = ValidateSearch(config, request.queries[i]);
    if (status.ok()) continue;
    return request.queries.size() == 1 ? status : Annotate(status, fmt::format("query {}", i));
  }
  return OkStatus();
}

// Limits for a "small" read, which takes about a millisecond at most and may run on the caller's
// thread. The caller is often one of the few network threads. A larger read on such a thread would
// delay other requests, and would keep the thread from noticing that the client has disconnected.
constexpr uint64_t kSmallSearchCandidatesMax = 1'024;
constexpr size_t kSmallReadPointsMax = 256;
// Limit on the CPU work of a small read, in the units of base/budget.h. Large enough to scan the
// unindexed vectors of a load (AdmissionControl::Options::unindexed_count_target).
constexpr uint64_t kSmallReadWorkMax = 8'000'000;

// Returns the effort that the query asks of one of `shard_count` shards. The `ef_search` in the
// request takes precedence over the one in `collection`, which may be out of date.
index::Effort RequestedEffort(const CollectionConfig& collection,
                              const cluster::SearchRequest& request, const SearchQuery& query,
                              uint32_t shard_count) {
  const VectorConfig* const field = FindVectorField(collection.vectors, query.vector_name);
  if (field == nullptr) return {.ef = 1};  // The search will be rejected.
  const auto number = static_cast<size_t>(field - collection.vectors.data());
  const uint32_t ef_search =
      number < request.ef_search.size() ? request.ef_search[number] : field->index.ef_search();
  return shard::ResolveEffort(query.params, ef_search, shard_count);
}

bool IsSmall(const cluster::SearchRequest& request, const CollectionConfig& collection) {
  uint64_t candidates = 0;
  for (const SearchQuery& query : request.queries) {
    if (query.params.exact() || query.examples.has_value() || !query.filter.empty()) return false;
    if (query.params.ignore_quantization() || query.params.oversampling() > 1) return false;
    // The cost of a sparse or text search depends on its posting lists, not on k.
    if (!query.indices.empty() || query.text.has_value()) return false;
    const index::Effort effort = RequestedEffort(collection, request, query, /*shard_count=*/1);
    // A search with a recall target may grow to several times its first width.
    candidates +=
        std::max<uint64_t>(query.k, effort.ef != 0 ? effort.ef : 4 * effort.Width(query.k));
  }
  return candidates <= kSmallSearchCandidatesMax;
}
// Whether the request is for ids in whichever tenants have them.
bool SearchesTenants(const cluster::GetRequest& request, const CollectionConfig& collection) {
  return collection.is_multitenant &&
         !std::all_of(request.ids.begin(), request.ids.end(), std::mem_fn(&PointId::has_tenant));
}

bool IsSmall(const cluster::GetRequest& request, const CollectionConfig& collection) {
  return request.ids.size() <= kSmallReadPointsMax && !SearchesTenants(request, collection);
}
bool IsSmall(const cluster::ScrollRequest& request, const CollectionConfig&) {
  const ScrollQuery& query = request.query;
  return query.limit <= kSmallReadPointsMax && query.filter.empty() &&
         !query.order_by.has_value() && !query.sample_seed.has_value();
}
bool IsSmall(const cluster::CountRequest& request, const CollectionConfig&) {
  return request.filter.empty() && !request.expired_by.has_value();
}
bool IsSmall(const cluster::AggregationRequest&, const CollectionConfig&) { return false; }
bool IsSmall(const cluster::ChangesRequest&, const CollectionConfig&) { return false; }

// Checks that a shard with this fence has the settings that the reader of its changes knows.
Status CheckSettingsAreKnown(const internal::FeedRead& read, const Fence& fence) {
  if (read.map_version() == 0) return OkStatus();
  if (fence.version() < read.fence_version())
    return RecoveringError("the shard is committing a metadata change");
  if (fence.version() <= read.map_version()) return OkStatus();
  return MakeError(Reason::kConditionFailed, "the collection's settings have changed");
}

// Checks a batch that a standby has received from another cluster.
Status CheckMirroredBatch(const HostedShard& hosted, const shard::Command& command) {
  VECTRON_RETURN_IF_ERROR(ValidatePositions(command.feed->from_positions()));
  VECTRON_RETURN_IF_ERROR(ValidatePositions(command.feed->to_positions()));
  // The primary may allow larger payloads than this node does.
  const Limits limits{.payload_bytes_max = SIZE_MAX, .payload_depth_max = kPayloadDepthMax};
  for (const WriteOp& op : command.feed_writes) {
    // Clients cannot delete a key marker, but a shard does when it sets another.
    const auto* const set = std::get_if<ChangeIdSet>(&op);
    if (set != nullptr && set->kind == ChangeIdSet::Kind::kDelete && set->ids.empty() &&
        KeyStateOfMarker(set->name) != KeyState::kImplicit) {
      continue;
    }
    VECTRON_RETURN_IF_ERROR(ValidateWrite(*hosted.collection, op, limits));
  }
  return OkStatus();
}

// The response of a standby's shard to a batch.
StatusOr<internal::FeedProgress> MirrorProgressOf(const HostedShard& hosted,
                                                  uint64_t fence_version) {
  const shard::AppliedState state = hosted.shard->applied();
  VECTRON_RETURN_IF_ERROR(hosted.CheckOwnsRange(state));
  if (state.resharding.is_read_only() != hosted.is_read_only ||
      state.fence.version() != fence_version || hosted.info.fence.version() != fence_version) {
    return RecoveringError("the shard is committing a metadata change");
  }
  internal::FeedProgress progress;
  *progress.mutable_positions() = state.resharding.positions();
  return progress;
}

DiskSpaceUse DiskSpaceUseOf(const WriteOp& op) {
  if (const auto* batch = std::get_if<AtomicBatch>(&op)) {
    const bool adds = std::any_of(
        batch->steps.begin(), batch->steps.end(),
        [](const WriteStep& step) { return DiskSpaceUseOf(step.op) == DiskSpaceUse::kAddData; });
    return adds ? DiskSpaceUse::kAddData : DiskSpaceUse::kDeleteData;
  }
  if (const auto* set = std::get_if<ChangeIdSet>(&op)) {
    const bool grows =
        (set->kind == ChangeIdSet::Kind::kReplace || set->kind == ChangeIdSet::Kind::kAdd) &&
        KeyStateOfMarker(set->name) != KeyState::kDeleted;
    return grows ? DiskSpaceUse::kAddData : DiskSpaceUse::kDeleteData;
  }
  const bool is_deletion =
      std::holds_alternative<DeletePoints>(op) || std::holds_alternative<DeleteVectors>(op) ||
      std::holds_alternative<DeletePayloadKeys>(op) || std::holds_alternative<ClearPayload>(op) ||
      std::holds_alternative<DeleteTenant>(op);
  return is_deletion ? DiskSpaceUse::kDeleteData : DiskSpaceUse::kAddData;
}

// A collection or tenant has one of each in the executor, so that its small reads do not wait
// behind its large ones, and a write that has its turn does not wait behind those that have not.
enum class Queue : uint8_t { kLargeReads, kSmallReads, kWritesWithTurn, kWritesWithoutTurn };

SchedulingKey KeyOf(const HostedShard& hosted, std::string_view tenant, Queue queue) {
  return SchedulingKeyOf(hosted.collection->name, tenant) + static_cast<SchedulingKey>(queue);
}

// Estimates the extra memory needed to apply a write's points. This can be many times the size of
// the log entry, which is all that the Raft layer's own memory accounting covers.
uint64_t EstimateApplyMemoryBytes(const WriteOp& op) {
  // The memory limit leaves enough headroom for this many points, so most writes reserve nothing.
  constexpr size_t kUncountedPoints = 1'024;
  const size_t point_count = CountPointsWithVectors(op);
  return point_count > kUncountedPoints ? point_count * kMemoryBytesPerWrittenPoint : 0;
}

// Returns the approximate memory that a write holds while admission control delays it.
size_t BytesOf(const WriteOp& op) {
  size_t bytes = sizeof(op);
  ForEachOp(op, [&](const WriteOp& step) {
    for (const Point& point : WrittenPoints(step)) {
      bytes += sizeof(Point) + point.payload.size();
      for (const NamedVector& vector : point.vectors) bytes += ContentBytes(vector);
    }
  });
  return bytes;
}

// Returns the write's cost in the WriteQueue of each of its tenants.
uint64_t QueueCostOf(const WriteOp& op, const Tenants& tenants) {
  // No other write may come between the evaluation of the filters and the batch.
  if (HasStepWithFilter(op)) return WriteQueue::kCostMax;
  if (tenants.empty()) return 1;
  // The other operations read stored payloads, so their cost is not known in advance.
  bool is_blind = true;
  ForEachOp(op, [&](const WriteOp& step) {
    const auto* const upsert = std::get_if<UpsertPoints>(&step);
    is_blind &=
        upsert != nullptr ? upsert->condition.empty() : std::holds_alternative<DeletePoints>(step);
  });
  if (!is_blind) return WriteQueue::kCostMax;
  return (BytesOf(op) + CountIds(op) * kMemoryBytesPerWrittenPoint) / tenants.size();
}

// Sets Record::has_string_key in a read's response.
template <typename Response>
Status MarkStringKeys(shard::ShardReader& reader, Response* response) {
  std::map<std::string_view, bool> is_string;
  Status status;
  [[maybe_unused]] const auto mark = [&](Record& record) {
    const std::string_view tenant = record.id.tenant();
    if (tenant.empty() || !std::all_of(tenant.begin(), tenant.end(), absl::ascii_isdigit)) return;
    const auto [known, is_new] = is_string.emplace(tenant, false);
    if (is_new) {
      const auto found = reader.Aggregate({TenantAggregation()}, {.tenant = tenant});
      status.Update(found.status());
      known->second =
          found.ok() && !found->tenants.empty() && found->tenants[0].key == KeyState::kString;
    }
    record.has_string_key = known->second;
  };
  if constexpr (requires { response->results; }) {
    for (auto& hits : response->results) {
      for (ScoredRecord& hit : hits) mark(hit.record);
    }
  } else if constexpr (requires { response->records; }) {
    for (Record& record : response->records) mark(record);
  } else if constexpr (requires { response->page.records; }) {
    for (Record& record : response->page.records) mark(record);
  }
  return status;
}

// Returns whether a search should run before it has its read index.
bool ShouldSpeculate(const consensus::GroupStatus& group, const cluster::ReadOptions& read) {
  // On a busy node, the extra handoff costs more than the overlap gains.
  if (read.consistency != Consistency::kLinearizable || read.is_thread_busy || read.must_offload)
    return false;
  // With a write in flight, the search would probably have to be repeated.
  return group.leader.has_value() && group.applied == group.last_index;
}

// Returns whether the read may wait for the disk or for an index. Any read may have to load the
// shard. A search may also have to wait for an index, and a count collects the shard's statistics.
// Vectors are the bulk of the store, so reading them is likely to wait for the disk.
template <typename Request>
bool MayBlock(const HostedShard& hosted, const Request& request) {
  const shard::ShardUsage usage = hosted.shard->usage();
  if (usage.residency != shard::Residency::kLoaded) return true;
  if constexpr (requires { request.select; }) {
    if (request.select.vectors) return true;
  }
  return std::is_same_v<Request, cluster::SearchRequest>
             ? !usage.is_warm || !usage.has_vectors_in_memory
             : std::is_same_v<Request, cluster::CountRequest>;
}

// Runs a read on a replica that has applied the read index. See RequestHandler::Read for `validate`
// and `execute`.
template <typename Response, typename Request, typename Validate, typename Execute>
StatusOr<Response> ExecuteRead(const HostedShard& hosted, const Request& request,
                               const Validate& validate, const Execute& execute) {
  // Check again now that all range and fence changes up to the read index are applied.
  const shard::AppliedState state = hosted.shard->applied();
  VECTRON_RETURN_IF_ERROR(
      shard::CheckRangeVersion(hosted.info.id, state.descriptor, request.route.version));
  VECTRON_RETURN_IF_ERROR(hosted.CheckOwnsRange(state));
  if (!state.fence.Admits(request.route.catalog)) return FencedError();
  if (state.descriptor != nullptr) {
    VECTRON_RETURN_IF_ERROR(
        CheckDerivedFields(request.route, state.descriptor->vectors, state.fence));
  }
  // Validation is deferred to here because it is too slow for a network thread.
  VECTRON_RETURN_IF_ERROR(MakeRetryableIfVectorsChanging(validate(hosted, request), hosted));
  if constexpr (std::is_same_v<Request, cluster::CountRequest>) {
    if (auto count = CountFromSummary(request, *hosted.shard)) return *std::move(count);
  }
  if constexpr (std::is_same_v<Request, cluster::ChangesRequest>) {
    VECTRON_RETURN_IF_ERROR(CheckSettingsAreKnown(request.feed, state.fence));
    if (shard::IsAtEndOfLog(state.resharding, request.feed)) {
      Response end{.seen_index = state.hash.index};
      end.page.set_has_caught_up(true);
      return end;
    }
  }
  Response response;
  const auto read = [&](shard::ShardReader& reader) -> Status {
    // The view may be newer than `state`.
    const shard::ReadView& view = reader.view();
    VECTRON_RETURN_IF_ERROR(
        CheckDerivedFields(request.route, view.schema().vectors(), view.state.fence));
    VECTRON_ASSIGN_OR_RETURN(response, execute(hosted, request, reader));
    response.seen_index = view.applied();
    return hosted.collection->is_multitenant ? MarkStringKeys(reader, &response) : OkStatus();
  };
  VECTRON_RETURN_IF_ERROR(MakeRetryableIfVectorsChanging(
      hosted.shard->Read(read, request.read.view_index, request.read.view_lease,
                         PurposeOf(request)),
      hosted));
  return response;
}

uint64_t Microseconds(Duration duration) { return duration / std::chrono::microseconds(1); }

}  // namespace

Status ShuttingDown() { return MakeError(Reason::kShuttingDown, "the worker is shutting down"); }

Status CheckReadActive(const cluster::ReadOptions& read, TimePoint now) {
  if (read.cancelled != nullptr && read.cancelled->load(std::memory_order_relaxed)) {
    return MakeError(Reason::kCancelled, "the caller cancelled the request");
  }
  if (now < read.deadline) return OkStatus();
  return MakeError(Reason::kDeadlineExceeded, "the deadline expired before the request could run");
}

struct RequestHandler::WriteCall {
  cluster::WriteRequest request;
  HostedShardPtr hosted;
  Responder<WriteResult> responder;
  TimePoint arrived_at;
  Tenants tenants = {};
  std::optional<WriteQueue::Turn> turn = std::nullopt;
};

// `ticket` counts the request as in flight, so that shutdown waits for it. It is declared first so
// that it is destroyed last, after the response is sent.
template <typename Request, typename Response>
struct RequestHandler::ReadCall {
  RequestTracker::Ticket ticket;
  Request request;
  HostedShardPtr hosted;
  Responder<Response> responder;
  TimePoint arrived_at;
  // The caller's, if the read may run there while it is small.
  std::shared_ptr<RequestThread> thread = nullptr;
  Duration read_index_wait = {};

  // A *speculative* read runs while its read index is being confirmed. Its response stands if the
  // replica had applied that index before. Whichever of the two steps ends last decides.
  struct Speculation {
    LogIndex applied;
    StatusOr<LogIndex> read_index{};
    StatusOr<Response> response{};
    bool has_run = false;
  };
  std::optional<Speculation> speculation = {};
  bool has_one_step_ended = false;
  // Returns true for the second step.
  bool EndStep() { return std::atomic_ref(has_one_step_ended).exchange(true); }
};

struct RequestHandler::VerifyCall {
  cluster::VerifyRequest request;
  HostedShardPtr hosted;
  Responder<cluster::ContentHash> responder;
};

StatusOr<HostedShardPtr> RequestHandler::FindShard(const cluster::ShardRoute& route) const {
  HostedShardPtr hosted = environment_.table->Find(route.shard);
  if (hosted == nullptr) return environment_.lifecycle->NotServingError(route.shard);
  const Status routed =
      shard::CheckRangeVersion(route.shard, hosted->shard->applied().descriptor, route.version);
  // Reject only a route that is older than the shard's hash range. If the route is newer, this
  // replica may just be lagging and can still catch up.
  if (ReasonOf(routed) == Reason::kStaleEpoch) return routed;
  return hosted;
}

Status RequestHandler::TranslateGroupError(const Status& status, ShardId shard) const {
  if (ReasonOf(status) != Reason::kShuttingDown) return status;
  if (environment_.table->Find(shard) != nullptr) return status;
  return environment_.lifecycle->NotServingError(shard);
}

void RequestHandler::Write(cluster::WriteRequest request, Callback<WriteResult> done) {
  const TimePoint begin = environment_.clock->Now();
  RequestTracker::Ticket ticket = environment_.tracker->Enter();
  const bool has_ticket = static_cast<bool>(ticket);
  auto finish = WithMetrics(Operation::kWrite, std::move(ticket), std::move(done));
  if (!has_ticket) return finish(ShuttingDown());
  StatusOr<HostedShardPtr> hosted = FindShard(request.route);
  if (!hosted.ok()) return finish(hosted.status());
  Status status = MakeRetryableIfVectorsChanging(
      ValidateWrite(*(*hosted)->collection, request.op, limits_), **hosted);
  if (status.ok()) status = CheckRange(request.op, **hosted, request.range);
  if (status.ok()) status = (*hosted)->CheckOwnsRange((*hosted)->shard->applied());
  if (status.ok()) status = CheckPendingFence(request.route.catalog, **hosted);
  if (!status.ok()) return finish(std::move(status));
  StatusOr<Duration> delay = Admit(request.op, **hosted, request.deadline);
  // A follower skips admission control and proposes the write anyway, so that the caller gets
  // NOT_LEADER with a leader hint.
  if ((!delay.ok() || *delay > Duration::zero()) && !IsLeader(**hosted)) delay = Duration::zero();
  if (!delay.ok()) return finish(delay.status());

  auto call = std::make_shared<WriteCall>(
      WriteCall{std::move(request), *std::move(hosted), Responder(std::move(finish)), begin});
  const TimePoint wait_end = environment_.admission->ComputeWaitEnd(
      CountPointsWithVectors(call->request.op), call->request.deadline);
  if (*delay <= Duration::zero()) return WaitForIndexing(call, wait_end);
  const Status queued = environment_.admission->RunLater(
      *delay, BytesOf(call->request.op),
      [self = shared_from_this(), call, wait_end] { self->WaitForIndexing(call, wait_end); });
  if (!queued.ok()) call->responder(queued);
}

void RequestHandler::WaitForIndexing(const std::shared_ptr<WriteCall>& call, TimePoint wait_end) {
  const HostedShard& hosted = *call->hosted;
  const bool is_feed_behind =
      hosted.is_resharding() && environment_.resharder->ShouldSlowWrites(hosted.info.id);
  const shard::IndexingBacklog backlog = hosted.shard->backlog();
  const bool should_wait =
      is_feed_behind || environment_.admission->ShouldWait(hosted.info.id, backlog.vector_count,
                                                           backlog.scan_fraction);
  const Duration wait = environment_.admission->ComputeWait(wait_end);
  if (!should_wait || wait == Duration::zero() || !IsLeader(hosted)) return Schedule(call);
  const Status queued = environment_.admission->RunLater(
      wait, BytesOf(call->request.op),
      [self = shared_from_this(), call, wait_end] { self->WaitForIndexing(call, wait_end); });
  // The backlog is below its limit, so a write that cannot wait is accepted.
  if (!queued.ok()) Schedule(call);
}

void RequestHandler::Schedule(const std::shared_ptr<WriteCall>& call) {
  call->tenants = TenantsOf(call->request.op);
  // A follower's proposal fails with a leader hint. It must not wait for turns that this replica
  // gave out as the leader.
  const auto group = environment_.host->GetStatus(call->hosted->group());
  if (group.ok() && group->leader.has_value() && !group->is_leader) return Propose(call);
  if (!HasStepWithFilter(call->request.op)) return AwaitTurn(call);
  // Other writes wait during this batch's turn, so build the payload indexes that it needs first.
  Offload(call, [self = shared_from_this(), call] {
    const Status status = self->ResolveFilters(call.get(), self->limits_.read_work_max);
    status.ok() ? self->AwaitTurn(call) : call->responder(status);
  });
}

void RequestHandler::AwaitTurn(const std::shared_ptr<WriteCall>& call) {
  auto start = [self = shared_from_this(), call](StatusOr<WriteQueue::Turn> turn, bool has_waited) {
    if (!turn.ok()) return call->responder(turn.status());
    call->turn = *std::move(turn);
    if (!has_waited && !HasStepWithFilter(call->request.op)) return self->Propose(call);
    self->Offload(call, [self, call] {
      constexpr uint64_t kTurnWorkMax = 500'000'000;
      const Status status = self->ResolveFilters(call.get(), kTurnWorkMax);
      status.ok() ? self->Propose(call) : call->responder(status);
    });
  };
  write_queue_->Enter(call->hosted->info.id, call->tenants,
                      QueueCostOf(call->request.op, call->tenants), call->request.deadline,
                      std::move(start));
}

// A write that has timed out is still in the log. If its turn ended with it, a tenant could fill
// the log by setting short timeouts.
void RequestHandler::EndTurn(WriteCall* call, const Status& status) const {
  // A later leader may have replaced the entry, and never reach its index.
  constexpr std::chrono::seconds kWaitMax{60};
  const std::optional<WriteQueue::Turn> turn = std::exchange(call->turn, std::nullopt);
  if (!turn.has_value() || !IsOutcomeUnknown(status)) return;
  for (const auto& [key, value] : DetailsOf(status)) {
    uint64_t index = 0;
    if (key != "log_index" || !absl::SimpleAtoi(value, &index)) continue;
    environment_.host->WaitApplied(call->hosted->group(), LogIndex(index),
                                   environment_.clock->Now() + kWaitMax,
                                   [turn](const StatusOr<LogIndex>&) {});
  }
}

shard::UsageRule RequestHandler::UsageRuleOf(const HostedShard& hosted) const {
  const bool is_exact = hosted.collection->is_multitenant &&
                        IsEnabled(kExactTenantUsage, environment_.lifecycle->cluster_version());
  return is_exact ? shard::UsageRule::kExact : shard::UsageRule::kEstimate;
}

void RequestHandler::Offload(const std::shared_ptr<WriteCall>& call, FairExecutor::Task step) {
  const SchedulingKey key =
      KeyOf(*call->hosted, call->tenants.size() == 1 ? call->tenants[0] : std::string_view(),
            call->turn.has_value() ? Queue::kWritesWithTurn : Queue::kWritesWithoutTurn);
  if (environment_.executor->TrySubmit(key, std::move(step))) return;
  call->responder(environment_.tracker->closed()
                      ? ShuttingDown()
                      : MakeError(Reason::kOverloaded, "too many writes are queued on this worker",
                                  {{"retry_after_ms", "50"}}));
}

Status RequestHandler::ResolveFilters(WriteCall* call, uint64_t work_max) const {
  constexpr size_t kMatchesMax = 65'536;
  // A follower's proposal fails, or else the batch finds that its read index is too old.
  if (!HasStepWithFilter(call->request.op) || !IsLeader(*call->hosted)) return OkStatus();
  const shard::Shard& shard = *call->hosted->shard;
  auto& batch = std::get<AtomicBatch>(call->request.op);
  batch.read_index = shard.AppliedIndex();
  Budget budget({.work_max = work_max,
                 .memory_bytes_max = limits_.request_memory_bytes_max,
                 .pool = environment_.request_memory,
                 .clock = environment_.clock,
                 .deadline = call->request.deadline});
  size_t match_count = 0;
  for (WriteStep& step : batch.steps) {
    if (step.filter.empty()) continue;
    const ScrollQuery query{.limit = static_cast<uint32_t>(kMatchesMax - match_count + 1),
                            .filter = step.filter};
    StatusOr<ScrollPage> page = RunWithBudget(&budget, [&] {
      return shard::ReadOnce(shard, [&](shard::ShardReader& reader) {
        return reader.Scroll(query, {}, {.tenant = step.tenant()});
      });
    });
    if (page.ok()) match_count += page->records.size();
    if (match_count > kMatchesMax || budget.work_used() > work_max) {
      return MakeError(Reason::kNotAtomic,
                       fmt::format("the batch cannot be atomic, because its filters match more "
                                   "than {} points or take too long",
                                   kMatchesMax));
    }
    VECTRON_RETURN_IF_ERROR(page.status());
    std::vector<PointId>& ids = *MutableIdsOf(&step.op);
    ids.clear();
    for (Record& record : page->records) ids.push_back(std::move(record.id));
  }
  return OkStatus();
}

StatusOr<Duration> RequestHandler::Admit(const WriteOp& op, const HostedShard& hosted,
                                         Deadline deadline) const {
  VECTRON_RETURN_IF_ERROR(environment_.admission->CheckDiskSpace(DiskSpaceUseOf(op)));
  VECTRON_RETURN_IF_ERROR(hosted.shard->CheckWritable(op));
  if (CountPointsWithVectors(op) == 0) return Duration::zero();
  return environment_.admission->ComputeWriteDelay(hosted.shard->backlog().scan_fraction, deadline);
}

bool RequestHandler::IsLeader(const HostedShard& hosted) const {
  const auto group = environment_.host->GetStatus(hosted.group());
  return group.ok() && group->is_leader;
}

void RequestHandler::Propose(const std::shared_ptr<WriteCall>& call) {
  uint64_t reserved_bytes = EstimateApplyMemoryBytes(call->request.op);
  std::shared_ptr<MemoryReservation> reservation;
  if (reserved_bytes > 0 && IsLeader(*call->hosted)) {
    reservation = std::make_shared<MemoryReservation>(environment_.memory);
    const Status reserved = reservation->Resize(reserved_bytes);
    if (!reserved.ok()) return call->responder(Annotate(reserved, "indexing these points"));
  } else {
    reserved_bytes = 0;
  }
  const shard::AppliedState state = call->hosted->shard->applied();
  const shard::CommandHeader header{
      .payload_bytes_max = limits_.payload_bytes_max,
      .change_bytes_max = limits_.request_bytes_max,
      .scan_bytes_max = limits_.write_scan_bytes_max,
      .range_version = call->request.route.version,
      .max_mod_index = call->request.max_mod_index,
      .descriptor = state.is_descriptor_in_log ? nullptr : state.descriptor,
      .catalog = call->request.route.catalog,
      .range = call->request.range,
      .quotas = std::move(call->request.quotas),
      .time_s = environment_.time->LatestSeconds(),
      .usage_rule = UsageRuleOf(*call->hosted)};
  consensus::Proposal proposal{call->request.session,
                               shard::EncodeCommand(call->request.op, header),
                               DiskSpaceUseOf(call->request.op)};
  const bool is_batch = std::holds_alternative<AtomicBatch>(call->request.op);
  call->request.op = WriteOp();  // free its memory
  // Propose checks that the voters have `apply_memory_bytes` of memory available to apply the
  // write. Include the memory reserved for the other writes in flight, because the memory usage
  // that the followers last reported does not include those writes yet.
  if (reserved_bytes > 0) proposal.apply_memory_bytes = total_reserved_bytes_ += reserved_bytes;
  environment_.host->Propose(
      call->hosted->group(), std::move(proposal), call->request.deadline,
      [self = shared_from_this(), call, is_batch, reserved_bytes, reservation,
       proposed_at = environment_.clock->Now()](StatusOr<consensus::ProposalResult> applied) {
        self->EndTurn(call.get(), applied.status());
        if (reserved_bytes > 0) {
          reservation->Release();
          self->total_reserved_bytes_ -= reserved_bytes;
        }
        if (!applied.ok()) {
          return call->responder(
              self->TranslateGroupError(applied.status(), call->hosted->info.id));
        }
        WriteResult result{applied->index};
        const StatusOr<uint64_t> changed =
            shard::DecodeWriteResult(applied->result, is_batch ? &result.step_counts : nullptr);
        if (!changed.ok()) return call->responder(changed.status());
        result.changed_count = *changed;
        result.times = {.queue_us = Microseconds(proposed_at - call->arrived_at),
                        .commit_us = Microseconds(self->environment_.clock->Now() - proposed_at)};
        call->responder(std::move(result));
      });
}

template <typename Request>
std::optional<LogIndex> RequestHandler::TryGetReadIndex(const HostedShard& hosted,
                                                        const Request& request) const {
  if (request.read.consistency == Consistency::kLinearizable) {
    return environment_.host->TryReadIndex(hosted.group());
  }
  const LogIndex visible_index = hosted.shard->AppliedIndex();
  if (request.read.consistency == Consistency::kSession && visible_index < request.read.min_index) {
    return std::nullopt;
  }
  return visible_index;
}

void RequestHandler::AwaitReadIndex(const HostedShard& hosted, const cluster::ReadOptions& read,
                                    Callback<LogIndex> done) {
  consensus::Host* const host = environment_.host;
  const GroupId group = hosted.group();
  if (read.consistency != Consistency::kSession) {
    return host->ReadIndex(group, read.deadline, std::move(done));
  }
  // The client chooses both `min_index` and the deadline, and the wait cannot be cancelled.
  const Deadline deadline = CatchUpDeadline(read);
  if (hosted.info.copy_count() == 1) {
    return host->WaitApplied(group, read.min_index, deadline, std::move(done));
  }
  // Session consistency only requires waiting until `min_index` is applied. However, on a lagging
  // or partitioned replica that wait could last until the deadline, whereas ReadIndex fails fast.
  host->ReadIndex(group, deadline,
                  [host, group, min_index = read.min_index, deadline,
                   done = std::move(done)](StatusOr<LogIndex> index) mutable {
                    if (!index.ok() || *index >= min_index) return done(std::move(index));
                    host->WaitApplied(group, min_index, deadline, std::move(done));
                  });
}

template <typename Response, typename Body>
std::optional<StatusOr<Response>> RequestHandler::TryRead(const cluster::ReadOptions& read,
                                                          bool is_small, const Body& body) const {
  const uint64_t work_max = std::min(limits_.read_work_max, read.work_max.value_or(UINT64_MAX));
  Budget budget({.work_max = is_small ? std::min(work_max, kSmallReadWorkMax) : work_max,
                 .memory_bytes_max = std::min<size_t>(limits_.request_memory_bytes_max,
                                                      read.memory_bytes_max.value_or(SIZE_MAX)),
                 .pool = environment_.request_memory,
                 .clock = environment_.clock,
                 .deadline = read.deadline,
                 .cancelled = read.cancelled});
  const TimePoint begin = environment_.clock->Now();
  StatusOr<Response> response = RunWithBudget(&budget, body);
  if (is_small && budget.work_used() > kSmallReadWorkMax) return std::nullopt;
  if (response.ok()) {
    response->work_used = budget.work_used();
    response->times.execute_us = Microseconds(environment_.clock->Now() - begin);
  }
  return response;
}

template <typename Call, typename Run>
void RequestHandler::Enqueue(const std::shared_ptr<Call>& call, const Run& run, bool is_small) {
  if (!is_small || call->thread == nullptr) return Submit(call, run, is_small);
  auto step = [self = shared_from_this(), call, run] {
    if (call->speculation && call->speculation->has_run) return self->Conclude(call, run);
    const FairExecutor::Slot slot = self->TryAcquireSlot(*call->hosted, call->request);
    slot ? self->RunAndRespond(call, run, /*is_small=*/true)
         : self->Submit(call, run, /*is_small=*/true);
  };
  if (!call->thread->Post(std::move(step))) Submit(call, run, is_small);
}

template <typename Call, typename Run>
void RequestHandler::Submit(const std::shared_ptr<Call>& call, const Run& run, bool is_small) {
  const bool queued = environment_.executor->TrySubmit(
      KeyOf(*call->hosted, call->request.read.tenant,
            is_small ? Queue::kSmallReads : Queue::kLargeReads),
      [self = shared_from_this(), call, run, is_small] {
        if (call->speculation && call->speculation->has_run) return self->Conclude(call, run);
        self->RunAndRespond(call, run, is_small);
      },
      [&read = call->request.read, clock = environment_.clock] {
        return !CheckReadActive(read, clock->Now()).ok();
      });
  if (queued) return;
  call->responder(MakeError(Reason::kOverloaded, "too many searches are queued on this worker",
                            {{"retry_after_ms", "50"}}));
}

template <typename Request>
FairExecutor::Slot RequestHandler::TryAcquireSlot(const HostedShard& hosted,
                                                  const Request& request) const {
  return MayBlock(hosted, request) ? FairExecutor::Slot() : environment_.executor->TryAcquireSlot();
}

template <typename Call, typename Run>
void RequestHandler::RunAndRespond(const std::shared_ptr<Call>& call, const Run& run,
                                   bool is_small) {
  const Duration wait = environment_.clock->Now() - call->arrived_at;
  auto response = run(*call->hosted, call->request, is_small);
  if (!response.has_value()) return Submit(call, run, /*is_small=*/false);
  if (response->ok()) {
    (*response)->times.read_index_us = Microseconds(call->read_index_wait);
    (*response)->times.queue_us = Microseconds(wait - call->read_index_wait);
  }
  if (!call->speculation) return call->responder(*std::move(response));
  call->speculation->response = *std::move(response);
  call->speculation->has_run = true;
  if (call->EndStep()) Conclude(call, run);
}

template <typename Call, typename Run>
void RequestHandler::Conclude(const std::shared_ptr<Call>& call, const Run& run) {
  auto [applied, read_index, response, has_run] = *std::exchange(call->speculation, std::nullopt);
  if (!read_index.ok())
    return call->responder(TranslateGroupError(read_index.status(), call->hosted->info.id));
  call->read_index_wait = environment_.clock->Now() - call->arrived_at;
  if (*read_index > applied) {
    CoverageMark("speculative_search_repeated");
    return Enqueue(call, run, IsSmall(call->request, *call->hosted->collection));
  }
  if (response.ok()) {
    response->times.read_index_us =
        Microseconds(call->read_index_wait) - response->times.queue_us - response->times.execute_us;
  }
  call->responder(std::move(response));
}

template <typename Call, typename Run>
void RequestHandler::EnqueueAfterReadIndex(const std::shared_ptr<Call>& call, const Run& run,
                                           bool is_small) {
  const bool speculates = call->speculation.has_value();
  AwaitReadIndex(
      *call->hosted, call->request.read,
      [self = shared_from_this(), call, run, is_small, speculates](StatusOr<LogIndex> index) {
        if (speculates) {
          call->speculation->read_index = std::move(index);
          // The response must not be delivered on a Raft thread.
          if (call->EndStep()) self->Enqueue(call, run, /*is_small=*/true);
        } else if (index.ok()) {
          call->read_index_wait = self->environment_.clock->Now() - call->arrived_at;
          self->Enqueue(call, run, is_small);
        } else {
          call->responder(self->TranslateGroupError(index.status(), call->hosted->info.id));
        }
      });
  if (speculates) Enqueue(call, run, is_small);
}

StatusOr<RequestHandler::AdmittedRead> RequestHandler::AdmitRead(Operation operation,
                                                                 const cluster::ShardRoute& route,
                                                                 const cluster::ReadOptions& read,
                                                                 TimePoint now) const {
  VECTRON_ASSIGN_OR_RETURN(HostedShardPtr hosted, FindShard(route));
  if (!hosted->info.fence.Admits(route.catalog)) return FencedError();
  VECTRON_RETURN_IF_ERROR(CheckReadActive(read, now));
  std::optional<LogIndex> speculation_index;
  if (hosted->info.copy_count() > 1) {
    if (const auto group = environment_.host->GetStatus(hosted->group()); group.ok()) {
      // Reads of any consistency level should go to another replica.
      if (group->is_behind) return RecoveringError("this replica is catching up");
      if (operation == Operation::kSearch && ShouldSpeculate(*group, read))
        speculation_index = group->applied;
    }
  }
  return AdmittedRead{std::move(hosted), speculation_index};
}

bool RequestHandler::MustOffload(const HostedShard& hosted, const cluster::ReadOptions& read) {
  // A network thread serves connections in turn. Only the executor is fair to collections and
  // tenants.
  const bool needs_fairness =
      contention_.Record(SchedulingKeyOf(hosted.collection->name)) || !read.tenant.empty();
  return read.must_offload || (read.is_thread_busy && needs_fairness);
}

template <typename Request, typename Response, typename Validate, typename Execute>
void RequestHandler::Read(Operation operation, Request request, Callback<Response> done,
                          Validate validate, Execute execute) {
  const TimePoint begin = environment_.clock->Now();
  RequestTracker::Ticket ticket = environment_.tracker->Enter();
  const auto report = [this, operation, begin](const Status& status) {
    environment_.metrics->OnRequest(operation, status, environment_.clock->Now() - begin);
  };
  StatusOr<AdmittedRead> admitted =
      ticket ? AdmitRead(operation, request.route, request.read, begin) : ShuttingDown();
  if (!admitted.ok()) {
    report(admitted.status());
    return done(admitted.status());
  }
  const HostedShard& hosted = *admitted->hosted;
  const auto run = [this, validate, execute](const HostedShard& at, const Request& r,
                                             bool is_small) {
    return TryRead<Response>(r.read, is_small,
                             [&] { return ExecuteRead<Response>(at, r, validate, execute); });
  };
  bool is_small = IsSmall(request, *hosted.collection);
  const bool has_read_index = TryGetReadIndex(hosted, request).has_value();
  const bool must_offload = MustOffload(hosted, request.read);
  if (has_read_index && !must_offload && is_small) {
    // Fast path: no thread handoff and no call state to allocate.
    if (const FairExecutor::Slot slot = TryAcquireSlot(hosted, request)) {
      if (auto response = run(hosted, request, is_small)) {
        report(response->status());
        return done(*std::move(response));
      }
      is_small = false;
    }
  }
  Callback<Response> finish = [self = shared_from_this(), report,
                               done = std::move(done)](StatusOr<Response> result) mutable {
    report(result.status());
    done(std::move(result));
  };
  using Call = ReadCall<Request, Response>;
  auto call = std::make_shared<Call>(Call{std::move(ticket), std::move(request), admitted->hosted,
                                          Responder(std::move(finish)), begin});
  if (has_read_index) return Submit(call, run, is_small);
  if (!must_offload && is_small && !MayBlock(hosted, call->request))
    call->thread = RequestThread::Current();
  if (admitted->speculation_index.has_value())
    call->speculation = typename Call::Speculation{*admitted->speculation_index};
  EnqueueAfterReadIndex(call, run, is_small);
}

void RequestHandler::Search(cluster::SearchRequest request,
                            Callback<cluster::SearchResponse> done) {
  const auto validate = [this](const HostedShard& hosted, const cluster::SearchRequest& r) {
    const Status status = ValidateSearches(*hosted.collection, r, limits_);
    return status.ok() ? ValidateSelect(*hosted.collection, r.select) : status;
  };
  const auto execute = [bytes_max = limits_.response_bytes_max, recall = environment_.recall](
                           const HostedShard& hosted, const cluster::SearchRequest& r,
                           shard::ShardReader& reader) -> StatusOr<cluster::SearchResponse> {
    cluster::SearchResponse response;
    const bool has_explain =
        std::any_of(r.queries.begin(), r.queries.end(),
                    [](const SearchQuery& query) { return query.params.explain(); });
    const double share = TenantShareOf(r.read.tenant, hosted.info.range);
    if (share == 0) return MakeError(Reason::kStaleEpoch, "the tenant is not in this shard");
    hosted.shard->CountSearches(r.queries.size());
    response.results.reserve(r.queries.size());
    shard::ReadLimits limits = {.bytes_max = bytes_max,
                                .shard_count = static_cast<uint32_t>(
                                    std::min<double>(std::round(1 / share), kShardCountMax)),
                                .tenant = r.read.tenant};
    MemoryCharge memory;
    for (const SearchQuery& query : r.queries) {
      SearchExplanation* const explanation =
          has_explain ? &response.explanations.emplace_back() : nullptr;
      const RecallMonitor::Observation observed{
          hosted.info.id, &query, limits.tenant, limits.shard_count,
          RequestedEffort(*hosted.collection, r, query, limits.shard_count)};
      limits.effort = recall->EffortOf(observed);
      VECTRON_ASSIGN_OR_RETURN(auto hits, reader.Search(query, r.select, limits, explanation));
      for (const ScoredRecord& hit : hits) {
        limits.bytes_max -= std::min(limits.bytes_max, ContentBytes(hit.record));
        limits.allow_one_oversized_record = false;
      }
      VECTRON_RETURN_IF_ERROR(memory.Add(MemoryBytes(hits)));
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(hits.size() * work::kLookup));
      recall->Offer(observed, reader.view().applied(), hits);
      response.results.push_back(std::move(hits));
    }
    return response;
  };
  Read<cluster::SearchRequest, cluster::SearchResponse>(Operation::kSearch, std::move(request),
                                                        std::move(done), validate, execute);
}

void RequestHandler::Get(cluster::GetRequest request, Callback<cluster::GetResponse> done) {
  const auto validate = [](const HostedShard& hosted, const cluster::GetRequest& r) {
    VECTRON_RETURN_IF_ERROR(ValidateIds(r.ids));
    VECTRON_RETURN_IF_ERROR(ValidateSelect(*hosted.collection, r.select));
    return SearchesTenants(r, *hosted.collection) ? OkStatus() : CheckRange(r.ids, hosted);
  };
  const auto execute = [bytes_max = limits_.response_bytes_max](
                           const HostedShard& hosted, const cluster::GetRequest& r,
                           shard::ShardReader& reader) -> StatusOr<cluster::GetResponse> {
    if (SearchesTenants(r, *hosted.collection)) {
      VECTRON_ASSIGN_OR_RETURN(ScrollPage page,
                               reader.Scroll({.limit = UINT32_MAX, .filter = HasIdFilter(r.ids)},
                                             r.select, {.bytes_max = bytes_max}));
      if (page.next.has_value())
        return MakeError(Reason::kResponseTooLarge,
                         "too many tenants have these ids; name the tenant");
      return cluster::GetResponse{.records = std::move(page.records)};
    }
    VECTRON_ASSIGN_OR_RETURN(auto records, reader.Get(r.ids, r.select, {.bytes_max = bytes_max}));
    return cluster::GetResponse{.records = std::move(records)};
  };
  Read<cluster::GetRequest, cluster::GetResponse>(Operation::kGet, std::move(request),
                                                  std::move(done), validate, execute);
}

void RequestHandler::Scroll(cluster::ScrollRequest request,
                            Callback<cluster::ScrollResponse> done) {
  const auto validate = [](const HostedShard& hosted, const cluster::ScrollRequest& r) {
    const Status status = ValidateScroll(r.query);
    return status.ok() ? ValidateSelect(*hosted.collection, r.select) : status;
  };
  const auto execute = [bytes_max = limits_.response_bytes_max](
                           const HostedShard&, const cluster::ScrollRequest& r,
                           shard::ShardReader& reader) -> StatusOr<cluster::ScrollResponse> {
    shard::ReadLimits limits = {.bytes_max = bytes_max, .tenant = r.read.tenant};
    limits.page_memory_bytes_max = r.page_memory_bytes_max.value_or(SIZE_MAX);
    VECTRON_ASSIGN_OR_RETURN(auto page, reader.Scroll(r.query, r.select, limits));
    return cluster::ScrollResponse{.page = std::move(page)};
  };
  Read<cluster::ScrollRequest, cluster::ScrollResponse>(Operation::kScroll, std::move(request),
                                                        std::move(done), validate, execute);
}

void RequestHandler::Count(cluster::CountRequest request, Callback<cluster::CountResponse> done) {
  const auto validate = [](const HostedShard& hosted, const cluster::CountRequest& r) {
    if (hosted.shard->applied().descriptor == nullptr)
      return RecoveringError("the shard has not been received yet");
    return CheckFilterLimits(r.filter.size_stats());
  };
  const auto execute = [time = environment_.time](
                           const HostedShard& hosted, const cluster::CountRequest& r,
                           shard::ShardReader& reader) -> StatusOr<cluster::CountResponse> {
    const shard::Shard& shard = *hosted.shard;
    ShardStats stats = shard.Stats();
    if (r.expired_by.has_value()) {
      VECTRON_ASSIGN_OR_RETURN(stats.point_count, CountExpired(shard, *r.expired_by, *time));
    } else {
      VECTRON_ASSIGN_OR_RETURN(stats.point_count, reader.Count(r.filter, r.read.tenant));
    }
    return cluster::CountResponse{.stats = stats};
  };
  Read<cluster::CountRequest, cluster::CountResponse>(Operation::kCount, std::move(request),
                                                      std::move(done), validate, execute);
}

void RequestHandler::Aggregate(cluster::AggregationRequest request,
                               Callback<cluster::AggregationResponse> done) {
  const auto validate = [](const HostedShard& hosted, const cluster::AggregationRequest& r) {
    return ValidateAggregation(*hosted.collection, r.query);
  };
  const auto execute = [bytes_max = limits_.response_bytes_max](
                           const HostedShard&, const cluster::AggregationRequest& r,
                           shard::ShardReader& reader) -> StatusOr<cluster::AggregationResponse> {
    VECTRON_ASSIGN_OR_RETURN(
        AggregationResult aggregation,
        reader.Aggregate(r.query, {.bytes_max = bytes_max, .tenant = r.read.tenant}));
    return cluster::AggregationResponse{.aggregation = std::move(aggregation)};
  };
  Read<cluster::AggregationRequest, cluster::AggregationResponse>(
      Operation::kAggregate, std::move(request), std::move(done), validate, execute);
}

// Commits a marker entry to the shard's Raft log and returns its index. Verify and Compact requests
// wait for that index, so that all replicas act on the same position in the log.
void RequestHandler::AppendMarker(cluster::AppendMarkerRequest request,
                                  Callback<cluster::AppendMarkerResult> done) {
  RequestTracker::Ticket ticket = environment_.tracker->Enter();
  const bool has_ticket = static_cast<bool>(ticket);
  auto finish = WithMetrics(Operation::kAppendMarker, std::move(ticket), std::move(done));
  if (!has_ticket) return finish(ShuttingDown());
  StatusOr<HostedShardPtr> hosted = FindShard(request.route);
  if (!hosted.ok()) return finish(hosted.status());
  const shard::ShardDescriptorPtr descriptor = (*hosted)->shard->applied().descriptor;
  // An uninitialized replica cannot be the leader.
  if (descriptor == nullptr) {
    return finish(MakeError(Reason::kUnavailable,
                            "this replica has not yet received the shard's descriptor"));
  }
  auto responder = std::make_shared<Responder<cluster::AppendMarkerResult>>(std::move(finish));
  environment_.host->Propose(
      (*hosted)->group(),
      {{}, shard::EncodeDescriptorCommand(descriptor, request.seed_id), DiskSpaceUse::kDeleteData},
      request.deadline,
      [self = shared_from_this(), responder,
       shard = request.route.shard](StatusOr<consensus::ProposalResult> applied) {
        if (!applied.ok()) return (*responder)(self->TranslateGroupError(applied.status(), shard));
        (*responder)(cluster::AppendMarkerResult{applied->index});
      });
}

void RequestHandler::ReadChanges(cluster::ChangesRequest request,
                                 Callback<cluster::ChangesResponse> done) {
  RequestTracker::Ticket ticket = environment_.tracker->Enter();
  if (!ticket) return done(ShuttingDown());
  const StatusOr<HostedShardPtr> hosted = FindShard(request.route);
  if (!hosted.ok()) return done(hosted.status());
  const shard::AppliedState state = (*hosted)->shard->applied();
  if (state.resharding.log().has_reader() || state.descriptor == nullptr ||
      !(*hosted)->CheckOwnsRange(state).ok()) {
    return ReadChangeLog(std::move(request), std::move(done));
  }
  consensus::Proposal proposal{
      {},
      shard::EncodeRetentionCommand(request.feed.retention(), *state.descriptor),
      DiskSpaceUse::kEssential};
  const Deadline deadline = request.read.deadline;
  environment_.host->Propose(
      (*hosted)->group(), std::move(proposal), deadline,
      [self = shared_from_this(), ticket = std::move(ticket), request = std::move(request),
       responder =
           Responder(std::move(done))](const StatusOr<consensus::ProposalResult>& applied) mutable {
        if (applied.ok()) return self->ReadChangeLog(std::move(request), std::move(responder));
        responder(IsOutcomeUnknown(applied.status())
                      ? MakeError(Reason::kUnavailable, "the shard is starting its change log")
                      : self->TranslateGroupError(applied.status(), request.route.shard));
      });
}

void RequestHandler::ReadChangeLog(cluster::ChangesRequest request,
                                   Callback<cluster::ChangesResponse> done) {
  const auto validate = [](const HostedShard& hosted, const cluster::ChangesRequest& r) {
    const HashRange range = DecodeRange(r.feed.range());
    if (range.first > range.last || !hosted.info.range.Contains(range)) {
      return InvalidArgument("the request's hash range is invalid");
    }
    return ValidatePositions(r.feed.positions());
  };
  const auto execute = [](const HostedShard&, const cluster::ChangesRequest& r,
                          shard::ShardReader& reader) -> StatusOr<cluster::ChangesResponse> {
    VECTRON_RETURN_IF_ERROR(CheckSettingsAreKnown(r.feed, reader.view().state.fence));
    VECTRON_ASSIGN_OR_RETURN(internal::FeedPage page,
                             shard::ReadChangeLog(reader.view(), r.feed, r.read.tenant));
    return cluster::ChangesResponse{.page = std::move(page)};
  };
  Read<cluster::ChangesRequest, cluster::ChangesResponse>(
      Operation::kReadChanges, std::move(request), std::move(done), validate, execute);
}

Status RequestHandler::AdmitFeed(const HostedShard& hosted, const shard::Command& command) const {
  const internal::FeedBatch& batch = *command.feed;
  for (const WriteOp& op : command.feed_writes) VECTRON_RETURN_IF_ERROR(CheckRange(op, hosted, {}));
  if (batch.has_fence_version()) {
    if (batch.fence_version() != hosted.info.fence.version())
      return RecoveringError("the shard is committing a metadata change");
    VECTRON_RETURN_IF_ERROR(CheckMirroredBatch(hosted, command));
    // These writes are a standby's purpose, so they have the rights of a client's.
    for (const WriteOp& op : command.feed_writes)
      VECTRON_RETURN_IF_ERROR(hosted.shard->CheckWritable(op));
  } else if (batch.is_sealed()) {
    return OkStatus();  // Clients wait for these batches, which are few.
  } else if (environment_.memory->SpareBytes() == 0) {
    // The memory above the soft limit is for clients, whose writes must not fail because of a
    // split.
    return MakeError(Reason::kMemoryFull, "the target's node is short of memory");
  }
  VECTRON_RETURN_IF_ERROR(environment_.admission->CheckDiskSpace(DiskSpaceUse::kAddData));
  const AdmissionControl& admission = *environment_.admission;
  const shard::IndexingBacklog backlog = hosted.shard->backlog();
  if (admission.IsIndexingBehind(backlog.vector_count, backlog.scan_fraction)) {
    return MakeError(Reason::kOverloaded, "the target is indexing");
  }
  return OkStatus();
}

void RequestHandler::Feed(cluster::FeedRequest request, Callback<cluster::FeedResponse> done) {
  RequestTracker::Ticket ticket = environment_.tracker->Enter();
  if (!ticket) return done(ShuttingDown());
  const HostedShardPtr hosted = environment_.table->Find(request.target);
  if (hosted == nullptr) return done(environment_.lifecycle->NotServingError(request.target));
  const StatusOr<consensus::GroupStatus> group = environment_.host->GetStatus(hosted->group());
  if (!group.ok() || !group->leader.has_value()) return done(NotLeader(hosted->group(), {}));
  if (!group->is_leader) return done(NotLeader(hosted->group(), group->leader->node));
  if (hosted->shard->applied().descriptor == nullptr)
    return done(RecoveringError("the shard has not been received yet"));
  internal::FeedBatch batch;
  if (!batch.ParseFromString(request.batch)) return done(InvalidArgument("malformed feed batch"));

  auto respond = [ticket = std::move(ticket), hosted, source = batch.source(),
                  is_mirror = batch.has_fence_version(), fence_version = batch.fence_version(),
                  done = std::move(done)](const Status& status) mutable {
    if (!status.ok()) return done(status);
    const auto progress = is_mirror
                              ? MirrorProgressOf(*hosted, fence_version)
                              : shard::FeedProgressOf(hosted->shard->applied().resharding, source);
    if (!progress.ok()) return done(progress.status());
    done(cluster::FeedResponse{progress->SerializeAsString()});
  };
  const bool is_empty = batch.has_fence_version() ? batch.to_positions().empty() : !batch.has_to();
  if (is_empty) return respond(OkStatus());

  const DiskSpaceUse use = batch.is_sealed() ? DiskSpaceUse::kEssential : DiskSpaceUse::kAddData;
  consensus::Proposal proposal{
      {},
      shard::EncodeFeedCommand(std::move(batch), *hosted->shard->applied().descriptor,
                               UsageRuleOf(*hosted), environment_.time->LatestSeconds()),
      use};
  // A committed entry that cannot be decoded would stop every replica.
  const StatusOr<shard::Command> command = shard::DecodeCommand(proposal.command);
  if (!command.ok()) return respond(InvalidArgument(std::string(command.status().message())));
  if (const Status admitted = AdmitFeed(*hosted, *command); !admitted.ok())
    return respond(admitted);
  environment_.host->Propose(
      hosted->group(), std::move(proposal), request.deadline,
      [respond = std::move(respond)](const StatusOr<consensus::ProposalResult>& applied) mutable {
        respond(applied.status());
      });
}

// Returns the deadline for applying the entry that a read waits for. The request's own deadline can
// be long enough to read the whole shard, but a replica that is partitioned from its leader never
// applies the entry and should fail sooner.
Deadline RequestHandler::CatchUpDeadline(const cluster::ReadOptions& read) const {
  constexpr std::chrono::seconds kCatchUpTimeout{30};
  return std::min(read.deadline, environment_.clock->Now() + kCatchUpTimeout);
}

void RequestHandler::Compact(cluster::CompactRequest request,
                             Callback<cluster::CompactResult> done) {
  RequestTracker::Ticket ticket = environment_.tracker->Enter();
  const bool has_ticket = static_cast<bool>(ticket);
  auto finish = WithMetrics(Operation::kCompact, std::move(ticket), std::move(done));
  if (!has_ticket) return finish(ShuttingDown());
  if (request.route.shard == ShardId()) {
    return environment_.compactor->PurgeDiscardedEntries(
        [self = shared_from_this(),
         finish = std::move(finish)](const StatusOr<cluster::CompactResult>& purged) mutable {
          const Status status =
              purged.ok() ? self->environment_.lifecycle->CheckNoStrayFiles() : purged.status();
          status.ok() ? finish(purged) : finish(status);
        });
  }
  const StatusOr<HostedShardPtr> hosted = FindShard(request.route);
  if (!hosted.ok()) return finish(hosted.status());
  environment_.host->WaitApplied(
      (*hosted)->group(), request.marker_index, CatchUpDeadline(request.read),
      [self = shared_from_this(), request,
       finish = std::move(finish)](const StatusOr<LogIndex>& applied) mutable {
        if (!applied.ok())
          return finish(Annotate(applied.status(), "the replica has not caught up"));
        self->environment_.compactor->Compact(request.route.shard, request.read, std::move(finish));
      });
}

void RequestHandler::Verify(cluster::VerifyRequest request, Callback<cluster::ContentHash> done) {
  RequestTracker::Ticket ticket = environment_.tracker->Enter();
  const bool has_ticket = static_cast<bool>(ticket);
  auto finish = WithMetrics(Operation::kVerify, std::move(ticket), std::move(done));
  if (!has_ticket) return finish(ShuttingDown());
  StatusOr<HostedShardPtr> hosted = FindShard(request.route);
  if (!hosted.ok()) return finish(hosted.status());
  const GroupId group = (*hosted)->group();
  auto call = std::make_shared<VerifyCall>(
      VerifyCall{request, *std::move(hosted), Responder(std::move(finish))});
  environment_.host->WaitApplied(
      group, request.marker_index, CatchUpDeadline(request.read),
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
        self->environment_.scheduler->Submit(Scheduler::Priority::kDisk, [self, call] {
          StatusOr<cluster::ContentHash> hash = self->RunVerification(*call);
          self->environment_.hashes->OnVerified(call->hosted->replica, hash.status());
          self->is_verifying_ = false;
          call->responder(std::move(hash));
        });
      });
}

StatusOr<cluster::ContentHash> RequestHandler::RunVerification(const VerifyCall& call) const {
  const auto check_cancelled = [&]() -> Status {
    if (environment_.tracker->closed()) return ShuttingDown();
    return CheckReadActive(call.request.read, environment_.clock->Now());
  };
  VECTRON_ASSIGN_OR_RETURN(
      const shard::StateHash hash,
      shard::VerifyShard(*call.hosted->shard, call.request.marker_index, check_cancelled));
  return cluster::ContentHash{hash.point_count, hash.low, hash.high};
}

}  // namespace vectron::worker
