#pragma once

#include <string>
#include <vector>

#include "cmd/admin/cluster_client.h"
#include "cmd/json_writer.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::cmd {

std::string CollectionsText(const std::vector<CollectionRow>& rows);
std::string CollectionsJson(const std::vector<CollectionRow>& rows);

// Writes `stats` as members of the current JSON object.
void WriteStats(const v1::Stats& stats, JsonWriter* json);

}  // namespace vectron::cmd
