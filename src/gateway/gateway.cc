#include "gateway/gateway.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <optional>
#include <utility>

#include "gateway/aggregation_request.h"
#include "gateway/catalog_check.h"
#include "gateway/changes_request.h"
#include "gateway/cluster_change.h"
#include "gateway/core.h"
#include "gateway/embedding/backfiller.h"
#include "gateway/embedding/derived_write.h"
#include "gateway/embedding/fill.h"
#include "gateway/embedding/model_change.h"
#include "gateway/embedding/text_embedding.h"
#include "gateway/expiry_check.h"
#include "gateway/fan_out.h"
#include "gateway/locate_points.h"
#include "gateway/memory_bytes.h"
#include "gateway/query/distance_matrix.h"
#include "gateway/query/facet.h"
#include "gateway/query/query_dispatch.h"
#include "gateway/query/query_plan.h"
#include "gateway/query/text_search.h"
#include "gateway/read_requests.h"
#include "gateway/strict_mode.h"
#include "gateway/tenancy.h"
#include "gateway/verify_or_compact_request.h"
#include "gateway/write_request.h"
#include "model/cluster_version.h"
#include "model/derived_vectors.h"
#include "model/vector_config_codec.h"
#include "model/write_op.h"

namespace vectron::gateway {
namespace {

using std::chrono::milliseconds;

// How long ClusterStatus waits for the placement driver (the cluster's metadata service) before it
// falls back to this node's local view of the cluster, which may be stale.
constexpr std::chrono::seconds kPlacementStatusTimeout{2};
constexpr std::chrono::seconds kRefreshAfterChangeTimeout{1};

// Within one tenant, clients give the start of a page as a plain id.
void QualifyCursor(const RequestOptions& options, PointId* id) {
  if (options.tenants.size() == 1) *id = id->WithTenant(options.tenants.front());
}

bool HasSizeLimit(const model::StrictMode& mode) {
  return mode.enabled() &&
         (mode.has_max_points_count() || mode.has_max_collection_vector_size_bytes());
}

// A new index gets the latest default analyzer. An existing one keeps its own, because applications
// create their indexes again at each start, which must not rebuild them.
void ChooseAnalyzer(const PayloadSchema& schema, const std::string& field, ClusterVersion version,
                    TextAnalysis* text) {
  const auto existing = schema.find(field);
  if (existing != schema.end() && existing->second.text == *text) return;
  text->keeps_symbols = text->tokenizer == Tokenizer::kAuto && IsEnabled(kSymbolTerms, version);
}

// Until all nodes support automatic quantization, a new field gets the default of version 2.0. One
// for which the client has asked for it keeps it, and is refused later.
void LimitQuantization(ClusterVersion version, const CollectionConfig& before,
                       cluster::CollectionSettings* settings) {
  if (IsEnabled(kAutoQuantization, version)) return;
  const auto& declared = settings->attributes.declared;
  if (declared.quantization_config().has_automatic()) return;
  for (VectorConfig& vector : settings->config.vectors) {
    const auto own = declared.fields().find(vector.name);
    if (own != declared.fields().end() && own->second.quantization_config().has_automatic())
      continue;
    if (vector.quantization == Quantization::kAuto &&
        FindVectorField(before.vectors, vector.name) == nullptr) {
      vector.quantization = Quantization::kSq8;
    }
  }
}

// Gives new vector fields the defaults of `version`, and returns UNSUPPORTED if the settings need a
// higher one. The placement driver checks that too, but not if it runs an earlier release.
Status FitToVersion(ClusterVersion version, const CollectionConfig& before,
                    cluster::CollectionSettings* settings) {
  LimitQuantization(version, before, settings);
  return RequireVectorFeatures(settings->config.vectors, version);
}

// Returns the feature that `change` needs, if the previous release does not know such a command.
const Feature* FeatureOf(const cluster::ClusterChange& change) {
  const auto* const request = std::get_if<v1::ChangeClusterRequest>(&change);
  if (request == nullptr) return nullptr;
  if (request->has_rename_collection()) return &kRename;
  const bool is_for_dropped = request->has_undelete_collection() || request->has_purge_collection();
  return is_for_dropped ? &kUndelete : nullptr;
}

class GatewayImpl final : public Gateway {
 public:
  explicit GatewayImpl(GatewayOptions options) : core_(std::move(options)) {
    if (core_.options().embedder != nullptr) backfiller_.emplace(&core_, this);
  }

