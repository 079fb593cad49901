#pragma once

#include "base/error.h"
#include "vectron/model/index.pb.h"
#include "vectron/model/search.pb.h"
#include "vectron/v1/vectron.pb.h"

// Copies search options and index settings between the messages of the public API and those of
// proto/vectron/model. Fields are matched by name (see SettingOptions.grpc). The public API has
// messages of its own, so that vectron.proto is all that a client needs.

namespace vectron::api {

// These copy the fields that are set in `message`, and leave the others unchanged. They return
// INVALID_ARGUMENT for an unknown enum value, and do not check ranges.
Status MergeSearchParams(const v1::Query& message, model::SearchParams* params);
Status MergeIndexSettings(const v1::HnswConfig& message, model::IndexSettings* settings);
Status MergeIndexSettings(const v1::ChangeCollectionRequest::Vector& message,
                          model::IndexSettings* settings);

// Copies every setting that is in effect, including those that have their default.
void FillIndexSettings(const model::IndexSettings& settings, v1::HnswConfig* out);

}  // namespace vectron::api
