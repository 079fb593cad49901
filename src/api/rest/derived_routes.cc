// Routes for derived vector fields: changing the model, and retrying the points without a vector.

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/rest/call_options.h"
#include "api/rest/qdrant_json/collection_json.h"
#include "api/rest/qdrant_json/derived_json.h"
#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/points_json.h"
#include "api/rest/rest_api.h"
#include "api/rest/write_result.h"
#include "gateway/embedding/fill.h"
#include "gateway/embedding/model_change.h"
#include "gateway/settings_change.h"
#include "model/derived_vectors.h"

namespace vectron::api::rest {
namespace {

using FieldName = std::optional<std::string>;

Status ReadFieldName(JsonReader* json, FieldName* name) {
  return json->TryReadNull() ? OkStatus() : json->ReadString(&name->emplace());
}

// A request may leave out the name if the collection has only one dense field.
std::string ChooseField(const CollectionConfig& config, const FieldName& name) {
  if (name.has_value()) return *name;
  std::vector<std::string> names;
  for (const VectorConfig& field : config.vectors) {
    if (field.kind == VectorKind::kDense && !IsAlternateName(field.name))
      names.push_back(field.name);
  }
  return names.size() == 1 ? names.front() : "";
}

using ModelStep = std::function<Status(const std::string& field, cluster::CollectionSettings*)>;

// Applies `step` to the collection's settings, and responds with `result`. It checks the caller's
// access first, because the step may fail before anything else would.
void ChangeModelSettings(const CallPtr& call, Deadline deadline, const FieldName& name,
                         const ModelStep& step, const std::string& result = "true") {
  const auto change = [=](const cluster::CollectionInfo& info) {
    const Status allowed = call->session()->RequireAccess(Access::kManage, info.config.name);
    if (!allowed.ok()) return call->SendError(allowed);
    const auto modify = [=](cluster::CollectionSettings* settings) {
      return step(ChooseField(settings->config, name), settings);
    };
    gateway::ChangeSettings(call->session(), info.config.name, modify, deadline,
                            OnSuccess<uint64_t>(call, [=](uint64_t) { call->SendOk(result); }));
  };
  call->session()->FindCollection(call->param(0), {.deadline = deadline},
                                  OnSuccess<cluster::CollectionInfo>(call, change));
}

struct ModelChangeBody {
  FieldName name;
  gateway::ModelChangeRequest change;
  bool is_dry_run = false;
};

StatusOr<ModelChangeBody> ParseModelChange(std::string_view text) {
  ModelChangeBody body;
  gateway::ModelChangeRequest& change = body.change;
  SourceParser source;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(text, [&](JsonReader* json, std::string_view key) -> Status {
        if (SourceParser::Reads(key)) return source.Read(json, key);
        if (key == "using") return ReadFieldName(json, &body.name);
        if (key == "model") return json->ReadString(&change.model);
        if (key == "size") return ReadUint32(json, 1, kDimensionMax, &change.dimension);
        if (key == "keep_seconds") return ReadUint64(json, 0, UINT32_MAX, &change.keep_seconds);
        if (!IsOneOf(key, {"distance", "hold", "dry_run"})) return json->UnknownField(key);
        if (json->TryReadNull()) return OkStatus();
        if (key == "distance") return ReadDistance(json, &change.metric.emplace());
        return json->ReadBool(key == "hold" ? &change.holds : &body.is_dry_run);
      }));
  if (change.model.empty()) return InvalidArgument("'model' is missing");
  VECTRON_RETURN_IF_ERROR(ValidateModelName(change.model));
  VECTRON_ASSIGN_OR_RETURN(change.source, source.Finish());
  return body;
}

// Returns at most how many texts the change will send to its model, or why it cannot start.
StatusOr<uint64_t> CountTextsToSend(const gateway::CollectionInfoWithStats& report,
                                    const ModelChangeBody& body) {
  const cluster::CollectionInfo& info = report.info;
  const std::string name = ChooseField(info.config, body.name);
  cluster::CollectionSettings settings{info.config, info.attributes};
  VECTRON_RETURN_IF_ERROR(gateway::StartModelChange(name, body.change, &settings));
  const VectorConfig& next = *FindVectorField(settings.config.vectors, AlternateNameOf(name));
  const gateway::DerivedProgress progress =
      gateway::ProgressOf(info.attributes, report.stats, next.name);
  const bool has_same_texts = FindVectorField(info.config.vectors, name)->source == next.source;
  const uint64_t textless_count =
      has_same_texts ? gateway::ProgressOf(info.attributes, report.stats, name).textless_count
                     : progress.textless_count;
  const uint64_t missing_count = report.stats.point_count - progress.embedded_count;
  return missing_count - std::min(missing_count, textless_count);
}

void ChangeModel(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, const ModelChangeBody body, ParseModelChange(call->request().body));
  const auto start = [call, body,
                      deadline = options.deadline](const gateway::CollectionInfoWithStats& report) {
    const Status allowed = call->session()->RequireAccess(Access::kManage, report.info.config.name);
    if (!allowed.ok()) return call->SendError(allowed);
    VECTRON_ASSIGN_OR_SEND(call, const uint64_t count, CountTextsToSend(report, body));
    std::string result = fmt::format(R"({{"texts_count":{}}})", count);
    if (body.is_dry_run) return call->SendOk(std::move(result));
    const auto step = [change = body.change](const std::string& name, auto* settings) {
      return gateway::StartModelChange(name, change, settings);
    };
    ChangeModelSettings(call, deadline, body.name, step, result);
  };
  call->session()->GetCollection(call->param(0), options.deadline,
                                 OnSuccess<gateway::CollectionInfoWithStats>(call, start));
}

