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
  CollectionReport report;
  // The number of points with a value in each indexed field. Some or all fields are omitted while
  // the indexes are being built, if a shard fails, or if the collection has very many indexed
  // fields.
  std::map<std::string, uint64_t, std::less<>> indexed_counts;
};
void DescribeCollection(Gateway* gateway, std::string name, Deadline deadline,
                        Callback<CollectionDetails> done);

enum class IndexWait { kUntilCreated, kUntilBuilt };
// `change` must have an index. Returns the version of the first map that includes it.
void CreatePayloadIndex(Gateway* gateway, cluster::SetPayloadIndex change, IndexWait wait,
                        Deadline deadline, Callback<uint64_t> done);

struct AliasEntry {
  std::string alias;
  std::string collection;
};
// Lists the aliases of `collection`, or of all collections if it is empty. If `collection` is
// itself an alias, the list is empty. Fails with COLLECTION_NOT_FOUND if it is neither a collection
// nor an alias.
void ListAliases(Gateway* gateway, std::string collection, Deadline deadline,
                 Callback<std::vector<AliasEntry>> done);

}  // namespace vectron::gateway
