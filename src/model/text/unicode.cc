#include "model/text/unicode.h"

#include <absl/strings/ascii.h>
#include <unicode/bytestream.h>
#include <unicode/casemap.h>
#include <unicode/normalizer2.h>
#include <unicode/ubrk.h>
#include <unicode/uchar.h>
#include <unicode/unistr.h>
#include <unicode/uscript.h>
#include <unicode/utext.h>
#include <unicode/utf8.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "base/check.h"

namespace vectron {
namespace {

bool IsAscii(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return (c & 0x80) == 0; });
}

constexpr uint32_t kMarks = U_GC_M_MASK;

// Returns the conventional ASCII spelling of a letter that does not decompose into an ASCII letter
// and accents, or "" if there is none.
std::string_view AsciiSpelling(UChar32 character) {
  static constexpr std::pair<UChar32, std::string_view> kLetters[] = {
      {0xC6, "AE"}, {0xD0, "D"},   {0xD8, "O"},   {0xDE, "TH"}, {0xDF, "ss"}, {0xE6, "ae"},
      {0xF0, "d"},  {0xF8, "o"},   {0xFE, "th"},  {0x110, "D"}, {0x111, "d"}, {0x126, "H"},
      {0x127, "h"}, {0x131, "i"},  {0x138, "q"},  {0x141, "L"}, {0x142, "l"}, {0x14A, "N"},
      {0x14B, "n"}, {0x152, "OE"}, {0x153, "oe"}, {0x166, "T"}, {0x167, "t"}, {0x18F, "A"},
      {0x259, "a"}, {0x1E9E, "SS"}};
  const auto* const found =
      std::lower_bound(std::begin(kLetters), std::end(kLetters), character,
                       [](const auto& letter, UChar32 target) { return letter.first < target; });
  if (found == std::end(kLetters) || found->first != character) return {};
  return found->second;
}

// If the character is ASCII once its accents are stripped, appends that form and returns true.
bool AppendWithoutAccents(UChar32 character, std::string* out) {
  UErrorCode error = U_ZERO_ERROR;
  const icu::Normalizer2* const normalizer = icu::Normalizer2::getNFKDInstance(error);
  VECTRON_CHECK(U_SUCCESS(error));
  icu::UnicodeString parts;
  if (!normalizer->getDecomposition(character, parts)) return false;
  const size_t size = out->size();
  for (int32_t i = 0; i < parts.length(); i = parts.moveIndex32(i, 1)) {
    const UChar32 part = parts.char32At(i);
    if ((U_GET_GC_MASK(part) & kMarks) != 0) continue;
    if (part >= 0x80) {
      out->resize(size);
      return false;
    }
    out->push_back(static_cast<char>(part));
  }
  return true;
}

// Whether users leave out this mark after the letter `base`, or regard it as the same letter.
bool IsOptionalMark(UChar32 base, UChar32 mark) {
  // Cyrillic й, ў and ї are letters of their own, but ё is often written as е.
  if (base >= 0x400 && base < 0x530 && (mark == 0x306 || (mark == 0x308 && base == 0x456))) {
    return false;
  }
  const bool is_accent = mark >= 0x300 && mark < 0x370;
  const bool is_hebrew_or_arabic = mark >= 0x590 && mark < 0x700 && u_getCombiningClass(mark) != 0;
  return is_accent || is_hebrew_or_arabic || mark == 0x640 /*tatweel*/ || mark == 0x93C /*nukta*/;
}

// Unifies the Arabic and Persian letters that are used interchangeably, and all decimal digits.
UChar32 UnifiedCharacter(UChar32 character) {
  if (character == 0x671) return 0x627;                        // alef
  if (character == 0x649 || character == 0x6CC) return 0x64A;  // yeh
  if (character == 0x6A9) return 0x643;                        // kaf
  if (character == 0x629) return 0x647;                        // heh
  return u_isdigit(character) ? '0' + u_charDigitValue(character) : character;
}

