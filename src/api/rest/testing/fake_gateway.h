#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/thread_pool.h"
#include "gateway/gateway.h"

namespace vectron::api::rest {

// An in-memory Gateway for tests, with exact search and the same validation as the real one. Like a
// real cluster, it invokes callbacks on a separate thread. Responses carry a session token for
// kFirstShardId (16) whose log index is the number of writes so far.
class FakeGateway final : public gateway::Gateway {
 public:
  FakeGateway();
  ~FakeGateway() override;

  void CreateCollection(cluster::CollectionSettings settings, Deadline deadline,
                        Callback<cluster::CollectionInfo> done) override;
  void DropCollection(std::string name, Deadline deadline, Callback<bool> done) override;
  void ListCollections(Deadline deadline,
                       Callback<std::vector<cluster::CollectionInfo>> done) override;
  void GetCollection(std::string name, Deadline deadline,
                     Callback<gateway::CollectionInfoWithStats> done) override;
  void FindCollection(std::string name, gateway::RequestOptions options,
                      Callback<cluster::CollectionInfo> done) override;
  void Write(std::string collection, WriteOp op, gateway::RequestOptions options,
             Callback<gateway::MergedWriteResult> done) override;
  void Search(std::string collection, std::vector<SearchQuery> queries, Select select,
              gateway::RequestOptions options, Callback<gateway::SearchResult> done) override;
  void Get(std::string collection, std::vector<PointId> ids, Select select,
           gateway::RequestOptions options, Callback<gateway::RecordsResult> done) override;
  void Scroll(std::string collection, ScrollQuery query, Select select,
              gateway::RequestOptions options, Callback<gateway::RecordsResult> done) override;
  void Count(std::string collection, FilterRef filter, gateway::RequestOptions options,
             Callback<gateway::CountResult> done) override;
  // Supports only IdSetAggregation, which returns the size of each id set (a named set of point ids
  // that is stored in the collection).
  void Aggregate(std::string collection, AggregationQuery query, gateway::RequestOptions options,
                 Callback<gateway::MergedAggregationResult> done) override;
  // Runs the production query executor, which reads through this fake's Search, Get and Scroll.
  void Query(std::string collection, std::vector<gateway::QueryTree> queries, Select select,
             gateway::RequestOptions options, Callback<gateway::SearchResult> done) override;
  void QueryGroups(std::string collection, gateway::GroupQuery query, Select select,
                   gateway::RequestOptions options, Callback<gateway::GroupsResult> done) override;
  void QueryMatrix(std::string collection, gateway::MatrixQuery query,
                   gateway::RequestOptions options,
                   Callback<gateway::DistanceMatrixResult> done) override;
  void Embed(std::string, std::vector<gateway::TextSlot>, TextRole, gateway::RequestOptions,
             Callback<gateway::EmbedResult> done) override {
    done(InvalidArgument("the fake has no embedding models"));
  }
  void ReadChanges(std::string, internal::FeedRead, gateway::RequestOptions,
                   Callback<gateway::ChangesResult> done) override {
    done(MakeError(Reason::kUnsupported, "the fake has no change log"));
  }
  void ClusterStatus(Deadline deadline, Callback<cluster::ClusterStatus> done) override;
  void ChangeCluster(cluster::ClusterChange change, Deadline deadline,
                     Callback<uint64_t> done) override;
  // The fake stores no API keys.
  void ListApiKeys(Deadline, Callback<std::vector<ApiKey>> done) override {
    done(std::vector<ApiKey>());
  }
  StatusOr<cluster::ClusterMapPtr> ClusterMapForAuth() const override {
    return std::make_shared<const cluster::ClusterMap>();
  }
  // Not used by the REST API.
  void VerifyShard(std::string, ShardId, gateway::RequestOptions,
                   Callback<gateway::VerifyReport> done) override {
    done(MakeError(Reason::kUnsupported, "the fake gateway has no replicas"));
  }
  void CompactShard(std::string, ShardId, gateway::RequestOptions,
                    Callback<gateway::CompactReport> done) override {
    done(MakeError(Reason::kUnsupported, "the fake gateway has no replicas"));
  }
  NodeId node() const override { return NodeId(1); }

  // Makes all later requests fail with `status`. Passing OK restores normal behavior.
  void FailWith(Status status);
  // Sets extra session token entries to return from Get.
  void SetExtraSessionTokenForGet(SessionToken token);
  // Makes all writes return `result`.
  void SetWriteResult(gateway::MergedWriteResult result);
  // Sets the result of ClusterStatus.
  void SetClusterStatus(cluster::ClusterStatus status);
  // BlockResponses delays all callbacks until UnblockResponses is called.
  void BlockResponses();
  void UnblockResponses();
  // The arguments of the most recent request.
  gateway::RequestOptions last_options();
  std::vector<SearchQuery> last_queries();

 private:
  struct Collection {
    cluster::CollectionInfo info;
    std::map<PointId, Point> points;
    std::map<PointId, uint64_t> versions;
    std::map<std::string, std::set<PointId>> id_sets;
  };
  struct CollectionIdSets;

  // Runs `make_result` under the lock and passes its StatusOr<T> to `done` on the pool's thread.
  template <typename T, typename MakeResult>
  void Respond(Callback<T> done, MakeResult make_result);
  StatusOr<Collection*> Find(const std::string& name) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  StatusOr<uint64_t> Apply(Collection* collection, const WriteOp& op)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  StatusOr<std::vector<ScoredRecord>> SearchOne(const Collection& collection,
                                                const SearchQuery& query, const Select& select)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  static StatusOr<uint64_t> ApplyIdSetChange(Collection* collection, const ChangeIdSet& change);
  static Record MakeRecord(const Collection& collection, const Point& point, const Select& select);
  SessionToken Token() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  Mutex mutex_;
  CondVar unblocked_;
  bool is_blocked_ ABSL_GUARDED_BY(mutex_) = false;
  Status failure_ ABSL_GUARDED_BY(mutex_);
  SessionToken extra_get_token_ ABSL_GUARDED_BY(mutex_);
  std::optional<gateway::MergedWriteResult> write_result_ ABSL_GUARDED_BY(mutex_);
  cluster::ClusterStatus cluster_ ABSL_GUARDED_BY(mutex_);
  uint64_t write_count_ ABSL_GUARDED_BY(mutex_) = 0;
  gateway::RequestOptions last_options_ ABSL_GUARDED_BY(mutex_);
  std::vector<SearchQuery> last_queries_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Collection> collections_ ABSL_GUARDED_BY(mutex_);
  ThreadPool pool_;
};

}  // namespace vectron::api::rest
