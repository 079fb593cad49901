#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <string_view>

// Splits text of any language into the overlapping segments that Tokenizer::kAuto indexes (ADR 92).

namespace vectron {

enum class SegmentKind : uint8_t {
  // A run of letters and digits. In Thai, Lao, Khmer and Burmese, a word of ICU's dictionaries.
  kWord,
  kPart,        // "User" of "getUserName", "8" of "utf8", or an Arabic word without its article.
  kIdentifier,  // Words that are joined by underscores.
  kCompound,    // "wi-fi", "1.21.0" or "C++".
  // Chinese, Japanese and Korean are split into characters and pairs of adjacent characters, as by
  // Lucene's CJKBigramFilter.
  kCharacter,
  kLoneCharacter,  // A character that is in no pair.
  kBigram,
};

// `segment` points into the text.
using VisitSegment = absl::FunctionRef<void(std::string_view segment, SegmentKind kind)>;

// Visits words and characters in text order. Takes linear time.
void ForEachSegment(std::string_view text, VisitSegment visit);

// A word together with the symbols beside it that change its meaning. Empty if there are none.
struct SymbolForms {
  std::string_view with_prefix;  // ".NET", "#include", "@user" or "$HOME".
  std::string_view with_suffix;  // "C++", "C#" or "Disney+".
  // Whether the prefix follows another word, as in "ASP.NET" or "end.Next".
  bool is_prefix_inside = false;
};
// `word` is a segment of `text` of the kind kWord. The results point into `text`.
SymbolForms SymbolFormsOf(std::string_view text, std::string_view word);

// Splits an identifier for Tokenizer::kCode: at underscores, and before a capital letter that
// starts a word, as in "get|User" and "HTTP|Server". A number such as "0xFF" is one part.
void ForEachIdentifierPart(std::string_view identifier,
                           absl::FunctionRef<void(std::string_view)> visit);

// Visits the Chinese, Japanese and Korean characters that are probably words of their own, although
// they have neighbors. Bigrams would find such a word only beside the same neighbor.
void ForEachOneCharacterWord(std::string_view text,
                             absl::FunctionRef<void(std::string_view)> visit);

}  // namespace vectron
