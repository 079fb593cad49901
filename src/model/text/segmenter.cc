#include "model/text/segmenter.h"

#include <absl/container/inlined_vector.h>
#include <absl/strings/ascii.h>
#include <unicode/uchar.h>
#include <unicode/uscript.h>

#include <algorithm>

#include "model/text/ngrams.h"
#include "model/text/unicode.h"

namespace vectron {
namespace {

// How the words of a script are found.
enum class Writing : uint8_t { kNone, kSpaced, kBigrams, kDictionary };

constexpr std::string_view kZeroWidthNonJoiner = "\u200c";  // Joins the parts of Persian words.

// Whether the character belongs to the one before it: a mark, the vowel or final consonant of a
// decomposed Korean syllable, a soft hyphen or a joiner.
bool ExtendsCharacter(int32_t c) {
  if (c < 0xAD || c == 0x200C) return false;
  return c == 0xAD || c == 0x200D || c == 0x2060 || (c >= 0x1160 && c <= 0x11FF) ||
         (U_GET_GC_MASK(c) & U_GC_M_MASK) != 0 || u_hasBinaryProperty(c, UCHAR_GRAPHEME_EXTEND);
}

Writing WritingOf(int32_t c) {
  if (!IsWordCharacter(c) || ExtendsCharacter(c)) return Writing::kNone;
  if (c < 0xE00) return Writing::kSpaced;
  for (const UScriptCode script :
       {USCRIPT_HAN, USCRIPT_HIRAGANA, USCRIPT_KATAKANA, USCRIPT_HANGUL}) {
    if (uscript_hasScript(c, script)) return Writing::kBigrams;
  }
  return IsScriptWithoutSpaces(c) ? Writing::kDictionary : Writing::kSpaced;
}

int32_t FirstCodePoint(std::string_view text) {
  return text.empty() ? -1 : ConsumeCodePoint(&text);
}

// Removes and returns the longest prefix whose characters satisfy `is_included`.
template <typename Predicate>
std::string_view ConsumeWhile(std::string_view* text, const Predicate& is_included) {
  const std::string_view all = *text;
  for (std::string_view rest = all; !rest.empty() && is_included(ConsumeCodePoint(&rest));) {
    *text = rest;
  }
  return all.substr(0, all.size() - text->size());
}

// Removes and returns the first character and those that extend it.
std::string_view ConsumeCluster(std::string_view* text) {
  const std::string_view all = *text;
  ConsumeCodePoint(text);
  ConsumeWhile(text, ExtendsCharacter);
  return all.substr(0, all.size() - text->size());
}

std::string_view ConsumeRun(std::string_view* text, Writing writing) {
  return ConsumeWhile(text,
                      [=](int32_t c) { return WritingOf(c) == writing || ExtendsCharacter(c); });
}

// Includes footnote marks, such as "¹".
bool IsNumeral(int32_t c) { return (U_GET_GC_MASK(c) & (U_GC_ND_MASK | U_GC_NO_MASK)) != 0; }

// Splits a word where the case changes and between letters and digits, as Lucene's
// WordDelimiterGraphFilter does.
void VisitParts(std::string_view word, VisitSegment visit) {
  // A word with many parts is a hash or encoded data, unless they are as long as words.
  constexpr size_t kShortPartsMax = 8;
  constexpr size_t kMeanPartBytesMin = 3;
  constexpr size_t kPartsMax = 32;
  if (std::all_of(word.begin(), word.end(), absl::ascii_islower)) return;
  for (const std::string_view article : {"ال", "وال", "بال", "لل"}) {
    if (word.starts_with(article) && word.size() >= article.size() + 4) {
      return visit(word.substr(article.size()), SegmentKind::kPart);
    }
  }
  absl::InlinedVector<std::string_view, kShortPartsMax> parts;
  const char* begin = word.data();
  std::string_view rest = word;
  for (int32_t previous = FirstCodePoint(ConsumeCluster(&rest)); !rest.empty();) {
    const char* const at = rest.data();
    const int32_t c = FirstCodePoint(ConsumeCluster(&rest));
    // "HTTPServer" has two parts, but "URLs" has one.
    const bool starts_part =
        IsNumeral(c) != IsNumeral(previous) ||
        (u_isupper(c) && (u_islower(previous) || (u_islower(FirstCodePoint(rest)) && rest != "s")));
    previous = c;
    if (!starts_part) continue;
    if (parts.size() == kPartsMax - 1) return;
    parts.emplace_back(begin, at);
    begin = at;
  }
  if (parts.empty()) return;
  parts.emplace_back(begin, rest.data());
  if (parts.size() > kShortPartsMax && word.size() < kMeanPartBytesMin * parts.size()) return;
  for (const std::string_view part : parts) visit(part, SegmentKind::kPart);
}

// Returns the prefix of `rest` that joins `word` to a following word, or "".
std::string_view JoinerAfter(std::string_view word, std::string_view rest) {
  size_t size = std::min(rest.find_first_not_of('_'), rest.size());
  if (rest.starts_with(kZeroWidthNonJoiner)) size = kZeroWidthNonJoiner.size();
  const bool is_decimal_point = rest.size() > 1 && rest[0] == '.' &&
                                absl::ascii_isdigit(word.back()) && absl::ascii_isdigit(rest[1]);
  if (rest.starts_with('-') || is_decimal_point) size = 1;
  if (size == 0 || WritingOf(FirstCodePoint(rest.substr(size))) != Writing::kSpaced) return {};
  return rest.substr(0, size);
}

// Consumes a word and those that are joined to it.
void ConsumeJoinedWords(std::string_view* text, VisitSegment visit) {
  const char* const begin = text->data();
  std::string_view word;
  bool has_underscore = false;
  for (bool is_joined = true; is_joined;) {
    word = ConsumeRun(text, Writing::kSpaced);
    visit(word, SegmentKind::kWord);
    VisitParts(word, visit);
    const std::string_view joiner = JoinerAfter(word, *text);
    text->remove_prefix(joiner.size());
    has_underscore |= joiner.starts_with('_');
    is_joined = !joiner.empty();
  }
  if (word.data() != begin) {
    visit({begin, text->data()},
          has_underscore ? SegmentKind::kIdentifier : SegmentKind::kCompound);
  }
  for (const std::string_view suffix : {"++", "#"}) {
    if (word.size() == 1 && text->starts_with(suffix)) {
      visit({word.data(), 1 + suffix.size()}, SegmentKind::kCompound);
    }
  }
}

// Chinese and Japanese lines may end within a word. Returns the prefix of `rest` that is one such
// line break after the character `previous`, with the spaces around it, or "".
std::string_view LineBreakAfter(std::string_view previous, std::string_view rest) {
  constexpr size_t kBytesMax = 32;
  const std::string_view gap =
      rest.substr(0, rest.substr(0, kBytesMax).find_first_not_of(" \t\r\n"));
  if (gap.size() > kBytesMax || std::count(gap.begin(), gap.end(), '\n') != 1) return {};
  const std::string_view next = FirstCharacters(rest.substr(gap.size()), 1);
  const bool continues = WritingOf(FirstCodePoint(next)) == Writing::kBigrams &&
                         CountHangul(previous) + CountHangul(next) == 0;
  return continues ? gap : std::string_view();
}

void ConsumeBigrams(std::string_view* text, VisitSegment visit) {
  std::string_view previous;
  for (bool is_last = false; !is_last;) {
    const std::string_view cluster = ConsumeCluster(text);
    text->remove_prefix(LineBreakAfter(cluster, *text).size());
    is_last = WritingOf(FirstCodePoint(*text)) != Writing::kBigrams;
    const bool is_alone = previous.empty() && is_last;
    visit(cluster, is_alone ? SegmentKind::kLoneCharacter : SegmentKind::kCharacter);
    if (!previous.empty()) visit({previous.begin(), cluster.end()}, SegmentKind::kBigram);
    previous = cluster;
  }
}

}  // namespace

void ForEachSegment(std::string_view text, VisitSegment visit) {
  while (!text.empty()) {
    switch (WritingOf(FirstCodePoint(text))) {
      case Writing::kNone:
        ConsumeCodePoint(&text);
        break;
      case Writing::kSpaced:
        ConsumeJoinedWords(&text, visit);
        break;
      case Writing::kBigrams:
        ConsumeBigrams(&text, visit);
        break;
      case Writing::kDictionary:
        ForEachDictionaryWord(ConsumeRun(&text, Writing::kDictionary), [&](std::string_view word) {
          visit(word, SegmentKind::kWord);
          ForEachCompoundPart({&word, 1},
                              [&](std::string_view part) { visit(part, SegmentKind::kPart); });
        });
        break;
    }
  }
}

SymbolForms SymbolFormsOf(std::string_view text, std::string_view word) {
  SymbolForms forms;
  if (absl::ascii_isdigit(word.front())) return forms;
  const auto begin = static_cast<size_t>(word.data() - text.data());
  if (begin > 0 && std::string_view(".#@$").contains(text[begin - 1])) {
    size_t previous = begin - 1;
    while (previous > 0 && (text[--previous] & 0xC0) == 0x80) {
    }
    const std::string_view before = text.substr(previous, begin - 1 - previous);
    // A repeated symbol is punctuation, as in "...and" or "##Title".
    if (!before.starts_with(text[begin - 1])) {
      forms.with_prefix = text.substr(begin - 1, word.size() + 1);
      forms.is_prefix_inside = !before.empty() && IsWordCharacter(FirstCodePoint(before));
    }
  }
  const std::string_view rest = text.substr(begin + word.size());
  for (const std::string_view suffix : {"++", "+", "#"}) {
    if (!rest.starts_with(suffix)) continue;
    // Before another word, the symbol joins the two, as in "a+b" or "issue#12". But see "C++20".
    const std::string_view next = rest.substr(suffix.size());
    if (next.empty() || WritingOf(FirstCodePoint(next)) != Writing::kSpaced || suffix == "++" ||
        (suffix == "#" && word.size() == 1)) {
      forms.with_suffix = text.substr(begin, word.size() + suffix.size());
    }
    break;
  }
  return forms;
}

void ForEachIdentifierPart(std::string_view identifier,
                           absl::FunctionRef<void(std::string_view)> visit) {
  if (absl::ascii_isdigit(identifier.front())) return visit(identifier);
  for (std::string_view rest = identifier; !rest.empty();) {
    ConsumeWhile(&rest, [](int32_t c) { return c == '_'; });
    if (rest.empty()) return;
    const char* const begin = rest.data();
    for (int32_t previous = ConsumeCodePoint(&rest); !rest.empty() && rest.front() != '_';) {
      std::string_view after = rest;
      const int32_t c = ConsumeCodePoint(&after);
      // The "s" of "URLs" does not make a word of "Ls".
      const bool is_plural = after.starts_with('s') && !u_islower(FirstCodePoint(after.substr(1)));
      if (u_isupper(c) &&
          (!u_isupper(previous) || (u_islower(FirstCodePoint(after)) && !is_plural)))
        break;
      previous = c;
      rest = after;
    }
    visit({begin, rest.data()});
  }
}

void ForEachOneCharacterWord(std::string_view text,
                             absl::FunctionRef<void(std::string_view)> visit) {
  // The first syllables of the particles that Korean attaches to nouns.
  constexpr std::string_view kParticles = "은는이가을를의에도와과로으만";
  while (!text.empty()) {
    ConsumeWhile(&text, [](int32_t c) { return WritingOf(c) != Writing::kBigrams; });
    const std::string_view run = ConsumeRun(&text, Writing::kBigrams);
    if (run.empty()) return;
    ForEachDictionaryWord(run, [&](std::string_view word) {
      const std::string_view first = FirstCharacters(word, 1);
      const std::string_view rest = word.substr(first.size());
      const bool has_particle =
          !rest.empty() && CountHangul(word) <= 3 && kParticles.contains(FirstCharacters(rest, 1));
      if (has_particle || (rest.empty() && IsIdeographic(word))) visit(first);
    });
  }
}

}  // namespace vectron
