#include "api/rest/testing/fake_gateway.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <type_traits>
#include <utility>

#include "base/check.h"
#include "base/json_object.h"
#include "base/runtime.h"
#include "gateway/cluster_change.h"
#include "gateway/query/distance_matrix.h"
#include "gateway/query/query_dispatch.h"
#include "model/payload/edit.h"
#include "model/payload/filter.h"
#include "model/payload/path.h"
#include "model/select.h"
#include "model/validation.h"

namespace vectron::api::rest {
namespace {

bool MatchesFilter(const Filter& filter, const Point& point, const IdSetLookup* id_sets = nullptr) {
  FilterInput filter_input{&point.id, point.payload, {}, id_sets};
  for (const NamedVector& vector : point.vectors) filter_input.vector_names.push_back(vector.name);
  return Matches(filter, filter_input).value_or(false);
}

float Score(Metric metric, const std::vector<float>& a, const std::vector<float>& b) {
  double dot = 0, aa = 0, bb = 0, distance = 0;
  for (size_t i = 0; i < a.size(); ++i) {
    dot += static_cast<double>(a[i]) * b[i];
    aa += static_cast<double>(a[i]) * a[i];
    bb += static_cast<double>(b[i]) * b[i];
    distance += (static_cast<double>(a[i]) - b[i]) * (static_cast<double>(a[i]) - b[i]);
  }
  if (metric == Metric::kL2) return static_cast<float>(std::sqrt(distance));
  if (metric == Metric::kDot) return static_cast<float>(dot);
  return aa == 0 || bb == 0 ? 0 : static_cast<float>(dot / std::sqrt(aa * bb));
}

}  // namespace

struct FakeGateway::CollectionIdSets final : IdSetLookup {
  explicit CollectionIdSets(const Collection& spec) : collection(spec) {}
  StatusOr<bool> Has(const std::string& set, const PointId& id) const override {
    const auto found = collection.id_sets.find(set);
    if (found == collection.id_sets.end()) return IdSetNotFound(set);
    return found->second.contains(id);
  }
  const Collection& collection;
};

FakeGateway::FakeGateway() : pool_(&SystemRuntime(), {.name = "fake", .thread_count = 1}) {}

FakeGateway::~FakeGateway() { UnblockResponses(); }

template <typename T, typename MakeResult>
void FakeGateway::Respond(Callback<T> done, MakeResult make_result) {
  StatusOr<T> result = Internal("no result");
  {
    MutexLock lock(mutex_);
    result = failure_.ok() ? make_result() : StatusOr<T>(failure_);
  }
  auto shared =
      std::make_shared<std::pair<Callback<T>, StatusOr<T>>>(std::move(done), std::move(result));
  VECTRON_CHECK(pool_.TrySubmit([this, shared] {
    {
      MutexLock lock(mutex_);
      while (is_blocked_) unblocked_.Wait(mutex_);
    }
    shared->first(std::move(shared->second));
  }));
}

void FakeGateway::FailWith(Status status) {
  MutexLock lock(mutex_);
  failure_ = std::move(status);
}

void FakeGateway::SetExtraSessionTokenForGet(SessionToken token) {
  MutexLock lock(mutex_);
  extra_get_token_ = std::move(token);
}

void FakeGateway::SetClusterStatus(cluster::ClusterStatus status) {
  MutexLock lock(mutex_);
  cluster_ = std::move(status);
}

void FakeGateway::SetWriteResult(gateway::MergedWriteResult result) {
  MutexLock lock(mutex_);
  write_result_ = std::move(result);
}

void FakeGateway::BlockResponses() {
  MutexLock lock(mutex_);
  is_blocked_ = true;
}

void FakeGateway::UnblockResponses() {
  MutexLock lock(mutex_);
  is_blocked_ = false;
  unblocked_.NotifyAll();
}

gateway::RequestOptions FakeGateway::last_options() {
  MutexLock lock(mutex_);
  return last_options_;
}

std::vector<SearchQuery> FakeGateway::last_queries() {
  MutexLock lock(mutex_);
  return last_queries_;
}

SessionToken FakeGateway::Token() const {
  return {.seen = {{kFirstShardId, LogIndex(write_count_)}}};
}

StatusOr<FakeGateway::Collection*> FakeGateway::Find(const std::string& name) {
  const auto it = collections_.find(name);
  if (it != collections_.end()) return &it->second;
  return CollectionNotFound(name);
}

void FakeGateway::CreateCollection(cluster::CollectionSettings settings, Deadline,
                                   Callback<cluster::CollectionInfo> done) {
  Respond<cluster::CollectionInfo>(std::move(done), [&]() -> StatusOr<cluster::CollectionInfo> {
    CollectionConfig& config = settings.config;
    VECTRON_RETURN_IF_ERROR(ValidateCollectionConfig(config));
    if (collections_.contains(config.name)) {
      return MakeError(Reason::kCollectionExists,
                       fmt::format("collection '{}' exists", config.name));
    }
    Collection& created = collections_[config.name];
    if (config.shard_count == 0) config.shard_count = 1;
    created.info.shards.resize(config.shard_count);
    created.info.config = config;
    created.info.attributes = settings.attributes;
    return created.info;
  });
}

void FakeGateway::DropCollection(std::string name, Deadline, Callback<bool> done) {
  Respond<bool>(std::move(done), [&]() -> StatusOr<bool> { return collections_.erase(name) > 0; });
}

void FakeGateway::ListCollections(Deadline, Callback<std::vector<cluster::CollectionInfo>> done) {
  using Infos = std::vector<cluster::CollectionInfo>;
  Respond<Infos>(std::move(done), [&]() -> StatusOr<Infos> {
    Infos infos;
    for (const auto& [name, collection] : collections_) infos.push_back(collection.info);
    return infos;
  });
}

void FakeGateway::GetCollection(std::string name, Deadline,
                                Callback<gateway::CollectionInfoWithStats> done) {
  Respond<gateway::CollectionInfoWithStats>(
      std::move(done), [&]() -> StatusOr<gateway::CollectionInfoWithStats> {
        VECTRON_ASSIGN_OR_RETURN(const Collection* collection, Find(name));
        gateway::CollectionInfoWithStats report;
        report.info = collection->info;
        report.stats.point_count = collection->points.size();
        report.stats.indexed_vector_count = collection->points.size();
        return report;
      });
}

void FakeGateway::FindCollection(std::string name, gateway::RequestOptions,
                                 Callback<cluster::CollectionInfo> done) {
  Respond<cluster::CollectionInfo>(std::move(done), [&]() -> StatusOr<cluster::CollectionInfo> {
    VECTRON_ASSIGN_OR_RETURN(const Collection* collection, Find(name));
    return collection->info;
  });
}

StatusOr<uint64_t> FakeGateway::Apply(Collection* collection, const WriteOp& op) {
  auto& points = collection->points;
  const auto change_payloads = [&](const std::vector<PointId>& ids, auto change) -> Status {
    for (const PointId& id : ids) {
      if (points.contains(id)) continue;
      return MakeError(Reason::kPointNotFound, fmt::format("there is no point {}", id.ToString()),
                       {{"missing_point", id.ToString()}});
    }
    for (const PointId& id : ids) {
      VECTRON_ASSIGN_OR_RETURN(points[id].payload, change(points[id].payload));
    }
    return OkStatus();
  };
  const auto identity = [](const std::string& payload) -> StatusOr<std::string> { return payload; };
  const auto meets_condition = [&](const PointId& id, const FilterRef& condition) {
    const auto it = points.find(id);
    return it == points.end() || MatchesFilter(*CompileFilter(condition), it->second);
  };
  if (const auto* upsert = std::get_if<UpsertPoints>(&op)) {
    uint64_t count = 0;
    for (const Point& point : upsert->points) {
      const bool exists = points.contains(point.id);
      if (upsert->mode == (exists ? UpdateMode::kInsertOnly : UpdateMode::kUpdateOnly)) continue;
      if (!meets_condition(point.id, upsert->condition)) continue;
      points[point.id] = point;
      collection->versions[point.id] = write_count_;
      ++count;
    }
    return count;
  }
  const auto remove_vector = [&](const PointId& id, const std::string& name) {
    std::erase_if(points[id].vectors, [&](const auto& vector) { return vector.name == name; });
  };
  if (const auto* update = std::get_if<UpdateVectors>(&op)) {
    for (const Point& point : update->points) {
      VECTRON_RETURN_IF_ERROR(change_payloads({point.id}, identity));
      if (!meets_condition(point.id, update->condition)) continue;
      for (const NamedVector& vector : point.vectors) {
        remove_vector(point.id, vector.name);
        points[point.id].vectors.push_back(vector);
      }
    }
    return update->points.size();
  }
  if (const auto* remove = std::get_if<DeleteVectors>(&op)) {
    VECTRON_RETURN_IF_ERROR(change_payloads(remove->ids, identity));
    for (const PointId& id : remove->ids) {
      for (const std::string& name : remove->names) remove_vector(id, name);
    }
    return remove->ids.size();
  }
  if (const auto* remove = std::get_if<DeletePoints>(&op)) {
    uint64_t count = 0;
    for (const PointId& id : remove->ids) count += points.erase(id);
    return count;
  }
  if (const auto* set = std::get_if<SetPayload>(&op)) {
    VECTRON_RETURN_IF_ERROR(change_payloads(set->ids, [&](const std::string& payload) {
      return MergeIntoPayload(payload, set->at, set->payload, 1 << 20);
    }));
    return set->ids.size();
  }
  if (const auto* overwrite = std::get_if<OverwritePayload>(&op)) {
    VECTRON_RETURN_IF_ERROR(change_payloads(
        overwrite->ids,
        [&](const std::string&) -> StatusOr<std::string> { return overwrite->payload; }));
    return overwrite->ids.size();
  }
  if (const auto* keys = std::get_if<DeletePayloadKeys>(&op)) {
    VECTRON_RETURN_IF_ERROR(
        change_payloads(keys->ids, [&](const std::string& payload) -> StatusOr<std::string> {
          VECTRON_ASSIGN_OR_RETURN(const std::string rest, RemoveJsonKeys(payload, keys->keys));
          return RemoveFromPayload(rest, keys->paths);
        }));
    return keys->ids.size();
  }
  if (const auto* change = std::get_if<ChangeIdSet>(&op))
    return ApplyIdSetChange(collection, *change);
  const auto& clear = std::get<ClearPayload>(op);
  VECTRON_RETURN_IF_ERROR(change_payloads(
      clear.ids, [](const std::string&) -> StatusOr<std::string> { return std::string(); }));
  return clear.ids.size();
}

StatusOr<uint64_t> FakeGateway::ApplyIdSetChange(Collection* collection,
                                                 const ChangeIdSet& change) {
  using Kind = ChangeIdSet::Kind;
  auto& sets = collection->id_sets;
  if (change.kind == Kind::kDelete) return sets.erase(change.name);
  if (change.kind == Kind::kReplace) {
    sets[change.name] = {change.ids.begin(), change.ids.end()};
    return sets[change.name].size();
  }
  const bool is_rename = change.kind == Kind::kRename;
  const std::string& required_set = is_rename ? change.source : change.name;
  if (!sets.contains(required_set)) return IdSetNotFound(required_set);
  if (is_rename) {
    sets[change.name] = sets.extract(change.source).mapped();
    return sets[change.name].size();
  }
  uint64_t count = 0;
  for (const PointId& id : change.ids) {
    std::set<PointId>& set = sets[change.name];
    count += change.kind == Kind::kAdd ? (set.insert(id).second ? 1 : 0) : set.erase(id);
  }
  return count;
}

void FakeGateway::Write(std::string collection, WriteOp op, gateway::RequestOptions options,
                        Callback<gateway::MergedWriteResult> done) {
  Respond<gateway::MergedWriteResult>(
      std::move(done), [&]() -> StatusOr<gateway::MergedWriteResult> {
        last_options_ = options;
        VECTRON_ASSIGN_OR_RETURN(Collection * found, Find(collection));
        VECTRON_RETURN_IF_ERROR(ValidateWrite(found->info.config, op, Limits{}));
        if (std::holds_alternative<AtomicBatch>(op))
          return MakeError(Reason::kNotAtomic, "as if there were several shards");
        if (write_result_.has_value()) return *write_result_;
        ++write_count_;
        gateway::MergedWriteResult result;
        VECTRON_ASSIGN_OR_RETURN(result.changed_count, Apply(found, op));
        result.token = Token();
        return result;
      });
}

Record FakeGateway::MakeRecord(const Collection& collection, const Point& point,
                               const Select& select) {
  Record record{.id = point.id, .version = collection.versions.at(point.id)};
  record.payload = *ProjectPayload(point.payload, select);
  if (!select.vectors) return record;
  for (const NamedVector& vector : point.vectors) {
    const auto& names = select.vector_names;
    if (names.empty() || std::ranges::contains(names, vector.name)) {
      record.vectors.push_back(vector);
    }
  }
  return record;
}

StatusOr<std::vector<ScoredRecord>> FakeGateway::SearchOne(const Collection& collection,
                                                           const SearchQuery& query,
                                                           const Select& select) {
  VECTRON_RETURN_IF_ERROR(ValidateSearch(collection.info.config, query));
  VECTRON_ASSIGN_OR_RETURN(const VectorConfig* config,
                           FindVectorConfig(collection.info.config, query.vector_name));
  VECTRON_ASSIGN_OR_RETURN(const Filter parsed_filter, CompileFilter(query.filter));
  std::vector<ScoredRecord> hits;
  for (const auto& [id, point] : collection.points) {
    if (!MatchesFilter(parsed_filter, point)) continue;
    for (const NamedVector& vector : point.vectors) {
      if (vector.name != query.vector_name) continue;
      const float score = Score(config->metric, query.vector, vector.values);
      if (query.params.has_score_threshold() &&
          IsBetterScore(config->metric, query.params.score_threshold(), score)) {
        continue;
      }
      hits.push_back({MakeRecord(collection, point, select), score});
    }
  }
  std::stable_sort(hits.begin(), hits.end(), [&](const auto& a, const auto& b) {
    return IsBetterScore(config->metric, a.score, b.score);
  });
  if (hits.size() > query.k) hits.resize(query.k);
  return hits;
}

void FakeGateway::Search(std::string collection, std::vector<SearchQuery> queries, Select select,
                         gateway::RequestOptions options, Callback<gateway::SearchResult> done) {
  Respond<gateway::SearchResult>(std::move(done), [&]() -> StatusOr<gateway::SearchResult> {
    last_options_ = options;
    last_queries_ = queries;
    VECTRON_ASSIGN_OR_RETURN(const Collection* found, Find(collection));
    gateway::SearchResult result;
    for (const SearchQuery& query : queries) {
      VECTRON_ASSIGN_OR_RETURN(result.results.emplace_back(), SearchOne(*found, query, select));
    }
    if (options.allow_partial) result.missing_shards.push_back(ShardId(99));
    result.token = Token();
    return result;
  });
}

void FakeGateway::Get(std::string collection, std::vector<PointId> ids, Select select,
                      gateway::RequestOptions options, Callback<gateway::RecordsResult> done) {
  Respond<gateway::RecordsResult>(std::move(done), [&]() -> StatusOr<gateway::RecordsResult> {
    last_options_ = options;
    VECTRON_ASSIGN_OR_RETURN(const Collection* found, Find(collection));
    gateway::RecordsResult result;
    for (const PointId& id : ids) {
      const auto it = found->points.find(id);
      if (it != found->points.end()) {
        result.records.push_back(MakeRecord(*found, it->second, select));
      }
    }
    result.token = Token();
    for (const auto& seen : extra_get_token_.seen) result.token.seen.push_back(seen);
    return result;
  });
}

void FakeGateway::Scroll(std::string collection, ScrollQuery query, Select select,
                         gateway::RequestOptions options, Callback<gateway::RecordsResult> done) {
  Respond<gateway::RecordsResult>(std::move(done), [&]() -> StatusOr<gateway::RecordsResult> {
    last_options_ = options;
    VECTRON_ASSIGN_OR_RETURN(const Collection* found, Find(collection));
    VECTRON_RETURN_IF_ERROR(ValidateScroll(query));
    VECTRON_ASSIGN_OR_RETURN(const Filter parsed_filter, CompileFilter(query.filter));
    gateway::RecordsResult result;
    if (!query.id_set.empty()) {
      const auto set = found->id_sets.find(query.id_set);
      if (set == found->id_sets.end()) return IdSetNotFound(query.id_set);
      for (const PointId& id : set->second) result.records.push_back({.id = id});
      return result;
    }
    const CollectionIdSets sets(*found);
    auto it =
        query.from.has_value() ? found->points.lower_bound(*query.from) : found->points.begin();
    for (; it != found->points.end(); ++it) {
      if (result.records.size() == query.limit) {
        result.next = it->first;
        break;
      }
      if (MatchesFilter(parsed_filter, it->second, &sets)) {
        result.records.push_back(MakeRecord(*found, it->second, select));
      }
    }
    return result;
  });
}

void FakeGateway::Count(std::string collection, FilterRef filter, gateway::RequestOptions options,
                        Callback<gateway::CountResult> done) {
  Respond<gateway::CountResult>(std::move(done), [&]() -> StatusOr<gateway::CountResult> {
    last_options_ = options;
    VECTRON_ASSIGN_OR_RETURN(const Collection* found, Find(collection));
    VECTRON_ASSIGN_OR_RETURN(const Filter parsed_filter, CompileFilter(filter));
    const auto count = std::count_if(found->points.begin(), found->points.end(),
                                     [&, sets = CollectionIdSets(*found)](const auto& entry) {
                                       return MatchesFilter(parsed_filter, entry.second, &sets);
                                     });
    return gateway::CountResult{static_cast<uint64_t>(count), Token()};
  });
}

void FakeGateway::Aggregate(std::string collection, AggregationQuery query, gateway::RequestOptions,
                            Callback<gateway::MergedAggregationResult> done) {
  Respond<gateway::MergedAggregationResult>(
      std::move(done), [&]() -> StatusOr<gateway::MergedAggregationResult> {
        VECTRON_ASSIGN_OR_RETURN(const Collection* found, Find(collection));
        const auto* spec = std::get_if<IdSetAggregation>(&query.spec);
        if (spec == nullptr)
          return MakeError(Reason::kUnsupported, "the fake gateway supports only id set counts");
        gateway::MergedAggregationResult result;
        for (const auto& [name, ids] : found->id_sets) {
          if (spec->name.empty() || spec->name == name)
            result.aggregation.counts.emplace_back(name, ids.size());
        }
        if (!spec->name.empty() && result.aggregation.counts.empty())
          return IdSetNotFound(spec->name);
        return result;
      });
}

void FakeGateway::Query(std::string collection, std::vector<gateway::QueryTree> queries,
                        Select select, gateway::RequestOptions options,
                        Callback<gateway::SearchResult> done) {
  gateway::RunQueries(this, &SystemRuntime(), Limits{}, std::move(collection), std::move(queries),
                      std::move(select), std::move(options), std::move(done));
}

void FakeGateway::QueryGroups(std::string collection, gateway::GroupQuery query, Select select,
                              gateway::RequestOptions options,
                              Callback<gateway::GroupsResult> done) {
  gateway::RunGroups(this, Limits{}, std::move(collection), std::move(query), std::move(select),
                     std::move(options), std::move(done));
}

void FakeGateway::QueryMatrix(std::string collection, gateway::MatrixQuery query,
                              gateway::RequestOptions options,
                              Callback<gateway::DistanceMatrixResult> done) {
  gateway::ComputeDistanceMatrix(
      this, Limits{}, [](auto task) { task(); }, collection, query, std::move(options),
      std::move(done));
}

void FakeGateway::ClusterStatus(Deadline, Callback<cluster::ClusterStatus> done) {
  Respond<cluster::ClusterStatus>(std::move(done),
                                  [&]() -> StatusOr<cluster::ClusterStatus> { return cluster_; });
}

void FakeGateway::ChangeCluster(cluster::ClusterChange change, Deadline, Callback<uint64_t> done) {
  Respond<uint64_t>(std::move(done), [&]() -> StatusOr<uint64_t> {
    if (const auto* settings = std::get_if<cluster::ChangeSettings>(&change)) {
      VECTRON_ASSIGN_OR_RETURN(Collection * changed, Find(settings->from.config.name));
      VECTRON_RETURN_IF_ERROR(gateway::NormalizeClusterChange(&change));
      cluster::CollectionInfo& info = changed->info;
      if (cluster::CollectionSettings{info.config, info.attributes} != settings->from) {
        return MakeError(Reason::kStaleEpoch, "the settings were changed concurrently");
      }
      info.config = settings->to.config;
      info.attributes = settings->to.attributes;
      return ++write_count_;
    }
    if (const auto* aliases = std::get_if<cluster::ChangeAliases>(&change)) {
      // Supports only creating aliases.
      for (const cluster::AliasChange& alias_change : aliases->changes) {
        VECTRON_ASSIGN_OR_RETURN(Collection * named, Find(alias_change.collection));
        named->info.aliases.push_back(alias_change.alias);
      }
      return ++write_count_;
    }
    const auto* set = std::get_if<cluster::SetPayloadIndex>(&change);
    if (set == nullptr)
      return MakeError(Reason::kUnsupported,
                       "the fake gateway does not support this cluster change");
    VECTRON_ASSIGN_OR_RETURN(Collection * found, Find(set->collection));
    VECTRON_RETURN_IF_ERROR(gateway::NormalizeClusterChange(&change));
    PayloadSchema& schema = found->info.payload_schema;
    if (set->index.has_value()) {
      VECTRON_RETURN_IF_ERROR(PutPayloadIndex(set->field, *set->index, &schema));
    } else {
      schema.erase(set->field);
    }
    return ++write_count_;
  });
}

}  // namespace vectron::api::rest