  // Data calls ---------------------------------------------------------------

  void FindCollection(std::string name, RequestOptions options,
                      Callback<cluster::CollectionInfo> done) override {
    auto find = [this, name = std::move(name)](const RequestOptions& attempt_options,
                                               Callback<cluster::CollectionInfo> finish) {
      const StatusOr<CollectionView> view = Resolve(name, attempt_options);
      view.ok() ? finish(*view->info) : finish(view.status());
    };
    if (options.catalog != nullptr) return find(options, std::move(done));
    options.deadline = ReadDeadline(options.deadline);
    EnsureCatalogSnapshot(CatalogSnapshot::Pin::kAlways, &options.catalog);
    ReadWithCheckedCatalog<cluster::CollectionInfo>(&core_, std::move(options), std::move(find))
        .Start(std::move(done));
  }

  void Write(std::string collection, WriteOp op, RequestOptions options,
             Callback<MergedWriteResult> done) override {
    BoundStep(core_.options().write_timeout, &options);
    if (MustLocatePoints(op, options.tenants)) {
      return LocatePointsAndWrite(this, std::move(collection), std::move(op), std::move(options),
                                  std::move(done));
    }
    // A marker's name is qualified already, and is not one that a client may use.
    if (options.origin != RequestOptions::Origin::kKeyChange) {
      if (Status status = QualifyWrite(options.tenants, &op); !status.ok()) return done(status);
    }
    // The guard must see every tenant that the write names, wherever it does so.
    if (Tenants tenants = TenantsOf(op); !tenants.empty()) options.tenants = std::move(tenants);
    CollectionView view = FindCollectionInMap(core_.routing().Map(), collection);
    const bool has_size_limit = view && HasSizeLimit(view->attributes.strict_mode);
    // A collection that is not in the cached map may have just been created with derived fields.
    const bool may_derive = !view || HasDerivedFields(view->config.vectors);
    if (!may_derive || options.origin == RequestOptions::Origin::kFill) {
      options.expects_no_derived_fields = !may_derive;
      return SendWrite(std::move(collection), std::move(op), has_size_limit, std::move(options),
                       std::move(done));
    }
    auto send = [this, collection, has_size_limit](WriteOp embedded, RequestOptions sent,
                                                   auto finish) {
      SendWrite(collection, std::move(embedded), has_size_limit, std::move(sent),
                std::move(finish));
    };
    WriteWithDerivedVectors(&core_, this, std::move(collection), std::move(view), std::move(op),
                            std::move(options), std::move(send))
        .Start(std::move(done));
  }

  void Fill(std::string collection, FillRequest request, RequestOptions options,
            Callback<FillResult> done) override {
    options.deadline = WriteDeadline(options.deadline);
    FillPage(&core_, this, std::move(collection), std::move(request), std::move(options), nullptr)
        .Start(std::move(done));
  }

  void Embed(std::string collection, std::vector<TextSlot> slots, TextRole role,
             RequestOptions options, Callback<EmbedResult> done) override {
    options.deadline = WriteDeadline(options.deadline);
    done = [trace = options.trace, done = std::move(done)](StatusOr<EmbedResult> result) mutable {
      if (trace != nullptr) trace->EndStage("embed");
      done(std::move(result));
    };
    EmbedTexts(&core_, std::move(collection), std::move(slots), role, std::move(options))
        .Start(std::move(done));
  }

  void Rerank(const std::string& collection, const RerankQuery& query,
              const std::vector<TextInputPtr>& texts, const RequestOptions& options,
              Callback<std::vector<float>> done) override {
    ScoreTexts(&core_, collection, query, texts, options, std::move(done));
  }

  void Search(std::string collection, std::vector<SearchQuery> queries, Select select,
              RequestOptions options, Callback<SearchResult> done) override {
    options.deadline = ReadDeadline(options.deadline);
    for (SearchQuery& query : queries) {
      if (query.after.has_value()) QualifyCursor(options, &query.after->id);
    }
    done = WithBudget(collection, &options, std::move(done));
    RunOperation(&core_, SearchOperation(std::move(collection), std::move(queries),
                                         std::move(select), std::move(options), std::move(done)));
  }

