#pragma once

#include <cstdint>
#include <string>
#include <string_view>

// What Unicode says of characters, from ICU. Texts are UTF-8; bytes that are none stay as they are,
// and are no part of words. All functions may be called from any thread.

namespace vectron {

// Takes the first character off `text`, which has one. Negative for bytes that are no character.
int32_t TakeCharacter(std::string_view* text);
size_t CountCharacters(std::string_view text);
// The first `count` characters, or all of it.
std::string_view FirstCharacters(std::string_view text, size_t count);

// Letters, digits, other numbers, and the marks that belong to letters: without these, Hindi and
// Thai would fall to pieces.
bool IsWordCharacter(int32_t character);
bool IsWhiteSpace(int32_t character);
// Of Chinese, Japanese, Thai, Lao, Khmer or Burmese, which put no spaces between words.
bool IsOfSpacelessScript(int32_t character);
// Whether all characters are ideographs, such as Chinese characters.
bool IsIdeographic(std::string_view text);

// With accents in one character with their letters (NFC), as most texts have them. Points into
// `text` or `*buffer`.
std::string_view ComposeAccents(std::string_view text, std::string* buffer);
void ToLower(std::string* text);
// Latin letters lose their accents: "Ærøskøbing" becomes "AEroskobing". What has no ASCII form
// stays.
void FoldToAscii(std::string* text);

}  // namespace vectron
