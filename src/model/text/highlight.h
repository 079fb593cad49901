#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/string_map.h"

namespace vectron {

class TextAnalyzer;

struct HighlightOptions {
  uint32_t length = 200;  // The maximum length of a passage, in characters.
  uint32_t count = 1;     // The maximum number of passages.
};

// A passage of a text, and the places where the terms of a query occur in it.
struct Highlight {
  std::string field;
  std::string text;
  // Ascending, disjoint ranges [begin, end) of the code points of `text`.
  std::vector<std::pair<size_t, size_t>> matches;
  float score = 0;  // The total weight of the distinct terms.
};

inline bool IsBetterHighlight(const Highlight& a, const Highlight& b) { return a.score > b.score; }
inline size_t MemoryBytes(const Highlight& highlight) {
  return sizeof(highlight) + highlight.field.size() + highlight.text.size() +
         highlight.matches.size() * sizeof(highlight.matches[0]);
}

// Returns the passages of `text` with the highest scores, best first, without `field`. They do not
// overlap. Fails if the request exceeds its work budget.
StatusOr<std::vector<Highlight>> FindHighlights(std::string_view text, const TextAnalyzer& analyzer,
                                                const StringMap<float>& weights,
                                                const HighlightOptions& options);

}  // namespace vectron
