#include "gateway/testing/fake_cluster.h"

#include <fmt/format.h>

#include <algorithm>

#include "gateway/testing/exact_scores.h"
#include "model/select.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::gateway {
namespace {

Record MakeSelectedRecord(const Point& point, uint64_t version, const Select& select) {
  Record record{.id = point.id, .version = version};
  record.payload = *ProjectPayload(point.payload, select);
  for (const NamedVector& vector : point.vectors) {
    const auto& names = select.vector_names;
    const bool is_requested = names.empty() || std::ranges::contains(names, vector.name);
    if (select.vectors && is_requested) record.vectors.push_back(vector);
  }
  return record;
}

}  // namespace

class FakeCluster::Worker final : public cluster::WorkerApi {
 public:
  Worker(FakeCluster* cluster, NodeId node) : cluster_(*cluster), node_(node) {}

  void Write(cluster::WriteRequest request, Callback<WriteResult> done) override {
    {
      MutexLock lock(cluster_.mutex_);
      if (cluster_.writes_held_) {
        auto shared = std::make_shared<Callback<WriteResult>>(std::move(done));
        cluster_.held_writes_.push_back(
            [this, request, shared] { WriteNow(request, std::move(*shared)); });
        return;
      }
    }
    WriteNow(std::move(request), std::move(done));
  }

  uint64_t UnindexedCount() {
    MutexLock lock(cluster_.mutex_);
    return cluster_.node_states_[node_].unindexed_count;
  }

  void Search(cluster::SearchRequest request, Callback<cluster::SearchResponse> done) override {
    const uint64_t unindexed_count = UnindexedCount();
    Read<cluster::SearchResponse>(
        request, std::move(done),
        [&](const CollectionConfig& config, const State& state, auto* response) {
          ++cluster_.search_count_;
          response->work_used = 4 * unindexed_count;
          for (const SearchQuery& query : request.queries) {
            response->results.push_back(Nearest(config, state, query, request.select));
          }
        });
  }

  void Get(cluster::GetRequest request, Callback<cluster::GetResponse> done) override {
    Read<cluster::GetResponse>(
        request, std::move(done), [&](const auto&, const State& state, auto* response) {
          for (const PointId& id : request.ids) {
            const auto it = state.points.find(id);
            if (it == state.points.end()) continue;
            response->records.push_back(
                MakeSelectedRecord(it->second.first, it->second.second, request.select));
          }
        });
  }

  void Scroll(cluster::ScrollRequest request, Callback<cluster::ScrollResponse> done) override {
    const Status valid = CompileFilter(request.query.filter).status();
    if (!valid.ok()) return done(valid);
    Read<cluster::ScrollResponse>(
        request, std::move(done), [&](const auto&, const State& state, auto* response) {
          ++cluster_.scroll_count_;
          auto it = request.query.from.has_value() ? state.points.lower_bound(*request.query.from)
                                                   : state.points.begin();
          for (; it != state.points.end(); ++it) {
            if (!PassesFilter(request.query.filter, it->second.first)) continue;
            if (response->page.records.size() == request.query.limit) {
              response->page.next = it->first;
              break;
            }
            response->page.records.push_back(
                MakeSelectedRecord(it->second.first, it->second.second, request.select));
          }
        });
  }

  void Count(cluster::CountRequest request, Callback<cluster::CountResponse> done) override {
    const uint64_t unindexed_count = UnindexedCount();
    Read<cluster::CountResponse>(
        request, std::move(done), [&](const auto&, const State& state, auto* response) {
          const uint64_t count = state.points.size();
          response->stats = {.point_count = count,
                             .indexed_vector_count = count - std::min(count, unindexed_count),
                             .unindexed_vector_count = unindexed_count,
                             .applied = LogIndex(state.index)};
        });
  }

  void Aggregate(cluster::AggregationRequest request,
                 Callback<cluster::AggregationResponse> done) override {
    Read<cluster::AggregationResponse>(
        request, std::move(done), [&](const auto&, const State& state, auto* response) {
          response->aggregation = CountSparseIndices(state, request.query);
        });
  }

