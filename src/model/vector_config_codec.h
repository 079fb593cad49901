#pragma once

#include <optional>
#include <vector>

#include "model/cluster_version.h"
#include "model/collection.h"
#include "vectron/internal/vector_field.pb.h"

namespace vectron {

void EncodeVectorConfig(const VectorConfig& config, internal::VectorField* out);
// Returns nullopt if the metric, the quantization or the kind is unknown. ValidateVectorConfigs
// checks the other settings.
std::optional<VectorConfig> DecodeVectorConfig(const internal::VectorField& message);

// Returns UNSUPPORTED if a field has a setting that `version` does not enable. Check this before
// sending the fields to a placement driver, which may be older and ignore what it cannot decode.
Status RequireVectorFeatures(const std::vector<VectorConfig>& vectors, ClusterVersion version);

}  // namespace vectron
