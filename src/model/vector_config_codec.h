#pragma once

#include <optional>

#include "model/collection.h"
#include "vectron/internal/vector_field.pb.h"

namespace vectron {

void EncodeVectorConfig(const VectorConfig& config, internal::VectorField* out);
// Returns nullopt if the metric, the quantization or the kind is unknown. ValidateVectorConfigs
// checks the other settings.
std::optional<VectorConfig> DecodeVectorConfig(const internal::VectorField& message);

}  // namespace vectron
