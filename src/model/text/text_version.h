#pragma once

#include <cstdint>

namespace vectron {

// The behavior of the multilingual tokenizer. Stored BM25 vectors and the conditions in old Raft
// log entries depend on the exact tokens, so a change needs a new version (ADR 52).
enum class TextVersion : uint8_t {
  kV1 = 1,  // Segments scripts without spaces into dictionary words.
  kV2 = 2,  // Also finds words that the dictionary lacks; see ngrams.h.
  // Also finds the parts of compounds, and foreign words that have a Korean particle. Ignores
  // character width and Latin ligatures.
  kV3 = 3,
  kCurrent = kV3,
};

}  // namespace vectron
