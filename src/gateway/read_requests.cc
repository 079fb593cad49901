#include "gateway/read_requests.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <iterator>
#include <memory>

#include "gateway/merge.h"
#include "gateway/replica_backlog.h"
#include "gateway/retry.h"
#include "model/cluster_version.h"
#include "model/settings_reflection.h"
#include "model/validation.h"

namespace vectron::gateway {
namespace {

// A search or scroll over several shards can have two phases: the first finds the point ids, and
// the fetch phase reads the payloads and vectors from the same views.
RequestOptions FetchPhaseOptions(const OperationBase& first) {
  RequestOptions second = first.options;
  second.views = first.views;
  second.allow_partial = false;
  return second;
}

// Runs `merge` and charges it to the request's work budget. If the request runs out of budget or
// time, the merge stops early and this function returns an error. These limits are checked only
// periodically during the merge, not before or after it. A short merge therefore always completes,
// and a result that arrived just before the deadline is not discarded.
template <typename Merge>
Status MergeWithBudget(const RequestOptions& options, const Merge& merge) {
  const BudgetScope scope(options.budget.get());
  merge();
  return ChargeWorkOrFail(0);
}

// The tenants of a shard share its vector indexes, so the work done in them depends on the others.
SearchExplanation VisiblePartOf(SearchExplanation explanation, const RequestOptions& options) {
  if (!options.tenants.empty()) explanation.compared_count = explanation.vector_read_count = 0;
  return explanation;
}

// The points to read in the fetch phase (see SearchOperation). The collection `id` prevents reading
// them from a different collection with the same name.
struct FetchTarget {
  std::string collection;
  CollectionId id;
  std::vector<PointId> ids;
};

void Fetch(Core& core, FetchTarget target, const Select& select, RequestOptions options,
           Callback<RecordsResult> done) {
  GetOperation get(std::move(target.collection), std::move(target.ids), select, std::move(options),
                   std::move(done));
  get.MarkAsFetchPhase(target.id);
  RunOperation(&core, std::move(get));
}

// Returns whether a read should restart after its fetch phase failed with `status`. Errors caused
// by the request itself would occur again, so they never lead to a restart.
bool ShouldRestartRead(const Status& status, const RequestOptions& options, const Clock& clock) {
  if (clock.Now() >= options.deadline) return false;
  // If the read is a stage of a query, the whole query must restart.
  if (IsViewLost(status)) return options.views == nullptr;
  if (!IsShardFailure(status)) return false;
  // An overloaded or corrupt shard would fail again, so a restart helps only if the request allows
  // partial results.
  const bool is_persistent = ReasonOf(status) == Reason::kOverloaded || IsDataCorruption(status);
  return !is_persistent || options.allow_partial;
}

Status ResponseTooLarge(const Limits& limits) {
  return MakeError(Reason::kResponseTooLarge,
                   fmt::format("the requested points have more than {} bytes of payload and "
                               "vectors; request fewer points or select less data",
                               limits.response_bytes_max));
}

// The state of the fetch phase of a multi-shard scroll.
struct PageFetch {
  FetchTarget target;
  ScrollQuery query;
  Select select;
  RequestOptions options;  // The scroll's options.
  RequestOptions fetch_options;
  RecordsResult result;
  Callback<RecordsResult> reply;
};

// Returns true if the scroll has an order other than the default order by id.
bool IsOrdered(const ScrollQuery& query) {
  return query.order_by.has_value() || query.sample_seed.has_value();
}

void RestartScroll(Core& core, const std::shared_ptr<PageFetch>& page) {
  ScrollOperation scroll(std::move(page->target.collection), std::move(page->query), page->select,
                         page->options, std::move(page->reply));
  scroll.is_restarted = true;
  RunOperation(&core, std::move(scroll));
}

bool ExceedsMemoryBudget(const Status& status) {
  const ErrorDetails details = DetailsOf(status);
  return std::count(details.begin(), details.end(), ErrorDetails::value_type("budget", "memory")) >
         0;
}

// Fetches the page's records, halving the page until it fits into one response.
void FetchPage(Core& core, const std::shared_ptr<PageFetch>& page) {
  Fetch(core, page->target, page->select, page->fetch_options,
        [&core, page](StatusOr<RecordsResult> fetched) {
          const bool is_ordered = IsOrdered(page->query);
          if (fetched.ok()) {
            if (is_ordered) {
              RecordFiller filler(fetched->records, core.limits());
              for (Record& entry : page->result.records) {
                if (Status status = filler.Fill(&entry); !status.ok()) return page->reply(status);
              }
            } else {
              page->result.records = std::move(fetched->records);
            }
            return page->reply(std::move(page->result));
          }
          std::vector<PointId>& ids = page->target.ids;
          const bool is_too_large = ReasonOf(fetched.status()) == Reason::kResponseTooLarge ||
                                    ExceedsMemoryBudget(fetched.status());
          if (is_too_large && !is_ordered && ids.size() > 1) {
            const size_t half = ids.size() / 2;
            page->result.next = ids[half];
            ids.resize(half);
            return FetchPage(core, page);
          }
          if (!ShouldRestartRead(fetched.status(), page->options, core.clock())) {
            return page->reply(Annotate(fetched.status(), "fetching the page"));
          }
          RestartScroll(core, page);
        });
}

void AddShardStats(const ShardStats& stats, ShardStats* sum) {
  sum->point_count += stats.point_count;
  sum->indexed_vector_count += stats.indexed_vector_count;
  sum->unindexed_vector_count += stats.unindexed_vector_count;
  sum->unindexed_payload_count += stats.unindexed_payload_count;
  sum->vector_bytes += stats.vector_bytes;
  sum->index_bytes += stats.index_bytes;
  sum->store_bytes += stats.store_bytes;
  for (const std::string& name : stats.ivf_fields) sum->ivf_fields.push_back(name);
  for (const DerivedCount& count : stats.derived_counts) sum->derived_counts.push_back(count);
  sum->points_hash += stats.points_hash;
  for (const FieldCodes& codes : stats.codes) {
    std::vector<FieldCodes>& all = sum->codes;
    const auto same = std::find_if(all.begin(), all.end(),
                                   [&](const auto& other) { return other.field == codes.field; });
    if (same == all.end()) {
      all.push_back(codes);
    } else if (codes.bits < same->bits) {
      *same = codes;
    }
  }
}

}  // namespace

std::vector<std::pair<const cluster::ShardInfo*, std::string>> BroadcastRead::Split(
    const std::string&, const ShardPointers& shards) const {
  std::vector<HashRange> ranges;
  for (const std::string& tenant : options.tenants) ranges.push_back(TenantRange(tenant));
  std::vector<std::pair<const cluster::ShardInfo*, std::string>> parts;
  parts.reserve(shards.size());
  for (const cluster::ShardInfo* shard : shards) {
    if (ranges.empty()) parts.emplace_back(shard, std::string());
    for (size_t i = 0; i < ranges.size(); ++i) {
      if (ranges[i].Overlaps(shard->range)) parts.emplace_back(shard, options.tenants[i]);
    }
  }
  return parts;
}

Status ResponseSizeLimiter::Add(const Record& record) {
  bytes_ += ContentBytes(record);
  if (++count_ == 1 || bytes_ <= limits_.response_bytes_max) return OkStatus();
  return ResponseTooLarge(limits_);
}

RecordFiller::RecordFiller(const std::vector<Record>& fetched, const Limits& limits)
    : limiter_(limits) {
  for (const Record& record : fetched) records_.emplace(record.id, &record);
}

Status RecordFiller::Fill(Record* entry) {
  const auto found = records_.find(entry->id);
  if (found == records_.end())
    return Internal(fmt::format("point {} is missing from its view", entry->id.ToString()));
  const std::optional<OrderValue> value = entry->order_value;
  *entry = *found->second;
  entry->order_value = value;
  return limiter_.Add(*entry);
}

Status CheckResponseSize(const std::vector<std::vector<ScoredRecord>>& results,
                         const Limits& limits) {
  ResponseSizeLimiter limiter(limits);
  for (const auto& result : results) {
    for (const ScoredRecord& hit : result) VECTRON_RETURN_IF_ERROR(limiter.Add(hit.record));
  }
  return OkStatus();
}

cluster::ReadOptions ShardReadOptions(const ShardCall& call, const RequestOptions& options,
                                      Deadline deadline, std::string_view tenant) {
  cluster::ReadOptions read{.consistency = options.consistency,
                            .deadline = deadline,
                            .cancelled = options.cancelled,
                            .must_offload = options.must_offload,
                            .is_thread_busy = options.is_thread_busy,
                            .work_max = options.budget->work_left(),
                            .memory_bytes_max = options.budget->memory_bytes_left(),
                            .tenant = std::string(tenant),
                            .view_index = call.view_index(),
                            .view_lease = call.view_lease()};
  // The view was recent enough when the request first read it, so this needs no read index.
  if (read.view_index.has_value()) {
    read.consistency = Consistency::kSession;
    read.min_index = *read.view_index;
    return read;
  }
  if (options.consistency != Consistency::kSession) return read;
  ShardId newest;
  for (const cluster::ShardInfo& shard : call.collection()->shards)
    newest = std::max(newest, shard.id);
  bool has_shard = options.session.seen.empty();
  bool has_newer_shard = false;
  for (const auto& [seen, index] : options.session.seen) {
    has_newer_shard |= seen > newest;
    if (seen != call.shard().id) continue;
    read.min_index = std::max(read.min_index, index);
    has_shard = true;
  }
  // The client may have seen this shard's points in a shard that it has replaced, or in one that
  // has replaced it. No minimum index is known then, so use a linearizable read.
  if (!has_shard || has_newer_shard) read.consistency = Consistency::kLinearizable;
  return read;
}

SearchOperation::SearchOperation(std::string collection, std::vector<SearchQuery> queries,
                                 Select select, RequestOptions options,
                                 Callback<SearchResult> reply)
    : BroadcastRead{{std::move(collection), std::move(options)}},
      queries_(std::move(queries)),
      select_(std::move(select)),
      reply_(std::move(reply)) {}

Status SearchOperation::Validate(const cluster::CollectionInfo& info, const Limits& limits) const {
  const CollectionConfig& config = info.config;
  if (queries_.empty()) return InvalidArgument("the request has no queries");
  if (queries_.size() > limits.batch_queries_max) {
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("the number of queries is {}, the limit is {}", queries_.size(),
                                 limits.batch_queries_max));
  }
  VECTRON_RETURN_IF_ERROR(ValidateSelect(config, select_));
  for (size_t i = 0; i < queries_.size(); ++i) {
    Status status = ValidateSearch(config, queries_[i]);
    if (status.ok() && queries_[i].after.has_value())
      status = ValidateCursor(config, queries_[i].after->id);
    if (!status.ok()) {
      return queries_.size() == 1 ? status : Annotate(status, fmt::format("query {}", i));
    }
  }
  return OkStatus();
}

