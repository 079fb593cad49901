#pragma once

#include <optional>
#include <string>

#include "gateway/gateway.h"

namespace vectron::gateway {

struct GroupsWithLookup {
  GroupsReport report;
  RecordsReport lookup_result;  // The points whose ids are the groups' values; see PointIdOf.
  // The memory charge of the lookup or, if no lookup ran, of the grouped query.
  ReportMemory memory;
};

// Runs a grouped query. If `lookup` is set, it then treats each group's value as a point id and
// reads the selected fields of that point from `query.lookup_collection`. Both steps see the same
// metadata. `gateway` must outlive the call.
void QueryGroupsWithLookup(Gateway* gateway, std::string collection, GroupQuery query,
                           Select select, std::optional<Select> lookup, RequestOptions options,
                           Callback<GroupsWithLookup> done);

}  // namespace vectron::gateway