  void Get(std::string collection, std::vector<PointId> ids, Select select, RequestOptions options,
           Callback<RecordsResult> done) override {
    options.deadline = ReadDeadline(options.deadline);
    if (Status status = QualifyIds(options.tenants, &ids); !status.ok()) return done(status);
    done = WithBudget(collection, &options, std::move(done));
    RunOperation(&core_, GetOperation(std::move(collection), std::move(ids), std::move(select),
                                      std::move(options), std::move(done)));
  }

  void Scroll(std::string collection, ScrollQuery query, Select select, RequestOptions options,
              Callback<RecordsResult> done) override {
    BoundStep(core_.options().read_timeout, &options);
    if (query.from.has_value()) QualifyCursor(options, &*query.from);
    if (options.tenants.size() == 1) {
      done = [done = std::move(done)](StatusOr<RecordsResult> page) mutable {
        if (page.ok() && page->next.has_value()) page->next = page->next->WithoutTenant();
        done(std::move(page));
      };
    }
    done = WithBudget(collection, &options, std::move(done));
    RunOperation(&core_, ScrollOperation(std::move(collection), std::move(query), std::move(select),
                                         std::move(options), std::move(done)));
  }

  void Count(std::string collection, FilterRef filter, RequestOptions options,
             Callback<CountResult> done) override {
    options.deadline = ReadDeadline(options.deadline);
    RunOperation(
        &core_,
        StatsOperation(std::move(collection), std::move(filter), std::move(options),
                       [done = std::move(done)](StatusOr<CollectionInfoWithStats> report) mutable {
                         if (!report.ok()) return done(report.status());
                         if (!report->failed_shards.empty()) {
                           return done(report->failed_shards.front().second);
                         }
                         done(CountResult{report->stats.point_count, std::move(report->token)});
                       }));
  }

  void Aggregate(std::string collection, AggregationQuery query, RequestOptions options,
                 Callback<MergedAggregationResult> done) override {
    options.deadline = ReadDeadline(options.deadline);
    done = WithBudget(collection, &options, std::move(done));
    if (!std::holds_alternative<FieldAggregation>(query.spec) ||
        options.origin == RequestOptions::Origin::kInternalRead) {
      return RunOperation(&core_, AggregationOperation(std::move(collection), std::move(query),
                                                       std::move(options), std::move(done)));
    }
    RunStages<MergedAggregationResult>(
        collection, std::move(query), std::move(options),
        std::mem_fn(&StrictModeChecker::CheckAggregation),
        [this, collection](const AggregationQuery& facet, const RequestOptions& stage,
                           auto finish) {
          CountFacet(this, core_.limits(), collection, facet, stage).Start(std::move(finish));
        },
        std::move(done));
  }

  void Query(std::string collection, std::vector<QueryTree> queries, Select select,
             RequestOptions options, Callback<SearchResult> done) override {
    options.deadline = ReadDeadline(options.deadline);
    const bool isolates_errors =
        std::any_of(queries.begin(), queries.end(), std::mem_fn(&QueryTree::may_fail_alone));
    if (MoveTenantsToOptions(&queries, &options) && !isolates_errors &&
        std::all_of(queries.begin(), queries.end(), IsPlainSearch)) {
      return RunQueries(this, core_.options().runtime, core_.limits(), std::move(collection),
                        std::move(queries), std::move(select), std::move(options), std::move(done));
    }
    done = WithBudget(collection, &options, std::move(done));
    const auto run = [this, collection, select, isolates_errors](std::vector<QueryTree> trees,
                                                                 const RequestOptions& stage,
                                                                 Callback<SearchResult> finish) {
      core_.RunOnComputePool(
          SchedulingKeyOfRequest(collection, stage), stage.budget,
          [=, this, trees = std::move(trees), finish = std::move(finish)]() mutable {
            if (isolates_errors) {
              return RunQueriesIsolatingErrors(this, core_.options().runtime, core_.limits(),
                                               collection, std::move(trees), select, stage,
                                               std::move(finish));
            }
            RunQueries(this, core_.options().runtime, core_.limits(), collection, std::move(trees),
                       select, stage, std::move(finish));
          });
    };
    if (options.origin == RequestOptions::Origin::kInternalRead) {
      return run(std::move(queries), options, std::move(done));
    }
    RunStages<SearchResult>(collection, std::move(queries), std::move(options),
                            std::mem_fn(&StrictModeChecker::CheckQueries), run, std::move(done));
  }

