#include "model/text/text_analyzer.h"

#include <libstemmer.h>
#include <unicode/ubrk.h>
#include <unicode/utext.h>

#include <algorithm>
#include <limits>
#include <memory>

#include "base/check.h"
#include "model/text/ngrams.h"
#include "model/text/stopwords.h"
#include "model/text/unicode.h"

namespace vectron {
namespace {

// The maximum n-gram length. The n-grams of a text are in total up to n times as long as the text.
constexpr size_t kNgramLenMax = 8;
// Stemmers can take quadratic time, and no word of a language is this long.
constexpr size_t kStemmedBytesMax = 255;

// Calls visit(part) for each maximal run of characters that satisfy `is_part`.
template <typename IsPart, typename Visit>
void Split(std::string_view text, IsPart&& is_part, Visit&& visit) {
  const char* begin = nullptr;  // Start of the current run.
  while (!text.empty()) {
    const char* const at = text.data();
    if (is_part(ConsumeCodePoint(&text))) {
      if (begin == nullptr) begin = at;
    } else if (begin != nullptr) {
      visit(std::string_view(begin, static_cast<size_t>(at - begin)));
      begin = nullptr;
    }
  }
  if (begin != nullptr) visit(std::string_view(begin, static_cast<size_t>(text.data() - begin)));
}

bool HasSpacelessScript(std::string_view word) {
  while (!word.empty()) {
    if (IsScriptWithoutSpaces(ConsumeCodePoint(&word))) return true;
  }
  return false;
}

// Wraps ICU's word break iterator. Creating one loads the dictionaries, so each thread caches its
// own.
class WordBreaker {
 public:
  static WordBreaker& ForCurrentThread() {
    thread_local WordBreaker breaker;
    return breaker;
  }

  template <typename Visit>
  void ForEachWord(std::string_view text, Visit&& visit) {
    UErrorCode error = U_ZERO_ERROR;
    text_.reset(
        utext_openUTF8(text_.release(), text.data(), static_cast<int64_t>(text.size()), &error));
    ubrk_setUText(iterator_.get(), text_.get(), &error);
    VECTRON_CHECK(U_SUCCESS(error));
    size_t begin = 0;
    for (int32_t end = ubrk_next(iterator_.get()); end != UBRK_DONE;
         end = ubrk_next(iterator_.get())) {
      visit(text.substr(begin, static_cast<size_t>(end) - begin));
      begin = static_cast<size_t>(end);
    }
  }

 private:
  WordBreaker() {
    UErrorCode error = U_ZERO_ERROR;
    iterator_.reset(ubrk_open(UBRK_WORD, "", nullptr, 0, &error));
    VECTRON_CHECK(U_SUCCESS(error));  // The ICU data is linked into the binary.
  }

  struct Close {
    void operator()(UBreakIterator* iterator) const { ubrk_close(iterator); }
    void operator()(UText* text) const { utext_close(text); }
  };
  std::unique_ptr<UText, Close> text_;
  std::unique_ptr<UBreakIterator, Close> iterator_;
};

// Returns the Snowball stemmer for `language`. Stemmers are not thread-safe, so each thread caches
// its own.
sb_stemmer* StemmerOf(const std::string& language) {
  struct Delete {
    void operator()(sb_stemmer* stemmer) const { sb_stemmer_delete(stemmer); }
  };
  thread_local StringMap<std::unique_ptr<sb_stemmer, Delete>> stemmers;
  auto& stemmer = stemmers[language];
  if (stemmer == nullptr) {
    stemmer.reset(sb_stemmer_new(language.c_str(), "UTF_8"));
    VECTRON_CHECK(stemmer != nullptr);
  }
  return stemmer.get();
}

}  // namespace

class TextAnalyzer::Tokenization {
 public:
  Tokenization(const TextAnalyzer& analyzer, Role role, Terms terms, Visit visit)
      : analyzer_(analyzer), role_(role), terms_(terms), visit_(visit) {
    const auto& stemmer = analyzer.analysis_.stemmer;
    if (stemmer.has_value() && *stemmer != "none") stemmer_ = StemmerOf(*stemmer);
  }