  // A real worker appends a marker entry to the shard's log and returns its index. This fake
  // returns the index of the last write.
  void AppendMarker(cluster::AppendMarkerRequest request,
                    Callback<cluster::AppendMarkerResult> done) override {
    StatusOr<cluster::AppendMarkerResult> result;
    {
      MutexLock lock(cluster_.mutex_);
      Status status;
      Shard* shard = cluster_.FindShard(node_, request.route, true, &status);
      if (shard == nullptr) {
        result = status;
      } else {
        result = cluster::AppendMarkerResult{LogIndex(shard->state.index)};
      }
    }
    done(result);
  }

  void ReadChanges(cluster::ChangesRequest, Callback<cluster::ChangesResponse> done) override {
    done(MakeError(Reason::kUnsupported, "the fake has no change log"));
  }
  void Feed(cluster::FeedRequest, Callback<cluster::FeedResponse> done) override {
    done(MakeError(Reason::kUnsupported, "there are no feeds"));
  }
  void TransferFiles(cluster::FileTransferRequest,
                     Callback<cluster::FileTransferResponse> done) override {
    done(MakeError(Reason::kUnsupported, "the fake worker has no files"));
  }

  void Compact(cluster::CompactRequest request, Callback<cluster::CompactResult> done) override {
    if (request.route.shard == ShardId()) return done(cluster::CompactResult());
    if (const Status fault = TakeFault(request.route.shard); !fault.ok()) return done(fault);
    done(cluster::CompactResult());
  }

  // A replica frozen by FreezeOtherReplicas does not catch up to `request.marker_index`, so
  // its hash differs from that of an up-to-date replica.
  void Verify(cluster::VerifyRequest request, Callback<cluster::ContentHash> done) override {
    if (const Status fault = TakeFault(request.route.shard); !fault.ok()) return done(fault);
    StatusOr<cluster::ContentHash> result;
    {
      MutexLock lock(cluster_.mutex_);
      Status status;
      Shard* shard = cluster_.FindShard(node_, request.route, false, &status);
      if (shard == nullptr) {
        result = status;
      } else {
        const State& state =
            cluster_.ReplicaStateFor(node_, {.consistency = Consistency::kEventual}, shard);
        result =
            cluster::ContentHash{state.points.size(), state.index, request.marker_index.value()};
      }
    }
    done(result);
  }

 private:
  Status TakeFault(ShardId shard) {
    MutexLock lock(cluster_.mutex_);
    std::deque<Fault>& faults = cluster_.shards_.at(shard).faults;
    if (faults.empty()) return OkStatus();
    const Status status = faults.front().status;
    faults.pop_front();
    return status;
  }

  void WriteNow(cluster::WriteRequest request, Callback<WriteResult> done) {
    StatusOr<WriteResult> result;
    std::function<void()> callback;
    {
      MutexLock lock(cluster_.mutex_);
      cluster_.writes_.push_back(request);
      Status status;
      Shard* shard = cluster_.FindShard(node_, request.route, true, &status);
      if (shard == nullptr) {
        result = status;
      } else if (shard->faults.empty()) {
        result = cluster_.Apply(request, shard);
      } else {
        Fault fault = std::move(shard->faults.front());
        shard->faults.pop_front();
        if (fault.after_applying) (void)cluster_.Apply(request, shard);
        result = fault.status;
        callback = std::move(fault.before_response);
      }
    }
    if (callback) callback();
    done(std::move(result));
  }

