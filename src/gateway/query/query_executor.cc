#include "gateway/query/query_executor.h"

#include <absl/container/flat_hash_set.h>
#include <fmt/format.h>

#include <algorithm>
#include <iterator>

#include "gateway/memory_bytes.h"
#include "gateway/merge.h"
#include "gateway/query/formula.h"
#include "gateway/query/fusion.h"
#include "gateway/query/mmr.h"
#include "gateway/query/text_search.h"
#include "gateway/query/vector_lookup.h"
#include "gateway/query/vector_math.h"
#include "gateway/read_requests.h"
#include "model/payload/filter.h"
#include "model/payload/filter_index_options.h"
#include "model/payload/filter_ref.h"
#include "model/select.h"
#include "model/validation.h"

namespace vectron::gateway {
namespace {

// Points that a query references by id must not appear in its results. If there are at most this
// many, the search requests extra hits and drops those points. Otherwise a filter excludes them.
constexpr size_t kOverfetchMax = 64;
// The maximum number of reads in flight for one request. Without a limit, the reads would fill the
// queues of the worker nodes and keep running after the request's work budget is spent.
constexpr size_t kCallsPerStageMax = 16;

bool IsDistance(Metric metric) { return IsBetterScore(metric, 0, 1); }

// Removes the payload and vectors that only intermediate stages needed.
void RemoveUnselectedFields(const Select& select, Record* record) {
  if (!select.payload) record->payload.clear();
  if (!select.vectors) return record->vectors.clear();
  if (select.vector_names.empty()) return;
  std::erase_if(record->vectors, [&](const NamedVector& vector) {
    return !std::binary_search(select.vector_names.begin(), select.vector_names.end(), vector.name);
  });
}

std::vector<PointId> IdsOf(const std::vector<QueryNode*>& nodes) {
  std::vector<PointId> ids;
  for (const QueryNode* node : nodes) {
    for (const ScoredRecord& hit : node->hits) ids.push_back(hit.record.id);
  }
  return DeduplicateIds(std::move(ids));
}

// Adds the options of the payload's text indexes, such as the tokenizer, to each filter condition
// in a scoring formula.
void AddTextIndexOptions(const PayloadSchema& schema, Expression* formula) {
  AddIndexOptions(schema, &formula->condition);
  for (Expression& operand : formula->operands) AddTextIndexOptions(schema, &operand);
}

// Returns the number of hits that the query needs from the shards.
uint32_t CandidateCount(const QueryTree& tree) {
  const auto* nearest = std::get_if<NearestQuery>(&tree.query);
  if (nearest != nullptr && nearest->mmr.has_value() && nearest->mmr->candidate_count > 0) {
    return nearest->mmr->candidate_count;
  }
  return LimitPlusOffset(tree);
}

// Calls visit(indices, values) for all vectors of a search.
template <typename Visit>
void VisitSparseVectors(SearchQuery* search, const Visit& visit) {
  visit(search->indices, &search->vector);
  if (!search->examples.has_value()) return;
  for (auto* examples : {&search->examples->positives, &search->examples->negatives}) {
    for (QueryVector& example : *examples) visit(example.indices, &example.values);
  }
}

PrefetchResult PrefetchResultOf(const QueryNode& node, const PointId& id) {
  const auto hit = node.scores.find(id);
  if (hit == node.scores.end()) return {};
  PrefetchResult result{.is_found = true};
  if (node.search.has_value() || RanksPrefetches(*node.tree)) result.score = hit->second;
  for (const QueryNode* prefetch : node.prefetches)
    result.inner.push_back(PrefetchResultOf(*prefetch, id));
  return result;
}

}  // namespace

QueryExecutor::QueryExecutor(DataGateway* gateway, Runtime* runtime, const Limits& limits,
                             std::string collection, std::vector<QueryTree> trees,
                             std::vector<std::unique_ptr<QueryNode>> nodes, Select select,
                             RequestOptions options)
    : gateway_(gateway),
      runtime_(*runtime),
      limits_(limits),
      collection_(std::move(collection)),
      trees_(std::move(trees)),
      select_(std::move(select)),
      options_(std::move(options)),
      nodes_(std::move(nodes)) {
  std::sort(select_.vector_names.begin(), select_.vector_names.end());
}

Task<SearchResult> QueryExecutor::Run() {
  VECTRON_CO_ASSIGN_OR_RETURN(
      VectorLookupResult found,
      co_await LookUpVectors(gateway_, collection_, &nodes_, trees_.size(), options_));
  config_ = std::move(found.info.config);
  payload_schema_ = std::move(found.info.payload_schema);
  referenced_ids_ = std::move(found.referenced_ids);
  result_.token = std::move(found.token);
  lookup_memory_ = std::move(found.memory);
  for (const auto& node : nodes_) {
    Status status = RunWithBudget(budget(), [&] { return PlanNode(node.get()); });
    if (status.ok() && std::holds_alternative<TextQuery>(node->tree->query)) {
      Task<> planning =
          PlanTextSearch(gateway_, collection_, &payload_schema_, node.get(), options_);
      status = co_await std::move(planning);
    }
    if (!status.ok()) co_return AnnotateWithQueryPath(status, *node, trees_.size());
  }
  VECTRON_CO_RETURN_IF_ERROR(SelectHighlightedFields(nodes_, &select_));
  if (!idf_calls_.empty()) VECTRON_CO_RETURN_IF_ERROR(co_await ComputeIdfWeights());
  VECTRON_CO_RETURN_IF_ERROR(co_await RunStages());
  VECTRON_CO_RETURN_IF_ERROR(co_await FetchRecords());
  co_return TakeResults();
}

Status QueryExecutor::PlanNode(QueryNode* node) {
  const QueryTree& tree = *node->tree;
  if (std::holds_alternative<FusionQuery>(tree.query) && !tree.vector_name.empty()) {
    return InvalidArgument(
        "Bad request: Fusion queries cannot be combined with the 'using' field.");
  }
  if (const auto* rerank = std::get_if<RerankQuery>(&tree.query)) {
    node->formula_fields = SelectPaths(rerank->fields);
    reads_records_inline_ = true;  // The model may take longer than a view is kept.
  }
  if (auto* formula = std::get_if<FormulaQuery>(&node->tree->query)) {
    AddTextIndexOptions(payload_schema_, &formula->formula);
    node->formula_fields = PayloadFieldsOf(formula->formula);
  }
  if (!ComparesVectors(tree)) return OkStatus();
  VECTRON_ASSIGN_OR_RETURN(const VectorConfig* config, FindVectorConfig(config_, tree.vector_name));
  VECTRON_RETURN_IF_ERROR(PlanSearch(*config, node));
  if (!config->idf_weighting) {
    if (tree.idf_corpus.empty()) return OkStatus();
    return InvalidArgument(
        fmt::format("idf: vector field '{}' does not use inverse document frequency weighting",
                    tree.vector_name));
  }
  IdfCall& call = IdfCallFor(*node);
  call.nodes.push_back(node);
  VisitSparseVectors(&*node->search,
                     [&](const std::vector<uint32_t>& indices, std::vector<float>*) {
                       call.indices.insert(call.indices.end(), indices.begin(), indices.end());
                     });
  return OkStatus();
}

QueryExecutor::IdfCall& QueryExecutor::IdfCallFor(const QueryNode& node) {
  const QueryTree& tree = *node.tree;
  ChargeWork(idf_calls_.size() * work::kStep);
  for (IdfCall& call : idf_calls_) {
    if (call.vector_name == tree.vector_name && call.corpus == tree.idf_corpus) return call;
  }
  IdfCall& call = idf_calls_.emplace_back();
  call.vector_name = tree.vector_name;
  call.corpus = tree.idf_corpus;
  return call;
}

Task<> QueryExecutor::ComputeIdfWeights() {
  const Status status = co_await AwaitAll([&](WaitGroup* calls) {
    for (IdfCall& call : idf_calls_) {
      std::sort(call.indices.begin(), call.indices.end());
      call.indices.erase(std::unique(call.indices.begin(), call.indices.end()), call.indices.end());
      gateway_->Aggregate(collection_,
                          {SparseIndexAggregation{call.vector_name, call.indices}, call.corpus},
                          options_, calls->AddCall(&call.result));
    }
  });
  if (!status.ok()) co_return Annotate(status, "computing document frequencies");
  for (const IdfCall& call : idf_calls_) {
    for (QueryNode* node : call.nodes) {
      VisitSparseVectors(&*node->search, [&](const auto& indices, std::vector<float>* values) {
        // If the lengths differ, skip the vector. Search validation rejects it later.
        if (indices.size() == values->size()) {
          ApplyIdfWeights(call.result.aggregation, indices, values);
        }
      });
    }
  }
  co_return OkStatus();
}

Task<> QueryExecutor::RunStages() {
  while (true) {
    VECTRON_CO_RETURN_IF_ERROR(RunWithBudget(budget(), [&] { return PlanStage(); }));
    if (searches_.empty() && scrolls_.empty() && reranks_.empty()) co_return OkStatus();
    VECTRON_CO_RETURN_IF_ERROR(co_await AwaitAll([&](WaitGroup* calls) { SendStage(calls); }));
    VECTRON_CO_RETURN_IF_ERROR(RunWithBudget(budget(), [&] { return ProcessStage(); }));
  }
}

Status QueryExecutor::PlanStage() {
  searches_.clear();
  scrolls_.clear();
  reranks_.clear();
  stage_memory_.Release();
  for (const auto& node : nodes_) {
    if (searches_.size() + scrolls_.size() + reranks_.size() == kCallsPerStageMax) break;
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kStep));
    const bool is_ready =
        !node->is_done && std::all_of(node->prefetches.begin(), node->prefetches.end(),
                                      [](const QueryNode* prefetch) { return prefetch->is_done; });
    const Status status = is_ready ? ScheduleNode(node.get()) : OkStatus();
    if (!status.ok()) return AnnotateWithQueryPath(status, *node, trees_.size());
  }
  return OkStatus();
}

