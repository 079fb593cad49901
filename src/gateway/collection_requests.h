#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "gateway/gateway.h"

// Collection requests that are built on top of Gateway calls. The gRPC and REST APIs share them.
// `gateway` must outlive each request.

namespace vectron::gateway {

struct CollectionDetails {
  CollectionInfoWithStats report;
  // For each payload field that has an index, the number of points with a value in that field.
  // Fields are missing while the payload indexes are being built, or if a shard has failed to
  // respond.
  std::map<std::string, uint64_t, std::less<>> indexed_counts;
};
void DescribeCollection(Gateway* gateway, std::string name, Deadline deadline,
                        Callback<CollectionDetails> done);

enum class IndexWait { kUntilCreated, kUntilBuilt };
// `change` must contain an index definition. Passes to `done` the first version of the cluster map
// (the cluster metadata) that includes the new index.
void CreatePayloadIndex(Gateway* gateway, cluster::SetPayloadIndex change, IndexWait wait,
                        Deadline deadline, Callback<uint64_t> done);

// These three serve Qdrant's requests for shard keys. A tenant needs no creation, but it then
// exists without data, and responses keep the type of its key, `state`. The collection must have at
// least `replication_factor` replicas.
void CreateShardKey(Gateway* gateway, std::string collection, std::string tenant, KeyState state,
                    uint32_t replication_factor, Deadline deadline, Callback<bool> done);
// Deletes the tenant, and rejects its writes until its key is created again.
void DeleteShardKey(Gateway* gateway, std::string collection, std::string tenant, Deadline deadline,
                    Callback<bool> done);
// Lists all tenants, or none if the collection is not multi-tenant. Fails with RESPONSE_TOO_LARGE
// if there are too many for one response.
void ListShardKeys(Gateway* gateway, std::string collection, Deadline deadline,
                   Callback<std::vector<TenantUsage>> done);

struct AliasEntry {
  std::string alias;
  std::string collection;
};
// Lists the aliases of `collection`, or of all collections if `collection` is "". If `collection`
// is itself an alias, the list is empty. Fails with COLLECTION_NOT_FOUND if no collection or alias
// has that name.
void ListAliases(Gateway* gateway, std::string collection, Deadline deadline,
                 Callback<std::vector<AliasEntry>> done);

}  // namespace vectron::gateway