  template <typename Response, typename Request, typename Fill>
  void Read(const Request& request, Callback<Response> done, Fill fill) {
    Response response;
    std::function<void(NodeId)> before;
    Status status;
    {
      MutexLock lock(cluster_.mutex_);
      cluster_.reads_.emplace_back(node_, request.read);
      const NodeState& node_state = cluster_.node_states_[node_];
      Shard* shard = cluster_.FindShard(node_, request.route, false, &status);
      if (shard != nullptr && !shard->faults.empty()) {
        status = shard->faults.front().status;
        shard->faults.pop_front();
      } else if (!node_state.read_error.ok()) {
        status = node_state.read_error;
      } else if (!node_state.can_catch_up && request.read.min_index != LogIndex()) {
        status = MakeError(Reason::kDeadlineExceeded, "the replica has not caught up");
      } else if (shard != nullptr) {
        cluster_.ReplicaStateFor(node_, request.read, shard);
        before = std::exchange(shard->before_read, nullptr);
      }
    }
    if (!status.ok()) return done(status);
    if (before) before(node_);
    std::function<void()> after;
    {
      MutexLock lock(cluster_.mutex_);
      if (Shard* shard = cluster_.FindShard(node_, request.route, false, &status);
          shard != nullptr) {
        const State* state = &cluster_.ReplicaStateFor(node_, request.read, shard);
        response.seen_index = request.read.view_index.value_or(LogIndex(state->index));
        const std::pair view(node_, response.seen_index);
        if (response.seen_index != LogIndex(state->index))
          state = shard->pinned.contains(view) ? &shard->pinned.at(view) : nullptr;
        if (state == nullptr) {
          status = ViewLostError("no such view");
        } else {
          if (request.read.view_lease != ViewLease::kNone) shard->pinned.try_emplace(view, *state);
          fill(shard->config, *state, &response);
          after = std::exchange(shard->after_read, nullptr);
        }
      }
    }
    if (!status.ok()) return done(status);
    if (after) after();
    done(std::move(response));
  }

  static std::vector<ScoredRecord> Nearest(const CollectionConfig& config, const State& state,
                                           const SearchQuery& query, const Select& select) {
    Metric metric = Metric::kL2;
    for (const VectorConfig& vector : config.vectors) {
      if (vector.name == query.vector_name) metric = vector.metric;
    }
    std::vector<ScoredRecord> hits;
    for (const auto& [id, stored] : state.points) {
      const NamedVector* vector = FindVector(stored.first, query.vector_name);
      if (vector == nullptr || !PassesFilter(query.filter, stored.first)) continue;
      const QueryVector target{query.vector, query.indices};
      float score = 0;
      if (query.examples.has_value()) {
        score = ScoreByExamples(*query.examples, metric, target, *vector);
      } else {
        score = vector->indices.empty() ? Score(metric, query.vector, vector->values)
                                        : SparseScore(target, *vector);
      }
      hits.push_back({MakeSelectedRecord(stored.first, stored.second, select), score});
    }
    const Metric order = query.examples.has_value() ? Metric::kDot : metric;
    if (query.params.has_score_threshold()) {
      std::erase_if(hits, [&](const ScoredRecord& hit) {
        return IsBetterScore(order, query.params.score_threshold(), hit.score);
      });
    }
    std::stable_sort(hits.begin(), hits.end(), [&](const auto& a, const auto& b) {
      return IsBetterScore(order, a.score, b.score);
    });
    hits.resize(std::min<size_t>(hits.size(), query.k));
    return hits;
  }

  // For each requested dimension (an entry of `indices`), counts the points whose sparse vector has
  // that dimension. Payload field aggregations are not implemented.
  static AggregationResult CountSparseIndices(const State& state, const AggregationQuery& query) {
    AggregationResult result;
    const auto* spec = std::get_if<SparseIndexAggregation>(&query.spec);
    if (spec == nullptr) return result;
    for (const uint32_t index : spec->indices) result.counts.emplace_back(int64_t{index}, 0);
    for (const auto& [id, stored] : state.points) {
      const NamedVector* vector = FindVector(stored.first, spec->vector_name);
      if (vector == nullptr || !PassesFilter(query.filter, stored.first)) continue;
      ++result.point_count;
      const auto& indices = vector->indices;
      for (size_t i = 0; i < spec->indices.size(); ++i) {
        const bool has_index = std::binary_search(indices.begin(), indices.end(), spec->indices[i]);
        result.counts[i].second += has_index ? 1 : 0;
      }
    }
    return result;
  }

