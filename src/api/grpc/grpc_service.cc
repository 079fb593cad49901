#include "api/grpc/grpc_service.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "api/grpc/client_service.h"
#include "api/grpc/grpc_cluster.h"
#include "api/grpc/grpc_convert.h"
#include "api/grpc/grpc_filter.h"
#include "api/grpc/grpc_store_stream.h"
#include "api/grpc/grpc_write.h"
#include "api/grpc/payload_projection.h"
#include "auth/session.h"
#include "gateway/cluster_change.h"
#include "gateway/partial_write.h"
#include "gateway/query/query_tree.h"
#include "gateway/settings_change.h"
#include "model/payload/index_message.h"
#include "model/validation.h"
#include "net/grpc/service.h"
#include "net/grpc/status.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::api {
namespace {

template <typename Request, typename Response>
using Call = net::UnaryCall<Request, Response>;
using WriteBatchCall = Call<v1::WriteBatchRequest, v1::WriteBatchResponse>;
using ListIdSetsCall = Call<v1::ListIdSetsRequest, v1::ListIdSetsResponse>;
using ScrollIdSetCall = Call<v1::ScrollIdSetRequest, v1::ScrollIdSetResponse>;
using SearchCall = Call<v1::SearchRequest, v1::SearchResponse>;
using GetCall = Call<v1::GetVectorsRequest, v1::GetVectorsResponse>;
using ScrollCall = Call<v1::ScrollRequest, v1::ScrollResponse>;
using CountCall = Call<v1::CountRequest, v1::CountResponse>;
using CreateCollectionCall = Call<v1::CreateCollectionRequest, v1::CreateCollectionResponse>;
using GetCollectionCall = Call<v1::GetCollectionRequest, v1::GetCollectionResponse>;
using ChangeCollectionCall = Call<v1::ChangeCollectionRequest, v1::ChangeCollectionResponse>;
using ListCollectionsCall = Call<v1::ListCollectionsRequest, v1::ListCollectionsResponse>;
using DropCollectionCall = Call<v1::DropCollectionRequest, v1::DropCollectionResponse>;
using CreateIndexCall = Call<v1::CreatePayloadIndexRequest, v1::CreatePayloadIndexResponse>;
using DropIndexCall = Call<v1::DropPayloadIndexRequest, v1::DropPayloadIndexResponse>;
using ClusterStatusCall = Call<v1::ClusterStatusRequest, v1::ClusterStatusResponse>;
using CompactShardCall = Call<v1::CompactShardRequest, v1::CompactShardResponse>;
using VerifyShardCall = Call<v1::VerifyShardRequest, v1::VerifyShardResponse>;
using ChangeClusterCall = Call<v1::ChangeClusterRequest, v1::ChangeClusterResponse>;
using CreateApiKeyCall = Call<v1::CreateApiKeyRequest, v1::CreateApiKeyResponse>;
using ListApiKeysCall = Call<v1::ListApiKeysRequest, v1::ListApiKeysResponse>;
using RevokeApiKeyCall = Call<v1::RevokeApiKeyRequest, v1::RevokeApiKeyResponse>;

gateway::QueryTree ToQueryTree(SearchQuery search) {
  return {.query = gateway::NearestQuery{QueryVector{std::move(search.vector),
                                                     std::move(search.indices)}},
          .vector_name = std::move(search.vector_name),
          .filter = std::move(search.filter),
          .limit = search.k,
          .params = std::move(search.params),
          .after = std::move(search.after)};
}

// Each unary method converts the request, calls the gateway and converts the result. The gateway
// may run the callback synchronously, before the method returns. The `call` pointer stays valid
// until call->Finish() is called.
class GrpcService final : public ClientService {
 public:
  explicit GrpcService(const GrpcServiceOptions& options)
      : ClientService("vectron.v1.Vectron", options) {
    Add("StoreVector", &GrpcService::Write<v1::StoreVectorRequest>);
    AddMethod("StoreVectors", [this] { return MakeStoreVectorsHandler(options_); });
    Add("DeleteVectors", &GrpcService::Write<v1::DeleteVectorsRequest>);
    Add("SetPayload", &GrpcService::Write<v1::SetPayloadRequest>);
    Add("OverwritePayload", &GrpcService::Write<v1::OverwritePayloadRequest>);
    Add("DeletePayloadKeys", &GrpcService::Write<v1::DeletePayloadKeysRequest>);
    Add("ClearPayload", &GrpcService::Write<v1::ClearPayloadRequest>);
    Add("ChangeIdSet", &GrpcService::Write<v1::ChangeIdSetRequest>);
    Add("ListIdSets", &GrpcService::ListIdSets);
    Add("ScrollIdSet", &GrpcService::ScrollIdSet);
    Add("UpdatePointVectors", &GrpcService::Write<v1::UpdatePointVectorsRequest>);
    Add("DeletePointVectors", &GrpcService::Write<v1::DeletePointVectorsRequest>);
    Add("WriteBatch", &GrpcService::WriteBatch);
    Add("Search", &GrpcService::Search);
    Add("GetVectors", &GrpcService::GetVectors);
    Add("Scroll", &GrpcService::Scroll);
    Add("Count", &GrpcService::Count);
    Add("CreateCollection", &GrpcService::CreateCollection);
    Add("GetCollection", &GrpcService::GetCollection);
    Add("ChangeCollection", &GrpcService::ChangeCollection);
    Add("ListCollections", &GrpcService::ListCollections);
    Add("DropCollection", &GrpcService::DropCollection);
    Add("CreatePayloadIndex", &GrpcService::CreatePayloadIndex);
    Add("DropPayloadIndex", &GrpcService::DropPayloadIndex);
    Add("ClusterStatus", &GrpcService::ClusterStatus);
    Add("ChangeCluster", &GrpcService::ChangeCluster);
    Add("CreateApiKey", &GrpcService::CreateApiKey);
    Add("ListApiKeys", &GrpcService::ListApiKeys);
    Add("RevokeApiKey", &GrpcService::RevokeApiKey);
    Add("CompactShard", &GrpcService::CompactShard);
    Add("VerifyShard", &GrpcService::VerifyShard);
  }

