#include "gateway/gateway.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "gateway/aggregation_request.h"
#include "gateway/catalog_check.h"
#include "gateway/cluster_change.h"
#include "gateway/core.h"
#include "gateway/fan_out.h"
#include "gateway/mark_request.h"
#include "gateway/memory_bytes.h"
#include "gateway/query/distance_matrix.h"
#include "gateway/query/query_dispatch.h"
#include "gateway/query/query_plan.h"
#include "gateway/read_requests.h"
#include "gateway/strict_mode.h"
#include "gateway/write_request.h"
#include "model/cluster_version.h"
#include "model/vector_values.h"

namespace vectron::gateway {
namespace {

using std::chrono::milliseconds;

// How long ClusterStatus waits for the placement driver before it falls back to this node's local
// view, which may be stale.
constexpr std::chrono::seconds kPlacementStatusTimeout{2};
constexpr std::chrono::seconds kRefreshAfterChangeTimeout{1};

class GatewayImpl final : public Gateway {
 public:
  explicit GatewayImpl(GatewayOptions options) : core_(std::move(options)) {}

  void CreateCollection(cluster::CollectionSettings settings, Deadline deadline,
                        Callback<cluster::CollectionInfo> done) override;
  void DropCollection(std::string name, Deadline deadline, Callback<bool> done) override;
  void ListCollections(Deadline deadline,
                       Callback<std::vector<cluster::CollectionInfo>> done) override;
  void GetCollection(std::string name, Deadline deadline, Callback<CollectionReport> done) override;
  void FindCollection(std::string name, RequestOptions options,
                      Callback<cluster::CollectionInfo> done) override;
  void Write(std::string collection, WriteOp op, RequestOptions options,
             Callback<WriteReport> done) override;
  void Search(std::string collection, std::vector<SearchQuery> queries, Select select,
              RequestOptions options, Callback<SearchReport> done) override;
  void Get(std::string collection, std::vector<PointId> ids, Select select, RequestOptions options,
           Callback<RecordsReport> done) override;
  void Scroll(std::string collection, ScrollQuery query, Select select, RequestOptions options,
              Callback<RecordsReport> done) override;
  void Count(std::string collection, FilterRef filter, RequestOptions options,
             Callback<CountReport> done) override;
  void Aggregate(std::string collection, AggregationQuery query, RequestOptions options,
                 Callback<AggregationReport> done) override;
  void Query(std::string collection, std::vector<QueryTree> queries, Select select,
             RequestOptions options, Callback<SearchReport> done) override;
  void QueryGroups(std::string collection, GroupQuery query, Select select, RequestOptions options,
                   Callback<GroupsReport> done) override;
  void QueryMatrix(std::string collection, MatrixQuery query, RequestOptions options,
                   Callback<Matrix> done) override;
  void ClusterStatus(Deadline deadline, Callback<cluster::ClusterStatus> done) override;
  void ChangeCluster(cluster::ClusterChange change, Deadline deadline,
                     Callback<uint64_t> done) override;
  void ListApiKeys(Deadline deadline, Callback<std::vector<ApiKey>> done) override;
  StatusOr<cluster::ClusterMapPtr> MapForAuth() const override {
    return core_.routing().MapForAuth();
  }
  void CompactShard(std::string collection, ShardId shard, RequestOptions options,
                    Callback<CompactReport> done) override;
  void VerifyShard(std::string collection, ShardId shard, RequestOptions options,
                   Callback<VerifyReport> done) override;
  NodeId node() const override { return core_.options().node; }

 private:
  template <typename T>
  Reply<T> WithMetrics(Operation operation, Callback<T> done) {
    return Reply<T>(&core_.metrics(), operation, std::move(done));
  }