  FakeCluster& cluster_;
  const NodeId node_;
};

FakeCluster::FakeCluster(int node_count) {
  auto map = std::make_shared<cluster::ClusterMap>();
  map->version = 1;
  map->cluster_version = kClusterVersionMax;
  map->cluster_id = "fake";
  for (int i = 1; i <= node_count; ++i) {
    map->nodes.emplace_back().node = NodeId(static_cast<uint64_t>(i));
    workers_.push_back(std::make_unique<Worker>(this, NodeId(static_cast<uint64_t>(i))));
  }
  map_ = std::move(map);
}

FakeCluster::~FakeCluster() {
  std::vector<Callback<cluster::ClusterMapPtr>> watchers;
  {
    MutexLock lock(mutex_);
    watchers.swap(watchers_);
  }
  for (auto& watcher : watchers) watcher(MakeError(Reason::kShuttingDown, "stopped"));
}

GatewayOptions FakeCluster::OptionsFor(Runtime& runtime) {
  return {.placement = this,
          .runtime = &runtime,
          .metrics = &metrics,
          .node = NodeId(1),
          .find_worker = [this](NodeId node) -> cluster::WorkerApi* {
            const uint64_t i = node.value();
            return i >= 1 && i <= workers_.size() ? workers_[i - 1].get() : nullptr;
          },
          .poll_peers_for_map =
              [this] {
                MutexLock lock(mutex_);
                return map_;
              }};
}

std::unique_ptr<Gateway> FakeCluster::NewGateway(Runtime& runtime) {
  return MakeGateway(OptionsFor(runtime));
}

void FakeCluster::Inject(ShardId shard, Fault fault, int times) {
  MutexLock lock(mutex_);
  for (int i = 0; i < times; ++i) shards_.at(shard).faults.push_back(fault);
}

void FakeCluster::SetNodeState(NodeId node, NodeState state) {
  MutexLock lock(mutex_);
  node_states_[node] = std::move(state);
}

void FakeCluster::DropViews(ShardId shard) {
  MutexLock lock(mutex_);
  shards_.at(shard).pinned.clear();
}

void FakeCluster::AfterRead(ShardId shard, std::function<void()> callback) {
  MutexLock lock(mutex_);
  shards_.at(shard).after_read = std::move(callback);
}

void FakeCluster::BeforeRead(ShardId shard, std::function<void(NodeId)> callback) {
  MutexLock lock(mutex_);
  shards_.at(shard).before_read = std::move(callback);
}

void FakeCluster::FreezeOtherReplicas(ShardId id, NodeId node) {
  MutexLock lock(mutex_);
  Shard& shard = shards_.at(id);
  for (const cluster::ShardReplica& replica : shard.info.replicas) {
    if (replica.node != node) shard.frozen[replica.node] = shard.state;
  }
}

void FakeCluster::SetLeader(ShardId shard, NodeId leader) {
  MutexLock lock(mutex_);
  shards_.at(shard).leader = leader;
}

void FakeCluster::HoldWatchers() {
  MutexLock lock(mutex_);
  watchers_held_ = true;
}

void FakeCluster::ReleaseWatchers() {
  cluster::ClusterMapPtr map;
  std::vector<Callback<cluster::ClusterMapPtr>> watchers;
  {
    MutexLock lock(mutex_);
    watchers_held_ = false;
    map = map_;
    watchers.swap(watchers_);
  }
  for (auto& watcher : watchers) watcher(map);
}

void FakeCluster::HoldWrites() {
  MutexLock lock(mutex_);
  writes_held_ = true;
}

void FakeCluster::ReleaseWrites() {
  std::vector<std::function<void()>> held;
  {
    MutexLock lock(mutex_);
    writes_held_ = false;
    held.swap(held_writes_);
  }
  for (const auto& write : held) write();
}