 private:
  template <typename Request, typename Response>
  void Add(std::string_view name, void (GrpcService::*method)(Call<Request, Response>*)) {
    AddClientMethod<Request, Response>(
        name, [this, method](Call<Request, Response>* call) { (this->*method)(call); });
  }

  template <typename Request>
  void Write(Call<Request, v1::WriteResponse>* call) {
    StatusOr<gateway::WriteRequest> write = ToWrite(call->request());
    if (!write.ok()) return FinishWithError(call, write.status());
    gateway::RequestOptions options{.deadline = call->DeadlineFromNow()};
    options.write_session = ToWriteSession(call->request().session());
    gateway::RunWrite(SessionOf(call), call->request().collection(), *std::move(write),
                      std::move(options), MakeWriteCallback(call));
  }

  void WriteBatch(WriteBatchCall* call) {
    StatusOr<gateway::BatchRequest> writes = ToWrites(call->request(), options_.limits);
    if (!writes.ok()) return FinishWithError(call, writes.status());
    gateway::RunWrites(SessionOf(call), call->request().collection(), *std::move(writes),
                       {.deadline = call->DeadlineFromNow()},
                       MakeCallback<gateway::BatchResult>(
                           call, [out = call->response()](const gateway::BatchResult& result) {
                             for (const gateway::MergedWriteResult& done : result.done)
                               out->add_changed_counts(done.changed_count);
                             if (!result.status.ok())
                               FillError(result.status, out->mutable_error());
                             out->set_atomic(result.is_atomic);
                             FillSessionToken(result.token, out->mutable_token());
                           }));
  }

