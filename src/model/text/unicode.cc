#include "model/text/unicode.h"

#include <absl/strings/ascii.h>
#include <unicode/bytestream.h>
#include <unicode/casemap.h>
#include <unicode/normalizer2.h>
#include <unicode/uchar.h>
#include <unicode/unistr.h>
#include <unicode/uscript.h>
#include <unicode/utf8.h>

#include <algorithm>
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
  if (text.find('\xEF') == std::string_view::npos) return text;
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

}  // namespace vectron