size_t FakeCluster::held_write_count() {
  MutexLock lock(mutex_);
  return held_writes_.size();
}

void FakeCluster::Publish(cluster::ClusterMap map) {
  bool held = false;
  {
    MutexLock lock(mutex_);
    ++map.version;
    map_ = std::make_shared<const cluster::ClusterMap>(std::move(map));
    held = watchers_held_;
  }
  if (!held) ReleaseWatchers();
}

void FakeCluster::Split(const std::string& collection, ShardId id) {
  cluster::ClusterMap map;
  {
    MutexLock lock(mutex_);
    map = *map_;
    auto& infos = map.collections.at(collection).shards;
    const auto it =
        std::find_if(infos.begin(), infos.end(), [&](const auto& info) { return info.id == id; });
    std::vector<cluster::ShardInfo> halves;
    for (const HashRange& range : SplitHashRange(it->range, 2)) {
      Shard half = shards_.at(id);
      half.info.id = ShardId(next_id_++);
      half.info.range = range;
      std::erase_if(half.state.points,
                    [&](const auto& point) { return !range.Contains(point.first.ShardingHash()); });
      halves.push_back(half.info);
      shards_.emplace(halves.back().id, std::move(half));
    }
    ++shards_.at(id).info.epoch.version;  // so that it rejects all requests
    infos.insert(infos.erase(it), halves.begin(), halves.end());
  }
  Publish(std::move(map));
}

cluster::CollectionInfo FakeCluster::Info(const std::string& collection) {
  MutexLock lock(mutex_);
  return map_->collections.at(collection);
}

std::vector<cluster::WriteRequest> FakeCluster::Writes() {
  MutexLock lock(mutex_);
  return writes_;
}

std::vector<std::pair<NodeId, cluster::ReadOptions>> FakeCluster::Reads() {
  MutexLock lock(mutex_);
  return reads_;
}

std::vector<cluster::ClusterChange> FakeCluster::Changes() {
  MutexLock lock(mutex_);
  return changes_;
}

std::vector<PointId> FakeCluster::IdsOnShard(ShardId shard) {
  MutexLock lock(mutex_);
  std::vector<PointId> ids;
  for (const auto& [id, stored] : shards_.at(shard).state.points) ids.push_back(id);
  return ids;
}

int FakeCluster::get_map_count() {
  MutexLock lock(mutex_);
  return get_map_count_;
}

int FakeCluster::search_count() { return search_count_; }

int FakeCluster::scroll_count() { return scroll_count_; }

void FakeCluster::CreateCollection(cluster::CollectionSettings settings, Deadline,
                                   Callback<cluster::CollectionInfo> done) {
  CollectionConfig& config = settings.config;
  cluster::ClusterMap map;
  cluster::CollectionInfo info;
  bool exists = false;
  {
    MutexLock lock(mutex_);
    map = *map_;
    exists = map.collections.contains(config.name);
    if (!exists) {
      if (config.shard_count == 0) config.shard_count = static_cast<uint32_t>(workers_.size());
      if (config.replication_factor == 0) config.replication_factor = 1;
      info.id = CollectionId(next_id_++);
      info.config = config;
      info.attributes = settings.attributes;
      for (const HashRange& range : SplitHashSpace(config.shard_count)) {
        cluster::ShardInfo shard{.id = ShardId(next_id_++), .collection = info.id, .range = range};
        shard.epoch = {1, 1};
        for (uint32_t i = 0; i < config.replication_factor; ++i) {
          const uint64_t node = (shard.id.value() + i) % workers_.size() + 1;
          shard.replicas.push_back({ReplicaId(i + 1), NodeId(node)});
        }
        info.shards.push_back(shard);
        shards_[shard.id] = {
            .info = shard, .config = config, .leader = shard.replicas.front().node};
      }
      map.collections[config.name] = info;
    }
  }
  if (exists) {
    return done(
        MakeError(Reason::kCollectionExists, fmt::format("collection '{}' exists", config.name)));
  }
  Publish(std::move(map));
  done(std::move(info));
}

