#include "model/text/text_analyzer.h"

#include <absl/strings/ascii.h>
#include <libstemmer.h>

#include <algorithm>
#include <functional>
#include <limits>
#include <memory>

#include "base/check.h"
#include "model/text/ngrams.h"
#include "model/text/segmenter.h"
#include "model/text/stopwords.h"
#include "model/text/unicode.h"

namespace vectron {
namespace {

// The maximum n-gram length. The n-grams of a text are in total up to n times as long as the text.
constexpr size_t kNgramLenMax = 8;
// Stemmers can take quadratic time, and no word of a language is this long.
constexpr size_t kStemmedBytesMax = 255;
// Tokenizer::kAuto truncates longer words. This is the length of a SHA-512 hash in hexadecimal.
constexpr size_t kAutoWordLenMax = 128;

// The weights of query terms, relative to a word. The first two are tuned on SciFact (ADR 92).
constexpr float kPartWeight = 0.5F;
constexpr float kCompoundWeight = 0.25F;
constexpr float kExactMarksWeight = 0.25F;  // Ranks "má" before "ma" in a search for "má".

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

bool IsIdentifierCharacter(int32_t c) { return c == '_' || IsWordCharacter(c); }

bool HasSpacelessScript(std::string_view word) {
  while (!word.empty()) {
    if (IsScriptWithoutSpaces(ConsumeCodePoint(&word))) return true;
  }
  return false;
}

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
  Tokenization(const TextAnalyzer& analyzer, std::string_view text, Role role, Terms terms,
               VisitTerm visit)
      : analyzer_(analyzer),
        text_(text),
        role_(role),
        is_query_(role == Role::kQuery || role == Role::kRanking),
        terms_(terms),
        visit_(visit),
        stemmer_(analyzer.stemmer_ == "none" ? nullptr : StemmerOf(analyzer.stemmer_)) {}

  // Analyzes a piece of the text.
  void Analyze(std::string_view piece) {
    piece_ = piece;
    if (analyzer_.is_auto_) return AnalyzeAnyLanguage(piece);
    std::string folded;
    if (analyzer_.analysis_.tokenizer == Tokenizer::kMultilingual) {
      piece = FoldGlyphVariants(piece, &folded);
    }
    std::string composed;
    AnalyzeText(ComposeAccents(piece, &composed));
  }

  size_t length() const { return length_; }

 private:
  void AnalyzeAnyLanguage(std::string_view text) {
    const bool has_supplements = role_ == Role::kDocument || role_ == Role::kRanking;
    ForEachSegment(text, [&](std::string_view segment, SegmentKind kind) {
      using enum SegmentKind;
      const bool keeps_symbols = analyzer_.analysis_.keeps_symbols;
      if (kind == kWord)
        return keeps_symbols ? EmitWordWithSymbols(text, segment) : EmitWord(segment);
      // EmitWordWithSymbols has covered "C++" and "C#".
      if (keeps_symbols && (segment.ends_with('+') || segment.ends_with('#'))) return;
      if (kind == kLoneCharacter || (kind == kCharacter && !is_query_)) {
        ++length_;
        return EmitCharacters(segment, 1);
      }
      if (kind == kBigram && role_ != Role::kPhrase) return EmitCharacters(segment, 1);
      if (kind == kCharacter || !has_supplements) return;
      EmitForms(segment, kind);
    });
    if (role_ != Role::kRanking) return;
    ForEachOneCharacterWord(text,
                            [&](std::string_view word) { EmitCharacters(word, kPartWeight); });
  }

  void AnalyzeText(std::string_view text) {
    const auto emit = [this](std::string_view word) { EmitWord(word); };
    switch (analyzer_.analysis_.tokenizer) {
      case Tokenizer::kWhitespace:
        return Split(text, [](int32_t c) { return !IsWhiteSpace(c); }, emit);
      case Tokenizer::kMultilingual:
        return Split(text, IsWordCharacter, [&](std::string_view word) {
          if (!HasSpacelessScript(word)) return AnalyzeSpacedWord(word);
          if (terms_ == Terms::kWordsAndParts) return AnalyzeSpacelessText(word);
          ForEachDictionaryWord(word, emit);
        });
      case Tokenizer::kCode:
        return Split(text, IsIdentifierCharacter,
                     [this](std::string_view identifier) { AnalyzeIdentifier(identifier); });
      default:
        return Split(text, IsWordCharacter, emit);
    }
  }

