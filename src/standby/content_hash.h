#pragma once

#include "vectron/internal/shard.pb.h"

namespace vectron::standby {

// Replaces the payload and the vectors of each point in `page` by a 128-bit hash of both, as its
// payload. The hash does not depend on the order of the vectors, so any two clusters agree on it.
void HashContents(internal::FeedPage* page);

}  // namespace vectron::standby