void FakeCluster::DropCollection(std::string name, Deadline, Callback<bool> done) {
  cluster::ClusterMap map;
  bool existed = false;
  {
    MutexLock lock(mutex_);
    map = *map_;
    const auto it = map.collections.find(name);
    if (it != map.collections.end()) {
      existed = true;
      for (const cluster::ShardInfo& shard : it->second.shards) shards_.erase(shard.id);
      map.collections.erase(it);
    }
  }
  if (existed) Publish(std::move(map));
  done(existed);
}

void FakeCluster::GetMap(Deadline, Callback<cluster::ClusterMapPtr> done) {
  StatusOr<cluster::ClusterMapPtr> map;
  {
    MutexLock lock(mutex_);
    ++get_map_count_;
    map = map_;
    if (!map_error_.ok()) map = map_error_;
  }
  done(std::move(map));
}

void FakeCluster::FenceShard(ShardId shard) {
  MutexLock lock(mutex_);
  shards_.at(shard).info.fence = {map_->version + 1, map_->version + 1};
}

void FakeCluster::EditMap(const std::function<void(cluster::ClusterMap&)>& edit) {
  cluster::ClusterMap map;
  {
    MutexLock lock(mutex_);
    map = *map_;
  }
  edit(map);
  Publish(std::move(map));
}

void FakeCluster::FailGetMap(Status error) {
  MutexLock lock(mutex_);
  map_error_ = std::move(error);
}

void FakeCluster::StopPlacementDriver() {
  const Status error = MakeError(Reason::kUnavailable, "the placement driver is down");
  std::vector<Callback<cluster::ClusterMapPtr>> watchers;
  {
    MutexLock lock(mutex_);
    map_error_ = error;
    is_placement_driver_stopped_ = true;
    watchers.swap(watchers_);
  }
  for (auto& watcher : watchers) watcher(error);
}

void FakeCluster::WatchMap(uint64_t known_version, Deadline,
                           Callback<cluster::ClusterMapPtr> done) {
  StatusOr<cluster::ClusterMapPtr> map;
  {
    MutexLock lock(mutex_);
    if (is_placement_driver_stopped_) {
      map = map_error_;
    } else if (map_->version <= known_version || watchers_held_) {
      watchers_.push_back(std::move(done));
      return;
    } else {
      map = map_;
    }
  }
  done(std::move(map));
}

void FakeCluster::ChangeCluster(cluster::ClusterChange change, Deadline, Callback<uint64_t> done) {
  const auto* set = std::get_if<cluster::SetPayloadIndex>(&change);
  cluster::ClusterMap map;
  {
    MutexLock lock(mutex_);
    map = *map_;
    if (set == nullptr) changes_.push_back(change);
  }
  if (set == nullptr) return done(map.version);
  const auto it = map.collections.find(set->collection);
  if (it == map.collections.end()) return done(CollectionNotFound(set->collection));
  it->second.payload_schema.erase(set->field);
  if (set->index.has_value()) it->second.payload_schema[set->field] = *set->index;
  const uint64_t version = map.version + 1;
  Publish(std::move(map));
  done(version);
}

void FakeCluster::Register(cluster::RegisterRequest, Deadline,
                           Callback<cluster::RegisterResponse> done) {
  done(MakeError(Reason::kUnsupported, "FakeCluster does not support Register"));
}

void FakeCluster::Heartbeat(cluster::HeartbeatRequest, Callback<cluster::HeartbeatResponse> done) {
  done(MakeError(Reason::kUnsupported, "FakeCluster does not support Heartbeat"));
}

