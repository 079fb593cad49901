#include <fmt/format.h>

#include <initializer_list>
#include <string>
#include <utility>
#include <vector>

#include "api/rest/call_options.h"
#include "api/rest/qdrant_json/fields.h"
#include "api/rest/rest_api.h"
#include "api/rest/write_result.h"
#include "gateway/collection_requests.h"
#include "model/payload/json_writer.h"

// Routes for collection aliases.

namespace vectron::api::rest {
namespace {

using Member = std::pair<std::string_view, std::string*>;

// Reads an object with exactly the given members, which must be non-empty strings.
Status ReadStringMembers(JsonReader* json, std::initializer_list<Member> members) {
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    for (const auto& [name, text] : members) {
      if (key == name) return json->ReadString(text);
    }
    return json->UnknownField(key);
  }));
  for (const auto& [name, text] : members) {
    if (text->empty()) return json->Error(fmt::format("'{}' is missing", name));
  }
  return OkStatus();
}

Status ReadAction(JsonReader* json, cluster::AliasChange* change) {
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(*change)));
  int action_count = 0;
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    ++action_count;
    if (key == "create_alias") {
      return ReadStringMembers(
          json, {{"alias_name", &change->alias}, {"collection_name", &change->collection}});
    }
    if (key == "delete_alias") return ReadStringMembers(json, {{"alias_name", &change->alias}});
    if (key != "rename_alias") return json->UnknownField(key);
    return ReadStringMembers(
        json, {{"old_alias_name", &change->rename_from}, {"new_alias_name", &change->alias}});
  }));
  return action_count == 1 ? OkStatus() : json->Error("expected one action in each object");
}

StatusOr<cluster::ChangeAliases> ParseActions(std::string_view body) {
  cluster::ChangeAliases change;
  bool has_actions = false;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key != "actions") return json->UnknownField(key);
        has_actions = true;
        return json->ReadArray([&] { return ReadAction(json, &change.changes.emplace_back()); });
      }));
  if (!has_actions) return InvalidArgument("'actions' is missing");
  return change;
}

void ChangeAliases(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(
      call, const gateway::RequestOptions options,
      ParseCallOptions(*call, {QueryParam::kTimeout, QueryParam::kForce}, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, const cluster::ChangeAliases actions,
                         ParseActions(call->request().body));
  cluster::ClusterChange change = actions;
  if (IsQueryParamTrue(*call, "force")) change = cluster::ForceChangeAliases{actions.changes};
  call->session()->ChangeCluster(
      std::move(change), options.deadline,
      OnSuccess<uint64_t>(call, [call](uint64_t) { call->SendOk("true"); }));
}

// Lists the aliases of `collection`, or of all collections if `collection` is "".
void SendAliasList(const RestContext& context, const CallPtr& call, const std::string& collection) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  using Entries = std::vector<gateway::AliasEntry>;
  const auto respond = [call](const Entries& entries) {
    std::string out;
    JsonWriter json(&out);
    json.Begin('{').Key("aliases").Begin('[');
    for (const gateway::AliasEntry& entry : entries) {
      json.Begin('{').Key("alias_name").Value(entry.alias);
      json.Key("collection_name").Value(entry.collection).End('}');
    }
    json.End(']').End('}');
    call->SendOk(std::move(out));
  };
  gateway::ListAliases(call->session(), collection, options.deadline,
                       OnSuccess<Entries>(call, respond));
}

}  // namespace

void AddAliasRoutes(const RestContext& context, Router* router) {
  const auto add = RouteAdder(context, router);
  add("POST", "/collections/aliases", RouteBody::kJson, ChangeAliases);
  add("GET", "/aliases", RouteBody::kNone,
      [](const RestContext& context, const CallPtr& call) { SendAliasList(context, call, ""); });
  add("GET", "/collections/{collection_name}/aliases", RouteBody::kNone,
      [](const RestContext& context, const CallPtr& call) {
        SendAliasList(context, call, call->param(0));
      });
}

}  // namespace vectron::api::rest