Status SearchOperation::RequireFeatures(ClusterVersion version) const {
  for (const SearchQuery& query : queries_) {
    VECTRON_RETURN_IF_ERROR(RequireSettings(query.params, version));
    if (query.text.has_value()) VECTRON_RETURN_IF_ERROR(RequireFeature(kTextSearch, version));
  }
  return OkStatus();
}

void SearchOperation::Begin(Core&, const CollectionView& collection) {
  // The queries are shared with requests in flight, so modify a copy.
  std::vector<SearchQuery> changed;
  for (size_t i = 0; i < queries_.size(); ++i) {
    const SearchQuery& query = queries_[i];
    FilterRef filter = query.filter;
    const bool has_options =
        !filter.empty() && AddIndexOptions(collection->payload_schema, &filter);
    const VectorConfig* const field =
        FindVectorField(collection->config.vectors, query.vector_name);
    // A worker may have stale settings, so it gets the current ones for shard::ResolveEffort.
    const bool inherits_recall = field != nullptr && field->index.recall() != 0 &&
                                 query.params.recall() == 0 && query.params.ef() == 0;
    if (!has_options && !inherits_recall) continue;
    if (changed.empty()) changed = queries_.all();
    changed[i].filter = std::move(filter);
    if (inherits_recall) changed[i].params.set_recall(field->index.recall());
  }
  sent_queries_ = changed.empty() ? queries_ : cluster::SharedQueries(std::move(changed));
  ef_search_.clear();
  for (const VectorConfig& vector : collection->config.vectors) {
    ef_search_.push_back(vector.index.ef_search());
  }
  has_fetch_phase = ShouldFetch(collection, select_);
}

