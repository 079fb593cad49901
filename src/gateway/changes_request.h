#pragma once

#include <string>
#include <utility>
#include <vector>

#include "gateway/read_requests.h"

namespace vectron::gateway {

// Reads a page of the change feed from each shard in the request's range (see FanOut).
class ChangesOperation : public BroadcastRead {
 public:
  using Response = cluster::ChangesResponse;
  static std::string_view StageName() { return "read_changes"; }

  ChangesOperation(std::string collection, internal::FeedRead read, RequestOptions options,
                   Callback<ChangesResult> reply);

  // Strict mode limits filters and sizes that clients choose. This request has none.
  Status CheckStrictMode(const StrictModeChecker&) const { return OkStatus(); }
  Status Validate(const cluster::CollectionInfo& info, const Limits& limits) const;
  Status RequireFeatures(ClusterVersion version) const {
    return RequireFeature(kChangeFeed, version);
  }
  void Begin(Core& core, const CollectionView& collection);
  std::vector<std::pair<const cluster::ShardInfo*, std::string>> Split(
      const std::string&, const ShardPointers& shards) const;
  void Send(cluster::WorkerApi& worker, const Part<ChangesOperation>& part, Deadline deadline,
            Callback<cluster::ChangesResponse> done) const;
  void Finish(Core& core, const std::vector<Part<ChangesOperation>*>& parts);
  void Fail(Core&, Status status) { reply_(std::move(status)); }

 private:
  HashRange range() const;

  internal::FeedRead read_;
  bool is_second_read_ = false;  // It reads a batch that the first has deferred.
  Callback<ChangesResult> reply_;
};

}  // namespace vectron::gateway
