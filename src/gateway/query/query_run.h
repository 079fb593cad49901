#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "gateway/gateway.h"
#include "gateway/query/query_plan.h"

namespace vectron::gateway {

// Queries on their way: the vectors of points are looked up, frequencies of sparse vectors' indices
// counted, and then the trees are worked off in stages, from the leaves to the roots. All searches
// of a stage, of whatever query, go to the shards as one. What is done with hits is done here, over
// those of all shards, so that their number does not show in the answer.
//
// What a fusion or a formula found is fetched at the end, if it still passes the filters. Where it
// does not, or is gone, the stages are run again, and everything is read with the hits.
//
// Lives, held by its callbacks, until it has answered.
class QueryRun : public std::enable_shared_from_this<QueryRun> {
 public:
  // `gateway` outlives it.
  QueryRun(Gateway* gateway, const Limits& limits, std::string collection,
           std::vector<QueryTree> trees, Select select, RequestOptions options,
           Callback<SearchReport> reply);

  void Start(std::vector<std::unique_ptr<QueryNode>> nodes);

 private:
  // Searches that bring the same of each hit.
  struct SearchCall {
    Select select;
    std::vector<SearchQuery> queries;
    std::vector<QueryNode*> nodes;
    bool is_alone = false;  // takes no other queries
    SearchReport report;
  };
  struct ScrollCall {
    Select select;
    ScrollQuery query;
    QueryNode* node = nullptr;
    RecordsReport report;
  };
  // How often an index occurs, for all vectors that are compared with the same ones.
  struct IdfCall {
    std::string vector_name;
    std::string corpus;
    std::vector<uint32_t> indices;
    std::vector<QueryNode*> nodes;
    TallyReport report;
  };
  struct FetchCall {
    QueryNode* root = nullptr;
    RecordsReport report;
  };

  void Fail(const Status& status) { reply_(status); }
  Budget* budget() const { return options_.budget.get(); }

  void PlanSearches();
  Status PlanOne(QueryNode* node);
  void WeighByFrequency();
  IdfCall& IdfCallFor(const QueryNode& node);

  void RunStage();
  Status PlanStage();
  // Of a query whose prefetches are done: finishes it, or adds it to the stage's calls.
  Status Advance(QueryNode* node);
  Status Merge(QueryNode* node);
  Status AddSearch(QueryNode* node);
  Status AddScroll(QueryNode* node);
  void SendStage();
  Status TakeStage();
  Status TakeHits(QueryNode* node, std::vector<ScoredRecord> hits);

  // For the next few queries, from nodes_[first] on.
  void FetchRecords(size_t first);
  StatusOr<bool> TakeRecords();
  // From the first stage on.
  void ReadWithHits();
  void Answer();

  const std::vector<PointId>& NamedBy(const QueryNode& node) const;
  // What a hit of it must pass, the prefetches' filters included.
  std::string FilterOf(const QueryNode& node) const;
  Select SelectFor(const QueryNode& node) const;

  Gateway* const gateway_;
  const Limits limits_;
  const std::string collection_;
  std::vector<QueryTree> trees_;
  Select select_;  // its names are in order
  RequestOptions options_;
  Callback<SearchReport> reply_;

  std::vector<std::unique_ptr<QueryNode>> nodes_;  // prefetches first
  CollectionConfig config_;
  PayloadSchema payload_schema_;
  std::vector<std::vector<PointId>> named_;  // see LookedUp
  bool reads_with_hits_ = false;             // the second time

  std::vector<IdfCall> idf_calls_;
  std::vector<SearchCall> searches_;
  std::vector<ScrollCall> scrolls_;
  std::vector<FetchCall> fetches_;
  SearchReport report_;

  ReportMemory lookup_memory_;
  MemoryCharge stage_memory_{options_.budget};  // of the calls in flight
  MemoryCharge hits_memory_{options_.budget};
};

}  // namespace vectron::gateway