  void ListIdSets(ListIdSetsCall* call) {
    gateway::RequestOptions options = RequestOptionsOf(*call);
    Status status = ParseReadOptions(call->request().read(), &options);
    if (!status.ok()) return FinishWithError(call, status);
    SessionOf(call)->Aggregate(
        call->request().collection(), {IdSetAggregation{}}, std::move(options),
        MakeCallback<gateway::MergedAggregationResult>(
            call, [call](const gateway::MergedAggregationResult& result) {
              for (const auto& [name, count] : result.aggregation.counts) {
                auto* set = call->response()->add_id_sets();
                set->set_name(std::string(UnqualifiedName(std::get<std::string>(name))));
                set->set_tenant(std::string(TenantOfName(std::get<std::string>(name))));
                set->set_count(count);
              }
              FillSessionToken(result.token, call->response()->mutable_token());
            }));
  }

  void ScrollIdSet(ScrollIdSetCall* call) {
    const v1::ScrollIdSetRequest& request = call->request();
    gateway::RequestOptions options = RequestOptionsOf(*call);
    Status status = ParseReadOptions(request.read(), &options);
    // Reject an empty name: a ScrollQuery without `id_set` would list all points of the collection.
    if (status.ok()) status = ValidateIdSetName(request.name());
    if (!status.ok()) return FinishWithError(call, status);
    ScrollQuery query{.limit = request.limit(), .id_set = request.name()};
    if (request.has_from()) {
      StatusOr<PointId> from = ToPointId(request.from());
      if (!from.ok()) return FinishWithError(call, Annotate(from.status(), "from"));
      query.from = *std::move(from);
    }
    SessionOf(call)->Scroll(
        request.collection(), std::move(query), {}, std::move(options),
        MakeCallback<gateway::RecordsResult>(call, [call](const gateway::RecordsResult& result) {
          v1::ScrollIdSetResponse* response = call->response();
          for (const Record& record : result.records) FillPointId(record.id, response->add_ids());
          if (result.next.has_value()) FillPointId(*result.next, response->mutable_next());
          FillSessionToken(result.token, response->mutable_token());
        }));
  }

  void Search(SearchCall* call) {
    gateway::RequestOptions options = RequestOptionsOf(*call);
    options.allow_partial = call->request().allow_partial();
    Status status = ParseReadOptions(call->request().read(), &options);
    if (!status.ok()) return FinishWithError(call, status);
    StatusOr<std::vector<SearchQuery>> queries = ToQueries(call->request().queries());
    if (!queries.ok()) return FinishWithError(call, queries.status());
    const StatusOr<PayloadProjection> projection = PayloadProjection::Of(call->request().select());
    if (!projection.ok()) return FinishWithError(call, projection.status());
    auto respond = WithProjection<gateway::SearchResult>(
        call, *projection, [call](gateway::SearchResult result) {
          FillSearchResponse(std::move(result), call->response());
          call->Finish(net::GrpcStatus::Ok());
        });
    // Sparse queries, which may need IDF weighting, and queries with `explain` must go through
    // Gateway::Query instead of Gateway::Search.
    const auto can_use_search = [](const SearchQuery& query) {
      return query.indices.empty() && !query.params.explain();
    };
    if (std::all_of(queries->begin(), queries->end(), can_use_search)) {
      return SessionOf(call)->Search(call->request().collection(), *std::move(queries),
                                     projection->select(), std::move(options), std::move(respond));
    }
    std::vector<gateway::QueryTree> trees;
    for (SearchQuery& query : *queries) trees.push_back(ToQueryTree(std::move(query)));
    SessionOf(call)->Query(call->request().collection(), std::move(trees), projection->select(),
                           std::move(options), std::move(respond));
  }

  void GetVectors(GetCall* call) {
    gateway::RequestOptions options = RequestOptionsOf(*call);
    Status status = ParseReadOptions(call->request().read(), &options);
    if (!status.ok()) return FinishWithError(call, status);
    StatusOr<std::vector<PointId>> ids = ToPointIds(call->request().ids());
    if (!ids.ok()) return FinishWithError(call, ids.status());
    const StatusOr<PayloadProjection> projection = PayloadProjection::Of(call->request().select());
    if (!projection.ok()) return FinishWithError(call, projection.status());
    SessionOf(call)->Get(
        call->request().collection(), *std::move(ids), projection->select(), std::move(options),
        WithProjection<gateway::RecordsResult>(
            call, *projection, [call](gateway::RecordsResult result) {
              FillRecords(std::move(result.records), call->response()->mutable_points());
              FillSessionToken(result.token, call->response()->mutable_token());
              call->Finish(net::GrpcStatus::Ok());
            }));
  }

