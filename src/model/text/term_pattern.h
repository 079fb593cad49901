#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace vectron {

// Matches the terms that start with `text` or, if `edits_max` is not 0, that are similar to it. An
// edit inserts, removes or replaces a character, or swaps two adjacent ones (the optimal string
// alignment distance). A term that starts with another character may differ by only one edit.
struct TermPattern {
  std::string text;
  uint32_t edits_max = 0;
};

// Returns the number of edits, which is 0 for a prefix, or nullopt if `term` does not match.
std::optional<uint32_t> MatchTerm(const TermPattern& pattern, std::string_view term);

// The number of terms that a pattern may stand for.
inline constexpr size_t kPatternTermsMax = 1'024;
// FindTerms returns one more, which shows that there are too many.
inline constexpr size_t kPatternMatchesMax = kPatternTermsMax + 1;

// Returns the first term of a dictionary that is not less than `from` in byte order, if any. The
// result must stay valid until the next call, whose `from` is greater.
using SeekTerm = absl::FunctionRef<std::optional<std::string_view>(std::string_view from)>;

// Returns the first matches in a dictionary, in order. Skips all terms below a prefix that cannot
// become a match, like the intersection of a trie with a Levenshtein automaton (Schulz and Mihov,
// "Fast string correction with Levenshtein automata", 2002). Charges the request's work budget.
std::vector<std::string> FindTerms(const TermPattern& pattern, SeekTerm seek);

}  // namespace vectron