Status QueryExecutor::ScheduleNode(QueryNode* node) {
  if (std::holds_alternative<RerankQuery>(node->tree->query)) return AddRerank(node);
  if (RanksPrefetches(*node->tree)) return FuseOrRescore(node);
  const bool is_empty =
      !node->prefetches.empty() &&
      std::all_of(node->prefetches.begin(), node->prefetches.end(),
                  [](const QueryNode* prefetch) { return prefetch->hits.empty(); });
  if (is_empty) {
    // An invalid query must fail even if its prefetches found nothing.
    if (node->search.has_value()) {
      node->search->k = CandidateCount(*node->tree);
      VECTRON_RETURN_IF_ERROR(ValidateSearch(config_, *node->search));
    }
    node->is_done = true;
    return OkStatus();
  }
  return node->search.has_value() ? AddSearch(node) : AddScroll(node);
}

Status QueryExecutor::FuseOrRescore(QueryNode* node) {
  std::vector<ScoredRecord> hits;
  if (const auto* fusion = std::get_if<FusionQuery>(&node->tree->query)) {
    std::vector<RankedHits> lists;
    MemoryCharge memory;  // Covers the fused list and its id lookup table.
    for (QueryNode* prefetch : node->prefetches) {
      VECTRON_RETURN_IF_ERROR(
          memory.Add(prefetch->hits.size() * (sizeof(ScoredRecord) + 2 * sizeof(PointId))));
      RankedHits& list = lists.emplace_back();
      list.hits = std::move(prefetch->hits);
      const bool uses_metric_score =
          ComparesVectors(*prefetch->tree) && !prefetch->search->examples;
      if (uses_metric_score) {
        const auto config = FindVectorConfig(config_, prefetch->tree->vector_name);
        list.is_distance = config.ok() && IsDistance((*config)->metric);
      }
    }
    hits = Fuse(*fusion, std::move(lists));
  } else {
    std::vector<std::vector<ScoredRecord>> lists;
    for (QueryNode* prefetch : node->prefetches) lists.push_back(std::move(prefetch->hits));
    VECTRON_ASSIGN_OR_RETURN(hits,
                             ScoreByFormula(std::get<FormulaQuery>(node->tree->query), lists));
  }
  return CompleteNode(node, std::move(hits));
}