  void Scroll(ScrollCall* call) {
    const v1::ScrollRequest& request = call->request();
    gateway::RequestOptions options = RequestOptionsOf(*call);
    Status status = ParseReadOptions(request.read(), &options);
    if (!status.ok()) return FinishWithError(call, status);
    ScrollQuery query{.limit = request.limit()};
    if (request.has_from()) {
      StatusOr<PointId> from = ToPointId(request.from());
      if (!from.ok()) return FinishWithError(call, Annotate(from.status(), "from"));
      query.from = *std::move(from);
    }
    StatusOr<FilterRef> filter = ToFilter(request.filter());
    if (!filter.ok()) return FinishWithError(call, filter.status());
    query.filter = *std::move(filter);
    if (request.has_order_by()) {
      StatusOr<OrderBy> order = ToOrderBy(request.order_by());
      if (!order.ok()) return FinishWithError(call, Annotate(order.status(), "order_by"));
      query.order_by = *std::move(order);
    }
    const StatusOr<PayloadProjection> projection = PayloadProjection::Of(call->request().select());
    if (!projection.ok()) return FinishWithError(call, projection.status());
    SessionOf(call)->Scroll(
        request.collection(), std::move(query), projection->select(), std::move(options),
        WithProjection<gateway::RecordsResult>(
            call, *projection, [call](gateway::RecordsResult result) {
              v1::ScrollResponse* response = call->response();
              FillRecords(std::move(result.records), response->mutable_points());
              if (result.next.has_value()) {
                FillPointId(*result.next, response->mutable_next());
              }
              FillSessionToken(result.token, response->mutable_token());
              call->Finish(net::GrpcStatus::Ok());
            }));
  }

  void Count(CountCall* call) {
    gateway::RequestOptions options = RequestOptionsOf(*call);
    Status status = ParseReadOptions(call->request().read(), &options);
    if (!status.ok()) return FinishWithError(call, status);
    StatusOr<FilterRef> filter = ToFilter(call->request().filter());
    if (!filter.ok()) return FinishWithError(call, filter.status());
    SessionOf(call)->Count(
        call->request().collection(), *std::move(filter), std::move(options),
        MakeCallback<gateway::CountResult>(call, [call](const gateway::CountResult& result) {
          call->response()->set_count(result.count);
          FillSessionToken(result.token, call->response()->mutable_token());
        }));
  }

  void CreateCollection(CreateCollectionCall* call) {
    StatusOr<cluster::CollectionSettings> settings = ToCollectionSettings(call->request().config());
    if (!settings.ok()) return FinishWithError(call, settings.status());
    SessionOf(call)->CreateCollection(
        *std::move(settings), call->DeadlineFromNow(),
        MakeCallback<cluster::CollectionInfo>(call, [call](const cluster::CollectionInfo& info) {
          FillCollection(info, call->response()->mutable_collection());
        }));
  }

  void GetCollection(GetCollectionCall* call) {
    SessionOf(call)->GetCollection(
        call->request().name(), call->DeadlineFromNow(),
        MakeCallback<gateway::CollectionInfoWithStats>(
            call, [call](const gateway::CollectionInfoWithStats& report) {
              FillCollection(report.info, call->response()->mutable_collection());
              cluster::FillStats(report.stats, call->response()->mutable_stats());
              FillFailedShards(report, call->response());
            }));
  }

  void ListCollections(ListCollectionsCall* call) {
    using Infos = std::vector<cluster::CollectionInfo>;
    SessionOf(call)->ListCollections(call->DeadlineFromNow(),
                                     MakeCallback<Infos>(call, [call](const Infos& infos) {
                                       for (const cluster::CollectionInfo& info : infos) {
                                         FillCollection(info, call->response()->add_collections());
                                       }
                                     }));
  }

