#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/rest/call_options.h"
#include "api/rest/qdrant_json/collection_json.h"
#include "api/rest/qdrant_json/payload_index_json.h"
#include "api/rest/qdrant_json/settings_json.h"
#include "api/rest/qdrant_json/text_json.h"
#include "api/rest/rest_api.h"
#include "api/rest/write_result.h"
#include "gateway/cluster_change.h"
#include "gateway/collection_requests.h"
#include "gateway/settings_change.h"
#include "model/payload/filter_index_options.h"
#include "model/payload/json_writer.h"

namespace vectron::api::rest {
namespace {

// Returns the request's deadline. Fails if the query string has anything but a valid `timeout`.
StatusOr<Deadline> ParseDeadline(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_RETURN(const gateway::RequestOptions options,
                           ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  return options.deadline;
}

void ListCollections(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const Deadline deadline, ParseDeadline(context, call));
  call->session()->ListCollections(
      deadline,
      OnSuccess<std::vector<cluster::CollectionInfo>>(
          call, [call](std::vector<cluster::CollectionInfo> collections) {
            std::sort(collections.begin(), collections.end(),
                      [](const auto& a, const auto& b) { return a.config.name < b.config.name; });
            std::string out;
            JsonWriter json(&out);
            json.Begin('{').Key("collections").Begin('[');
            for (const cluster::CollectionInfo& info : collections) {
              json.Begin('{').Key("name").Value(info.config.name).End('}');
            }
            json.End(']').End('}');
            call->SendOk(std::move(out));
          }));
}

void GetCollection(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const Deadline deadline, ParseDeadline(context, call));
  gateway::DescribeCollection(
      call->session(), call->param(0), deadline,
      OnSuccess<gateway::CollectionDetails>(
          call, [call](const gateway::CollectionDetails& details) {
            call->SendOk(WriteCollectionInfo(details.report, details.indexed_counts));
          }));
}

void CreateCollection(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const Deadline deadline, ParseDeadline(context, call));
  VECTRON_ASSIGN_OR_SEND(call, cluster::CollectionSettings settings,
                         ParseCreateCollection(call->param(0), call->request().body));
  call->session()->CreateCollection(
      std::move(settings), deadline,
      OnSuccess<cluster::CollectionInfo>(
          call, [call](const cluster::CollectionInfo&) { call->SendOk("true"); }));
}

void UpdateCollection(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(
      call, const gateway::RequestOptions options,
      ParseCallOptions(*call, {QueryParam::kTimeout, QueryParam::kForce}, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, const SettingsPatch patch, ParseSettingsPatch(call->request().body));
  gateway::ChangeSettings(
      call->session(), call->param(0),
      [patch](cluster::CollectionSettings* settings) {
        return ApplySettingsPatch(patch, settings);
      },
      options.deadline, OnSuccess<uint64_t>(call, [call](uint64_t) { call->SendOk("true"); }),
      IsQueryParamTrue(*call, "force"));
}

void DropCollection(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(
      call, const gateway::RequestOptions options,
      ParseCallOptions(*call, {QueryParam::kTimeout, QueryParam::kForce}, context.default_timeout));
  auto done =
      OnSuccess<bool>(call, [call](bool dropped) { call->SendOk(dropped ? "true" : "false"); });
  if (IsQueryParamTrue(*call, "force")) {
    return gateway::ForceDropCollection(call->session(), call->param(0), options.deadline,
                                        std::move(done));
  }
  call->session()->DropCollection(call->param(0), options.deadline, std::move(done));
}

// Returns the callback for requests that create or delete a payload index or a vector field. Their
// responses have the same format as responses to point writes. The "operation_id" in the response
// is the version of the cluster map (the cluster's metadata) after the change.
Callback<uint64_t> MakeSchemaChangeCallback(const CallPtr& call) {
  return OnSuccess<uint64_t>(
      call, [call](uint64_t map_version) { SendCompletedResponse(call, map_version); });
}

// Adds a vector field to the collection. Qdrant's API calls a vector field a "vector name".
void CreateVectorName(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kWriteParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, const VectorSettings vector,
                         ParseCreateVectorField(call->param(1), call->request().body));
  const auto add = [vector](cluster::CollectionSettings* settings) {
    return ApplyCreateVectorField(vector, settings);
  };
  gateway::ChangeSettings(call->session(), call->param(0), add, options.deadline,
                          MakeSchemaChangeCallback(call));
}