Status QueryExecutor::AddRerank(QueryNode* node) {
  VECTRON_ASSIGN_OR_RETURN(RerankCandidates candidates, TakeRerankCandidates(node, &stage_memory_));
  if (candidates.has_omissions) AddWarning(options_, kRerankHitsWithoutText);
  reranked_count_ += candidates.texts.size();
  if (reranked_count_ > kRerankTextsMax) {
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("the request has more than {} candidates for reranking; lower "
                                 "the limits of the prefetches",
                                 kRerankTextsMax));
  }
  reranks_.push_back({node, std::move(candidates)});
  return OkStatus();
}

Status QueryExecutor::CompleteRerank(RerankCall* call) {
  std::vector<ScoredRecord>& hits = call->candidates.hits;
  for (size_t i = 0; i < hits.size(); ++i) hits[i].score = call->scores[i];
  SortByScore(&hits);
  return CompleteNode(call->node, std::move(hits));
}

const std::vector<PointId>& QueryExecutor::ReferencedIds(const QueryNode& node) const {
  return referenced_ids_[RootOf(node).position];
}

FilterRef QueryExecutor::FilterOf(const QueryNode& node) const {
  std::vector<FilterRef> filters;
  for (const QueryNode* at = &node; at != nullptr; at = at->parent) {
    filters.push_back(at->tree->filter);
  }
  return AllOf(filters);
}