  void ChangeCollection(ChangeCollectionCall* call) {
    const Deadline deadline = call->DeadlineFromNow();
    const std::string& name = call->request().name();
    const auto apply_change = [call](cluster::CollectionSettings* settings) {
      return ApplyCollectionChange(call->request(), settings);
    };
    const auto respond_with_collection = [call, deadline, name](StatusOr<uint64_t> version) {
      if (!version.ok()) return FinishWithError(call, version.status());
      SessionOf(call)->FindCollection(
          name, {.deadline = deadline}, [call](const StatusOr<cluster::CollectionInfo>& info) {
            if (!info.ok()) {
              return FinishWithError(
                  call, gateway::PartialWriteError(
                            info.status(), "the settings were changed but cannot be read back", 0));
            }
            FillCollection(*info, call->response()->mutable_collection());
            call->Finish(net::GrpcStatus::Ok());
          });
    };
    gateway::ChangeSettings(SessionOf(call), name, apply_change, deadline, respond_with_collection,
                            call->request().force());
  }

  void DropCollection(DropCollectionCall* call) {
    const std::string& name = call->request().name();
    const Deadline deadline = call->DeadlineFromNow();
    auto done =
        MakeCallback<bool>(call, [call](bool existed) { call->response()->set_existed(existed); });
    if (!call->request().force())
      return SessionOf(call)->DropCollection(name, deadline, std::move(done));
    gateway::ForceDropCollection(SessionOf(call), name, deadline, std::move(done));
  }

  void CreatePayloadIndex(CreateIndexCall* call) {
    SetPayloadIndex(call, ToPayloadIndex(call->request().index()));
  }

  void DropPayloadIndex(DropIndexCall* call) { SetPayloadIndex(call, std::nullopt); }

  template <typename CallType>
  void SetPayloadIndex(CallType* call, std::optional<PayloadIndex> index) {
    SessionOf(call)->ChangeCluster(
        cluster::SetPayloadIndex{call->request().collection(), call->request().field(),
                                 std::move(index)},
        call->DeadlineFromNow(), MakeCallback<uint64_t>(call, [call](uint64_t version) {
          call->response()->set_map_version(version);
        }));
  }

  void ClusterStatus(ClusterStatusCall* call) {
    SessionOf(call)->ClusterStatus(
        call->DeadlineFromNow(),
        MakeCallback<cluster::ClusterStatus>(
            call, [call](const cluster::ClusterStatus& s) { *call->response() = s; }));
  }

  void ChangeCluster(ChangeClusterCall* call) {
    // Time out shortly before the client does, so that the client receives the server's error,
    // which is more informative than a client-side timeout.
    const TimePoint now = options_.runtime->Now();
    Deadline deadline = call->DeadlineFromNow();
    if (deadline != kNoDeadline && deadline > now) deadline -= (deadline - now) / 16;
    SessionOf(call)->ChangeCluster(call->request(), deadline,
                                   MakeCallback<uint64_t>(call, [call](uint64_t version) {
                                     call->response()->set_map_version(version);
                                   }));
  }

  void CreateApiKey(CreateApiKeyCall* call) {
    StatusOr<gateway::ApiKeyRequest> request = ToApiKeyRequest(call->request());
    if (!request.ok()) return FinishWithError(call, request.status());
    gateway::IssueApiKey(
        SessionOf(call), *std::move(request), options_.runtime->WallTimeMs(),
        call->DeadlineFromNow(),
        MakeCallback<gateway::IssuedApiKey>(call, [call](const gateway::IssuedApiKey& issued) {
          FillApiKey(issued.key, call->response()->mutable_key());
          call->response()->set_secret(issued.secret);
        }));
  }

  void ListApiKeys(ListApiKeysCall* call) {
    using Keys = std::vector<ApiKey>;
    SessionOf(call)->ListApiKeys(call->DeadlineFromNow(),
                                 MakeCallback<Keys>(call, [call](const Keys& keys) {
                                   for (const ApiKey& key : keys) {
                                     FillApiKey(key, call->response()->add_keys());
                                   }
                                 }));
  }