  // Creates the read's work and memory budget, and returns a callback that charges the report's
  // memory to that budget. A read that already has a budget is part of a query, which continues on
  // a compute thread rather than on the network thread that delivers the response.
  template <typename Report>
  Callback<Report> WithBudget(std::string_view collection, RequestOptions* options,
                              Callback<Report> done) {
    const bool is_subrequest = options->budget != nullptr;
    return [this, is_subrequest, tenant = TenantOf(collection), budget = core_.BudgetOf(options),
            done = std::move(done)](StatusOr<Report> report) mutable {
      if (report.ok()) {
        if (Status charge_status = ChargeReport(budget, &*report); !charge_status.ok())
          report = std::move(charge_status);
      }
      if (!is_subrequest) return done(std::move(report));
      core_.Compute(tenant, budget, [done = std::move(done), report = std::move(report)]() mutable {
        done(std::move(report));
      });
    };
  }

  Deadline DeadlineOrDefault(Deadline deadline, milliseconds timeout) const {
    return deadline == kNoDeadline ? core_.clock().Now() + timeout : deadline;
  }
  Deadline ReadDeadline(Deadline deadline) const {
    return DeadlineOrDefault(deadline, core_.options().read_timeout);
  }
  Deadline WriteDeadline(Deadline deadline) const {
    return DeadlineOrDefault(deadline, core_.options().write_timeout);
  }

  // Refreshes the cached map after a metadata change, so that later requests to this gateway see
  // the change, and then replies with `result`. If the refresh fails, it replies anyway, and the
  // watch delivers the map later.
  template <typename T>
  void RefreshMapAndReply(Deadline deadline, T result, Reply<T> reply) {
    // The client must not time out on a change that has succeeded.
    const TimePoint now = core_.clock().Now();
    deadline = now + std::min<Duration>((deadline - now) / 2, kRefreshAfterChangeTimeout);
    core_.routing().Refresh(deadline, [result = std::move(result), reply = std::move(reply)](
                                          const StatusOr<cluster::ClusterMapPtr>&) mutable {
      reply(std::move(result));
    });
  }

  void Describe(const std::string& name, RequestOptions options, Reply<CollectionReport> reply);
  void SendClusterChange(cluster::ClusterChange change, Deadline deadline, Reply<uint64_t> reply);
  void SetPayloadIndex(cluster::SetPayloadIndex change, Deadline deadline, Reply<uint64_t> reply);

  // Looks up the collection in the request's CatalogSnapshot, which may still be outdated.
  StatusOr<CollectionView> Resolve(const std::string& name, const RequestOptions& options) {
    VECTRON_RETURN_IF_ERROR(ValidateCollectionName(name));
    CollectionView view = options.catalog->Resolve(name, core_.routing()).collection;
    if (options.guard != nullptr) VECTRON_RETURN_IF_ERROR(options.guard->Admit(name, view.info));
    if (!view) return CollectionNotFound(name);
    return view;
  }

  // Rejects settings that an older node would misread. For example, an older gateway would reject
  // every request to a collection with a limit that it does not support. Tuning hints have no
  // effect, so they are dropped instead.
  Status ApplyFeatureGates(cluster::CollectionSettings* settings) {
    VECTRON_ASSIGN_OR_RETURN(const StrictMode mode,
                             ParseStrictMode(settings->attributes.strict_mode));
    std::vector<Feature> used;
    if (mode.read_rate_limit.has_value() || mode.write_rate_limit.has_value()) {
      used.push_back(feature::kRateLimits);
    }
    if (mode.HasDataLimits()) used.push_back(feature::kDataLimits);
    if (settings->config.vectors.empty()) used.push_back(feature::kPayloadOnlyCollections);
    for (const VectorConfig& vector : settings->config.vectors) {
      if (vector.datatype != Datatype::kFloat32) used.push_back(feature::kDatatypes);
      if (IsLowBit(vector.quantization)) used.push_back(feature::kLowBitCodes);
    }
    std::string& hints = settings->attributes.tuning_hints;
    if (used.empty() && hints.empty()) return OkStatus();
    const cluster::ClusterMapPtr map = core_.routing().Map();
    if (map == nullptr)
      return MakeError(Reason::kUnavailable, "the cluster version is not known yet");
    if (!IsEnabled(feature::kTuningHints, map->cluster_version)) hints.clear();
    for (const Feature& used_feature : used) {
      VECTRON_RETURN_IF_ERROR(RequireFeature(used_feature, map->cluster_version));
    }
    return OkStatus();
  }