void SwitchModel(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  FieldName name;
  std::string model;
  bool accepts_loss = false;
  const Status parsed = ParseJsonObjectBody(
      call->request().body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "using") return ReadFieldName(json, &name);
        if (!IsOneOf(key, {"model", "accept_loss"})) return json->UnknownField(key);
        if (json->TryReadNull()) return OkStatus();
        return key == "model" ? json->ReadString(&model) : json->ReadBool(&accepts_loss);
      });
  if (!parsed.ok()) return call->SendError(parsed);
  ChangeModelSettings(call, options.deadline, name,
                      [model, accepts_loss](const std::string& field, auto* settings) {
                        return gateway::RequestSwitch(field, model, accepts_loss, settings);
                      });
}

void CancelModel(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  FieldName name;
  const Status parsed =
      ParseJsonObjectBody(call->request().body, [&](JsonReader* json, std::string_view key) {
        return key == "using" ? ReadFieldName(json, &name) : json->UnknownField(key);
      });
  if (!parsed.ok()) return call->SendError(parsed);
  ChangeModelSettings(call, options.deadline, name, gateway::CancelModelChange);
}

void SendFillResult(const CallPtr& call, const gateway::FillResult& result) {
  AddSessionHeader(call, result.token);
  std::string out;
  JsonWriter json(&out);
  json.Begin('{').Key("embedded_count").Value(result.embedded_count);
  json.Key("textless_count").Value(result.textless.size()).Key("rejected").Begin('[');
  for (const gateway::FillResult::Rejection& rejection : result.rejections) {
    WriteIdMembers({.id = rejection.id}, &json.Begin('{'));
    json.Key("reason").Value(rejection.reason).End('}');
  }
  json.End(']').Key("next_page_offset");
  result.next.has_value() ? json.Value(EncodeCursor(*result.next)) : json.Null();
  json.End('}');
  call->SendOk(std::move(out));
}

void EmbedPoints(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  FieldName name;
  gateway::FillRequest request;
  std::optional<std::vector<PointId>> ids;
  const Status parsed = ParseJsonObjectBody(
      call->request().body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "using") return ReadFieldName(json, &name);
        if (key == "points")
          return json->TryReadNull() ? OkStatus() : ReadPointIds(json, &ids.emplace());
        if (key == "offset") return ReadScrollOffset(json, &request.from);
        if (key == "limit") return ReadUint32(json, 1, gateway::kFillPointsMax, &request.limit);
        return key == "shard_key" ? ReadTenants(json, &options.tenants) : json->UnknownField(key);
      });
  if (!parsed.ok()) return call->SendError(parsed);
  if (ids.has_value()) request.filter = HasIdFilter(*ids);
  auto fill = [call, name, request, options](const cluster::CollectionInfo& info) mutable {
    request.field = ChooseField(info.config, name);
    call->session()->Fill(
        call->param(0), std::move(request), std::move(options),
        OnSuccess<gateway::FillResult>(
            call, [call](const gateway::FillResult& result) { SendFillResult(call, result); }));
  };
  call->session()->FindCollection(call->param(0), {.deadline = options.deadline},
                                  OnSuccess<cluster::CollectionInfo>(call, std::move(fill)));
}

}  // namespace

void AddDerivedVectorRoutes(const RestContext& context, Router* router) {
  const auto add = RouteAdder(context, router);
  add("POST", "/collections/{collection_name}/model", RouteBody::kJson, ChangeModel);
  add("POST", "/collections/{collection_name}/model/switch", RouteBody::kJson, SwitchModel);
  add("POST", "/collections/{collection_name}/model/cancel", RouteBody::kJson, CancelModel);
  add("POST", "/collections/{collection_name}/points/embed", RouteBody::kJson, EmbedPoints);
}

}  // namespace vectron::api::rest
