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
  // Fields may be missing from this map in three cases: the payload indexes are still being built,
  // a shard failed to respond, or the collection has more than 32 payload indexes.
  std::map<std::string, uint64_t, std::less<>> indexed_counts;
};
void DescribeCollection(Gateway* gateway, std::string name, Deadline deadline,
                        Callback<CollectionDetails> done);

enum class IndexWait { kUntilCreated, kUntilBuilt };
// `change` must contain an index definition. Passes to `done` the first version of the cluster map
// (the cluster metadata) that includes the new index.
void CreatePayloadIndex(Gateway* gateway, cluster::SetPayloadIndex change, IndexWait wait,
                        Deadline deadline, Callback<uint64_t> done);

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