void SearchOperation::Send(cluster::WorkerApi& worker, const Part<SearchOperation>& part,
                           Deadline deadline, Callback<cluster::SearchResponse> done) const {
  worker.Search({part.RouteForVectors(), ShardReadOptions(part, options, deadline, part.input),
                 sent_queries_, has_fetch_phase ? Select{} : select_, ef_search_, options.client},
                std::move(done));
}

size_t SearchOperation::MemoryBytesPerRemoteShard() const {
  size_t bytes = 0;
  for (const SearchQuery& query : queries_) bytes += MemoryBytes(query);
  return bytes;
}

void SearchOperation::Finish(Core& core, const std::vector<Part<SearchOperation>*>& parts) {
  SearchResult result;
  const Part<SearchOperation>* succeeded = nullptr;
  const Part<SearchOperation>* failed = nullptr;
  for (const Part<SearchOperation>* part : parts) {
    if (part->outcome.ok()) {
      CheckBacklogsAfterSearch(&core, part->shard(), part->target(), part->outcome->work_used);
      succeeded = part;
      continue;
    }
    const Status& status = part->outcome.status();
    if (!options.allow_partial || !IsShardFailure(status)) return reply_(status);
    if (failed == nullptr || failed->shard().id != part->shard().id)
      result.missing_shards.push_back(part->shard().id);
    failed = part;
  }
  if (succeeded == nullptr) return reply_(failed->outcome.status());
  if (failed != nullptr) core.metrics().RecordPartialSearch();
  result.token = SessionTokenOf(parts);
  const Status merged = MergeWithBudget(options, [&] { Merge(parts, &result); });
  if (!merged.ok()) return reply_(merged);
  if (has_fetch_phase) return FetchTopHits(core, succeeded->collection()->id, std::move(result));
  // Each shard has checked only its own results against the response size limit.
  const Status size_status =
      parts.size() > 1 ? CheckResponseSize(result.results, core.limits()) : OkStatus();
  if (!size_status.ok()) return reply_(size_status);
  reply_(std::move(result));
}

