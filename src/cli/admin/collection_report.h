#pragma once

#include <string>
#include <vector>

#include "cli/admin/cluster_client.h"
#include "model/payload/json_writer.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::cli {

std::string CollectionsText(const std::vector<CollectionWithStats>& rows);
std::string CollectionsJson(const std::vector<CollectionWithStats>& rows);
std::string DroppedCollectionsText(const v1::ClusterStatusResponse& status);
std::string DroppedCollectionsJson(const v1::ClusterStatusResponse& status);

// Writes `stats` as members of the current JSON object.
void WriteStats(const v1::Stats& stats, JsonWriter* json);

}  // namespace vectron::cli