  void RevokeApiKey(RevokeApiKeyCall* call) {
    SessionOf(call)->ChangeCluster(
        cluster::RevokeApiKey{call->request().name()}, call->DeadlineFromNow(),
        MakeCallback<uint64_t>(
            call, [call](uint64_t version) { call->response()->set_map_version(version); }));
  }

  void CompactShard(CompactShardCall* call) {
    const v1::CompactShardRequest& request = call->request();
    SessionOf(call)->CompactShard(
        request.collection(), ShardId(request.shard_id()), RequestOptionsOf(*call),
        MakeCallback<gateway::CompactReport>(call, [call](const gateway::CompactReport& report) {
          FillCompactReport(report, call->response());
        }));
  }

  void VerifyShard(VerifyShardCall* call) {
    const v1::VerifyShardRequest& request = call->request();
    SessionOf(call)->VerifyShard(
        request.collection(), ShardId(request.shard_id()), RequestOptionsOf(*call),
        MakeCallback<gateway::VerifyReport>(call, [call](const gateway::VerifyReport& report) {
          FillVerifyReport(report, call->response());
        }));
  }

  template <typename CallType>
  gateway::RequestOptions RequestOptionsOf(const CallType& call) const {
    return {.deadline = call.DeadlineFromNow(),
            .cancelled = &call.cancelled(),
            .must_offload = !call.may_run_inline()};
  }

  template <typename CallType>
  static void FinishWithError(CallType* call, const Status& status) {
    call->Finish(net::ToGrpcStatus(status));
  }

  // Returns a callback for a gateway result. On success, the callback calls `fill` to build the
  // response and finishes the call. On failure, it finishes the call with the error.
  template <typename T, typename CallType, typename Fill>
  static Callback<T> MakeCallback(CallType* call, Fill fill) {
    return [call, fill = std::move(fill)](StatusOr<T> value) {
      if (!value.ok()) return FinishWithError(call, value.status());
      fill(*value);
      call->Finish(net::GrpcStatus::Ok());
    };
  }

  // Returns a callback that applies `projection` to the gateway's result and then passes the result
  // to `on_success`. If the request or the projection fails, it finishes the call with the error.
  template <typename Result, typename CallType, typename OnSuccess>
  static Callback<Result> WithProjection(CallType* call, const PayloadProjection& projection,
                                         OnSuccess on_success) {
    return [call, projection, on_success = std::move(on_success)](StatusOr<Result> result) mutable {
      if (!result.ok()) return FinishWithError(call, result.status());
      Budget* const budget = result->memory == nullptr ? nullptr : result->memory->budget();
      const Status status = RunWithBudget(budget, [&] { return projection.Apply(&*result); });
      if (!status.ok()) return FinishWithError(call, status);
      on_success(*std::move(result));
    };
  }

  // Returns the point ids that a write request lists, in order. The request must already have been
  // validated by ToWrite.
  template <typename Request>
  static std::vector<PointId> WrittenIds(const Request& request) {
    if constexpr (requires { request.points(); }) return IdsOf(request.points());
    if constexpr (requires { request.ids(); }) {
      return ToPointIds(request.ids()).value_or(std::vector<PointId>());
    }
    return {};
  }
  template <typename CallType>
  static Callback<gateway::MergedWriteResult> MakeWriteCallback(CallType* call) {
    return [call](StatusOr<gateway::MergedWriteResult> result) {
      if (!result.ok()) return FinishWithError(call, result.status());
      FillSessionToken(result->token, call->response()->mutable_token());
      call->response()->set_changed_count(result->changed_count);
      if (result->status.ok()) return call->Finish(net::GrpcStatus::Ok());
      const std::vector<PointId> ids =
          HasMixedOutcomes(*result) ? WrittenIds(call->request()) : std::vector<PointId>();
      if (ids.empty()) return FinishWithError(call, result->status);
      const v1::WriteOutcome outcome = ToWriteOutcome(*result, ids, call->request().tenant());
      call->Finish(net::ToGrpcStatus(result->status, &outcome));
    };
  }
};

}  // namespace

std::unique_ptr<net::Service> MakeGrpcService(const GrpcServiceOptions& options) {
  return std::make_unique<GrpcService>(options);
}

}  // namespace vectron::api