Select QueryExecutor::SelectFor(const QueryNode& node) const {
  Select select;
  // Fusion and formula nodes read nothing from the shards; they reuse the records of their
  // prefetches. This node must therefore read the payload fields that such ancestors need.
  const QueryNode* at = &node;
  for (; at->parent != nullptr && RanksPrefetches(*at->parent->tree); at = at->parent) {
    select = UnionOf(std::move(select), at->parent->formula_fields);
  }
  if (at->parent == nullptr && (at == &node || reads_records_inline_))
    select = UnionOf(select, select_);
  const auto* nearest = std::get_if<NearestQuery>(&node.tree->query);
  if (nearest == nullptr || !nearest->mmr.has_value()) return select;
  return UnionOf(select, {.vectors = true, .vector_names = {node.tree->vector_name}});
}

Status QueryExecutor::AddSearch(QueryNode* node) {
  const QueryTree& tree = *node->tree;
  SearchQuery query = *node->search;
  query.k = CandidateCount(tree);
  // With maximal marginal relevance (MMR), the offset is applied after reranking. The search itself
  // must use no offset, so that every page of results is reranked from the same candidates.
  const auto* nearest = std::get_if<NearestQuery>(&tree.query);
  if (nearest != nullptr && nearest->mmr.has_value()) query.offset = 0;
  // An invalid vector stays whole, so that it is rejected below.
  if (tree.sparse_values_max > 0 && ValidateSearch(config_, query).ok()) {
    VisitSparseVectors(&query, [&](std::vector<uint32_t>& indices, std::vector<float>* values) {
      if (!indices.empty()) KeepLargestValues(tree.sparse_values_max, &indices, values);
    });
  }
  FilterRef filter = FilterOf(*node);
  if (!node->prefetches.empty()) {
    filter = AllOf({HasIdFilter(IdsOf(node->prefetches)), filter});
    query.params.set_exact(true);  // The prefetches yield few candidates.
  }
  const std::vector<PointId>& referenced_ids = ReferencedIds(*node);
  if (referenced_ids.size() <= kOverfetchMax && query.k + referenced_ids.size() <= UINT32_MAX) {
    query.k += static_cast<uint32_t>(referenced_ids.size());
  } else {
    filter = AllOf({ExcludeIdsFilter(referenced_ids), filter});
  }
  query.filter = AllOf(std::move(query.filter), std::move(filter));
  VECTRON_RETURN_IF_ERROR(
      stage_memory_.Add(MemoryBytes(query) + query.filter.size_stats().memory_bytes));
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kRecord + MemoryBytes(query)));
  Select select = SelectFor(*node);
  // Send an invalid search separately, so that its error can identify the query.
  const bool is_invalid = !ValidateSearch(config_, query).ok();
  auto call = std::find_if(searches_.begin(), searches_.end(), [&](const SearchCall& other) {
    return !is_invalid && !other.is_invalid && other.select == select &&
           other.queries.size() < limits_.batch_queries_max;
  });
  if (call == searches_.end()) {
    call = searches_.emplace(call);
    call->select = std::move(select);
    call->is_invalid = is_invalid;
  }
  call->queries.push_back(std::move(query));
  call->nodes.push_back(node);
  return OkStatus();
}