icu::UnicodeString Normalized(const icu::Normalizer2* (*get_form)(UErrorCode&),
                              const icu::UnicodeString& text) {
  UErrorCode error = U_ZERO_ERROR;
  const icu::Normalizer2* const form = get_form(error);
  VECTRON_CHECK(U_SUCCESS(error));
  return form->normalize(text, error);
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

}  // namespace

int32_t ConsumeCodePoint(std::string_view* text) {
  const auto* const bytes = reinterpret_cast<const uint8_t*>(text->data());
  const auto size = static_cast<int64_t>(text->size());
  int64_t i = 0;
  UChar32 character;
  U8_NEXT(bytes, i, size, character);
  text->remove_prefix(static_cast<size_t>(i));
  return character;
}

size_t CountCharacters(std::string_view text) {
  return static_cast<size_t>(std::count_if(
      text.begin(), text.end(), [](char c) { return !U8_IS_TRAIL(static_cast<uint8_t>(c)); }));
}

std::string_view FirstCharacters(std::string_view text, size_t count) {
  size_t end = 0;
  for (; end < text.size(); ++end) {
    if (!U8_IS_TRAIL(static_cast<uint8_t>(text[end])) && count-- == 0) break;
  }
  return text.substr(0, end);
}

bool IsWordCharacter(int32_t character) {
  if (character < 0x80) {
    return (character >= 'a' && character <= 'z') || (character >= 'A' && character <= 'Z') ||
           (character >= '0' && character <= '9');
  }
  return u_isUAlphabetic(character) != 0 ||
         (U_GET_GC_MASK(character) & (U_GC_N_MASK | kMarks)) != 0;
}

bool IsWhiteSpace(int32_t character) { return character >= 0 && u_isUWhiteSpace(character) != 0; }

bool IsScriptWithoutSpaces(int32_t character) {
  if (character < 0xE00) return false;
  UErrorCode error = U_ZERO_ERROR;
  switch (uscript_getScript(character, &error)) {
    case USCRIPT_HAN:
    case USCRIPT_HIRAGANA:
    case USCRIPT_KATAKANA:
    case USCRIPT_KHMER:
    case USCRIPT_LAO:
    case USCRIPT_MYANMAR:
    case USCRIPT_THAI:
      return true;
    default:
      return false;
  }
}

bool IsIdeographic(std::string_view text) {
  while (!text.empty()) {
    if (!u_hasBinaryProperty(ConsumeCodePoint(&text), UCHAR_IDEOGRAPHIC)) return false;
  }
  return true;
}

size_t CountHangul(std::string_view text) {
  size_t count = 0;
  while (!text.empty()) {
    const UChar32 character = ConsumeCodePoint(&text);
    if (character >= 0xAC00 && character <= 0xD7A3) ++count;
  }
  return count;
}

std::string_view FoldGlyphVariants(std::string_view text, std::string* buffer) {
  // In UTF-8, all full-width and half-width forms and Latin ligatures start with the byte 0xEF.
  if (!text.contains('\xEF')) return text;
  UErrorCode error = U_ZERO_ERROR;
  const icu::Normalizer2* const normalizer = icu::Normalizer2::getNFKDInstance(error);
  VECTRON_CHECK(U_SUCCESS(error));
  buffer->clear();
  icu::UnicodeString parts;
  while (!text.empty()) {
    const std::string_view before = text;
    const UChar32 character = ConsumeCodePoint(&text);
    const bool is_variant = (character >= 0xFB00 && character <= 0xFB06) ||
                            (character >= 0xFF01 && character <= 0xFFDC);
    if (is_variant && normalizer->getDecomposition(character, parts)) {
      parts.toUTF8String(*buffer);
    } else {
      buffer->append(before.substr(0, before.size() - text.size()));
    }
  }
  return *buffer;
}

