#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <span>
#include <string_view>

// Character n-grams that make out-of-vocabulary words searchable in scripts written without spaces.
//
// ICU's dictionary-based word segmenter splits an unknown word into short pieces, usually single
// characters, and may attach one of them to a neighboring word. Character n-grams do not depend on
// word boundaries, so they are indexed in addition to the words (Nie, Gao, Zhang and Zhou, "On the
// use of words and n-grams for Chinese information retrieval", IRAL 2000).
//
// Below, `segments` is the segmenter's output: adjacent parts of one UTF-8 string. `n` is the
// n-gram length in characters. A "fragment" is a segment shorter than `n` characters.

namespace vectron {

using TextSegments = std::span<const std::string_view>;
using VisitNgram = absl::FunctionRef<void(std::string_view)>;

// The text that the segments cover.
std::string_view JoinSegments(TextSegments segments);

// Visits the n-grams to index for a document: those that overlap a fragment or lie inside an
// ideographic word of more than `n` characters. An n-gram that spans two segments, neither of which
// is a fragment, is skipped because it is unlikely to be a word.
void ForEachDocumentNgram(TextSegments segments, size_t n, VisitNgram visit);

// Visits the possible parts of compound words. The segmenter returns a compound as one segment, so
// its parts would otherwise not be searchable. For each segment of 3 to 24 characters:
// - If it is ideographic, visits its last character, which is often a suffix.
// - Otherwise, splits it at every position that leaves at least 3 characters on each side, and
//   visits both sides.
// Many of these parts are not real words. They are harmless, because nobody searches for them.
void ForEachCompoundPart(TextSegments segments, VisitNgram visit);

// Visits the n-grams to look up for a query: those within each run of consecutive fragments.
// ForEachDocumentNgram visits all of these n-grams too. A Chinese or Japanese stop word ends a run.
// As a result, a query that consists of a word and a grammatical particle also matches texts that
// contain the word without the particle.
void ForEachQueryNgram(TextSegments segments, size_t n, VisitNgram visit);

}  // namespace vectron
