#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <string>
#include <string_view>

// Unicode helpers based on ICU. All text is UTF-8. Invalid bytes are left unchanged and are never
// part of a word. A "character" is a code point. All functions are thread-safe.

namespace vectron {

// Removes and returns the first code point of `text`, which must not be empty. Returns a negative
// value for invalid UTF-8.
int32_t ConsumeCodePoint(std::string_view* text);
size_t CountCharacters(std::string_view text);
// Returns the first `count` characters, or all of `text` if it is shorter.
std::string_view FirstCharacters(std::string_view text, size_t count);

// Returns true for letters, numbers and combining marks. Combining marks are included because Hindi
// and Thai write vowels with them, so their words would otherwise be split at those vowels.
bool IsWordCharacter(int32_t character);
bool IsWhiteSpace(int32_t character);
// Returns true for the Chinese, Japanese, Thai, Lao, Khmer and Burmese scripts, which are written
// without spaces between words.
bool IsScriptWithoutSpaces(int32_t character);
// Whether all characters are ideographs, such as Chinese characters.
bool IsIdeographic(std::string_view text);
// Returns the number of Korean syllables.
size_t CountHangul(std::string_view text);

// Replaces full-width and half-width characters and Latin ligatures by their NFKD form, so "ＡＩ"
// becomes "AI". Full NFKD is not applied: it would turn "™" into letters of the preceding word, and
// decompose Thai words so that dictionary lookups fail. The result points into `text` or `*buffer`.
std::string_view FoldGlyphVariants(std::string_view text, std::string* buffer);
// Normalizes `text` to NFC, which composes accents with their letters, in linear time. The result
// points into `text` or `*buffer`.
std::string_view ComposeAccents(std::string_view text, std::string* buffer);
void ToLower(std::string* text);
// Strips accents from Latin letters, so "Ærøskøbing" becomes "AEroskobing". Characters without an
// ASCII form are unchanged.
void FoldToAscii(std::string* text);

enum class CaseFolding : uint8_t { kNone, kDefault, kTurkish };
// Removes invisible characters, applies NFKC and folds the case. This function and the next take
// quadratic time, and require valid UTF-8.
void NormalizeCharacters(std::string* word, CaseFolding folding);
// Removes the marks that users often leave out: Latin and Greek accents, and Arabic and Hebrew
// vowels. Keeps those that distinguish letters, as in Cyrillic, Indic scripts, Thai and Japanese.
void FoldMarks(std::string* word);

// Splits `text` at ICU's word boundaries. `visit` must not call this function.
void ForEachDictionaryWord(std::string_view text, absl::FunctionRef<void(std::string_view)> visit);

}  // namespace vectron