void FakeCluster::GetStatus(Deadline, Callback<cluster::ClusterStatus> done) {
  cluster::ClusterStatus status;
  {
    MutexLock lock(mutex_);
    status.set_cluster_id(map_->cluster_id);
    status.set_map_version(map_->version);
    status.set_placement_leader_node_id(1);
    for (const cluster::NodeInfo& info : map_->nodes) {
      v1::WorkerStatus* node = status.add_workers();
      node->set_node_id(info.node.value());
      node->set_state(v1::WORKER_STATE_UP);
      node->set_alive(true);
    }
    status.add_groups()->set_leader_node_id(1);
    for (const auto& [name, collection] : map_->collections) {
      for (const cluster::ShardInfo& info : collection.shards) {
        v1::GroupStatus* group = status.add_groups();
        group->set_collection(name);
        group->set_shard_id(info.id.value());
      }
    }
  }
  done(std::move(status));
}

FakeCluster::Shard* FakeCluster::FindShard(NodeId node, const cluster::ShardRoute& route,
                                           bool is_write, Status* status) {
  const auto it = shards_.find(route.shard);
  const auto hosts = [&](const cluster::ShardReplica& replica) { return replica.node == node; };
  if (it == shards_.end() ||
      std::none_of(it->second.info.replicas.begin(), it->second.info.replicas.end(), hosts)) {
    *status = MakeError(Reason::kShardNotFound, "the shard is not on this node");
    return nullptr;
  }
  if (it->second.info.epoch.version != route.version) {
    *status = MakeError(Reason::kStaleEpoch, "the shard's range has changed");
    return nullptr;
  }
  if (is_write && it->second.leader != node) {
    *status = NotLeader(GroupOf(route.shard), it->second.leader);
    return nullptr;
  }
  if (!it->second.info.fence.Admits(route.catalog)) {
    *status = FencedError();
    return nullptr;
  }
  return &it->second;
}

const FakeCluster::State& FakeCluster::ReplicaStateFor(NodeId node,
                                                       const cluster::ReadOptions& read,
                                                       Shard* shard) {
  const auto frozen = shard->frozen.find(node);
  if (frozen == shard->frozen.end()) return shard->state;
  const bool is_satisfied = read.consistency == Consistency::kSession
                                ? LogIndex(frozen->second.index) >= read.min_index
                                : read.consistency == Consistency::kEventual;
  if (is_satisfied) return frozen->second;
  shard->frozen.erase(frozen);
  return shard->state;
}

StatusOr<WriteResult> FakeCluster::Apply(const cluster::WriteRequest& request, Shard* shard) {
  const std::pair<uint64_t, uint64_t> key(request.session.session, request.session.sequence);
  if (const auto it = shard->session_table.find(key); it != shard->session_table.end()) {
    return it->second;
  }
  WriteResult result{.index = LogIndex(++shard->state.index)};
  Status status = OkStatus();
  if (const auto* upsert = std::get_if<UpsertPoints>(&request.op)) {
    for (const Point& point : upsert->points) {
      shard->state.points[point.id] = {point, result.index.value()};
      ++result.changed_count;
    }
  } else if (const auto* remove = std::get_if<DeletePoints>(&request.op)) {
    for (const PointId& id : remove->ids) result.changed_count += shard->state.points.erase(id);
  } else if (const auto* overwrite = std::get_if<vectron::OverwritePayload>(&request.op)) {
    for (const PointId& id : overwrite->ids) {
      if (!shard->state.points.contains(id)) {
        status = MakeError(Reason::kPointNotFound, fmt::format("no point {}", id.ToString()));
      }
    }
    for (const PointId& id : overwrite->ids) {
      if (!status.ok()) break;
      auto& [point, version] = shard->state.points.at(id);
      if (request.max_mod_index != 0 && version > request.max_mod_index) continue;
      point.payload = overwrite->payload;
      version = result.index.value();
      ++result.changed_count;
    }
  } else {
    status = MakeError(Reason::kUnsupported, "FakeCluster does not support this operation");
  }
  const StatusOr<WriteResult> outcome = status.ok() ? StatusOr<WriteResult>(result) : status;
  shard->session_table.emplace(key, outcome);
  return outcome;
}

}  // namespace vectron::gateway