void SearchOperation::Merge(const std::vector<Part<SearchOperation>*>& parts,
                            SearchResult* result) const {
  for (Part<SearchOperation>* part : parts) {
    if (!part->outcome.ok()) continue;
    std::vector<SearchExplanation>& explanations = part->outcome->explanations;
    for (size_t i = 0; i < explanations.size() && i < queries_.size(); ++i) {
      if (!queries_[i].params.explain()) continue;
      result->explanations.push_back(
          {i, part->shard().id, VisiblePartOf(std::move(explanations[i]), options)});
    }
  }
  if (parts.size() == 1) {
    result->results = std::move(parts[0]->outcome->results);
    return;
  }
  result->results.resize(queries_.size());
  const CollectionConfig& config = parts[0]->collection()->config;
  std::vector<std::vector<ScoredRecord>*> lists;
  for (size_t i = 0; i < queries_.size(); ++i) {
    lists.clear();
    for (Part<SearchOperation>* part : parts) {
      if (part->outcome.ok()) lists.push_back(&part->outcome->results[i]);
    }
    const SearchQuery& query = queries_[i];
    const Metric metric =
        query.text ? Metric::kDot : (*FindVectorConfig(config, query.vector_name))->metric;
    result->results[i] = MergeTopK(lists, query.k, ScoreOrderOf(query, metric));
  }
}

void SearchOperation::FetchTopHits(Core& core, CollectionId id, SearchResult result) {
  std::vector<PointId> ids;
  for (const auto& hits : result.results) {
    for (const ScoredRecord& hit : hits) ids.push_back(hit.record.id);
  }
  ids = DeduplicateIds(std::move(ids));
  if (ids.empty()) return reply_(std::move(result));
  if (Status charge_status = ChargeResult(options.budget, &result); !charge_status.ok())
    return reply_(charge_status);
  if (options.trace != nullptr) options.trace->EndStage("merge");
  RequestOptions second = FetchPhaseOptions(*this);
  if (options.allow_partial) {
    // If a shard does not respond, leave enough time to restart the search without that shard.
    const TimePoint now = core.clock().Now();
    second.deadline = now + (options.deadline - now) / 2;
  }
  FetchTarget target{collection, id, std::move(ids)};
  const Select select = select_;
  Fetch(core, std::move(target), select, std::move(second),
        [&core, result = std::move(result),
         self = std::move(*this)](StatusOr<RecordsResult> fetched) mutable {
          self.OnFetched(core, std::move(result), std::move(fetched));
        });
}

