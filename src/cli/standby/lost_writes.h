#pragma once

#include <string>

#include "base/error.h"
#include "cli/client.h"

namespace vectron::cli {

// Writes the changes that `former` has, and that `promoted` had not received when it was promoted,
// to a new file of JSON lines. Prints how many each collection has.
Status ExportLostWrites(Client* promoted, Client* former, const std::string& path,
                        bool prints_json);

}  // namespace vectron::cli