  void QueryGroups(std::string collection, GroupQuery query, Select select, RequestOptions options,
                   Callback<GroupsResult> done) override {
    options.deadline = ReadDeadline(options.deadline);
    done = WithBudget(collection, &options, std::move(done));
    const auto run = [this, collection, select](const GroupQuery& groups,
                                                const RequestOptions& stage,
                                                Callback<GroupsResult> finish) {
      auto search = [=, this, finish = std::move(finish)](bool /*is_confirmed*/) mutable {
        RunGroups(this, core_.limits(), collection, groups, select, stage, std::move(finish));
      };
      if (groups.lookup_collection.empty()) return search(true);
      // After grouping, the query fetches one point per group from `lookup_collection`. By then it
      // is too late to restart the query, so first ask that collection's shards to confirm that its
      // cached metadata is current. If they cannot, RunStages asks the placement driver afterwards.
      ConfirmWithShards(&core_, groups.lookup_collection, stage, std::move(search));
    };
    RunStages<GroupsResult>(collection, std::move(query), std::move(options),
                            std::mem_fn(&StrictModeChecker::CheckGroups), run, std::move(done));
  }

  void QueryMatrix(std::string collection, MatrixQuery query, RequestOptions options,
                   Callback<DistanceMatrixResult> done) override {
    options.deadline = ReadDeadline(options.deadline);
    done = WithBudget(collection, &options, std::move(done));
    RunStages<DistanceMatrixResult>(
        collection, std::move(query), std::move(options),
        std::mem_fn(&StrictModeChecker::CheckMatrix),
        [this, collection](const MatrixQuery& matrix, const RequestOptions& stage, auto finish) {
          auto reschedule = [this, key = SchedulingKeyOfRequest(collection, stage),
                             budget = stage.budget](FairExecutor::Task task) {
            core_.RunOnComputePool(key, budget, std::move(task));
          };
          ComputeDistanceMatrix(this, core_.limits(), std::move(reschedule), collection, matrix,
                                stage, std::move(finish));
        },
        std::move(done));
  }

  void ReadChanges(std::string collection, internal::FeedRead read, RequestOptions options,
                   Callback<ChangesResult> done) override {
    options.deadline = ReadDeadline(options.deadline);
    options.consistency = Consistency::kLinearizable;
    done = WithBudget(collection, &options, std::move(done));
    RunOperation(&core_, ChangesOperation(std::move(collection), std::move(read),
                                          std::move(options), std::move(done)));
  }

  // Administration -----------------------------------------------------------

  void CreateCollection(cluster::CollectionSettings settings, Deadline deadline,
                        Callback<cluster::CollectionInfo> done) override {
    deadline = WriteDeadline(deadline);
    const auto owned = std::make_shared<cluster::CollectionSettings>(std::move(settings));
    ProbeModels(&core_, /*before=*/nullptr, &owned->config, deadline,
                [this, owned, deadline, done = std::move(done)](Status status) mutable {
                  if (!status.ok()) return done(std::move(status));
                  CheckAndCreateCollection(std::move(*owned), deadline, std::move(done));
                });
  }

  void DropCollection(std::string name, Deadline deadline, Callback<bool> done) override {
    Status status = ValidateCollectionName(name);
    if (!status.ok()) return done(std::move(status));
    deadline = WriteDeadline(deadline);
    core_.placement().DropCollection(
        std::move(name), deadline,
        [this, deadline, done = std::move(done)](StatusOr<bool> existed) mutable {
          if (!existed.ok()) return done(std::move(existed));
          RefreshMapAndReply(deadline, *existed, std::move(done));
        });
  }

  void ListCollections(Deadline deadline,
                       Callback<std::vector<cluster::CollectionInfo>> done) override {
    auto list = [done = std::move(done)](StatusOr<cluster::ClusterMapPtr> map) mutable {
      if (!map.ok()) return done(map.status());
      std::vector<cluster::CollectionInfo> infos;
      for (const auto& [name, info] : (*map)->collections) {
        if (!IsStagingName(name)) infos.push_back(info);
      }
      std::sort(infos.begin(), infos.end(),
                [](const auto& a, const auto& b) { return a.config.name < b.config.name; });
      done(std::move(infos));
    };
    ReadCurrentMap(&core_, ReadDeadline(deadline), std::move(list));
  }