Status QueryExecutor::AddScroll(QueryNode* node) {
  const QueryTree& tree = *node->tree;
  ScrollCall& call = scrolls_.emplace_back();
  call.node = node;
  call.select = SelectFor(*node);
  call.query.limit = LimitPlusOffset(tree);
  call.query.explain = RootOf(*node).tree->params.explain();
  std::vector<FilterRef> filters = {FilterOf(*node)};
  if (!node->prefetches.empty()) filters.push_back(HasIdFilter(IdsOf(node->prefetches)));
  if (!ReferencedIds(*node).empty()) filters.push_back(ExcludeIdsFilter(ReferencedIds(*node)));
  call.query.filter = AllOf(filters);
  if (const auto* order = std::get_if<OrderBy>(&tree.query)) {
    call.query.order_by = *order;
  } else if (std::holds_alternative<SampleQuery>(tree.query)) {
    call.query.sample_seed = runtime_.NewSeed();
  }
  return stage_memory_.Add(call.query.filter.size_stats().memory_bytes);
}

void QueryExecutor::SendStage(WaitGroup* calls) {
  for (RerankCall& call : reranks_) {
    gateway_->Rerank(collection_, std::get<RerankQuery>(call.node->tree->query),
                     call.candidates.texts, options_, calls->AddCall(&call.scores));
  }
  for (SearchCall& call : searches_) {
    const QueryNode* sole_node = call.nodes.size() == 1 ? call.nodes.front() : nullptr;
    gateway_->Search(
        collection_, std::move(call.queries), call.select, options_,
        calls->AddCall(&call.result, [sole_node, count = trees_.size()](const Status& status) {
          return sole_node == nullptr ? status : AnnotateWithQueryPath(status, *sole_node, count);
        }));
  }
  for (ScrollCall& call : scrolls_) {
    gateway_->Scroll(collection_, call.query, call.select, options_,
                     calls->AddCall(&call.result, [node = call.node,
                                                   count = trees_.size()](const Status& status) {
                       return AnnotateWithQueryPath(status, *node, count);
                     }));
  }
}

Status QueryExecutor::ProcessStage() {
  // Stop counting the responses against the request's memory budget. CompleteNode counts the hits
  // that are kept.
  for (SearchCall& call : searches_) call.result.memory.reset();
  for (ScrollCall& call : scrolls_) call.result.memory.reset();
  for (SearchCall& call : searches_) {
    MergeSessionToken(call.result.token, &result_.token);
    for (const ShardId shard : call.result.missing_shards) {
      auto& missing = result_.missing_shards;
      if (!std::ranges::contains(missing, shard)) {
        missing.push_back(shard);
      }
    }
    for (SearchResult::Explanation& explanation : call.result.explanations) {
      explanation.query = RootOf(*call.nodes[explanation.query]).position;
      result_.explanations.push_back(std::move(explanation));
    }
    for (size_t i = 0; i < call.nodes.size(); ++i) {
      VECTRON_RETURN_IF_ERROR(CompleteNode(call.nodes[i], std::move(call.result.results[i])));
    }
  }
  for (ScrollCall& call : scrolls_) {
    MergeSessionToken(call.result.token, &result_.token);
    std::vector<ScoredRecord> hits;
    for (SearchResult::Explanation& explanation : call.result.explanations) {
      explanation.query = RootOf(*call.node).position;
      result_.explanations.push_back(std::move(explanation));
    }
    // When ordering by a field, a point with several values in that field appears once per value.
    // If this node is a prefetch, keep only the first occurrence.
    absl::flat_hash_set<PointId> seen;
    for (Record& record : call.result.records) {
      const bool should_keep = call.node->parent == nullptr || seen.insert(record.id).second;
      if (should_keep) hits.push_back({std::move(record), 1});
    }
    if (call.result.records.size() < call.query.limit && call.result.next.has_value()) {
      return MakeError(Reason::kResponseTooLarge,
                       "the requested points have too many bytes of payload and vectors; request "
                       "fewer points or select less data");
    }
    VECTRON_RETURN_IF_ERROR(CompleteNode(call.node, std::move(hits)));
  }
  for (RerankCall& call : reranks_) VECTRON_RETURN_IF_ERROR(CompleteRerank(&call));
  return OkStatus();
}