  void AnalyzeText(std::string_view text) {
    const auto emit = [this](std::string_view word) { EmitWord(word); };
    switch (analyzer_.analysis_.tokenizer) {
      case Tokenizer::kWhitespace:
        return Split(
            text, [](int32_t c) { return !IsWhiteSpace(c); }, emit);
      case Tokenizer::kMultilingual:
        return Split(text, IsWordCharacter, [&](std::string_view word) {
          if (!HasSpacelessScript(word)) return AnalyzeSpacedWord(word);
          if (terms_ == Terms::kWordsAndParts) return AnalyzeSpacelessText(word);
          WordBreaker::ForCurrentThread().ForEachWord(word, emit);
        });
      default:
        return Split(text, IsWordCharacter, emit);
    }
  }

 private:
  // Analyzes a word of a script that separates words with spaces.
  //
  // Korean attaches grammatical particles to words, even to foreign words and numbers, as in
  // "API를". For a stored text, such a mixed word yields both the whole word and its parts ("API"
  // and "를"). For a query, it yields only the whole word, so that the query matches only texts
  // that have the same particle. For phrase matching, it yields only the parts.
  void AnalyzeSpacedWord(std::string_view word) {
    const size_t hangul_count = terms_ == Terms::kWordsAndParts ? CountHangul(word) : 0;
    if (hangul_count == 0 || hangul_count == CountCharacters(word) || role_ == Role::kQuery) {
      return EmitWord(word);
    }
    if (role_ == Role::kDocument) EmitWord(word);
    WordBreaker::ForCurrentThread().ForEachWord(word, [this](std::string_view part) {
      // Hangul parts bypass min_token_len, which could otherwise drop every token of the phrase.
      if (role_ == Role::kPhrase && CountHangul(part) > 0) return visit_(part);
      EmitWord(part);
    });
  }

  // `text` has no spaces but may mix scripts.
  void AnalyzeSpacelessText(std::string_view text) {
    std::vector<std::string_view> segments;
    WordBreaker::ForCurrentThread().ForEachWord(text, [&](std::string_view word) {
      if (HasSpacelessScript(word)) return segments.push_back(word);
      AnalyzeSegments(segments);
      segments.clear();
      EmitWord(word);
    });
    AnalyzeSegments(segments);
  }

  // `segments` are consecutive words that ICU found in a script without spaces, such as Chinese.
  void AnalyzeSegments(TextSegments segments) {
    const auto emit = [this](std::string_view word) { EmitWord(word); };
    const auto is_stopword = [this](std::string_view word) {
      return analyzer_.stopwords_.contains(word);
    };
    if (role_ == Role::kPhrase) {
      for (std::string_view rest : segments) {
        if (is_stopword(rest)) continue;
        for (; !rest.empty(); ConsumeCodePoint(&rest)) visit_(FirstCharacters(rest, 1));
      }
      return;
    }
    const size_t n = std::clamp<size_t>(analyzer_.len_min_, 2, kNgramLenMax);
    if (role_ == Role::kDocument) {
      std::for_each(segments.begin(), segments.end(), emit);
      ForEachCompoundPart(segments, emit);
      return ForEachDocumentNgram(segments, n, emit);
    }
    if (std::all_of(segments.begin(), segments.end(), is_stopword)) return;
    // Treat a query of exactly n characters as one word, even if ICU split it into several.
    const std::string_view joined = JoinSegments(segments);
    if (CountCharacters(joined) == n && n <= analyzer_.len_max_) return emit(joined);
    std::for_each(segments.begin(), segments.end(), emit);
    if (analyzer_.len_min_ > 1) ForEachQueryNgram(segments, n, emit);
  }

