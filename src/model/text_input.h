#pragma once

#include <cstdint>
#include <memory>
#include <string>

namespace vectron {

// Whether a text is stored or searched for. Many models encode the two differently.
enum class TextRole : uint8_t { kDocument, kQuery };

// Text that a client sent in place of a dense vector. The gateway replaces it with its embedding
// before the request reaches a shard (gateway/embedding/text_embedding.h).
struct TextInput {
  std::string text;
  std::string model;  // Empty selects the model of the vector field.
  // The PointId::Key of a point that may already have the embedding of this text, or empty.
  std::string same_as = {};
};
using TextInputPtr = std::shared_ptr<const TextInput>;

}  // namespace vectron