std::string_view ComposeAccents(std::string_view text, std::string* buffer) {
  if (IsAscii(text)) return text;
  UErrorCode error = U_ZERO_ERROR;
  const icu::Normalizer2* const normalizer = icu::Normalizer2::getNFCInstance(error);
  VECTRON_CHECK(U_SUCCESS(error));
  buffer->clear();
  icu::StringByteSink<std::string> sink(buffer);
  // Sorting a run of combining marks takes quadratic time, so cut runs that are longer than any
  // language needs, as the Stream-Safe Text Format does (Unicode Standard Annex 15, section 13).
  constexpr int kMarksMax = 30;
  int mark_count = 0;
  for (std::string_view rest = text; !rest.empty();) {
    const size_t offset = text.size() - rest.size();
    mark_count = normalizer->hasBoundaryBefore(ConsumeCodePoint(&rest)) ? 0 : mark_count + 1;
    if (mark_count <= kMarksMax) continue;
    normalizer->normalizeUTF8(0, text.substr(0, offset), sink, nullptr, error);
    text.remove_prefix(offset);
    mark_count = 1;
  }
  if (buffer->empty() && normalizer->isNormalizedUTF8(text, error)) return text;
  normalizer->normalizeUTF8(0, text, sink, nullptr, error);
  VECTRON_CHECK(U_SUCCESS(error));
  return *buffer;
}

void ToLower(std::string* text) {
  if (IsAscii(*text)) {
    return absl::AsciiStrToLower(text);
  }
  UErrorCode error = U_ZERO_ERROR;
  std::string lower;
  icu::StringByteSink<std::string> sink(&lower);
  icu::CaseMap::utf8ToLower("", 0, *text, sink, nullptr, error);
  VECTRON_CHECK(U_SUCCESS(error));
  *text = std::move(lower);
}

void FoldToAscii(std::string* text) {
  if (IsAscii(*text)) return;
  std::string folded;
  folded.reserve(text->size());
  for (std::string_view rest = *text; !rest.empty();) {
    const std::string_view before = rest;
    const UChar32 character = ConsumeCodePoint(&rest);
    const std::string_view bytes = before.substr(0, before.size() - rest.size());
    // Drop combining accents (U+0300 to U+036F).
    if (character >= 0x300 && character < 0x370) continue;
    const std::string_view ascii = character < 0x80 ? std::string_view() : AsciiSpelling(character);
    if (!ascii.empty()) {
      folded.append(ascii);
    } else if (character < 0x80 || !AppendWithoutAccents(character, &folded)) {
      folded.append(bytes);
    }
  }
  *text = std::move(folded);
}

void NormalizeCharacters(std::string* word, CaseFolding folding) {
  if (folding != CaseFolding::kTurkish && IsAscii(*word)) {
    if (folding == CaseFolding::kDefault) absl::AsciiStrToLower(word);
    return;
  }
  icu::UnicodeString visible;
  for (std::string_view rest = *word; !rest.empty();) {
    const UChar32 character = ConsumeCodePoint(&rest);
    if (!u_hasBinaryProperty(character, UCHAR_DEFAULT_IGNORABLE_CODE_POINT)) visible += character;
  }
  icu::UnicodeString text = Normalized(icu::Normalizer2::getNFKCInstance, visible);
  if (folding != CaseFolding::kNone) {
    text.foldCase(folding == CaseFolding::kTurkish ? U_FOLD_CASE_EXCLUDE_SPECIAL_I : 0);
  }
  word->clear();
  text.toUTF8String(*word);
}

void FoldMarks(std::string* word) {
  if (IsAscii(*word)) return;
  const icu::UnicodeString parts =
      Normalized(icu::Normalizer2::getNFDInstance, icu::UnicodeString::fromUTF8(*word));
  icu::UnicodeString kept;
  UChar32 base = 0;
  for (int32_t i = 0; i < parts.length(); i = parts.moveIndex32(i, 1)) {
    if (IsOptionalMark(base, parts.char32At(i))) continue;
    base = parts.char32At(i);
    const std::string_view ascii = AsciiSpelling(base);
    for (const char c : ascii) kept += UChar32{c};
    if (ascii.empty()) kept += UnifiedCharacter(base);
  }
  word->clear();
  Normalized(icu::Normalizer2::getNFCInstance, kept).toUTF8String(*word);
}

void ForEachDictionaryWord(std::string_view text, absl::FunctionRef<void(std::string_view)> visit) {
  WordBreaker::ForCurrentThread().ForEachWord(text, visit);
}

}  // namespace vectron