  void GetCollection(std::string name, Deadline deadline,
                     Callback<CollectionInfoWithStats> done) override {
    Status status = ValidateCollectionName(name);
    if (!status.ok()) return done(std::move(status));
    RequestOptions options{.deadline = ReadDeadline(deadline),
                           .origin = RequestOptions::Origin::kInternalRead};
    EnsureCatalogSnapshot(CatalogSnapshot::Pin::kAfterFirstConfirmation, &options.catalog);
    ConfirmMetadataAndGetStats(name, std::move(options), std::move(done));
  }

  void ClusterStatus(Deadline deadline, Callback<cluster::ClusterStatus> done) override {
    done = [this, done = std::move(done)](StatusOr<cluster::ClusterStatus> status) mutable {
      const std::string& id = core_.options().cluster_id;
      if (status.ok() && !id.empty()) status->set_cluster_id(id);
      done(std::move(status));
    };
    const auto& local_status = core_.options().local_status;
    deadline = ReadDeadline(deadline);
    if (local_status) {
      cluster::ClusterStatus local = local_status();
      if (!local.placement_error().empty()) return done(std::move(local));
      // Leave time to return the local view before the caller's deadline.
      const TimePoint now = core_.clock().Now();
      deadline = std::min(deadline - (deadline - now) / 4, now + kPlacementStatusTimeout);
    }
    core_.placement().GetStatus(deadline, [&local_status, done = std::move(done)](
                                              StatusOr<cluster::ClusterStatus> status) mutable {
      if (status.ok() || !local_status) return done(std::move(status));
      cluster::ClusterStatus local = local_status();
      if (local.placement_error().empty()) {
        local.set_placement_error(
            fmt::format("the placement driver (cluster metadata) is not responding: {}",
                        std::string(status.status().message())));
      }
      done(std::move(local));
    });
  }

  void ChangeCluster(cluster::ClusterChange change, Deadline deadline,
                     Callback<uint64_t> done) override {
    deadline = WriteDeadline(deadline);
    if (!std::holds_alternative<cluster::ChangeSettings>(change)) {
      return CheckAndChangeCluster(std::move(change), deadline, std::move(done));
    }
    const auto owned = std::make_shared<cluster::ClusterChange>(std::move(change));
    auto& settings = std::get<cluster::ChangeSettings>(*owned);
    ProbeModels(&core_, &settings.from.config, &settings.to.config, deadline,
                [this, owned, deadline, done = std::move(done)](Status status) mutable {
                  if (!status.ok()) return done(std::move(status));
                  CheckAndChangeCluster(std::move(*owned), deadline, std::move(done));
                });
  }

  void ListApiKeys(Deadline deadline, Callback<std::vector<ApiKey>> done) override {
    auto list = [done = std::move(done)](StatusOr<cluster::ClusterMapPtr> map) mutable {
      if (!map.ok()) return done(map.status());
      std::vector<ApiKey> keys;
      for (const auto& [hash, key] : (*map)->api_keys) keys.push_back(key);
      std::sort(keys.begin(), keys.end(),
                [](const ApiKey& a, const ApiKey& b) { return a.name < b.name; });
      done(std::move(keys));
    };
    ReadCurrentMap(&core_, ReadDeadline(deadline), std::move(list));
  }

  StatusOr<cluster::ClusterMapPtr> ClusterMapForAuth() const override {
    return core_.routing().ClusterMapForAuth();
  }

  void VerifyShard(std::string collection, ShardId shard, RequestOptions options,
                   Callback<VerifyReport> done) override {
    const Deadline end = DeadlineOrDefault(options.deadline, core_.options().verify_timeout);
    // Verification first commits a Raft log entry, and then every replica hashes its data as of
    // that entry. The commit has the normal write timeout. Hashing is slow and may run until `end`.
    options.deadline = std::min(end, WriteDeadline(kNoDeadline));
    RunOperation(&core_, VerifyOrCompactOperation(std::move(collection), shard, end,
                                                  std::move(options), std::move(done)));
  }

  void CompactShard(std::string collection, ShardId shard, RequestOptions options,
                    Callback<CompactReport> done) override {
    const Deadline end = DeadlineOrDefault(options.deadline, core_.options().verify_timeout);
    options.deadline = std::min(end, WriteDeadline(kNoDeadline));
    RunOperation(&core_, VerifyOrCompactOperation(std::move(collection), shard, end,
                                                  std::move(options), std::move(done)));
  }

  void CancelWritesAt(Deadline deadline) override {
    if (deadline > core_.clock().Now()) {
      core_.timers().RunAt(deadline, [this] { is_stopping_ = true; });
    } else {
      is_stopping_ = true;
    }
    if (backfiller_.has_value()) backfiller_->Stop();
  }