void SearchOperation::OnFetched(Core& core, SearchResult result, StatusOr<RecordsResult> fetched) {
  if (!fetched.ok()) {
    if (!ShouldRestartRead(fetched.status(), options, core.clock())) {
      return reply_(Annotate(fetched.status(), "fetching the hits"));
    }
    const bool is_overloaded = ReasonOf(fetched.status()) == Reason::kOverloaded;
    return is_overloaded ? RestartSearchAfterBackoff(core) : RestartSearch(core);
  }
  RecordFiller filler(fetched->records, core.limits());
  for (std::vector<ScoredRecord>& hits : result.results) {
    for (ScoredRecord& hit : hits) {
      if (Status status = filler.Fill(&hit.record); !status.ok()) return reply_(std::move(status));
    }
  }
  reply_(std::move(result));
}

void SearchOperation::RestartSearch(Core& core) {
  is_restarted = true;
  RunOperation(&core, std::move(*this));
}

void SearchOperation::RestartSearchAfterBackoff(Core& core) {
  const TimePoint when = core.clock().Now() + core.Backoff(0);
  core.timers().RunAt(when, [&core, self = std::make_shared<SearchOperation>(std::move(*this))] {
    self->RestartSearch(core);
  });
}

void SearchOperation::Fail(Core&, Status status) { reply_(std::move(status)); }

GetOperation::GetOperation(std::string collection, std::vector<PointId> ids, Select select,
                           RequestOptions options, Callback<RecordsResult> done)
    : OperationBase{std::move(collection), std::move(options)},
      ids_(std::move(ids)),
      select_(std::move(select)),
      done_(std::move(done)) {}

Status GetOperation::Validate(const cluster::CollectionInfo& info, const Limits&) const {
  if (source_collection_.has_value()) {
    if (info.id == *source_collection_) return OkStatus();
    return MakeError(Reason::kUnavailable,
                     fmt::format("collection '{}' was replaced during the read", collection));
  }
  VECTRON_RETURN_IF_ERROR(ValidateSelect(info.config, select_));
  for (const PointId& id : ids_) {
    if (!id.has_tenant()) continue;
    if (!info.config.is_multitenant) return NotMultitenantError(collection);
    const Tenants& tenants = options.tenants;
    if (!tenants.empty() && !std::binary_search(tenants.begin(), tenants.end(), id.tenant())) {
      return InvalidArgument(
          fmt::format("point {} is not in a tenant of the request", id.ToString()));
    }
  }
  return ValidateIds(ids_);
}

void GetOperation::Begin(Core&, const CollectionView& collection) {
  searches_tenants_ = collection->config.is_multitenant &&
                      !std::all_of(ids_.begin(), ids_.end(), std::mem_fn(&PointId::has_tenant));
}

size_t GetOperation::MemoryBytesToSplit() const {
  // The ids are deduplicated in a hash set, and copied into the parts and into their requests.
  constexpr size_t kCopies = 5;
  return source_collection_.has_value() ? 0 : ids_.size() * kCopies * sizeof(PointId);
}

std::vector<PointId> GetOperation::TakeInput() {
  ids_ = DeduplicateIds(std::move(ids_));
  return ids_;
}

std::vector<std::pair<const cluster::ShardInfo*, std::vector<PointId>>> GetOperation::Split(
    std::vector<PointId> ids, const ShardPointers& shards) const {
  if (!searches_tenants_) return SplitIds(std::move(ids), shards);
  std::vector<std::pair<const cluster::ShardInfo*, std::vector<PointId>>> parts;
  for (const cluster::ShardInfo* shard : shards) parts.emplace_back(shard, ids);
  return parts;
}

