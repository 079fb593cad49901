#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/string_map.h"
#include "model/payload/index.h"

namespace vectron {

// Splits UTF-8 text into tokens according to the options of a text index. Each word goes through
// ASCII folding, lowercasing, stop word removal and stemming, in this order and if enabled. The
// minimum and maximum token lengths are applied after these steps.
//
// The options also select the tokenizer. For the kWhitespace tokenizer, a word is a run of
// non-whitespace characters. For the others, it is a run of letters and digits. The kMultilingual
// tokenizer also uses ICU's dictionaries to segment scripts that are written without spaces, such
// as Chinese, Japanese and Thai. ICU has no Korean dictionary, so grammatical suffixes (particles)
// are not split off Korean words. The kAuto tokenizer uses the segments of model/text/segmenter.h,
// and also indexes each word without stemming, for prefixes and typos. The kCode tokenizer takes
// the parts of identifiers as words, and also indexes each identifier as a whole.
//
// With `scoring`, a word is stemmed both before and after folding, and is compared with the stop
// words before folding, so that folding only adds matches.
//
// The tokens are part of the formats of the Raft log and of the indexes (ADR 52).
//
// Thread-safe.
class TextAnalyzer {
 public:
  // What the tokens are for.
  enum class Role : uint8_t {
    kDocument,  // every token by which the text can be found, including prefixes and n-grams
    kQuery,     // the tokens that a filter requires
    kRanking,   // the tokens that add to a text's score
    // The sequence that phrase matching compares. Scripts without spaces yield single characters,
    // because their word boundaries depend on context.
    kPhrase,
  };
  // Matters only to the kMultilingual tokenizer.
  enum class Terms : uint8_t {
    kWords,  // only the words that the dictionaries find
    // Also character n-grams, the parts of compound words, and foreign words without their Korean
    // particles, so that words missing from the dictionaries are searchable.
    kWordsAndParts,
  };
  // A token with its origin. The views are valid until the visitor returns.
  struct Term {
    std::string_view text;
    // The token before stemming. Empty for tokens that only supplement a word, such as its parts.
    std::string_view spelling;
    size_t begin = 0;  // The bytes of the text that the token stands for.
    size_t end = 0;
    // For kRanking. 0 for a stop word that kAuto indexes, but that should count only if the query
    // has no other words.
    float weight = 1;
  };
  using Visit = absl::FunctionRef<void(std::string_view)>;
  using VisitTerm = absl::FunctionRef<void(const Term&)>;

  // The maximum token length for kPrefix. Bounds the number of prefixes of a very long word.
  static constexpr size_t kPrefixLenMax = 64;

  // `analysis` must have been normalized by NormalizePayloadIndex.
  explicit TextAnalyzer(const TextAnalysis& analysis);

  // Returns an analyzer for `analysis`, which may be shared with other callers.
  static std::shared_ptr<const TextAnalyzer> For(const TextAnalysis& analysis);

  const TextAnalysis& analysis() const { return analysis_; }

  // Calls `visit` for each token. Tokens come in text order, but n-grams and the parts of compound
  // words may come out of order. A token is valid until `visit` returns. Returns the length of the
  // text for BM25, which counts each word once.
  size_t ForEachToken(std::string_view text, Role role, Visit visit,
                      Terms terms = Terms::kWordsAndParts) const;
  void ForEachTerm(std::string_view text, Role role, VisitTerm visit) const;
  std::vector<std::string> Tokens(std::string_view text, Role role) const;

 private:
  class Tokenization;  // The state for tokenizing one text.

  // Applies the steps before stop word removal.
  void NormalizeWord(std::string* word) const;
  // Applies the folding that NormalizeWord leaves out with `scoring`.
  void FoldLate(std::string* word) const;

  const TextAnalysis analysis_;
  const bool is_auto_;
  const bool lowercase_;
  const bool ascii_folding_;
  const size_t len_min_;
  const size_t len_max_;
  const std::string stemmer_;  // A language, or "none".
  StringSet stopwords_;
  StringSet query_stopwords_;  // See Term::weight.
};

}  // namespace vectron
