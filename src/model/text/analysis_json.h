#pragma once

#include <simdjson.h>

#include <string>
#include <string_view>

#include "base/error.h"
#include "model/payload/index.h"

// The JSON form of text index options, as used by the REST API:
//   {"tokenizer":"word","stopwords":"english","stemmer":{"type":"snowball","language":"english"}}

namespace vectron {

// Sets the option named `key` in `text`. A JSON null leaves the option unchanged. Returns
// INVALID_ARGUMENT for an unknown option or an invalid value.
Status SetTextOption(std::string_view key, simdjson::dom::element value, TextAnalysis* text);
// Like the above, but takes the value as JSON text.
Status SetTextOption(std::string_view key, std::string_view value, TextAnalysis* text);

// Sorts lists and replaces language codes with names ("en" becomes "english"), so that equivalent
// options compare equal. Returns INVALID_ARGUMENT for an invalid value.
Status NormalizeTextAnalysis(TextAnalysis* text);

// Appends the options as the JSON members of a text index, without enclosing braces.
void AppendTextOptions(const TextAnalysis& text, std::string* json);

}  // namespace vectron
