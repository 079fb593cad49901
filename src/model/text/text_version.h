#pragma once

#include <cstdint>

namespace vectron {

// The version of the multilingual tokenizer. Stored BM25 vectors and the filter conditions in old
// Raft log entries depend on the exact tokens, so a change needs a new version (ADR 52).
enum class TextVersion : uint8_t {
  kV1 = 1,  // Segments scripts without spaces into dictionary words.
  kV2 = 2,  // Also finds words that the dictionary lacks; see ngrams.h.
  // Also finds the parts of compound words, and foreign words that are followed by a Korean
  // particle. Normalizes full-width and half-width characters and Latin ligatures.
  kV3 = 3,
  kCurrent = kV3,
};

}  // namespace vectron
