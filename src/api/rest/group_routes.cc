
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "api/rest/call_options.h"
#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/query_json.h"
#include "api/rest/rest_api.h"
#include "api/rest/write_result.h"
#include "gateway/merge.h"
#include "gateway/query/group_lookup.h"
#include "model/payload/json_writer.h"

// Routes for queries whose hits are grouped by a payload field.

namespace vectron::api::rest {
namespace {

void SendGroups(const CallPtr& call, const ParsedGroupQuery& request,
                const gateway::GroupsWithLookup& response) {
  SessionToken session = response.groups_result.token;
  gateway::MergeSessionToken(response.lookup_result.token, &session);
  AddSessionHeader(call, session);
  std::string out;
  JsonWriter json(&out);
  json.Begin('{').Key("groups").Begin('[');
  for (size_t i = 0; i < response.groups_result.groups.size(); ++i) {
    const gateway::GroupsResult::Group& group = response.groups_result.groups[i];
    json.Begin('{').Key("id");
    std::visit([&](const auto& value) { json.Value(value); }, group.value);
    json.Key("hits").Begin('[');
    for (const ScoredRecord& hit : group.hits) {
      const Status status = WriteScoredRecord(hit, request.payload, request.vectors, &json);
      if (!status.ok()) return call->SendError(status);
    }
    json.End(']');
    if (const Record* const found = response.LookupOf(i)) {
      json.Key("lookup");
      const Status status =
          WriteRecord(*found, request.lookup->payload, request.lookup->vectors, &json);
      if (!status.ok()) return call->SendError(status);
    }
    json.End('}');
  }
  json.End(']').End('}');
  std::string extra;
  JsonWriter extra_json(&extra);
  WriteExplanations(*call, response.groups_result.explanations, &extra_json);
  call->SendOk(std::move(out), extra);
}

void RunGroupQuery(const RestContext& context, const CallPtr& call,
                   StatusOr<ParsedGroupQuery> parsed) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kReadParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, ParsedGroupQuery request, std::move(parsed));
  gateway::GroupQuery query = std::move(request.query);
  std::optional<Select> lookup;
  if (request.lookup.has_value()) {
    query.lookup_collection = request.lookup->collection;
    lookup = MakeSelect(request.lookup->payload, request.lookup->vectors);
  }
  Select select = MakeSelect(request.payload, request.vectors);
  auto send = [call, request = std::move(request)](const gateway::GroupsWithLookup& response) {
    SendGroups(call, request, response);
  };
  gateway::QueryGroupsWithLookup(call->session(), call->param(0), std::move(query),
                                 std::move(select), std::move(lookup), std::move(options),
                                 OnSuccess<gateway::GroupsWithLookup>(call, std::move(send)));
}

}  // namespace

void AddGroupedQueryRoutes(const RestContext& context, Router* router) {
  using Parse = StatusOr<ParsedGroupQuery> (*)(std::string_view);
  const auto add = [&](const char* pattern, Parse parse) {
    router->Add("POST", pattern, RouteBody::kJson, [=, &context](const CallPtr& call) {
      RunGroupQuery(context, call, parse(call->request().body));
    });
  };
  add("/collections/{collection_name}/points/query/groups", ParseQueryGroups);
  add("/collections/{collection_name}/points/search/groups", ParseSearchGroups);
  add("/collections/{collection_name}/points/recommend/groups", ParseRecommendGroups);
}

}  // namespace vectron::api::rest
