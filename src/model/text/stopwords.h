#pragma once

#include <string_view>

namespace vectron {

// Returns the stop words of `language` in lowercase, separated by spaces: articles, pronouns,
// prepositions, conjunctions and auxiliary verbs. The list includes the fragments that tokenizers
// produce from contractions, such as "don" and "t" from "don't". Returns "" if the language has no
// list.
std::string_view StopwordsOf(std::string_view language);

}  // namespace vectron