  void AnalyzeIdentifier(std::string_view identifier) {
    size_t part_count = 0;
    ForEachIdentifierPart(identifier, [&](std::string_view part) {
      ++part_count;
      EmitWord(part);
    });
    if (part_count > 1 && (role_ == Role::kDocument || role_ == Role::kRanking))
      EmitForms(identifier, SegmentKind::kIdentifier);
  }

  // A stored "C++" is found by both "C" and "C++", and a filter for "C++" finds only that.
  void EmitWordWithSymbols(std::string_view text, std::string_view word) {
    SymbolForms forms = role_ == Role::kPhrase ? SymbolForms() : SymbolFormsOf(text, word);
    // A stored "ASP.NET" is found by ".NET", but a query for "config.yaml" also finds "config
    // yaml".
    if (is_query_ && forms.is_prefix_inside) forms.with_prefix = {};
    if (role_ != Role::kQuery || (forms.with_prefix.empty() && forms.with_suffix.empty()))
      EmitWord(word);
    for (const std::string_view form : {forms.with_prefix, forms.with_suffix}) {
      if (form.empty() || !Normalize(form)) continue;
      analyzer_.FoldLate(&word_);
      EmitToken(word_, {}, 1);
    }
  }

  // Analyzes a word of a script that separates words with spaces.
  //
  // Korean attaches grammatical particles to words, even to foreign words and numbers, as in
  // "API를". For a stored text, such a mixed word yields both the whole word and its parts ("API"
  // and "를"). For a query, it yields only the whole word, so that the query matches only texts
  // that have the same particle. For phrase matching, it yields only the parts.
  void AnalyzeSpacedWord(std::string_view word) {
    const size_t hangul_count = terms_ == Terms::kWordsAndParts ? CountHangul(word) : 0;
    if (hangul_count > 0 && role_ == Role::kDocument && analyzer_.analysis_.scoring) {
      // Any prefix may be the word without its particles.
      for (size_t n = 1; n < std::min(CountCharacters(word), kNgramLenMax); ++n) {
        const std::string_view prefix = FirstCharacters(word, n);
        if (CountHangul(prefix) > 0) EmitForms(prefix, SegmentKind::kPart);
      }
    }
    if (hangul_count == 0 || hangul_count == CountCharacters(word) || is_query_) {
      return EmitWord(word);
    }
    if (role_ == Role::kDocument) EmitWord(word);
    ForEachDictionaryWord(word, [this](std::string_view part) {
      // Hangul parts bypass min_token_len, which could otherwise drop every token of the phrase.
      if (role_ == Role::kPhrase && CountHangul(part) > 0) return visit_({part});
      EmitWord(part);
    });
  }

