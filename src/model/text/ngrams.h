#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <span>
#include <string_view>

// Finds words that the dictionary lacks, in scripts written without spaces.
//
// A dictionary segmenter splits an unknown word into fragments, usually single characters, and may
// attach one of them to a neighboring word. Character n-grams do not depend on such boundaries, so
// they are indexed beside the words (Nie, Gao, Zhang and Zhou, "On the use of words and n-grams for
// Chinese information retrieval", IRAL 2000).
//
// Below, `segments` are adjacent parts of one UTF-8 string, `n` is in characters, and a fragment is
// a segment shorter than `n`.

namespace vectron {

using TextSegments = std::span<const std::string_view>;
using VisitNgram = absl::FunctionRef<void(std::string_view)>;

// The text that the segments cover.
std::string_view JoinSegments(TextSegments segments);

// Visits the n-grams that overlap a fragment or lie inside a longer ideographic word. N-grams
// across two dictionary words are skipped: they are accidental.
void ForEachStoredNgram(TextSegments segments, size_t n, VisitNgram visit);

// Visits the possible parts of segments that may be compounds, which a dictionary lists as one
// word: the last character of a long ideographic word, which is often a suffix, and both sides of
// every split of another long word. ICU cannot determine which parts are real words, but the extra
// tokens are harmless because no query contains them.
void ForEachCompoundPart(TextSegments segments, VisitNgram visit);

// Visits the n-grams within each run of fragments: a subset of the stored ones. Function words end
// a run, so that a query does not require the particle that happens to follow its word.
void ForEachQueryNgram(TextSegments segments, size_t n, VisitNgram visit);

}  // namespace vectron
