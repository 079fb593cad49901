#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <span>
#include <string_view>

// Character n-grams that make out-of-vocabulary words searchable in scripts written without spaces.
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

// Visits the n-grams to index for a stored text: those that overlap a fragment or lie inside a
// longer ideographic word. N-grams that span two dictionary words are skipped, because they are
// unlikely to be words.
void ForEachStoredNgram(TextSegments segments, size_t n, VisitNgram visit);

// The dictionary lists a compound as one word. To make its parts searchable, this visits candidate
// parts of each long segment. For an ideographic word, that is the last character, which is often a
// suffix. For any other word, it is both sides of every split. ICU cannot determine which parts are
// real words, but the extra tokens are harmless because no query contains them.
void ForEachCompoundPart(TextSegments segments, VisitNgram visit);

// Visits the n-grams within each run of fragments, a subset of those of ForEachStoredNgram.
// Function words (Chinese and Japanese stop words) end a run, so that a text can match even if it
// lacks the grammatical particle that follows the word in the query.
void ForEachQueryNgram(TextSegments segments, size_t n, VisitNgram visit);

}  // namespace vectron
