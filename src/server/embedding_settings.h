#pragma once

#include <vector>

#include "server/config.h"

namespace vectron::server {

// The settings that define embedding and reranking models. Their errors never quote a value, which
// may hold a key.
std::vector<Setting> EmbeddingSettings();

}  // namespace vectron::server
