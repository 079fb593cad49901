#include <fmt/format.h>

#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "api/qdrant_grpc/filter.h"
#include "api/qdrant_grpc/query.h"
#include "api/qdrant_grpc/results.h"
#include "api/qdrant_grpc/rpc.h"
#include "api/qdrant_grpc/settings.h"
#include "api/qdrant_grpc/write.h"
#include "api/rest/qdrant_json/collection_json.h"
#include "api/rest/qdrant_json/payload_index_json.h"
#include "api/rest/qdrant_json/points_json.h"
#include "api/rest/write_result.h"
#include "gateway/collection_requests.h"
#include "gateway/settings_change.h"

// Implements the gRPC service qdrant.Points.

namespace vectron::api::qdrant_grpc {
namespace {

using gateway::RequestOptions;

// Writes ----------------------------------------------------------------------------------------

template <typename Request>
using WriteRpc = Rpc<Request, pb::PointsOperationResponse>;

template <typename Request, StatusOr<gateway::WriteRequest> (*kConvert)(const Request&) = ToWrite>
Status Write(WriteRpc<Request> rpc, const RequestOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(gateway::WriteRequest write, kConvert(rpc.request()));
  const auto fill = [](const gateway::MergedWriteResult& result, pb::PointsOperationResponse* out) {
    FillUpdateResult(rest::OperationIdOf(result), out->mutable_result());
    return result.status;
  };
  gateway::RunWrite(rpc.session(), rpc.request().collection_name(), std::move(write), options,
                    rpc.template Respond<gateway::MergedWriteResult>(fill));
  return OkStatus();
}

Status UpdateBatch(Rpc<pb::UpdateBatchPoints, pb::UpdateBatchResponse> rpc,
                   const RequestOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(std::vector<gateway::WriteRequest> writes,
                           ToWrites(rpc.request(), rpc.context().grpc.limits));
  const auto fill = [](const gateway::BatchResult& result, pb::UpdateBatchResponse* out) {
    for (const gateway::MergedWriteResult& done : result.done) {
      FillUpdateResult(rest::OperationIdOf(done), out->add_result());
    }
    return result.status;
  };
  gateway::RunWrites(rpc.session(), rpc.request().collection_name(), {std::move(writes)}, options,
                     rpc.Respond<gateway::BatchResult>(fill));
  return OkStatus();
}

// Payload indexes -------------------------------------------------------------------------------

// Fills the response to a schema change. Qdrant's API requires an operation id, so this uses
// `version`, the version of the cluster map that contains the change.
Status FillMapVersion(uint64_t version, pb::PointsOperationResponse* out) {
  FillUpdateResult(version, out->mutable_result());
  return OkStatus();
}

StatusOr<rest::FieldIndexRequest> ToFieldIndex(const pb::CreateFieldIndexCollection& request) {
  // Indexed by pb::FieldType.
  constexpr const char* kTypes[] = {"keyword", "integer", "float",    "geo",
                                    "text",    "bool",    "datetime", "uuid"};
  static_assert(std::size(kTypes) == pb::FieldType_ARRAYSIZE);
  if (!pb::FieldType_IsValid(request.field_type())) return InvalidArgument("unknown field_type");
  std::string body;
  JsonWriter json(&body);
  json.Begin('{').Key("field_name").Value(std::string_view(request.field_name()));
  const pb::PayloadIndexParams& params = request.field_index_params();
  if (params.index_params_case() != pb::PayloadIndexParams::INDEX_PARAMS_NOT_SET) {
    VECTRON_RETURN_IF_ERROR(WriteSettings(params, &json.Key("field_schema")));
  } else if (request.has_field_type()) {
    json.Key("field_schema").Value(kTypes[request.field_type()]);
  }
  json.End('}');
  return rest::ParseCreateFieldIndex(body);
}

Status CreateFieldIndex(WriteRpc<pb::CreateFieldIndexCollection> rpc,
                        const RequestOptions& options) {
  using gateway::IndexWait;
  VECTRON_ASSIGN_OR_RETURN(rest::FieldIndexRequest index, ToFieldIndex(rpc.request()));
  gateway::CreatePayloadIndex(
      rpc.session(),
      {rpc.request().collection_name(), std::move(index.field), std::move(index.index)},
      rpc.request().wait() ? IndexWait::kUntilBuilt : IndexWait::kUntilCreated, options.deadline,
      rpc.Respond<uint64_t>(&FillMapVersion));
  return OkStatus();
}

Status DeleteFieldIndex(WriteRpc<pb::DeleteFieldIndexCollection> rpc,
                        const RequestOptions& options) {
  rpc.session()->ChangeCluster(cluster::SetPayloadIndex{rpc.request().collection_name(),
                                                        rpc.request().field_name(), std::nullopt},
                               options.deadline, rpc.Respond<uint64_t>(&FillMapVersion));
  return OkStatus();
}

// Adds a vector field to the collection. Qdrant's API calls a vector field a "vector name".
Status CreateVectorName(WriteRpc<pb::CreateVectorNameRequest> rpc, const RequestOptions& options) {
  const pb::CreateVectorNameRequest& request = rpc.request();
  std::string body;
  JsonWriter json(&body);
  json.Begin('{');
  if (request.has_dense_config()) {
    VECTRON_RETURN_IF_ERROR(WriteSettings(request.dense_config(), &json.Key("dense")));
  } else if (request.has_sparse_config()) {
    VECTRON_RETURN_IF_ERROR(WriteSettings(request.sparse_config(), &json.Key("sparse")));
  }
  json.End('}');
  VECTRON_ASSIGN_OR_RETURN(const rest::VectorSettings vector,
                           rest::ParseCreateVectorField(request.vector_name(), body));
  const auto add = [vector](cluster::CollectionSettings* settings) {
    return rest::ApplyCreateVectorField(vector, settings);
  };
  gateway::ChangeSettings(rpc.session(), request.collection_name(), add, options.deadline,
                          rpc.Respond<uint64_t>(&FillMapVersion));
  return OkStatus();
}

Status DeleteVectorName(WriteRpc<pb::DeleteVectorNameRequest> rpc, const RequestOptions& options) {
  // Reject an omitted name, which would otherwise remove the default (unnamed) vector field.
  if (rpc.request().vector_name().empty()) return InvalidArgument("'vector_name' is missing");
  const auto remove = [name = rpc.request().vector_name()](cluster::CollectionSettings* settings) {
    RemoveVectorField(name, &settings->config);
    return OkStatus();
  };
  gateway::ChangeSettings(rpc.session(), rpc.request().collection_name(), remove, options.deadline,
                          rpc.Respond<uint64_t>(&FillMapVersion));
  return OkStatus();
}

// Reads -----------------------------------------------------------------------------------------

// Sends an empty response after checking that the collection exists. Used for reads with an empty
// list of ids or queries, which some clients send.
template <typename Request, typename Response>
Status RespondEmpty(Rpc<Request, Response> rpc, const RequestOptions& options) {
  rpc.session()->FindCollection(
      rpc.request().collection_name(), {.deadline = options.deadline},
      [rpc](const StatusOr<cluster::CollectionInfo>& found) { rpc.Finish(found.status()); });
  return OkStatus();
}

Status GetPoints(Rpc<pb::GetPoints, pb::GetResponse> rpc, const RequestOptions& options) {
  rest::RetrieveRequest read;
  VECTRON_RETURN_IF_ERROR(ConvertSelectors(rpc.request(), &read));
  VECTRON_ASSIGN_OR_RETURN(std::vector<PointId> ids, ToPointIds(rpc.request().ids()));
  if (ids.empty()) return RespondEmpty(rpc, options);
  const auto fill = [read](const gateway::RecordsResult& result, pb::GetResponse* out) {
    return FillRecords(result, read.payload, read.vectors, out->mutable_result());
  };
  rpc.session()->Get(rpc.request().collection_name(), std::move(ids),
                     rest::MakeSelect(read.payload, read.vectors), options,
                     rpc.Respond<gateway::RecordsResult>(fill));
  return OkStatus();
}

Status Scroll(Rpc<pb::ScrollPoints, pb::ScrollResponse> rpc, const RequestOptions& options) {
  const pb::ScrollPoints& request = rpc.request();
  rest::ScrollRequestBody read;
  VECTRON_RETURN_IF_ERROR(ConvertSelectors(request, &read));
  VECTRON_ASSIGN_OR_RETURN(read.query.filter, ToFilter(request.filter()));
  if (request.has_limit()) {
    VECTRON_RETURN_IF_ERROR(ConvertToUint32("limit", request.limit(), 1, &read.query.limit));
  }
  read.query.from = rest::DecodeCursor(request.offset().uuid());
  if (request.has_offset() && !read.query.from.has_value()) {
    VECTRON_ASSIGN_OR_RETURN(read.query.from, ToPointId(request.offset()));
  }
  if (request.has_order_by()) {
    VECTRON_ASSIGN_OR_RETURN(read.query.order_by, ToOrderBy(request.order_by()));
  }
  const auto fill = [read](const gateway::RecordsResult& result, pb::ScrollResponse* out) {
    // Clients take a short page for the last one, and a message cannot be streamed as in REST.
    if (result.next.has_value() && result.records.size() < read.query.limit) {
      return MakeError(Reason::kResponseTooLarge,
                       fmt::format("only {} of the page's points fit in one response; lower the "
                                   "limit and follow next_page_offset, or use the REST API",
                                   result.records.size()));
    }
    if (result.next.has_value())
      FillPointId(rest::EncodeCursor(*result.next), out->mutable_next_page_offset());
    return FillRecords(result, read.payload, read.vectors, out->mutable_result());
  };
  rpc.session()->Scroll(request.collection_name(), read.query,
                        rest::MakeSelect(read.payload, read.vectors), options,
                        rpc.Respond<gateway::RecordsResult>(fill));
  return OkStatus();
}

Status Count(Rpc<pb::CountPoints, pb::CountResponse> rpc, const RequestOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(FilterRef filter, ToFilter(rpc.request().filter()));
  const auto fill = [](const gateway::CountResult& result, pb::CountResponse* out) {
    out->mutable_result()->set_count(result.count);
    return OkStatus();
  };
  rpc.session()->Count(rpc.request().collection_name(), std::move(filter), options,
                       rpc.Respond<gateway::CountResult>(fill));
  return OkStatus();
}

Status Facet(Rpc<pb::FacetCounts, pb::FacetResponse> rpc, const RequestOptions& options) {
  const pb::FacetCounts& request = rpc.request();
  FieldAggregation facet;
  VECTRON_ASSIGN_OR_RETURN(facet.path, ToPath("key", request.key()));
  if (request.has_limit()) {
    VECTRON_RETURN_IF_ERROR(ConvertToUint32("limit", request.limit(), 1, &facet.limit));
  }
  VECTRON_ASSIGN_OR_RETURN(FilterRef filter, ToFilter(request.filter()));
  const auto fill = [](const gateway::MergedAggregationResult& result, pb::FacetResponse* out) {
    FillFacets(result.aggregation, out);
    return OkStatus();
  };
  rpc.session()->Aggregate(request.collection_name(), {std::move(facet), std::move(filter)},
                           options, rpc.Respond<gateway::MergedAggregationResult>(fill));
  return OkStatus();
}

// Queries ---------------------------------------------------------------------------------------

// Runs `queries` and fills the response. `next_hit_list(response)` is called once per query and
// returns the repeated field that receives that query's hits.
template <typename Request, typename Response, typename NextHitList>
Status RunQueries(Rpc<Request, Response> rpc, const RequestOptions& options,
                  std::vector<rest::ParsedQuery> queries, NextHitList next_hit_list) {
  if (queries.empty()) return RespondEmpty(rpc, options);
  std::vector<gateway::QueryTree> trees;
  trees.reserve(queries.size());
  for (rest::ParsedQuery& query : queries) trees.push_back(std::move(query.tree));
  Select select = rest::UnionOfSelects(queries);
  auto fill = [queries = std::move(queries), next_hit_list](const gateway::SearchResult& result,
                                                            Response* out) -> Status {
    for (size_t i = 0; i < queries.size(); ++i) {
      VECTRON_RETURN_IF_ERROR(FillHits(result, i, queries[i], next_hit_list(out)));
    }
    if constexpr (std::is_same_v<Response, pb::QueryBatchResponse>) {
      for (const auto& [index, error] : result.errors) {
        FillQueryError(error, out->mutable_result(static_cast<int>(index))->mutable_error());
      }
    }
    return OkStatus();
  };
  rpc.session()->Query(rpc.request().collection_name(), std::move(trees), std::move(select),
                       options, rpc.template Respond<gateway::SearchResult>(std::move(fill)));
  return OkStatus();
}

template <typename Request, typename Response>
Status QueryOne(Rpc<Request, Response> rpc, const RequestOptions& options) {
  std::vector<rest::ParsedQuery> queries;
  VECTRON_ASSIGN_OR_RETURN(queries.emplace_back(), ToQuery(rpc.request()));
  return RunQueries(rpc, options, std::move(queries),
                    [](Response* out) { return out->mutable_result(); });
}

const auto& QueriesOf(const pb::QueryBatchPoints& batch) { return batch.query_points(); }
const auto& QueriesOf(const pb::SearchBatchPoints& batch) { return batch.search_points(); }
const auto& QueriesOf(const pb::RecommendBatchPoints& batch) { return batch.recommend_points(); }
const auto& QueriesOf(const pb::DiscoverBatchPoints& batch) { return batch.discover_points(); }

// Uses the collection name and request options of the batch, and ignores those of the individual
// queries.
template <typename Request, typename Response>
Status QueryBatch(Rpc<Request, Response> rpc, const RequestOptions& options) {
  const size_t count_max = rpc.context().grpc.limits.batch_queries_max;
  std::vector<rest::ParsedQuery> queries;
  for (const auto& message : QueriesOf(rpc.request())) {
    if (queries.size() == count_max) {
      return MakeError(Reason::kLimitExceeded,
                       fmt::format("more than {} queries in one request", count_max));
    }
    VECTRON_ASSIGN_OR_RETURN(queries.emplace_back(), ToQuery(message));
    if constexpr (std::is_same_v<Request, pb::QueryBatchPoints>) {
      if (!pb::BatchErrorMode_IsValid(rpc.request().on_error()))
        return InvalidArgument("unknown on_error");
      queries.back().tree.may_fail_alone = rpc.request().on_error() == pb::FailQuery;
    }
  }
  return RunQueries(rpc, options, std::move(queries),
                    [](Response* out) { return out->add_result()->mutable_result(); });
}

template <typename Request, typename Response>
Status QueryGroups(Rpc<Request, Response> rpc, const RequestOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(rest::ParsedGroupQuery groups, ToGroupQuery(rpc.request()));
  gateway::GroupQuery query = std::move(groups.query);
  std::optional<Select> lookup;
  if (groups.lookup) lookup = rest::MakeSelect(groups.lookup->payload, groups.lookup->vectors);
  const auto fill = [groups](const gateway::GroupsWithLookup& result, Response* out) {
    return FillGroups(result, groups, out->mutable_result());
  };
  gateway::QueryGroupsWithLookup(rpc.session(), rpc.request().collection_name(), std::move(query),
                                 rest::MakeSelect(groups.payload, groups.vectors),
                                 std::move(lookup), options,
                                 rpc.template Respond<gateway::GroupsWithLookup>(fill));
  return OkStatus();
}

template <typename Response>
Status QueryMatrix(Rpc<pb::SearchMatrixPoints, Response> rpc, const RequestOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(gateway::MatrixQuery query, ToMatrixQuery(rpc.request()));
  const auto fill = [](const gateway::DistanceMatrixResult& matrix, Response* out) {
    return FillMatrix(matrix, out->mutable_result());
  };
  rpc.session()->QueryMatrix(rpc.request().collection_name(), std::move(query), options,
                             rpc.template Respond<gateway::DistanceMatrixResult>(fill));
  return OkStatus();
}

}  // namespace

void AddPointMethods(QdrantService* service) {
  service->Add("Upsert", Write<pb::UpsertPoints>);
  service->Add("Delete", Write<pb::DeletePoints>);
  service->Add("UpdateVectors", Write<pb::UpdatePointVectors>);
  service->Add("DeleteVectors", Write<pb::DeletePointVectors>);
  service->Add("SetPayload", Write<pb::SetPayloadPoints>);
  service->Add("OverwritePayload", Write<pb::SetPayloadPoints, ToOverwritePayloadWrite>);
  service->Add("DeletePayload", Write<pb::DeletePayloadPoints>);
  service->Add("ClearPayload", Write<pb::ClearPayloadPoints>);
  service->Add("UpdateBatch", UpdateBatch);
  service->Add("CreateFieldIndex", CreateFieldIndex);
  service->Add("DeleteFieldIndex", DeleteFieldIndex);
  service->Add("CreateVectorName", CreateVectorName);
  service->Add("DeleteVectorName", DeleteVectorName);
  service->Add("Get", GetPoints);
  service->Add("Scroll", Scroll);
  service->Add("Count", Count);
  service->Add("Facet", Facet);
  service->Add("Query", QueryOne<pb::QueryPoints, pb::QueryResponse>);
  service->Add("QueryBatch", QueryBatch<pb::QueryBatchPoints, pb::QueryBatchResponse>);
  service->Add("QueryGroups", QueryGroups<pb::QueryPointGroups, pb::QueryGroupsResponse>);
  service->Add("Search", QueryOne<pb::SearchPoints, pb::SearchResponse>);
  service->Add("SearchBatch", QueryBatch<pb::SearchBatchPoints, pb::SearchBatchResponse>);
  service->Add("SearchGroups", QueryGroups<pb::SearchPointGroups, pb::SearchGroupsResponse>);
  service->Add("Recommend", QueryOne<pb::RecommendPoints, pb::RecommendResponse>);
  service->Add("RecommendBatch", QueryBatch<pb::RecommendBatchPoints, pb::RecommendBatchResponse>);
  service->Add("RecommendGroups",
               QueryGroups<pb::RecommendPointGroups, pb::RecommendGroupsResponse>);
  service->Add("Discover", QueryOne<pb::DiscoverPoints, pb::DiscoverResponse>);
  service->Add("DiscoverBatch", QueryBatch<pb::DiscoverBatchPoints, pb::DiscoverBatchResponse>);
  service->Add("SearchMatrixPairs", QueryMatrix<pb::SearchMatrixPairsResponse>);
  service->Add("SearchMatrixOffsets", QueryMatrix<pb::SearchMatrixOffsetsResponse>);
}

}  // namespace vectron::api::qdrant_grpc
