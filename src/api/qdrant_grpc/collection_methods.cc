#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "api/qdrant_grpc/results.h"
#include "api/qdrant_grpc/rpc.h"
#include "api/qdrant_grpc/settings.h"
#include "api/rest/qdrant_json/cluster_json.h"
#include "api/rest/qdrant_json/collection_json.h"
#include "api/rest/qdrant_json/settings_json.h"
#include "gateway/collection_requests.h"
#include "gateway/settings_change.h"
#include "qdrant/collections.pb.h"

// Implements the gRPC service qdrant.Collections.

namespace vectron::api::qdrant_grpc {
namespace {

using gateway::RequestOptions;

template <typename Request>
using ChangeRpc = Rpc<Request, pb::CollectionOperationResponse>;

constexpr auto kSetResultTrue = [](const auto& /*result*/, auto* out) {
  out->set_result(true);
  return OkStatus();
};

Status CreateCollection(ChangeRpc<pb::CreateCollection> rpc, const RequestOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(const std::string body, ToSettingsJson(rpc.request()));
  VECTRON_ASSIGN_OR_RETURN(cluster::CollectionSettings settings,
                           rest::ParseCreateCollection(rpc.request().collection_name(), body));
  rpc.session()->CreateCollection(std::move(settings), options.deadline,
                                  rpc.Respond<cluster::CollectionInfo>(kSetResultTrue));
  return OkStatus();
}

Status UpdateCollection(ChangeRpc<pb::UpdateCollection> rpc, const RequestOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(const std::string body, ToSettingsJson(rpc.request()));
  VECTRON_ASSIGN_OR_RETURN(const rest::SettingsPatch patch, rest::ParseSettingsPatch(body));
  gateway::ChangeSettings(
      rpc.session(), rpc.request().collection_name(),
      [patch](cluster::CollectionSettings* settings) {
        return rest::ApplySettingsPatch(patch, settings);
      },
      options.deadline, rpc.Respond<uint64_t>(kSetResultTrue));
  return OkStatus();
}

Status DeleteCollection(ChangeRpc<pb::DeleteCollection> rpc, const RequestOptions& options) {
  const auto fill = [](bool existed, pb::CollectionOperationResponse* out) {
    out->set_result(existed);
    return OkStatus();
  };
  rpc.session()->DropCollection(rpc.request().collection_name(), options.deadline,
                                rpc.Respond<bool>(fill));
  return OkStatus();
}

Status GetCollection(Rpc<pb::GetCollectionInfoRequest, pb::GetCollectionInfoResponse> rpc,
                     const RequestOptions& options) {
  const auto fill = [](const gateway::CollectionDetails& details,
                       pb::GetCollectionInfoResponse* out) {
    return FillMessageFromJson(rest::WriteCollectionInfo(details.report, details.indexed_counts),
                               out->mutable_result());
  };
  gateway::DescribeCollection(rpc.session(), rpc.request().collection_name(), options.deadline,
                              rpc.Respond<gateway::CollectionDetails>(fill));
  return OkStatus();
}

Status ListCollections(Rpc<pb::ListCollectionsRequest, pb::ListCollectionsResponse> rpc,
                       const RequestOptions& options) {
  using Infos = std::vector<cluster::CollectionInfo>;
  const auto fill = [](const Infos& infos, pb::ListCollectionsResponse* out) {
    std::vector<std::string> names;
    for (const cluster::CollectionInfo& info : infos) names.push_back(info.config.name);
    std::sort(names.begin(), names.end());
    for (std::string& name : names) out->add_collections()->set_name(std::move(name));
    return OkStatus();
  };
  rpc.session()->ListCollections(options.deadline, rpc.Respond<Infos>(fill));
  return OkStatus();
}

Status CollectionExists(Rpc<pb::CollectionExistsRequest, pb::CollectionExistsResponse> rpc,
                        const RequestOptions& options) {
  rpc.session()->FindCollection(rpc.request().collection_name(), {.deadline = options.deadline},
                                [rpc](const StatusOr<cluster::CollectionInfo>& found) {
                                  const bool is_missing =
                                      ReasonOf(found.status()) == Reason::kCollectionNotFound;
                                  rpc.response()->mutable_result()->set_exists(found.ok());
                                  rpc.Finish(is_missing ? OkStatus() : found.status());
                                });
  return OkStatus();
}

Status GetClusterInfo(Rpc<pb::CollectionClusterInfoRequest, pb::CollectionClusterInfoResponse> rpc,
                      const RequestOptions& options) {
  const auto fill = [](const std::string& info, pb::CollectionClusterInfoResponse* out) {
    return FillMessageFromJson(info, out);
  };
  rest::ReadCollectionClusterInfo(rpc.session(), rpc.request().collection_name(), options.deadline,
                                  rpc.Respond<std::string>(fill));
  return OkStatus();
}

Status CreateShardKey(Rpc<pb::CreateShardKeyRequest, pb::CreateShardKeyResponse> rpc,
                      const RequestOptions& options) {
  const pb::CreateShardKey& request = rpc.request().request();
  VECTRON_ASSIGN_OR_RETURN(std::string tenant, ToTenant(request.shard_key()));
  if (!request.placement().empty())
    return MakeError(Reason::kUnsupported, "placing a tenant on chosen nodes is not supported");
  gateway::CreateShardKey(rpc.session(), rpc.request().collection_name(), std::move(tenant),
                          request.shard_key().has_number() ? KeyState::kNumber : KeyState::kString,
                          request.replication_factor(), options.deadline,
                          rpc.Respond<bool>(kSetResultTrue));
  return OkStatus();
}

Status DeleteShardKey(Rpc<pb::DeleteShardKeyRequest, pb::DeleteShardKeyResponse> rpc,
                      const RequestOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(std::string tenant, ToTenant(rpc.request().request().shard_key()));
  gateway::DeleteShardKey(rpc.session(), rpc.request().collection_name(), std::move(tenant),
                          options.deadline, rpc.Respond<bool>(kSetResultTrue));
  return OkStatus();
}

Status ListShardKeys(Rpc<pb::ListShardKeysRequest, pb::ListShardKeysResponse> rpc,
                     const RequestOptions& options) {
  const auto fill = [](const std::vector<TenantUsage>& tenants, pb::ListShardKeysResponse* out) {
    for (const TenantUsage& usage : tenants) {
      FillShardKey(usage.tenant, usage.key == KeyState::kString,
                   out->add_shard_keys()->mutable_key());
    }
    return OkStatus();
  };
  gateway::ListShardKeys(rpc.session(), rpc.request().collection_name(), options.deadline,
                         rpc.Respond<std::vector<TenantUsage>>(fill));
  return OkStatus();
}

StatusOr<cluster::AliasChange> ToAliasChange(const pb::AliasOperations& action) {
  cluster::AliasChange change;
  // An AliasChange in which both `collection` and `rename_from` are empty deletes the alias. Reject
  // a create or rename action with an empty name, so that it is not mistaken for a deletion.
  bool has_names = action.has_delete_alias();
  if (action.has_create_alias()) {
    change.alias = action.create_alias().alias_name();
    change.collection = action.create_alias().collection_name();
    has_names = !change.collection.empty();
  } else if (action.has_rename_alias()) {
    change.alias = action.rename_alias().new_alias_name();
    change.rename_from = action.rename_alias().old_alias_name();
    has_names = !change.rename_from.empty();
  } else {
    change.alias = action.delete_alias().alias_name();
  }
  if (!has_names || change.alias.empty()) return InvalidArgument("an alias action lacks a name");
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(change)));
  return change;
}

