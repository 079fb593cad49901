#pragma once

#include <cstdint>

namespace vectron {

// The version of the multilingual tokenizer. Stored BM25 vectors and the filter conditions in old
// Raft log entries depend on the exact tokens. Any change to the tokenizer's output therefore needs
// a new version (docs/adr/0052-versioned-filter-semantics.md).
enum class TextVersion : uint8_t {
  // Uses a dictionary to split text that is written without spaces, such as Chinese, into words.
  kV1 = 1,
  // Also emits character n-grams, so that words missing from the dictionary are searchable.
  kV2 = 2,
  // Also emits the parts of compound words, and separates a foreign word from a Korean grammatical
  // particle attached to it. Normalizes full-width and half-width characters and Latin ligatures.
  kV3 = 3,
  kCurrent = kV3,
};

}  // namespace vectron