  void EmitWord(std::string_view word) {
    token_.assign(word);
    analyzer_.NormalizeWord(&token_);
    const bool is_prefix = analyzer_.analysis_.tokenizer == Tokenizer::kPrefix;
    // Queries on a prefix index keep stop words, because "the" may be the start of "theory".
    if (!(is_prefix && role_ == Role::kQuery) && analyzer_.stopwords_.contains(token_)) return;
    std::string_view token = token_;
    if (stemmer_ != nullptr && token_.size() <= kStemmedBytesMax) {
      const sb_symbol* const stem =
          sb_stemmer_stem(stemmer_, reinterpret_cast<const sb_symbol*>(token_.data()),
                          static_cast<int>(token_.size()));
      VECTRON_CHECK(stem != nullptr);  // Null only if out of memory.
      token = {reinterpret_cast<const char*>(stem),
               static_cast<size_t>(sb_stemmer_length(stemmer_))};
    }
    const size_t length = CountCharacters(token);
    if (length < analyzer_.len_min_ || analyzer_.len_min_ > analyzer_.len_max_) return;
    if (is_prefix) return EmitPrefixes(token, std::min(length, analyzer_.len_max_));
    if (length <= analyzer_.len_max_) visit_(token);
  }

  void EmitPrefixes(std::string_view token, size_t len_max) {
    if (role_ == Role::kQuery) return visit_(FirstCharacters(token, len_max));
    for (size_t length = analyzer_.len_min_; length <= len_max; ++length) {
      visit_(FirstCharacters(token, length));
    }
  }

  const TextAnalyzer& analyzer_;
  const Role role_;
  const Terms terms_;
  const Visit visit_;
  sb_stemmer* stemmer_ = nullptr;
  std::string token_;
};

TextAnalyzer::TextAnalyzer(const TextAnalysis& analysis)
    : analysis_(analysis),
      lowercase_(analysis.lowercase.value_or(true)),
      ascii_folding_(analysis.ascii_folding.value_or(false)),
      len_min_(std::max<size_t>(analysis.min_token_len.value_or(1), 1)),
      len_max_(std::min<size_t>(analysis.max_token_len.value_or(UINT32_MAX),
                                analysis.tokenizer == Tokenizer::kPrefix
                                    ? kPrefixLenMax
                                    : std::numeric_limits<size_t>::max())) {
  const auto add = [this](std::string_view word) {
    std::string composed;
    std::string normalized(ComposeAccents(word, &composed));
    NormalizeWord(&normalized);
    stopwords_.insert(std::move(normalized));
  };
  for (const std::string& language : analysis.stopword_languages) {
    Split(
        StopwordsOf(language), [](int32_t c) { return c != ' '; }, add);
  }
  for (const std::string& word : analysis.stopwords) add(word);
}

std::shared_ptr<const TextAnalyzer> TextAnalyzer::For(const TextAnalysis& analysis) {
  // Consecutive requests usually have the same options.
  thread_local std::shared_ptr<const TextAnalyzer> last;
  if (last == nullptr || last->analysis() != analysis) {
    last = std::make_shared<const TextAnalyzer>(analysis);
  }
  return last;
}

void TextAnalyzer::NormalizeWord(std::string* word) const {
  if (ascii_folding_) FoldToAscii(word);
  if (lowercase_) ToLower(word);
}

void TextAnalyzer::ForEachToken(std::string_view text, Role role, Visit visit, Terms terms) const {
  std::string folded;
  if (analysis_.tokenizer == Tokenizer::kMultilingual) {
    text = FoldGlyphVariants(text, &folded);
  }
  std::string composed;
  Tokenization(*this, role, terms, visit).AnalyzeText(ComposeAccents(text, &composed));
}

std::vector<std::string> TextAnalyzer::Tokens(std::string_view text, Role role) const {
  std::vector<std::string> tokens;
  ForEachToken(text, role, [&](std::string_view token) { tokens.emplace_back(token); });
  return tokens;
}

}  // namespace vectron
