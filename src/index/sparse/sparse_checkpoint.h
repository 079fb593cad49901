#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/error.h"
#include "index/checkpoint/rate_limited_file.h"
#include "index/sparse/posting_list.h"
#include "index/sparse/sparse_core.h"

namespace vectron::index {

// Writes the state of the index as of `version` to `file`, and fsyncs the file. The caller must
// hold a SparseCore::View of that version.
Status WriteSparseCheckpoint(const SparseCore& core, uint64_t version, uint64_t slot_count,
                             RateLimitedFile* file);

// Loads a checkpoint into `core`, an empty index that is not in use yet. `writer` must be that
// index's PostingWriter. Each vector keeps its original slot (its position in the index), and the
// unused slots are returned in `free`. The file's contents are untrusted. Returns CORRUPTION,
// INCOMPATIBLE_FORMAT, OVERLOADED or INTERNAL on failure, after which the index is unusable.
Status ReadSparseCheckpoint(const std::string& path, PostingWriter* writer, SparseCore* core,
                            std::vector<Slot>* free);

}  // namespace vectron::index
