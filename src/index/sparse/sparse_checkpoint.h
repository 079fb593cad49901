#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/error.h"
#include "index/checkpoint/rate_limited_file.h"
#include "index/sparse/posting_list.h"
#include "index/sparse/sparse_core.h"

namespace vectron::index {

// Writes and fsyncs the state of the index as of `version`. The caller must hold a SparseCore::View
// of that version.
Status WriteSparseCheckpoint(const SparseCore& core, uint64_t version, uint64_t slot_count,
                             RateLimitedFile* file);

// Loads a checkpoint into an empty index that is not in use yet, using its `writer`. Vectors keep
// their original slots, and the empty slots are stored in `free`. The input is untrusted. Returns
// CORRUPTION, INCOMPATIBLE_FORMAT, OVERLOADED or INTERNAL on failure, after which the index is
// unusable.
Status ReadSparseCheckpoint(const std::string& path, PostingWriter* writer, SparseCore* core,
                            std::vector<Slot>* free);

}  // namespace vectron::index