  // Whether the cached map has a strict mode limit on the size of the collection.
  bool HasSizeLimit(std::string_view collection) {
    cluster::ClusterMapPtr map = core_.routing().Map();
    if (map == nullptr) return false;
    const CollectionView view = FindCollectionInMap(std::move(map), collection);
    if (!view || view->attributes.strict_mode.empty()) return false;
    const StatusOr<StrictMode> mode = ParseStrictMode(view->attributes.strict_mode);
    return mode.ok() && mode->enabled.value_or(false) && mode->LimitsGrowth();
  }

  Gateway* GatewayForStages(const RequestOptions& options) {
    return options.stage_gateway != nullptr ? options.stage_gateway : this;
  }

  // Calls run(request, options, done) for a multi-stage read, and again if the metadata was
  // outdated. Strict mode is enforced once for the whole request through check(strict, request),
  // not for each stage.
  template <typename T, typename Request, typename Check, typename Run>
  void RunStages(const std::string& collection, Request request, RequestOptions options,
                 Check check, Run run, Callback<T> done) {
    EnsureSnapshot(CatalogSnapshot::Pin::kAlways, &options.catalog);
    auto attempt = [this, collection, request = std::move(request), check, run = std::move(run)](
                       RequestOptions stage, Callback<T> finish) {
      const StatusOr<CollectionView> view = Resolve(collection, stage);
      if (!view.ok()) return finish(view.status());
      const Status allowed = EnforceStrictMode(
          *view->info, stage,
          [&](const StrictModeChecker& strict) { return check(strict, request); });
      if (!allowed.ok()) return finish(allowed);
      stage.origin = RequestOptions::Origin::kQuery;
      run(request, std::move(stage), std::move(finish));
    };
    std::make_shared<SnapshotRead<T>>(&core_, std::move(options), std::move(attempt),
                                      std::move(done))
        ->Run();
  }