Status QueryExecutor::CompleteNode(QueryNode* node, std::vector<ScoredRecord> hits) {
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(hits.size() * work::kLookup));
  const QueryTree& tree = *node->tree;
  const std::vector<PointId>& referenced_ids = ReferencedIds(*node);
  std::erase_if(hits, [&](const ScoredRecord& hit) {
    return std::binary_search(referenced_ids.begin(), referenced_ids.end(), hit.record.id);
  });
  if (RanksPrefetches(tree) && tree.params.has_score_threshold()) {
    const float threshold = tree.params.score_threshold();
    std::erase_if(hits, [&](const ScoredRecord& hit) { return hit.score < threshold; });
  }
  for (ScoredRecord& hit : hits) hit.score *= node->score_factor;
  const auto* nearest = std::get_if<NearestQuery>(&tree.query);
  if (nearest != nullptr && nearest->mmr.has_value()) {
    const auto config = FindVectorConfig(config_, tree.vector_name);
    if (config.ok()) {
      // Drop the overfetched hits.
      if (hits.size() > CandidateCount(tree)) hits.resize(CandidateCount(tree));
      MemoryCharge memory;  // The candidates and a copy of their vectors.
      VECTRON_RETURN_IF_ERROR(memory.Add(2 * MemoryBytes(hits)));
      hits = RerankByMmr(std::move(hits), **config, nearest->mmr->diversity, LimitPlusOffset(tree));
    }
  }
  hits.erase(hits.begin(), hits.begin() + std::min<ptrdiff_t>(tree.offset, std::ssize(hits)));
  if (hits.size() > tree.limit) hits.resize(tree.limit);
  hits.shrink_to_fit();
  node->hits = std::move(hits);
  if (RootOf(*node).tree->reports_prefetch_results) {
    // The records' size is an upper bound for that of their ids and scores.
    VECTRON_RETURN_IF_ERROR(hits_memory_.Add(MemoryBytes(node->hits)));
    for (const ScoredRecord& hit : node->hits) node->scores.emplace(hit.record.id, hit.score);
  }
  node->is_done = true;
  return hits_memory_.Add(MemoryBytes(node->hits));
}

Task<> QueryExecutor::FetchRecords() {
  if (!select_.includes_payload_or_vectors() || reads_records_inline_) co_return OkStatus();
  std::vector<QueryNode*> roots;
  for (const auto& node : nodes_) {
    if (node->parent == nullptr && RanksPrefetches(*node->tree) && !node->hits.empty())
      roots.push_back(node.get());
  }
  if (roots.empty()) co_return OkStatus();
  const auto fetched = co_await AwaitCall<RecordsResult>([&](auto done) {
    gateway_->Get(collection_, IdsOf(roots), select_, options_, std::move(done));
  });
  if (!fetched.ok()) co_return Annotate(fetched.status(), "fetching the hits");
  RecordFiller filler(fetched->records, limits_);
  for (QueryNode* root : roots) {
    for (ScoredRecord& hit : root->hits) VECTRON_CO_RETURN_IF_ERROR(filler.Fill(&hit.record));
  }
  co_return OkStatus();
}

StatusOr<SearchResult> QueryExecutor::TakeResults() {
  result_.results.resize(trees_.size());
  for (const auto& node : nodes_) {
    if (node->parent != nullptr) continue;
    if (node->tree->highlight.has_value()) {
      VECTRON_ASSIGN_OR_RETURN(result_.highlights[node->position],
                               RunWithBudget(budget(), [&] { return HighlightHits(*node); }));
    }
    for (ScoredRecord& hit : node->hits) {
      RemoveUnselectedFields(select_, &hit.record);
      if (!node->tree->reports_prefetch_results || node->prefetches.empty()) continue;
      std::vector<PrefetchResult>& reported = result_.prefetch_results[node->position];
      reported.push_back(PrefetchResultOf(*node, hit.record.id));
      VECTRON_RETURN_IF_ERROR(hits_memory_.Add(MemoryBytes(reported.back())));
    }
    result_.results[node->position] = std::move(node->hits);
  }
  VECTRON_RETURN_IF_ERROR(CheckResponseSize(result_.results, limits_));
  // Avoid counting the hits twice against the memory budget: the response is counted separately.
  hits_memory_.Release();
  return std::move(result_);
}

}  // namespace vectron::gateway