void GetOperation::Send(cluster::WorkerApi& worker, const Part<GetOperation>& part,
                        Deadline deadline, Callback<cluster::GetResponse> done) const {
  worker.Get(
      {select_.vectors ? part.RouteForVectors() : part.Route(),
       ShardReadOptions(part, options, deadline, SoleTenantOf(options)), part.input, select_},
      std::move(done));
}

void GetOperation::Finish(Core& core, const std::vector<Part<GetOperation>*>& parts) {
  if (const auto* failed = FirstFailure(parts)) return done_(failed->outcome.status());
  RecordsResult result;
  result.token = SessionTokenOf(parts);
  if (parts.size() == 1) {
    result.records = std::move(parts[0]->outcome->records);
  } else {
    std::vector<Record> found;
    ResponseSizeLimiter limiter(core.limits());
    for (Part<GetOperation>* part : parts) {
      auto& records = part->outcome->records;
      for (const Record& record : records) {
        Status size_status = limiter.Add(record);
        if (!size_status.ok()) return done_(std::move(size_status));
      }
      std::move(records.begin(), records.end(), std::back_inserter(found));
    }
    if (searches_tenants_) {
      std::sort(found.begin(), found.end(),
                [](const auto& a, const auto& b) { return a.id < b.id; });
    }
    result.records = searches_tenants_ ? std::move(found) : OrderByIds(ids_, std::move(found));
  }
  done_(std::move(result));
}

ScrollOperation::ScrollOperation(std::string collection, ScrollQuery query, Select select,
                                 RequestOptions options, Callback<RecordsResult> reply)
    : BroadcastRead{{std::move(collection), std::move(options)}},
      query_(std::move(query)),
      select_(std::move(select)),
      reply_(std::move(reply)) {}

Status ScrollOperation::Validate(const cluster::CollectionInfo& info, const Limits&) const {
  VECTRON_RETURN_IF_ERROR(ValidateSelect(info.config, select_));
  if (query_.from.has_value()) VECTRON_RETURN_IF_ERROR(ValidateCursor(info.config, *query_.from));
  const bool lacks_tenant = options.origin == RequestOptions::Origin::kFilteredWrite
                                ? options.tenants.empty()
                                : !query_.id_set.empty() && options.tenants.size() != 1;
  if (info.config.is_multitenant && lacks_tenant) return TenantRequiredError(collection);
  return ValidateScroll(query_);
}

void ScrollOperation::Begin(Core&, const CollectionView& collection) {
  sent_query_ = query_;
  AddIndexOptions(collection->payload_schema, &sent_query_.filter);
  // A page may end early to stay within the memory budget. This is not allowed if the scroll is a
  // stage of a query, because the query does not request further pages.
  if (options.origin != RequestOptions::Origin::kInternalRead) {
    const size_t part_count = Split({}, ShardsOfTenants(*collection.info, options.tenants)).size();
    page_memory_bytes_max_ = options.budget->memory_bytes_left() / 2 / part_count + 1;
  }
  has_fetch_phase = ShouldFetch(collection, select_);
}

void ScrollOperation::Send(cluster::WorkerApi& worker, const Part<ScrollOperation>& part,
                           Deadline deadline, Callback<cluster::ScrollResponse> done) const {
  const bool uses_vectors = select_.vectors || options.origin == RequestOptions::Origin::kFill;
  worker.Scroll({uses_vectors ? part.RouteForVectors() : part.Route(),
                 ShardReadOptions(part, options, deadline, part.input), sent_query_,
                 has_fetch_phase ? Select{} : select_, page_memory_bytes_max_},
                std::move(done));
}