  // `text` has no spaces but may mix scripts.
  void AnalyzeSpacelessText(std::string_view text) {
    std::vector<std::string_view> segments;
    ForEachDictionaryWord(text, [&](std::string_view word) {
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
        for (; !rest.empty(); ConsumeCodePoint(&rest)) visit_({FirstCharacters(rest, 1)});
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

  void EmitWord(std::string_view word) { EmitForms(word, SegmentKind::kWord); }

  // Sets `word_` to the normalized segment. Returns false for a stop word.
  bool Normalize(std::string_view segment) {
    // A segment of a normalized copy stands for the whole piece.
    const bool is_original = std::less_equal()(text_.data(), segment.data()) &&
                             std::less()(segment.data(), text_.data() + text_.size());
    const std::string_view source = is_original ? segment : piece_;
    begin_ = static_cast<size_t>(source.data() - text_.data());
    end_ = begin_ + source.size();
    word_.assign(analyzer_.is_auto_ ? FirstCharacters(segment, kAutoWordLenMax) : segment);
    analyzer_.NormalizeWord(&word_);
    // Queries on a prefix index keep stop words, because "the" may be the start of "theory".
    return (analyzer_.analysis_.tokenizer == Tokenizer::kPrefix && is_query_) ||
           !analyzer_.stopwords_.contains(word_);
  }

  void EmitCharacters(std::string_view segment, float weight) {
    if (Normalize(segment) && !word_.empty()) visit_({word_, {}, begin_, end_, weight});
  }

  void EmitForms(std::string_view segment, SegmentKind kind) {
    if (!Normalize(segment)) return;
    float weight = WeightOf(segment, kind);
    folded_ = word_;
    analyzer_.FoldLate(&folded_);
    Stem(folded_, &stem_);
    const bool has_marks = folded_ != word_;
    if (has_marks) {
      Stem(word_, &other_stem_);
      analyzer_.FoldLate(&other_stem_);
      // Filters use only `stem_`. The stemmers of other languages than English need the accents.
      if (analyzer_.stemmer_ != "english") stem_.swap(other_stem_);
    }
    const bool has_other_stem = has_marks && other_stem_ != stem_;
    if (has_other_stem) weight /= 2;
    const bool is_part = kind == SegmentKind::kPart;
    const size_t count = EmitToken(stem_, is_part ? std::string_view() : folded_, weight);
    if (kind == SegmentKind::kWord) length_ += count;
    if (role_ == Role::kQuery || role_ == Role::kPhrase) return;
    if (has_other_stem) EmitToken(other_stem_, {}, weight);
    if (!analyzer_.is_auto_ || count == 0) return;
    if (has_marks) EmitToken(word_, {}, weight * kExactMarksWeight);
    if (role_ == Role::kDocument && folded_ != stem_ && !(has_marks && folded_ == other_stem_)) {
      EmitToken(folded_, {}, 1);
    }
  }

  float WeightOf(std::string_view segment, SegmentKind kind) const {
    if (role_ != Role::kRanking) return 1;
    const bool is_acronym =
        segment.size() > 1 && std::all_of(segment.begin(), segment.end(), absl::ascii_isupper);
    if (!is_acronym && analyzer_.query_stopwords_.contains(word_)) return 0;
    if (kind == SegmentKind::kPart) return kPartWeight;
    return kind == SegmentKind::kCompound ? kCompoundWeight : 1;
  }

  void Stem(const std::string& word, std::string* stem) const {
    if (stemmer_ == nullptr || word.size() > kStemmedBytesMax) {
      *stem = word;
      return;
    }
    const sb_symbol* const result = sb_stemmer_stem(
        stemmer_, reinterpret_cast<const sb_symbol*>(word.data()), static_cast<int>(word.size()));
    VECTRON_CHECK(result != nullptr);  // Null only if out of memory.
    stem->assign(reinterpret_cast<const char*>(result),
                 static_cast<size_t>(sb_stemmer_length(stemmer_)));
  }

  // Applies the limits on length. Returns the number of tokens visited.
  size_t EmitToken(std::string_view token, std::string_view spelling, float weight) {
    const size_t length = CountCharacters(token);
    if (length < analyzer_.len_min_ || analyzer_.len_min_ > analyzer_.len_max_) return 0;
    if (analyzer_.analysis_.tokenizer != Tokenizer::kPrefix) {
      if (length > analyzer_.len_max_) return 0;
      visit_({token, spelling, begin_, end_, weight});
      return 1;
    }
    const size_t last = std::min(length, analyzer_.len_max_);
    const size_t first = is_query_ ? last : analyzer_.len_min_;
    for (size_t n = first; n <= last; ++n) {
      visit_({FirstCharacters(token, n), spelling, begin_, end_, weight});
    }
    return last + 1 - first;
  }

  const TextAnalyzer& analyzer_;
  const std::string_view text_;
  const Role role_;
  const bool is_query_;
  const Terms terms_;
  const VisitTerm visit_;
  sb_stemmer* const stemmer_;
  std::string_view piece_;
  size_t length_ = 0;
  // The current segment: its place in `text_`, and its forms.
  size_t begin_ = 0;
  size_t end_ = 0;
  std::string word_;
  std::string folded_;
  std::string stem_;
  std::string other_stem_;
};

TextAnalyzer::TextAnalyzer(const TextAnalysis& analysis)
    : analysis_(analysis),
      is_auto_(analysis.tokenizer == Tokenizer::kAuto),
      lowercase_(analysis.lowercase.value_or(true)),
      ascii_folding_(analysis.ascii_folding.value_or(is_auto_)),
      len_min_(std::max<size_t>(analysis.min_token_len.value_or(1), 1)),
      len_max_(std::min<size_t>(analysis.max_token_len.value_or(UINT32_MAX),
                                analysis.tokenizer == Tokenizer::kPrefix
                                    ? kPrefixLenMax
                                    : std::numeric_limits<size_t>::max())),
      stemmer_(analysis.stemmer.value_or(is_auto_ ? "english" : "none")) {
  const auto add = [this](std::string_view word, StringSet* words) {
    std::string composed;
    std::string normalized(ComposeAccents(word, &composed));
    NormalizeWord(&normalized);
    words->insert(std::move(normalized));
  };
  const auto add_list = [&](std::string_view language, StringSet* words) {
    Split(
        StopwordsOf(language), [](int32_t c) { return c != ' '; },
        [&](std::string_view word) { add(word, words); });
  };
  for (const std::string& language : analysis.stopword_languages) add_list(language, &stopwords_);
  for (const std::string& word : analysis.stopwords) add(word, &stopwords_);
  if (is_auto_ && stopwords_.empty()) add_list(stemmer_, &query_stopwords_);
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
  if (is_auto_) {
    // Without their joiners, "get_user" and "get-user" are the same as "getUser". A bigram may
    // span a line break.
    std::erase_if(*word, [](char c) { return c == '_' || c == '-' || absl::ascii_isspace(c); });
    const CaseFolding folding =
        stemmer_ == "turkish" ? CaseFolding::kTurkish : CaseFolding::kDefault;
    return NormalizeCharacters(word, lowercase_ ? folding : CaseFolding::kNone);
  }
  if (analysis_.tokenizer == Tokenizer::kCode) std::erase(*word, '_');
  if (ascii_folding_ && !analysis_.scoring) FoldToAscii(word);
  if (lowercase_) ToLower(word);
}

void TextAnalyzer::FoldLate(std::string* word) const {
  if (!ascii_folding_ || !analysis_.scoring) return;
  if (is_auto_) return FoldMarks(word);
  FoldToAscii(word);
  if (lowercase_) ToLower(word);
}

size_t TextAnalyzer::ForEachToken(std::string_view text, Role role, Visit visit,
                                  Terms terms) const {
  const auto visit_text = [&](const Term& term) { visit(term.text); };
  Tokenization tokenization(*this, text, role, terms, visit_text);
  tokenization.Analyze(text);
  return tokenization.length();
}

void TextAnalyzer::ForEachTerm(std::string_view text, Role role, VisitTerm visit) const {
  Tokenization tokenization(*this, text, role, Terms::kWordsAndParts, visit);
  if (is_auto_) return tokenization.Analyze(text);
  // These tokenizers normalize first, which moves the words. Small pieces limit the inaccuracy.
  const auto is_in_piece = [tokenizer = analysis_.tokenizer](int32_t c) {
    if (tokenizer == Tokenizer::kWhitespace) return !IsWhiteSpace(c);
    return tokenizer == Tokenizer::kCode ? IsIdentifierCharacter(c) : IsWordCharacter(c);
  };
  Split(text, is_in_piece, [&](std::string_view piece) { tokenization.Analyze(piece); });
}

std::vector<std::string> TextAnalyzer::Tokens(std::string_view text, Role role) const {
  std::vector<std::string> tokens;
  ForEachToken(text, role, [&](std::string_view token) { tokens.emplace_back(token); });
  return tokens;
}

}  // namespace vectron