  Core core_;
};

void GatewayImpl::CreateCollection(cluster::CollectionSettings settings, Deadline deadline,
                                   Callback<cluster::CollectionInfo> done) {
  auto reply = WithMetrics(Operation::kCreateCollection, std::move(done));
  Status status = ValidateCollectionConfig(settings.config);
  if (status.ok()) status = ValidateNewCollectionName(settings.config.name);
  if (status.ok()) status = ApplyFeatureGates(&settings);
  if (!status.ok()) return reply(std::move(status));
  deadline = WriteDeadline(deadline);
  core_.placement().CreateCollection(
      std::move(settings), deadline,
      [this, deadline, reply = std::move(reply)](StatusOr<cluster::CollectionInfo> info) mutable {
        if (!info.ok()) return reply(std::move(info));
        RefreshMapAndReply(deadline, *std::move(info), std::move(reply));
      });
}

void GatewayImpl::DropCollection(std::string name, Deadline deadline, Callback<bool> done) {
  auto reply = WithMetrics(Operation::kDropCollection, std::move(done));
  Status status = ValidateCollectionName(name);
  if (!status.ok()) return reply(std::move(status));
  deadline = WriteDeadline(deadline);
  core_.placement().DropCollection(
      std::move(name), deadline,
      [this, deadline, reply = std::move(reply)](StatusOr<bool> existed) mutable {
        if (!existed.ok()) return reply(std::move(existed));
        RefreshMapAndReply(deadline, *existed, std::move(reply));
      });
}

void GatewayImpl::ChangeCluster(cluster::ClusterChange change, Deadline deadline,
                                Callback<uint64_t> done) {
  auto* const index = std::get_if<cluster::SetPayloadIndex>(&change);
  auto reply = WithMetrics(
      index != nullptr ? Operation::kSetPayloadIndex : Operation::kChangeCluster, std::move(done));
  Status status = NormalizeClusterChange(&change);
  if (auto* settings = std::get_if<cluster::ChangeSettings>(&change); settings && status.ok()) {
    status = ApplyFeatureGates(&settings->to);
  }
  if (!status.ok()) return reply(std::move(status));
  deadline = WriteDeadline(deadline);
  if (index != nullptr) return SetPayloadIndex(std::move(*index), deadline, std::move(reply));
  SendClusterChange(std::move(change), deadline, std::move(reply));
}

// Resolves aliases and enforces strict mode here, because the placement driver does neither.
void GatewayImpl::SetPayloadIndex(cluster::SetPayloadIndex change, Deadline deadline,
                                  Reply<uint64_t> reply) {
  auto send = [this, change = std::move(change), deadline,
               reply = std::move(reply)](StatusOr<cluster::ClusterMapPtr> map) mutable {
    if (!map.ok()) return reply(map.status());
    const CollectionView view = FindCollectionInMap(*std::move(map), change.collection);
    if (!view) return reply(CollectionNotFound(change.collection));
    const Status allowed = EnforceStrictMode(*view.info, {}, [&](const StrictModeChecker& strict) {
      return change.index.has_value() ? strict.CheckNewPayloadIndex(change.field) : OkStatus();
    });
    if (!allowed.ok()) return reply(allowed);
    change.collection = view->config.name;
    SendClusterChange(std::move(change), deadline, std::move(reply));
  };
  ReadCurrentMap(&core_, deadline, std::move(send));
}

void GatewayImpl::SendClusterChange(cluster::ClusterChange change, Deadline deadline,
                                    Reply<uint64_t> reply) {
  core_.placement().ChangeCluster(
      std::move(change), deadline,
      [this, deadline, reply = std::move(reply)](StatusOr<uint64_t> version) mutable {
        if (!version.ok()) return reply(std::move(version));
        RefreshMapAndReply(deadline, *version, std::move(reply));
      });
}

void GatewayImpl::ListCollections(Deadline deadline,
                                  Callback<std::vector<cluster::CollectionInfo>> done) {
  auto list = [reply = WithMetrics(Operation::kListCollections, std::move(done))](
                  StatusOr<cluster::ClusterMapPtr> map) mutable {
    if (!map.ok()) return reply(map.status());
    std::vector<cluster::CollectionInfo> infos;
    for (const auto& [name, info] : (*map)->collections) {
      if (!IsStagingName(name)) infos.push_back(info);
    }
    std::sort(infos.begin(), infos.end(),
              [](const auto& a, const auto& b) { return a.config.name < b.config.name; });
    reply(std::move(infos));
  };
  ReadCurrentMap(&core_, ReadDeadline(deadline), std::move(list));
}

void GatewayImpl::ListApiKeys(Deadline deadline, Callback<std::vector<ApiKey>> done) {
  auto list = [reply = WithMetrics(Operation::kListApiKeys, std::move(done))](
                  StatusOr<cluster::ClusterMapPtr> map) mutable {
    if (!map.ok()) return reply(map.status());
    std::vector<ApiKey> keys;
    for (const auto& [hash, key] : (*map)->api_keys) keys.push_back(key);
    std::sort(keys.begin(), keys.end(),
              [](const ApiKey& a, const ApiKey& b) { return a.name < b.name; });
    reply(std::move(keys));
  };
  ReadCurrentMap(&core_, ReadDeadline(deadline), std::move(list));
}

void GatewayImpl::GetCollection(std::string name, Deadline deadline,
                                Callback<CollectionReport> done) {
  auto reply = WithMetrics(Operation::kGetCollection, std::move(done));
  Status status = ValidateCollectionName(name);
  if (!status.ok()) return reply(std::move(status));
  RequestOptions options{.deadline = ReadDeadline(deadline)};
  EnsureSnapshot(CatalogSnapshot::Pin::kAfterFirstConfirmation, &options.catalog);
  Describe(name, std::move(options), std::move(reply));
}

void GatewayImpl::Describe(const std::string& name, RequestOptions options,
                           Reply<CollectionReport> reply) {
  ConfirmName(
      &core_, name, options,
      [this, name, options, reply = std::move(reply)](const StatusOr<bool>& confirmed) mutable {
        if (!confirmed.ok()) return reply(confirmed.status());
        if (options.catalog->FindUnconfirmed().has_value()) {
          return Describe(name, std::move(options), std::move(reply));
        }
        // Statistics are available without a quorum.
        options.consistency = Consistency::kEventual;
        RunOperation(&core_,
                     StatsOperation(name, FilterRef(), std::move(options), std::move(reply)));
      });
}

void GatewayImpl::FindCollection(std::string name, RequestOptions options,
                                 Callback<cluster::CollectionInfo> done) {
  auto reply = WithMetrics(Operation::kFindCollection, std::move(done));
  auto find = [this, name = std::move(name)](const RequestOptions& attempt_options,
                                             Callback<cluster::CollectionInfo> finish) {
    const StatusOr<CollectionView> view = Resolve(name, attempt_options);
    view.ok() ? finish(*view->info) : finish(view.status());
  };
  if (options.catalog != nullptr) return find(options, std::move(reply));
  options.deadline = ReadDeadline(options.deadline);
  EnsureSnapshot(CatalogSnapshot::Pin::kAlways, &options.catalog);
  std::make_shared<SnapshotRead<cluster::CollectionInfo>>(&core_, std::move(options),
                                                          std::move(find), std::move(reply))
      ->Run();
}

void GatewayImpl::Write(std::string collection, WriteOp op, RequestOptions options,
                        Callback<WriteReport> done) {
  options.deadline = WriteDeadline(options.deadline);
  const bool needs_count = !WrittenPoints(op).empty() && HasSizeLimit(collection);
  const Deadline deadline = options.deadline;
  WriteOperation write(std::move(collection), std::move(op), std::move(options),
                       WithMetrics(Operation::kWrite, std::move(done)));
  if (!needs_count) return RunOperation(&core_, std::move(write));
  // Count the stored points first. The write checks the count against the size limit, but only
  // after it is authorized. A failed count is ignored here, because the write will fail too.
  std::string name = write.collection;
  auto run = [this, write = std::move(write)](const StatusOr<CollectionReport>& report) mutable {
    if (report.ok()) write.set_stored_point_count(report->stats.point_count);
    RunOperation(&core_, std::move(write));
  };
  RunOperation(&core_,
               StatsOperation(std::move(name), FilterRef(),
                              {.deadline = deadline, .origin = RequestOptions::Origin::kQuery},
                              std::move(run)));
}

void GatewayImpl::Search(std::string collection, std::vector<SearchQuery> queries, Select select,
                         RequestOptions options, Callback<SearchReport> done) {
  options.deadline = ReadDeadline(options.deadline);
  done = WithBudget(collection, &options, std::move(done));
  RunOperation(&core_, SearchOperation(std::move(collection), std::move(queries), std::move(select),
                                       std::move(options),
                                       WithMetrics(Operation::kSearch, std::move(done))));
}

void GatewayImpl::Get(std::string collection, std::vector<PointId> ids, Select select,
                      RequestOptions options, Callback<RecordsReport> done) {
  options.deadline = ReadDeadline(options.deadline);
  done = WithBudget(collection, &options, std::move(done));
  RunOperation(
      &core_,
      GetOperation(std::move(collection), std::move(ids), std::move(select), std::move(options),
                   [reply = WithMetrics(Operation::kGet, std::move(done))](
                       StatusOr<RecordsReport> report) mutable { reply(std::move(report)); }));
}

void GatewayImpl::Scroll(std::string collection, ScrollQuery query, Select select,
                         RequestOptions options, Callback<RecordsReport> done) {
  options.deadline = ReadDeadline(options.deadline);
  done = WithBudget(collection, &options, std::move(done));
  RunOperation(&core_, ScrollOperation(std::move(collection), std::move(query), std::move(select),
                                       std::move(options),
                                       WithMetrics(Operation::kScroll, std::move(done))));
}

void GatewayImpl::Count(std::string collection, FilterRef filter, RequestOptions options,
                        Callback<CountReport> done) {
  options.deadline = ReadDeadline(options.deadline);
  RunOperation(
      &core_,
      StatsOperation(std::move(collection), std::move(filter), std::move(options),
                     [reply = WithMetrics(Operation::kCount, std::move(done))](
                         StatusOr<CollectionReport> report) mutable {
                       if (!report.ok()) return reply(report.status());
                       if (!report->failed_shards.empty()) {
                         return reply(report->failed_shards.front().second);
                       }
                       reply(CountReport{report->stats.point_count, std::move(report->token)});
                     }));
}

void GatewayImpl::Aggregate(std::string collection, AggregationQuery query, RequestOptions options,
                            Callback<AggregationReport> done) {
  options.deadline = ReadDeadline(options.deadline);
  done = WithBudget(collection, &options, std::move(done));
  RunOperation(&core_,
               AggregationOperation(std::move(collection), std::move(query), std::move(options),
                                    WithMetrics(Operation::kAggregate, std::move(done))));
}

void GatewayImpl::Query(std::string collection, std::vector<QueryTree> queries, Select select,
                        RequestOptions options, Callback<SearchReport> done) {
  options.deadline = ReadDeadline(options.deadline);
  if (std::all_of(queries.begin(), queries.end(), IsPlainSearch)) {
    Gateway* const stages = GatewayForStages(options);
    return RunQueries(stages, core_.limits(), std::move(collection), std::move(queries),
                      std::move(select), std::move(options),
                      WithMetrics(Operation::kQuery, std::move(done)));
  }
  auto reply = WithMetrics(Operation::kQuery, WithBudget(collection, &options, std::move(done)));
  const auto run = [this, collection, select](std::vector<QueryTree> trees,
                                              const RequestOptions& stage,
                                              Callback<SearchReport> finish) {
    core_.Compute(TenantOf(collection), stage.budget,
                  [=, this, trees = std::move(trees), finish = std::move(finish)]() mutable {
                    RunQueries(GatewayForStages(stage), core_.limits(), collection,
                               std::move(trees), select, stage, std::move(finish));
                  });
  };
  if (options.origin == RequestOptions::Origin::kQuery) {
    return run(std::move(queries), options, std::move(reply));
  }
  RunStages<SearchReport>(collection, std::move(queries), std::move(options),
                          std::mem_fn(&StrictModeChecker::CheckQueries), run, std::move(reply));
}

void GatewayImpl::QueryGroups(std::string collection, GroupQuery query, Select select,
                              RequestOptions options, Callback<GroupsReport> done) {
  options.deadline = ReadDeadline(options.deadline);
  done = WithBudget(collection, &options, std::move(done));
  auto reply = WithMetrics(Operation::kQuery, std::move(done));
  const auto run = [this, collection, select](const GroupQuery& groups, const RequestOptions& stage,
                                              Callback<GroupsReport> finish) {
    auto search = [=, this, finish = std::move(finish)](bool /*is_confirmed*/) mutable {
      RunGroups(GatewayForStages(stage), core_.limits(), collection, groups, select, stage,
                std::move(finish));
    };
    if (groups.lookup_collection.empty()) return search(true);
    // Confirm now that the lookup collection's metadata is current, because the query can no longer
    // restart when the lookup runs. If the shards cannot confirm it, SnapshotRead asks the
    // placement driver.
    ConfirmWithShards(&core_, groups.lookup_collection, stage, std::move(search));
  };
  RunStages<GroupsReport>(collection, std::move(query), std::move(options),
                          std::mem_fn(&StrictModeChecker::CheckGroups), run, std::move(reply));
}

void GatewayImpl::QueryMatrix(std::string collection, MatrixQuery query, RequestOptions options,
                              Callback<Matrix> done) {
  options.deadline = ReadDeadline(options.deadline);
  done = WithBudget(collection, &options, std::move(done));
  RunStages<Matrix>(
      collection, std::move(query), std::move(options),
      [](const StrictModeChecker& strict, const MatrixQuery& matrix) {
        return strict.CheckRead(uint64_t{matrix.sample_count} * matrix.limit, matrix.filter);
      },
      [this, collection](const MatrixQuery& matrix, const RequestOptions& stage, auto finish) {
        RunMatrix(GatewayForStages(stage), core_.limits(), collection, matrix, stage,
                  std::move(finish));
      },
      std::move(done));
}

void GatewayImpl::ClusterStatus(Deadline deadline, Callback<cluster::ClusterStatus> done) {
  Callback<cluster::ClusterStatus> with_cluster_id =
      [this, done = std::move(done)](StatusOr<cluster::ClusterStatus> status) mutable {
        const std::string& id = core_.options().cluster_id;
        if (status.ok() && !id.empty()) status->cluster_id = id;
        done(std::move(status));
      };
  auto reply = WithMetrics(Operation::kClusterStatus, std::move(with_cluster_id));
  const auto& local_status = core_.options().local_status;
  deadline = ReadDeadline(deadline);
  if (local_status) {
    cluster::ClusterStatus local = local_status();
    if (!local.placement_error.empty()) return reply(std::move(local));
    // Leave time to return the local view before the caller's deadline.
    const TimePoint now = core_.clock().Now();
    deadline = std::min(deadline - (deadline - now) / 4, now + kPlacementStatusTimeout);
  }
  core_.placement().GetStatus(deadline, [&local_status, reply = std::move(reply)](
                                            StatusOr<cluster::ClusterStatus> status) mutable {
    if (status.ok() || !local_status) return reply(std::move(status));
    cluster::ClusterStatus local = local_status();
    if (local.placement_error.empty()) {
      local.placement_error =
          fmt::format("the placement driver (cluster metadata) is not responding: {}",
                      std::string(status.status().message()));
    }
    reply(std::move(local));
  });
}

void GatewayImpl::CompactShard(std::string collection, ShardId shard, RequestOptions options,
                               Callback<CompactReport> done) {
  const Deadline end = DeadlineOrDefault(options.deadline, core_.options().verify_timeout);
  options.deadline = std::min(end, WriteDeadline(kNoDeadline));
  RunOperation(&core_, MarkOperation(std::move(collection), shard, end, std::move(options),
                                     WithMetrics(Operation::kCompactShard, std::move(done))));
}

void GatewayImpl::VerifyShard(std::string collection, ShardId shard, RequestOptions options,
                              Callback<VerifyReport> done) {
  const Deadline end = DeadlineOrDefault(options.deadline, core_.options().verify_timeout);
  // Only hashing the data is slow. Committing the marker entry before that gets the normal write
  // timeout.
  options.deadline = std::min(end, WriteDeadline(kNoDeadline));
  RunOperation(&core_, MarkOperation(std::move(collection), shard, end, std::move(options),
                                     WithMetrics(Operation::kVerifyShard, std::move(done))));
}

}  // namespace

std::unique_ptr<Gateway> MakeGateway(GatewayOptions options) {
  return std::make_unique<GatewayImpl>(std::move(options));
}

}  // namespace vectron::gateway