Status UpdateAliases(ChangeRpc<pb::ChangeAliases> rpc, const RequestOptions& options) {
  cluster::ChangeAliases change;
  for (const pb::AliasOperations& action : rpc.request().actions()) {
    VECTRON_ASSIGN_OR_RETURN(change.changes.emplace_back(), ToAliasChange(action));
  }
  rpc.session()->ChangeCluster(std::move(change), options.deadline,
                               rpc.Respond<uint64_t>(kSetResultTrue));
  return OkStatus();
}

template <typename Request>
Status ListAliases(Rpc<Request, pb::ListAliasesResponse> rpc, const RequestOptions& options) {
  using Entries = std::vector<gateway::AliasEntry>;
  std::string collection;
  if constexpr (requires { rpc.request().collection_name(); }) {
    collection = rpc.request().collection_name();
    if (collection.empty()) return InvalidArgument("'collection_name' is missing");
  }
  const auto fill = [](const Entries& entries, pb::ListAliasesResponse* out) {
    for (const gateway::AliasEntry& entry : entries) {
      pb::AliasDescription* const alias = out->add_aliases();
      alias->set_alias_name(entry.alias);
      alias->set_collection_name(entry.collection);
    }
    return OkStatus();
  };
  gateway::ListAliases(rpc.session(), std::move(collection), options.deadline,
                       rpc.template Respond<Entries>(fill));
  return OkStatus();
}

}  // namespace

void AddCollectionMethods(QdrantService* service) {
  service->Add("Create", CreateCollection);
  service->Add("Update", UpdateCollection);
  service->Add("Delete", DeleteCollection);
  service->Add("Get", GetCollection);
  service->Add("List", ListCollections);
  service->Add("CollectionExists", CollectionExists);
  service->Add("CollectionClusterInfo", GetClusterInfo);
  service->Add("CreateShardKey", CreateShardKey);
  service->Add("DeleteShardKey", DeleteShardKey);
  service->Add("ListShardKeys", ListShardKeys);
  service->Add("UpdateAliases", UpdateAliases);
  service->Add("ListAliases", ListAliases<pb::ListAliasesRequest>);
  service->Add("ListCollectionAliases", ListAliases<pb::ListCollectionAliasesRequest>);
}

}  // namespace vectron::api::qdrant_grpc
