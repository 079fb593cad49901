#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "common/payload/index.h"
#include "common/string_map.h"

namespace vectron {

// Cuts texts (UTF-8) into tokens, by the options of a text index. A token is a word that was folded
// to ASCII, put in lower case, looked up among the stop words, and cut to its stem, in this order
// and as far as the options say so; the lengths are those of what remains.
//
// Words are runs of letters and digits, or, of kWhitespace, of all but white space. kMultilingual
// cuts those further that are written without spaces (Chinese, Japanese, Thai ...), by ICU's
// dictionaries.
//
// Thread-safe.
class TextAnalyzer {
 public:
  // What the tokens are for. Matters only to the kPrefix and kMultilingual tokenizers.
  enum class Role : uint8_t {
    kStored,  // every token by which the text can be found, including prefixes and n-grams
    kWanted,  // the tokens that a query requires
    // The sequence that phrase matching compares. Scripts without spaces yield single characters,
    // because their word boundaries depend on context.
    kPhrase,
  };
  // How kMultilingual tokenizes scripts without spaces.
  enum class Segmentation : uint8_t {
    kDictionary,  // compatible with stored BM25 vectors and old log entries
    kWithNgrams,  // also finds words that the dictionary lacks; see ngrams.h
  };
  using Visit = absl::FunctionRef<void(std::string_view)>;

  // No token of kPrefix is longer, so that a text of one endless word stays what it is.
  static constexpr size_t kPrefixLenMax = 64;

  // As NormalizePayloadIndex leaves it.
  explicit TextAnalyzer(const TextAnalysis& analysis);

  // Of equal options there may be one for all who ask.
  static std::shared_ptr<const TextAnalyzer> For(const TextAnalysis& analysis);

  const TextAnalysis& analysis() const { return analysis_; }

  // In the order of the text, except for n-grams. A token lives until `visit` returns.
  void ForEachToken(std::string_view text, Role role, Visit visit,
                    Segmentation segmentation = Segmentation::kWithNgrams) const;
  std::vector<std::string> Tokens(std::string_view text, Role role,
                                  Segmentation segmentation = Segmentation::kWithNgrams) const;

 private:
  class Run;  // over one text

  // As a token is when it is compared with the stop words.
  void Simplify(std::string* word) const;

  const TextAnalysis analysis_;
  const bool lowercase_;
  const bool ascii_folding_;
  const size_t len_min_;
  const size_t len_max_;
  StringSet stopwords_;
};

}  // namespace vectron
