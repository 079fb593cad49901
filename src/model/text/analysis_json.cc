#include "model/text/analysis_json.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <optional>
#include <utility>
#include <vector>

#include "base/budget.h"
#include "base/json_object.h"

namespace vectron {
namespace {

using Value = simdjson::dom::element;

Status InvalidOption(std::string_view key, std::string_view expected) {
  return InvalidArgument(fmt::format("'{}': expected {}", key, expected));
}

Status ReadStringOption(std::string_view key, Value value, std::string* text) {
  std::string_view found;
  if (value.get(found) != simdjson::SUCCESS) return InvalidOption(key, "a string");
  text->assign(found);
  return OkStatus();
}

Status ReadLength(std::string_view key, Value value, std::optional<uint32_t>* length) {
  uint64_t number = 0;
  if (value.get(number) != simdjson::SUCCESS || number > UINT32_MAX) {
    return InvalidOption(key, "a non-negative integer");
  }
  *length = static_cast<uint32_t>(number);
  return OkStatus();
}

Status ReadBool(std::string_view key, Value value, std::optional<bool>* option) {
  bool is_true = false;
  if (value.get(is_true) != simdjson::SUCCESS) return InvalidOption(key, "true or false");
  *option = is_true;
  return OkStatus();
}

Status ReadStringList(std::string_view key, Value value, std::vector<std::string>* texts) {
  texts->clear();
  if (value.is_null()) return OkStatus();
  simdjson::dom::array array;
  if (value.get(array) != simdjson::SUCCESS) return InvalidOption(key, "an array of strings");
  for (const Value element : array) {
    VECTRON_RETURN_IF_ERROR(ReadStringOption(key, element, &texts->emplace_back()));
  }
  return OkStatus();
}

// Accepts "english" or {"languages":["english"],"custom":["foo"]}.
Status ReadStopwords(Value value, TextAnalysis* text) {
  text->stopword_languages.clear();
  text->stopwords.clear();
  if (value.is_string())
    return ReadStringOption("stopwords", value, &text->stopword_languages.emplace_back());
  simdjson::dom::object object;
  if (value.get(object) != simdjson::SUCCESS) {
    return InvalidOption("stopwords", "a language, or an object with 'languages' and 'custom'");
  }
  for (const auto member : object) {
    if (member.key != "languages" && member.key != "custom") {
      return InvalidArgument(fmt::format("'stopwords' has no member '{}'", member.key));
    }
    auto* const list = member.key == "custom" ? &text->stopwords : &text->stopword_languages;
    VECTRON_RETURN_IF_ERROR(ReadStringList(member.key, member.value, list));
  }
  return OkStatus();
}

// Accepts {"type":"snowball","language":"english"} or {"type":"none"}.
Status ReadStemmer(Value value, TextAnalysis* text) {
  simdjson::dom::object object;
  if (value.get(object) != simdjson::SUCCESS)
    return InvalidOption("stemmer", "an object with a 'type'");
  std::string type;
  std::string language;
  for (const auto member : object) {
    if (member.value.is_null()) continue;
    if (member.key != "type" && member.key != "language") {
      return InvalidArgument(fmt::format("'stemmer' has no member '{}'", member.key));
    }
    VECTRON_RETURN_IF_ERROR(
        ReadStringOption(member.key, member.value, member.key == "type" ? &type : &language));
  }
  if (type != "snowball" && type != "none") {
    return InvalidArgument("the 'type' of a stemmer must be snowball or none");
  }
  if ((type == "none") != language.empty()) {
    return InvalidArgument(
        "a stemmer of type snowball requires a 'language', and type none does not accept one");
  }
  text->stemmer = type == "none" ? type : language;
  return OkStatus();
}

void AppendStringList(std::string_view key, const std::vector<std::string>& texts,
                      std::string* json) {
  if (texts.empty()) return;
  if (json->back() != '{') json->push_back(',');
  json->append(fmt::format(R"("{}":)", key));
  char separator = '[';
  for (const std::string& text : texts) {
    json->push_back(std::exchange(separator, ','));
    AppendJsonString(text, json);
  }
  json->push_back(']');
}

}  // namespace

Status SetTextOption(std::string_view key, Value value, TextAnalysis* text) {
  constexpr std::string_view kOptions[] = {"tokenizer", "min_token_len", "max_token_len",
                                           "lowercase", "ascii_folding", "phrase_matching",
                                           "stopwords", "stemmer"};
  if (std::count(std::begin(kOptions), std::end(kOptions), key) == 0) {
    return InvalidArgument(fmt::format("unknown field '{}'", key));
  }
  if (value.is_null()) return OkStatus();
  if (key == "tokenizer") {
    std::string name;
    VECTRON_RETURN_IF_ERROR(ReadStringOption(key, value, &name));
    VECTRON_ASSIGN_OR_RETURN(text->tokenizer, TokenizerFromName(name));
    return OkStatus();
  }
  if (key == "min_token_len") return ReadLength(key, value, &text->min_token_len);
  if (key == "max_token_len") return ReadLength(key, value, &text->max_token_len);
  if (key == "lowercase") return ReadBool(key, value, &text->lowercase);
  if (key == "ascii_folding") return ReadBool(key, value, &text->ascii_folding);
  if (key == "phrase_matching") return ReadBool(key, value, &text->phrase_matching);
  if (key == "stopwords") return ReadStopwords(value, text);
  return ReadStemmer(value, text);
}

Status SetTextOption(std::string_view key, std::string_view value, TextAnalysis* text) {
  MemoryCharge memory;
  VECTRON_RETURN_IF_ERROR(memory.Add(value.size() * kJsonDocumentBytesPerByte));
  simdjson::dom::parser parser;
  Value parsed;
  if (const auto error = parser.parse(simdjson::padded_string(value)).get(parsed)) {
    return InvalidOption(key, simdjson::error_message(error));
  }
  return SetTextOption(key, parsed, text);
}

Status NormalizeTextAnalysis(TextAnalysis* text) {
  PayloadIndex index{.type = PayloadType::kText, .text = std::move(*text)};
  const Status status = NormalizePayloadIndex(&index);
  *text = std::move(index.text);
  return status;
}

void AppendTextOptions(const TextAnalysis& text, std::string* json) {
  if (text.scoring) json->append(R"("scoring":{"type":"bm25"})");
  // Qdrant's clients reject a name that they do not know, and kAuto is the default with scoring.
  if (text.tokenizer != Tokenizer::kAuto) {
    json->append(fmt::format(R"({}"tokenizer":"{}")", text.scoring ? "," : "",
                             TokenizerName(text.tokenizer)));
  }
  const auto append = [json](std::string_view key, const auto& option) {
    if (option.has_value()) json->append(fmt::format(R"(,"{}":{})", key, *option));
  };
  append("min_token_len", text.min_token_len);
  append("max_token_len", text.max_token_len);
  append("lowercase", text.lowercase);
  append("ascii_folding", text.ascii_folding);
  append("phrase_matching", text.phrase_matching);
  if (text.stopword_languages.size() == 1 && text.stopwords.empty()) {
    json->append(fmt::format(R"(,"stopwords":"{}")", text.stopword_languages[0]));
  } else if (!text.stopword_languages.empty() || !text.stopwords.empty()) {
    json->append(R"(,"stopwords":{)");
    AppendStringList("languages", text.stopword_languages, json);
    AppendStringList("custom", text.stopwords, json);
    json->push_back('}');
  }
  if (!text.stemmer.has_value()) return;
  json->append(
      *text.stemmer == "none"
          ? R"(,"stemmer":{"type":"none"})"
          : fmt::format(R"(,"stemmer":{{"type":"snowball","language":"{}"}})", *text.stemmer));
}

}  // namespace vectron