void DeleteVectorName(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kWriteParams, context.default_timeout));
  const auto remove = [name = std::string(call->param(1))](cluster::CollectionSettings* settings) {
    RemoveVectorField(name, &settings->config);
    return OkStatus();
  };
  gateway::ChangeSettings(call->session(), call->param(0), remove, options.deadline,
                          MakeSchemaChangeCallback(call));
}

void CreateFieldIndex(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kWriteParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, FieldIndexRequest request,
                         ParseCreateFieldIndex(call->request().body));
  using gateway::IndexWait;
  gateway::CreatePayloadIndex(
      call->session(), {call->param(0), std::move(request.field), std::move(request.index)},
      IsQueryParamTrue(*call, "wait") ? IndexWait::kUntilBuilt : IndexWait::kUntilCreated,
      options.deadline, MakeSchemaChangeCallback(call));
}

void DeleteFieldIndex(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kWriteParams, context.default_timeout));
  call->session()->ChangeCluster(
      cluster::SetPayloadIndex{call->param(0), call->param(1), std::nullopt}, options.deadline,
      MakeSchemaChangeCallback(call));
}

void AnalyzeText(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const Deadline deadline, ParseDeadline(context, call));
  VECTRON_ASSIGN_OR_SEND(call, const AnalyzeRequest request, ParseAnalyze(call->request().body));
  const auto analyze = [call, request](const cluster::CollectionInfo& info) {
    if (!request.field) return call->SendOk(WriteAnalysis(request.text, request.analysis));
    VECTRON_ASSIGN_OR_SEND(call, const IndexedText index,
                           RequireTextIndex(info.payload_schema, *request.field));
    call->SendOk(WriteAnalysis(request.text, index.analysis));
  };
  call->session()->FindCollection(call->param(0), {.deadline = deadline},
                                  OnSuccess<cluster::CollectionInfo>(call, analyze));
}

void CollectionExists(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const Deadline deadline, ParseDeadline(context, call));
  call->session()->FindCollection(
      call->param(0), {.deadline = deadline},
      OnResult<cluster::CollectionInfo>(
          call, [call](const StatusOr<cluster::CollectionInfo>& found) {
            if (found.ok()) return call->SendOk(R"({"exists":true})");
            if (ReasonOf(found.status()) != Reason::kCollectionNotFound) {
              return call->SendError(found.status());
            }
            call->SendOk(R"({"exists":false})");
          }));
}

}  // namespace

void SendEmptyListIfCollectionExists(const CallPtr& call, Deadline deadline) {
  call->session()->FindCollection(
      call->param(0), {.deadline = deadline},
      OnSuccess<cluster::CollectionInfo>(
          call, [call](const cluster::CollectionInfo&) { call->SendOk("[]"); }));
}

void AddCollectionRoutes(const RestContext& context, Router* router) {
  const auto add = RouteAdder(context, router);
  add("GET", "/collections", RouteBody::kNone, ListCollections);
  add("GET", "/collections/{collection_name}", RouteBody::kNone, GetCollection);
  add("PUT", "/collections/{collection_name}", RouteBody::kJson, CreateCollection);
  add("PATCH", "/collections/{collection_name}", RouteBody::kJson, UpdateCollection);
  add("DELETE", "/collections/{collection_name}", RouteBody::kNone, DropCollection);
  add("GET", "/collections/{collection_name}/exists", RouteBody::kNone, CollectionExists);
  add("PUT", "/collections/{collection_name}/vectors/{vector_name}", RouteBody::kJson,
      CreateVectorName);
  add("DELETE", "/collections/{collection_name}/vectors/{vector_name}", RouteBody::kNone,
      DeleteVectorName);
  add("PUT", "/collections/{collection_name}/index", RouteBody::kJson, CreateFieldIndex);
  add("DELETE", "/collections/{collection_name}/index/{field_name}", RouteBody::kNone,
      DeleteFieldIndex);
  add("POST", "/collections/{collection_name}/analyze", RouteBody::kJson, AnalyzeText);
}

}  // namespace vectron::api::rest
