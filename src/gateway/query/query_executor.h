#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/runtime.h"
#include "base/task.h"
#include "gateway/data_gateway.h"
#include "gateway/query/query_plan.h"
#include "gateway/query/rerank.h"
#include "gateway/query/wait_group.h"
#include "model/limits.h"

namespace vectron::gateway {

// Executes a batch of queries. Each query is a tree: a node's children, called prefetches, are
// subqueries that produce its candidates.
//
// The executor looks up the vectors that queries specify by point id, computes IDF weights for
// sparse vectors, and then evaluates the trees in stages from the leaves to the roots. The searches
// of a stage are batched across queries. Rank fusion, scoring formulas and MMR (maximal marginal
// relevance) run on the merged hits of all shards, so the results do not depend on the shard count.
//
// If the root of a tree is a fusion or a formula, the records (payloads and vectors) of its hits
// are fetched at the end. All stages read the same state of a shard (RequestOptions::views).
class QueryExecutor {
 public:
  // `gateway` must outlive the executor. `nodes` are the plan for `trees`.
  QueryExecutor(DataGateway* gateway, Runtime* runtime, const Limits& limits,
                std::string collection, std::vector<QueryTree> trees,
                std::vector<std::unique_ptr<QueryNode>> nodes, Select select,
                RequestOptions options);

  Task<SearchResult> Run();

 private:
  // A batch of searches that return the same payload fields and vectors (`select`).
  struct SearchCall {
    Select select;
    std::vector<SearchQuery> queries;
    std::vector<QueryNode*> nodes;
    // True if the batch consists of one invalid search. That search is sent alone so that its error
    // can identify the query.
    bool is_invalid = false;
    SearchResult result;
  };
  struct ScrollCall {
    Select select;
    ScrollQuery query;
    QueryNode* node = nullptr;
    RecordsResult result;
  };
  // One document frequency lookup, shared by all queries with the same vector field and corpus.
  struct IdfCall {
    std::string vector_name;
    FilterRef corpus;               // Selects the points over which the frequencies are counted.
    std::vector<uint32_t> indices;  // The sparse vector dimensions (terms) to look up.
    std::vector<QueryNode*> nodes;
    MergedAggregationResult result;
  };
  struct RerankCall {
    QueryNode* node = nullptr;
    RerankCandidates candidates;
    std::vector<float> scores = {};
  };

  Budget* budget() const { return options_.budget.get(); }

  Status PlanNode(QueryNode* node);
  Task<> ComputeIdfWeights();
  IdfCall& IdfCallFor(const QueryNode& node);

  Task<> RunStages();
  Status PlanStage();
  // Handles a node whose prefetches are done. Adds the node's search or scroll to the current
  // stage, or completes the node immediately if it needs neither.
  Status ScheduleNode(QueryNode* node);
  Status FuseOrRescore(QueryNode* node);
  Status AddRerank(QueryNode* node);
  Status CompleteRerank(RerankCall* call);
  Status AddSearch(QueryNode* node);
  Status AddScroll(QueryNode* node);
  void SendStage(WaitGroup* calls);
  Status ProcessStage();
  Status CompleteNode(QueryNode* node, std::vector<ScoredRecord> hits);

  // Fetches the records of the hits that have none yet.
  Task<> FetchRecords();
  StatusOr<SearchResult> TakeResults();

  const std::vector<PointId>& ReferencedIds(const QueryNode& node) const;
  // Returns the filter that the node's hits must match, including the filters of its ancestors.
  FilterRef FilterOf(const QueryNode& node) const;
  Select SelectFor(const QueryNode& node) const;

  DataGateway* const gateway_;
  Runtime& runtime_;
  const Limits limits_;
  const std::string collection_;
  std::vector<QueryTree> trees_;
  Select select_;  // Its vector names are sorted.
  RequestOptions options_;

  std::vector<std::unique_ptr<QueryNode>> nodes_;  // In post-order.
  CollectionConfig config_;
  PayloadSchema payload_schema_;
  // For each query, the points that it specifies by id. They are excluded from its results.
  std::vector<std::vector<PointId>> referenced_ids_;
  // Whether to read the records with the hits. Without views, they might change before a fetch.
  bool reads_records_inline_ = options_.views == nullptr;

  std::vector<IdfCall> idf_calls_;
  std::vector<SearchCall> searches_;
  std::vector<ScrollCall> scrolls_;
  std::vector<RerankCall> reranks_;
  size_t reranked_count_ = 0;  // Texts, in all stages.
  SearchResult result_;

  // Charges against the request's memory budget: for the vectors looked up by point id, for the
  // calls in flight, and for the hits.
  ResultMemory lookup_memory_;
  MemoryCharge stage_memory_{options_.budget};
  MemoryCharge hits_memory_{options_.budget};
};

}  // namespace vectron::gateway