void ScrollOperation::Finish(Core& core, const std::vector<Part<ScrollOperation>*>& parts) {
  if (const auto* failed = FirstFailure(parts)) return reply_(failed->outcome.status());
  RecordsResult result;
  result.token = SessionTokenOf(parts);
  std::vector<ScrollPage*> pages;
  for (Part<ScrollOperation>* part : parts) {
    const auto& explanation = pages.emplace_back(&part->outcome->page)->explanation;
    if (explanation.has_value())
      result.explanations.push_back({0, part->shard().id, VisiblePartOf(*explanation, options)});
  }
  if (IsOrdered(query_)) return FinishOrdered(core, parts, pages, std::move(result));
  ScrollPage page;
  const Status merged = MergeWithBudget(options, [&] {
    page = pages.size() == 1 ? std::move(*pages[0]) : MergePages(pages, query_.limit);
  });
  if (!merged.ok()) return reply_(merged);
  // Each shard has checked only its own page against the response size limit.
  if (pages.size() > 1) TruncatePage(core.limits().response_bytes_max, &page);
  result.next = std::move(page.next);
  if (!has_fetch_phase || page.records.empty()) {
    result.records = std::move(page.records);
    return reply_(std::move(result));
  }
  std::vector<PointId> ids;
  ids.reserve(page.records.size());
  for (Record& record : page.records) ids.push_back(std::move(record.id));
  FetchTarget target{collection, parts[0]->collection()->id, std::move(ids)};
  FetchPage(core, std::make_shared<PageFetch>(PageFetch{std::move(target), query_, select_, options,
                                                        FetchPhaseOptions(*this), std::move(result),
                                                        std::move(reply_)}));
}

void ScrollOperation::FinishOrdered(Core& core, const std::vector<Part<ScrollOperation>*>& parts,
                                    const std::vector<ScrollPage*>& pages, RecordsResult result) {
  const bool is_descending = query_.order_by.has_value() && query_.order_by->is_descending;
  const Status merged = MergeWithBudget(
      options, [&] { result.records = MergeByOrderValue(pages, is_descending, query_.limit); });
  if (!merged.ok()) return reply_(merged);
  if (query_.sample_seed.has_value()) {
    for (Record& record : result.records) record.order_value.reset();
  }
  if (!has_fetch_phase || result.records.empty()) {
    // Each shard has checked only its own page against the response size limit.
    ResponseSizeLimiter limiter(core.limits());
    for (const Record& record : result.records) {
      Status size_status = limiter.Add(record);
      if (!size_status.ok()) return reply_(std::move(size_status));
    }
    return reply_(std::move(result));
  }
  std::vector<PointId> ids;
  for (const Record& record : result.records) ids.push_back(record.id);
  FetchTarget target{collection, parts[0]->collection()->id, DeduplicateIds(std::move(ids))};
  FetchPage(core, std::make_shared<PageFetch>(PageFetch{std::move(target), query_, select_, options,
                                                        FetchPhaseOptions(*this), std::move(result),
                                                        std::move(reply_)}));
}

StatsOperation::StatsOperation(std::string collection, FilterRef filter, RequestOptions options,
                               Callback<CollectionInfoWithStats> done)
    : BroadcastRead{{std::move(collection), std::move(options)}},
      filter_(std::move(filter)),
      done_(std::move(done)) {}

void StatsOperation::Send(cluster::WorkerApi& worker, const Part<StatsOperation>& part,
                          Deadline deadline, Callback<cluster::CountResponse> done) const {
  worker.Count({part.Route(), ShardReadOptions(part, options, deadline, part.input), sent_filter_,
                expired_by_},
               std::move(done));
}

void StatsOperation::Finish(Core& core, const std::vector<Part<StatsOperation>*>& parts) {
  CollectionInfoWithStats report;
  report.info = *collection_.info;
  report.catalog = options.catalog;
  report.token = SessionTokenOf(parts);
  std::vector<ReportedShard> replicated;
  for (const Part<StatsOperation>* part : parts) {
    if (const Status& status = part->outcome.status(); !status.ok()) {
      // A corrupt shard would make every retry fail too, so list it in the report and continue.
      if (!IsDataCorruption(status)) return done_(status);
      report.failed_shards.emplace_back(part->shard().id, status);
      continue;
    }
    if (includes_all_replicas_ && part->shard().copy_count() > 1) {
      replicated.push_back({part->shard(), part->target(), part->outcome->stats});
    } else {
      AddShardStats(part->outcome->stats, &report.stats);
    }
  }
  if (replicated.empty()) return done_(std::move(report));
  IncludeBacklogOfAllReplicas(&core, std::move(replicated), options.deadline,
                              [report = std::move(report), done = std::move(done_)](
                                  const StatusOr<std::vector<ReportedShard>>& shards) mutable {
                                if (!shards.ok()) return done(shards.status());
                                for (const ReportedShard& shard : *shards)
                                  AddShardStats(shard.stats, &report.stats);
                                done(std::move(report));
                              });
}

}  // namespace vectron::gateway
