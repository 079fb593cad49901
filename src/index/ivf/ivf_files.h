#pragma once

#include <absl/functional/function_ref.h>

#include <memory>
#include <span>
#include <vector>

#include "base/error.h"
#include "base/runtime.h"
#include "index/ivf/ivf_edits.h"
#include "index/ivf/ivf_tree.h"

// The files of an IVF index are a log of immutable chunks, as in a Bw-tree. A file has the codes of
// its chunks, and then a directory with their members and with what else has changed in their
// nodes. A chunk replaces those of its node that do not end before it. A directory can also list
// the members of a node again, with new numbers. The last file has the IvfEdits. A file is deleted
// once nothing in it is in use.

namespace vectron::index {

// Writes what is unsaved of the nodes `ids`, and `edits`, to a new file, and syncs it. Fails with
// DISK_FULL or INTERNAL, and then leaves the tree as it was.
StatusOr<IvfFilePtr> WriteIvfFile(IndexFilePtr file, std::span<const IvfNodeId> ids,
                                  std::span<const IvfEdits::Edit> edits, Runtime* runtime,
                                  IvfTree* tree);

// Reads the directories of `files`, oldest first. No chunk may have been unsaved after the last was
// written. Fails with OVERLOADED if the process is out of descriptors or memory, and otherwise with
// CORRUPTION or INCOMPATIBLE_FORMAT.
StatusOr<IvfTree> LoadIvfTree(std::shared_ptr<const IvfContext> context,
                              std::span<const IndexFilePtr> files, std::vector<IvfFilePtr>* loaded,
                              IvfEdits* edits);

struct IvfChunkRef {
  const IvfNode* node = nullptr;
  size_t chunk = 0;
  size_t first_member = 0;
};

// Returns the codes of each chunk. The reads from disk overlap. Codes that cannot be read are
// computed again from `source`, which has the vectors by member. Their file is then marked as
// damaged, so that it gets replaced.
StatusOr<std::vector<PagePtr>> ReadChunks(const IvfContext& context, const VectorSource& source,
                                          std::span<const IvfChunkRef> refs, Caching caching);
void AppendChunkRefs(const IvfNode& node, std::vector<IvfChunkRef>* refs);

}  // namespace vectron::index
