#pragma once

#include <functional>
#include <string>

#include "base/task.h"
#include "gateway/gateway.h"
#include "gateway/routing.h"

namespace vectron::gateway {

class Core;

// Returns INVALID_ARGUMENT if the write has a client's vector for a derived field, or omits the
// vectors although there is none. An upsert may have one that was computed from the point's own
// text.
Status CheckClientVectors(const CollectionConfig& config, const WriteOp& op);

using PlainWrite = std::function<void(WriteOp, RequestOptions, Callback<MergedWriteResult>)>;

// Runs a qualified write to a collection with derived fields, so that a search that follows it
// finds its texts:
//
// 1. The texts of upserted points are embedded first, and travel with the points. If the provider
//    fails, so does the write.
// 2. `write` sends it. The shards remove the vectors of the texts that it changes.
// 3. The vectors that its points then lack are filled in. This covers edits, whose texts only the
//    shards can work out, and all races of step 1. What fails here is left to the backfill, and the
//    client gets a warning.
//
// `view` is the cached metadata of `collection`, and may be empty. See FillPage for `core` and
// `gateway`.
Task<MergedWriteResult> WriteWithDerivedVectors(Core* core, Gateway* gateway,
                                                std::string collection, CollectionView view,
                                                WriteOp op, RequestOptions options,
                                                PlainWrite write);

}  // namespace vectron::gateway
