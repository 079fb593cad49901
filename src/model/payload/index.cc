#include "model/payload/index.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <simdjson.h>

#include <algorithm>
#include <initializer_list>
#include <iterator>
#include <span>
#include <utility>

#include "model/payload/filter.h"

namespace vectron {
namespace {

template <typename Enum>
struct Name {
  Enum value;
  std::string_view name;
};

constexpr Name<PayloadType> kTypeNames[] = {
    {PayloadType::kKeyword, "keyword"}, {PayloadType::kInteger, "integer"},
    {PayloadType::kFloat, "float"},     {PayloadType::kBool, "bool"},
    {PayloadType::kGeo, "geo"},         {PayloadType::kDatetime, "datetime"},
    {PayloadType::kText, "text"},       {PayloadType::kUuid, "uuid"},
};
constexpr Name<Tokenizer> kTokenizerNames[] = {
    {Tokenizer::kWord, "word"},     {Tokenizer::kWhitespace, "whitespace"},
    {Tokenizer::kPrefix, "prefix"}, {Tokenizer::kMultilingual, "multilingual"},
    {Tokenizer::kAuto, "auto"},     {Tokenizer::kCode, "code"},
};
constexpr Name<MemoryPlacement> kMemoryNames[] = {
    {MemoryPlacement::kCold, "cold"},
    {MemoryPlacement::kCached, "cached"},
    {MemoryPlacement::kPinned, "pinned"},
};

// Returns an empty name for an unknown value, which can come from external input.
template <typename Enum>
std::string_view NameOf(std::span<const Name<Enum>> names, Enum value) {
  for (const auto& entry : names) {
    if (entry.value == value) return entry.name;
  }
  return {};
}

template <typename Enum>
StatusOr<Enum> FromName(std::string_view what, std::span<const Name<Enum>> names,
                        std::string_view name) {
  std::vector<std::string_view> valid_names;
  for (const auto& entry : names) {
    if (entry.name == name) return entry.value;
    valid_names.push_back(entry.name);
  }
  return InvalidArgument(fmt::format("'{}' is not a valid {}; expected one of {}", name, what,
                                     fmt::join(valid_names, ", ")));
}

struct Language {
  std::string_view name;
  std::string_view code;
  bool has_stopwords;
  bool has_stemmer;
};
constexpr Language kLanguages[] = {
    {"arabic", "ar", true, true},       {"armenian", "hy", false, true},
    {"azerbaijani", "az", true, false}, {"basque", "eu", true, false},
    {"bengali", "bn", true, false},     {"catalan", "ca", true, false},
    {"chinese", "zh", true, false},     {"danish", "da", true, true},
    {"dutch", "nl", true, true},        {"english", "en", true, true},
    {"finnish", "fi", true, true},      {"french", "fr", true, true},
    {"german", "de", true, true},       {"greek", "el", true, true},
    {"hebrew", "he", true, false},      {"hinglish", "hi-en", true, false},
    {"hungarian", "hu", true, true},    {"indonesian", "id", true, false},
    {"italian", "it", true, true},      {"japanese", "jp", true, false},
    {"kazakh", "kk", true, false},      {"nepali", "ne", true, false},
    {"norwegian", "no", true, true},    {"portuguese", "pt", true, true},
    {"romanian", "ro", true, true},     {"russian", "ru", true, true},
    {"slovene", "sl", true, false},     {"spanish", "es", true, true},
    {"swedish", "sv", true, true},      {"tajik", "tg", true, false},
    {"tamil", "ta", false, true},       {"turkish", "tr", true, true},
};

// Validates `*name`, and replaces a language code with the language's name.
Status NormalizeLanguage(std::string_view what, bool Language::* is_supported, std::string* name) {
  std::vector<std::string_view> valid_names;
  for (const Language& language : kLanguages) {
    if (!(language.*is_supported)) continue;
    if (*name == language.name || *name == language.code) {
      *name = language.name;
      return OkStatus();
    }
    valid_names.push_back(language.name);
  }
  return InvalidArgument(fmt::format("no {} are available for language '{}'; expected one of {}",
                                     what, *name, fmt::join(valid_names, ", ")));
}

void SortUnique(std::vector<std::string>* list) {
  std::sort(list->begin(), list->end());
  list->erase(std::unique(list->begin(), list->end()), list->end());
}

Status NormalizeText(TextAnalysis* text) {
  if (TokenizerName(text->tokenizer).empty()) return InvalidArgument("unknown tokenizer");
  text->scoring |= text->tokenizer == Tokenizer::kAuto;
  text->keeps_symbols &= text->tokenizer == Tokenizer::kAuto;
  if (text->min_token_len.value_or(0) > text->max_token_len.value_or(UINT32_MAX)) {
    return InvalidArgument(fmt::format("min_token_len is {}, which is more than max_token_len, {}",
                                       *text->min_token_len, *text->max_token_len));
  }
  for (std::string& language : text->stopword_languages) {
    VECTRON_RETURN_IF_ERROR(NormalizeLanguage("stop words", &Language::has_stopwords, &language));
  }
  SortUnique(&text->stopword_languages);
  for (const std::string& word : text->stopwords) {
    if (!simdjson::validate_utf8(word)) return InvalidArgument("a stop word is not valid UTF-8");
  }
  SortUnique(&text->stopwords);
  if (!text->stemmer.has_value() || *text->stemmer == "none") return OkStatus();
  return NormalizeLanguage("stemmers", &Language::has_stemmer, &*text->stemmer);
}

// Checks that the index type supports every option that is set.
Status CheckOptions(const PayloadIndex& index) {
  using enum PayloadType;
  struct Option {
    std::string_view name;
    bool is_set;
    std::initializer_list<PayloadType> types;
  };
  const TextAnalysis& text = index.text;
  const Option options[] = {
      {"prefix", index.prefix.has_value(), {kKeyword}},
      {"lookup", index.lookup.has_value(), {kInteger}},
      {"range", index.range.has_value(), {kInteger}},
      {"is_tenant", index.is_tenant.has_value(), {kKeyword, kUuid}},
      {"is_principal", index.is_principal.has_value(), {kInteger, kFloat, kDatetime}},
      {"scoring", text.scoring, {kText}},
      {"tokenizer", text.tokenizer != Tokenizer::kWord, {kText}},
      {"min_token_len", text.min_token_len.has_value(), {kText}},
      {"max_token_len", text.max_token_len.has_value(), {kText}},
      {"lowercase", text.lowercase.has_value(), {kText}},
      {"ascii_folding", text.ascii_folding.has_value(), {kText}},
      {"phrase_matching", text.phrase_matching.has_value(), {kText}},
      {"stopwords", !text.stopword_languages.empty() || !text.stopwords.empty(), {kText}},
      {"stemmer", text.stemmer.has_value(), {kText}},
  };
  for (const Option& option : options) {
    const auto& types = option.types;
    if (!option.is_set || std::ranges::contains(types, index.type)) {
      continue;
    }
    return InvalidArgument(fmt::format("an index of type {} has no option '{}'",
                                       PayloadTypeName(index.type), option.name));
  }
  return OkStatus();
}

size_t SchemaEntryBytes(std::string_view field, const PayloadIndex& index) {
  size_t bytes = field.size() + index.nested.size();
  for (const std::string& word : index.text.stopwords) bytes += word.size();
  return bytes;
}

}  // namespace

std::string_view PayloadTypeName(PayloadType type) { return NameOf<PayloadType>(kTypeNames, type); }
std::string_view TokenizerName(Tokenizer tokenizer) {
  return NameOf<Tokenizer>(kTokenizerNames, tokenizer);
}
std::string_view MemoryPlacementName(MemoryPlacement memory) {
  return NameOf<MemoryPlacement>(kMemoryNames, memory);
}

StatusOr<PayloadType> PayloadTypeFromName(std::string_view name) {
  return FromName<PayloadType>("payload index type", kTypeNames, name);
}
StatusOr<Tokenizer> TokenizerFromName(std::string_view name) {
  return FromName<Tokenizer>("tokenizer", kTokenizerNames, name);
}
StatusOr<MemoryPlacement> MemoryPlacementFromName(std::string_view name) {
  return FromName<MemoryPlacement>("memory placement", kMemoryNames, name);
}

Status NormalizePayloadIndex(PayloadIndex* index) {
  if (PayloadTypeName(index->type).empty()) {
    return InvalidArgument("the payload index type is missing or unknown");
  }
  if (index->memory.has_value() && MemoryPlacementName(*index->memory).empty()) {
    return InvalidArgument("unknown memory placement");
  }
  VECTRON_RETURN_IF_ERROR(CheckOptions(*index));
  if (!index->lookup.value_or(true) && !index->range.value_or(true)) {
    // Qdrant clients expect this exact wording.
    return MakeError(
        Reason::kInvalidArgument,
        "Validation error: the 'lookup' and 'range' capabilities can't be both disabled",
        {{"field", "field_schema"}});
  }
  return NormalizeText(&index->text);
}

Status CheckPayloadIndex(const PayloadPath& field, const PayloadIndex& index,
                         ClusterVersion version) {
  if (index.text.scoring) VECTRON_RETURN_IF_ERROR(RequireFeature(kTextSearch, version));
  if (index.text.keeps_symbols) VECTRON_RETURN_IF_ERROR(RequireFeature(kSymbolTerms, version));
  if (index.text.tokenizer == Tokenizer::kCode)
    VECTRON_RETURN_IF_ERROR(RequireFeature(kCodeTokenizer, version));
  if (index.nested.empty()) return OkStatus();
  VECTRON_ASSIGN_OR_RETURN(const PayloadPath array, ParseNestedPath(index.nested));
  if (!field.ToString().starts_with(array.ToString() + ".")) {
    return InvalidArgument(
        fmt::format("the field '{}' is not inside the elements of '{}', which "
                    "the option 'nested' names",
                    field.ToString(), index.nested));
  }
  if (index.text.scoring) {
    return MakeError(Reason::kUnsupported,
                     "a text index cannot have both 'nested' and 'scoring', because the elements "
                     "of an array are not scored separately");
  }
  return RequireFeature(kNestedIndexes, version);
}

Status PutPayloadIndex(const std::string& field, PayloadIndex index, PayloadSchema* schema) {
  size_t count = 1;
  size_t bytes = SchemaEntryBytes(field, index);
  for (const auto& [other, other_index] : *schema) {
    if (other == field) continue;
    ++count;
    bytes += SchemaEntryBytes(other, other_index);
  }
  if (count > kPayloadIndexesMax) {
    return MakeError(
        Reason::kLimitExceeded,
        fmt::format("a collection can have at most {} payload indexes", kPayloadIndexesMax));
  }
  if (bytes > kPayloadSchemaBytesMax) {
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("the field names and stop words of the collection's payload "
                                 "indexes would total {} bytes; the limit is {}",
                                 bytes, kPayloadSchemaBytesMax));
  }
  (*schema)[field] = std::move(index);
  return OkStatus();
}

}  // namespace vectron