  NodeId node() const override { return core_.options().node; }

 private:
  // Gives a read a budget (its limits on CPU work and memory), and wraps `done` so that the memory
  // of the read's result counts toward that budget.
  //
  // If `options` already has a budget, the read is a subrequest of a multi-stage query and uses the
  // query's budget. For a subrequest, `done` runs on a compute thread, so that the query's next
  // stage does not block the network thread.
  template <typename Result>
  Callback<Result> WithBudget(std::string_view collection, RequestOptions* options,
                              Callback<Result> done) {
    const bool is_subrequest = options->budget != nullptr;
    return [this, is_subrequest, scheduling_key = SchedulingKeyOfRequest(collection, *options),
            budget = core_.BudgetOf(options),
            done = std::move(done)](StatusOr<Result> result) mutable {
      if (result.ok()) {
        if (Status charge_status = ChargeResult(budget, &*result); !charge_status.ok())
          result = std::move(charge_status);
      }
      if (!is_subrequest) return done(std::move(result));
      core_.RunOnComputePool(scheduling_key, budget,
                             [done = std::move(done), result = std::move(result)]() mutable {
                               done(std::move(result));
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

  // Sets the deadline of a call that may be a step of a longer write, and ends it at shutdown.
  void BoundStep(milliseconds default_timeout, RequestOptions* options) const {
    if (options->deadline == kNoDeadline)
      options->deadline = core_.clock().Now() + options->step_timeout.value_or(default_timeout);
    if (options->cancelled == nullptr) options->cancelled = &is_stopping_;
  }

  // Called after a metadata change. Refreshes the cluster map (this gateway's cached copy of the
  // metadata), so that later requests see the change, and then replies with `result`. Replies even
  // if the refresh fails, because the gateway also watches the map and will get the change later.
  template <typename T>
  void RefreshMapAndReply(Deadline deadline, T result, Callback<T> done) {
    // The change has succeeded, so end the refresh early enough that the client does not time out.
    const TimePoint now = core_.clock().Now();
    deadline = now + std::min<Duration>((deadline - now) / 2, kRefreshAfterChangeTimeout);
    core_.routing().Refresh(deadline, [result = std::move(result), done = std::move(done)](
                                          const StatusOr<cluster::ClusterMapPtr>&) mutable {
      done(std::move(result));
    });
  }

  // Confirms that the cached metadata of the collection is current, then collects its statistics.
  void ConfirmMetadataAndGetStats(const std::string& name, RequestOptions options,
                                  Callback<CollectionInfoWithStats> done) {
    ConfirmOrRefreshMetadata(
        &core_, name, options,
        [this, name, options, done = std::move(done)](const StatusOr<bool>& confirmed) mutable {
          if (!confirmed.ok()) return done(confirmed.status());
          if (options.catalog->FindUnconfirmed().has_value()) {
            return ConfirmMetadataAndGetStats(name, std::move(options), std::move(done));
          }
          // Use eventual consistency, so that a shard without a quorum still reports its
          // statistics.
          options.consistency = Consistency::kEventual;
          StatsOperation stats(name, FilterRef(), std::move(options), std::move(done));
          stats.IncludeAllReplicas();
          RunOperation(&core_, std::move(stats));
        });
  }

  void CheckAndCreateCollection(cluster::CollectionSettings settings, Deadline deadline,
                                Callback<cluster::CollectionInfo> done) {
    Status status = ValidateCollectionConfig(settings.config);
    if (status.ok()) status = ValidateNewCollectionName(settings.config.name);
    if (!status.ok()) return done(std::move(status));
    ReadClusterVersion(deadline, [this, settings = std::move(settings), deadline,
                                  done =
                                      std::move(done)](StatusOr<ClusterVersion> version) mutable {
      const Status fits = version.ok() ? FitToVersion(*version, {}, &settings) : version.status();
      if (!fits.ok()) return done(fits);
      core_.placement().CreateCollection(
          std::move(settings), deadline,
          [this, deadline, done = std::move(done)](StatusOr<cluster::CollectionInfo> info) mutable {
            if (!info.ok()) return done(std::move(info));
            RefreshMapAndReply(deadline, *std::move(info), std::move(done));
          });
    });
  }

  void CheckAndChangeCluster(cluster::ClusterChange change, Deadline deadline,
                             Callback<uint64_t> done) {
    Status status = NormalizeClusterChange(&change);
    if (!status.ok()) return done(std::move(status));
    if (auto* const index = std::get_if<cluster::SetPayloadIndex>(&change))
      return SetPayloadIndex(std::move(*index), deadline, std::move(done));
    if (auto* const settings = std::get_if<cluster::ChangeSettings>(&change))
      return CheckAndChangeSettings(std::move(*settings), deadline, std::move(done));
    const Feature* const feature = FeatureOf(change);
    if (feature == nullptr) return SendClusterChange(std::move(change), deadline, std::move(done));
    ReadClusterVersion(deadline, [this, feature, change = std::move(change), deadline,
                                  done =
                                      std::move(done)](StatusOr<ClusterVersion> version) mutable {
      const Status enabled = version.ok() ? RequireFeature(*feature, *version) : version.status();
      if (!enabled.ok()) return done(enabled);
      SendClusterChange(std::move(change), deadline, std::move(done));
    });
  }

  void CheckAndChangeSettings(cluster::ChangeSettings change, Deadline deadline,
                              Callback<uint64_t> done) {
    ReadClusterVersion(deadline, [this, change = std::move(change), deadline,
                                  done =
                                      std::move(done)](StatusOr<ClusterVersion> version) mutable {
      const Status fits =
          version.ok() ? FitToVersion(*version, change.from.config, &change.to) : version.status();
      if (!fits.ok()) return done(fits);
      CheckExpiryChange(&core_, change, deadline,
                        [this, checked = cluster::ChangeSettings{change.from, change.to}, deadline,
                         done = std::move(done)](const StatusOr<bool>& allowed) mutable {
                          if (!allowed.ok()) return done(allowed.status());
                          SendClusterChange(std::move(checked), deadline, std::move(done));
                        });
    });
  }

  // The version never decreases, so the cached map is enough if it enables every feature.
  void ReadClusterVersion(Deadline deadline, Callback<ClusterVersion> done) {
    const cluster::ClusterMapPtr cached = core_.routing().Map();
    if (cached != nullptr && cached->cluster_version >= kClusterVersionMax)
      return done(cached->cluster_version);
    ReadCurrentMap(&core_, deadline,
                   [done = std::move(done)](const StatusOr<cluster::ClusterMapPtr>& map) mutable {
                     map.ok() ? done((*map)->cluster_version) : done(map.status());
                   });
  }

  // Resolves aliases and enforces strict mode here, because the placement driver does neither.
  void SetPayloadIndex(cluster::SetPayloadIndex change, Deadline deadline,
                       Callback<uint64_t> done) {
    auto send = [this, change = std::move(change), deadline,
                 done = std::move(done)](StatusOr<cluster::ClusterMapPtr> map) mutable {
      if (!map.ok()) return done(map.status());
      const CollectionView view = FindCollectionInMap(*std::move(map), change.collection);
      if (!view) return done(CollectionNotFound(change.collection));
      const Status allowed =
          EnforceStrictMode(*view.info, {}, [&](const StrictModeChecker& strict) {
            return change.index.has_value() ? strict.CheckNewPayloadIndex(change.field)
                                            : OkStatus();
          });
      if (!allowed.ok()) return done(allowed);
      if (change.index.has_value()) {
        // A placement driver of release 2.0 would ignore the options that it does not know.
        const ClusterVersion version = view.map->cluster_version;
        const StatusOr<PayloadPath> field = PayloadPath::Parse(change.field);
        const Status valid =
            field.ok() ? CheckPayloadIndex(*field, *change.index, version) : field.status();
        if (!valid.ok()) return done(valid);
        ChooseAnalyzer(view->payload_schema, change.field, version, &change.index->text);
      }
      change.collection = view->config.name;
      SendClusterChange(std::move(change), deadline, std::move(done));
    };
    ReadCurrentMap(&core_, deadline, std::move(send));
  }

  void SendClusterChange(cluster::ClusterChange change, Deadline deadline,
                         Callback<uint64_t> done) {
    core_.placement().ChangeCluster(
        std::move(change), deadline,
        [this, deadline, done = std::move(done)](StatusOr<uint64_t> version) mutable {
          if (!version.ok()) return done(std::move(version));
          RefreshMapAndReply(deadline, *version, std::move(done));
        });
  }

  // Looks up the collection in the request's snapshot of the metadata, which may be outdated.
  StatusOr<CollectionView> Resolve(const std::string& name, const RequestOptions& options) {
    VECTRON_RETURN_IF_ERROR(ValidateCollectionName(name));
    CollectionView view = options.catalog->Resolve(name, core_.routing()).collection;
    if (options.guard != nullptr)
      VECTRON_RETURN_IF_ERROR(options.guard->Admit(name, view.info, options.tenants));
    if (!view) return CollectionNotFound(name);
    return view;
  }

  void SendWrite(std::string collection, WriteOp op, bool has_size_limit, RequestOptions options,
                 Callback<MergedWriteResult> done) {
    const bool needs_count = has_size_limit && CountPointsWithVectors(op) > 0;
    RequestOptions count_options{.deadline = options.deadline,
                                 .origin = RequestOptions::Origin::kInternalRead,
                                 .trace = options.trace};
    WriteOperation write(std::move(collection), std::move(op), std::move(options), std::move(done));
    if (!needs_count) return RunOperation(&core_, std::move(write));
    // Measure the collection first. WriteOperation compares its size with the size limit after it
    // has authorized the request. An error from counting is ignored, because its cause, such as a
    // missing collection, normally makes the write fail too.
    std::string name = write.collection;
    auto run = [this,
                write = std::move(write)](const StatusOr<CollectionInfoWithStats>& report) mutable {
      if (report.ok()) write.set_stored(WithoutAlternates(report->info.config, report->stats));
      RunOperation(&core_, std::move(write));
    };
    RunOperation(&core_, StatsOperation(std::move(name), FilterRef(), std::move(count_options),
                                        std::move(run)));
  }

  // Replaces the texts in `request` with vectors, and then calls run(request, options, done).
  template <typename T, typename Request, typename Run>
  void EmbedAndRun(const std::string& collection, const cluster::CollectionInfo& info,
                   const Request& original, RequestOptions options, const Run& run,
                   Callback<T> done) {
    auto request = std::make_unique<Request>(original);
    ResolveTextQueries(info, request.get());
    std::vector<TextSlot> slots;
    TakeTexts(request.get(), &slots);
    if (slots.empty()) return run(std::move(*request), std::move(options), std::move(done));
    Embed(collection, std::move(slots), TextRole::kQuery, options,
          [request = std::move(request), options, run,
           done = std::move(done)](const StatusOr<EmbedResult>& embedded) mutable {
            if (!embedded.ok()) return done(embedded.status());
            run(std::move(*request), std::move(options),
                Callback<T>([memory = embedded->memory, done = std::move(done)](
                                StatusOr<T> result) mutable { done(std::move(result)); }));
          });
  }

  // Executes a multi-stage read by calling run(request, options, done). Repeats the read if the
  // metadata that it used turns out to be outdated, or if it loses its view of a shard. Before each
  // attempt, check(strict, request) enforces strict mode on the whole request, not on its stages.
  template <typename T, typename Request, typename Check, typename Run>
  void RunStages(const std::string& collection, Request request, RequestOptions options,
                 Check check, Run run, Callback<T> done) {
    EnsureCatalogSnapshot(CatalogSnapshot::Pin::kAlways, &options.catalog);
    if (options.views == nullptr) options.views = std::make_shared<ShardViews>();
    auto attempt = [this, collection, request = std::move(request), check, run = std::move(run)](
                       RequestOptions stage, Callback<T> finish) {
      const StatusOr<CollectionView> view = Resolve(collection, stage);
      if (!view.ok()) return finish(view.status());
      if (!IsEnabled(kPinnedViews, view->map->cluster_version)) stage.views = nullptr;
      const Status allowed = EnforceStrictMode(
          *view->info, stage,
          [&](const StrictModeChecker& strict) { return check(strict, request); });
      if (!allowed.ok()) return finish(allowed);
      stage.origin = RequestOptions::Origin::kInternalRead;
      EmbedAndRun(collection, *view->info, request, std::move(stage), run, std::move(finish));
    };
    ReadWithCheckedCatalog<T>(&core_, std::move(options), std::move(attempt))
        .Start(std::move(done));
  }

  std::atomic<bool> is_stopping_{false};
  Core core_;
  std::optional<Backfiller> backfiller_;  // Last, because it uses the rest.
};

}  // namespace

std::unique_ptr<Gateway> MakeGateway(GatewayOptions options) {
  return std::make_unique<GatewayImpl>(std::move(options));
}

}  // namespace vectron::gateway
