#pragma once

#include <map>
#include <optional>
#include <string>

#include "gateway/data_gateway.h"

namespace vectron::gateway {

struct GroupsWithLookup {
  GroupsResult groups_result;
  RecordsResult lookup_result;  // The points that were looked up; empty if no lookup ran.
  // Counts the result against the request's memory budget. Copied from `lookup_result`, or from
  // `groups_result` if no lookup ran.
  ResultMemory memory;
  // Maps the index of a group to that of its record in `lookup_result`, if there is one.
  std::map<size_t, size_t> record_of_group = {};

  const Record* LookupOf(size_t group) const {
    const auto found = record_of_group.find(group);
    return found == record_of_group.end() ? nullptr : &lookup_result.records[found->second];
  }
};

// Runs a query that groups its hits by the value of a payload field. If `lookup` is set, it then
// treats each group's value as a point id, and reads that point from `query.lookup_collection`.
// `select` says which fields to return for the hits, and `lookup` says which to return for the
// looked-up points. If that collection has tenants, the point is read in the tenant of the
// group's best hit. Both steps use the same metadata, and the same view of a shard. `gateway` must
// outlive the call.
void QueryGroupsWithLookup(DataGateway* gateway, std::string collection, GroupQuery query,
                           Select select, std::optional<Select> lookup, RequestOptions options,
                           Callback<GroupsWithLookup> done);

}  // namespace vectron::gateway
