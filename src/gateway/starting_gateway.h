#pragma once

#include <atomic>
#include <string>

#include "common/mutex.h"
#include "gateway/gateway.h"

namespace vectron::gateway {

// What a process offers while it starts: the interfaces listen from the beginning, and
// until the gateway behind this one is there every request is answered with STARTING,
// which says how far the start has come. Nothing was done then. Thread-safe.
class StartingGateway final : public Gateway {
 public:
  // Shown to those who ask. Any number of times, before Open.
  void SetProgress(std::string progress);
  // From now on every request is `gateway`'s, which outlives the requests. Once.
  void Open(Gateway* gateway);
  // The error that requests get before Open.
  Status Starting() const;

  void CreateCollection(rpc::CollectionSettings settings, Deadline deadline,
                        Callback<rpc::CollectionInfo> done) override;
  void DropCollection(std::string name, Deadline deadline, Callback<bool> done) override;
  void ListCollections(Deadline deadline, Callback<std::vector<rpc::CollectionInfo>> done) override;
  void GetCollection(std::string name, Deadline deadline, Callback<CollectionReport> done) override;
  void FindCollection(std::string name, RequestOptions options,
                      Callback<rpc::CollectionInfo> done) override;
  void Write(std::string collection, WriteOp op, RequestOptions options,
             Callback<WriteReport> done) override;
  void Search(std::string collection, std::vector<SearchQuery> queries, Select select,
              RequestOptions options, Callback<SearchReport> done) override;
  void Get(std::string collection, std::vector<PointId> ids, Select select, RequestOptions options,
           Callback<RecordsReport> done) override;
  void Scroll(std::string collection, ScrollQuery query, Select select, RequestOptions options,
              Callback<RecordsReport> done) override;
  void Count(std::string collection, std::string filter, RequestOptions options,
             Callback<uint64_t> done) override;
  void Tally(std::string collection, TallyQuery query, RequestOptions options,
             Callback<TallyReport> done) override;
  void Query(std::string collection, std::vector<QueryTree> queries, Select select,
             RequestOptions options, Callback<SearchReport> done) override;
  void QueryGroups(std::string collection, GroupQuery query, Select select, RequestOptions options,
                   Callback<GroupsReport> done) override;
  void QueryMatrix(std::string collection, MatrixQuery query, RequestOptions options,
                   Callback<Matrix> done) override;
  void ClusterStatus(Deadline deadline, Callback<rpc::ClusterStatus> done) override;
  void ChangeCluster(rpc::ClusterChange change, Deadline deadline,
                     Callback<uint64_t> done) override;
  void CompactShard(std::string collection, ShardId shard, RequestOptions options,
                    Callback<CompactReport> done) override;
  void VerifyShard(std::string collection, ShardId shard, RequestOptions options,
                   Callback<VerifyReport> done) override;
  NodeId node() const override;

 private:
  // The gateway, or null once `done` was told that there is none yet.
  template <typename T>
  Gateway* OpenOr(Callback<T>* done);

  std::atomic<Gateway*> gateway_{nullptr};
  mutable Mutex mutex_;
  std::string progress_ ABSL_GUARDED_BY(mutex_) = "the data are being opened";
};

}  // namespace vectron::gateway
