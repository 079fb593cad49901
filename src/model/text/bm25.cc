#include "model/text/bm25.h"

#include <absl/container/btree_map.h>
#include <fmt/format.h>
#include <simdjson.h>

#include <bit>
#include <cmath>
#include <cstring>
#include <string>
#include <utility>

#include "base/budget.h"
#include "model/text/analysis_json.h"
#include "model/text/text_analyzer.h"

namespace vectron {
namespace {

// A. Appleby's MurmurHash3_x86_32 with seed 0.
uint32_t Murmur3(std::string_view text) {
  constexpr uint32_t kC1 = 0xcc9e2d51;
  constexpr uint32_t kC2 = 0x1b873593;
  const auto scramble = [](uint32_t block) { return std::rotl(block * kC1, 15) * kC2; };
  uint32_t hash = 0;
  size_t i = 0;
  for (; i + 4 <= text.size(); i += 4) {
    uint32_t block;
    std::memcpy(&block, text.data() + i, sizeof(block));
    hash = std::rotl(hash ^ scramble(block), 13) * 5 + 0xe6546b64;
  }
  uint32_t tail = 0;
  for (size_t k = text.size(); k > i; --k) tail = tail << 8 | static_cast<uint8_t>(text[k - 1]);
  hash ^= scramble(tail) ^ static_cast<uint32_t>(text.size());
  hash = (hash ^ hash >> 16) * 0x85ebca6b;
  hash = (hash ^ hash >> 13) * 0xc2b2ae35;
  return hash ^ hash >> 16;
}

uint32_t SparseIndexOfToken(std::string_view token) {
  const uint32_t hash = Murmur3(token);
  return hash >> 31 != 0 ? 0 - hash : hash;
}

// Upper limit for the option `k` (BM25's k1), which sets the term frequency at which a term's
// weight saturates. No text repeats a term this often, so a larger `k` is meaningless.
constexpr double kTermFrequencyMax = 1e9;

Status Validate(const Bm25Options& options) {
  // The negated comparisons also reject NaN.
  if (!(options.k >= 0 && options.k <= kTermFrequencyMax)) {
    return InvalidArgument(
        fmt::format("BM25 option 'k' must be a number from 0 to {}", kTermFrequencyMax));
  }
  if (!(options.b >= 0 && options.b <= 1)) {
    return InvalidArgument("BM25 option 'b' must be a number from 0 to 1");
  }
  if (!(options.avg_len > 0 && std::isfinite(options.avg_len))) {
    return InvalidArgument("BM25 option 'avg_len' must be a positive number");
  }
  return OkStatus();
}

// Sets the stop words and the stemmer in `text` to the defaults for `language`, except where the
// user specified them. Some languages have only stop words or only a stemmer.
Status ApplyLanguageDefaults(const std::string& language, bool has_stopwords, bool has_stemmer,
                             TextAnalysis* text) {
  TextAnalysis stopwords{.stopword_languages = {language}};
  TextAnalysis stemmer{.stemmer = language};
  const Status stopwords_status = NormalizeTextAnalysis(&stopwords);
  const Status stemmer_status = NormalizeTextAnalysis(&stemmer);
  if (!stopwords_status.ok() && !stemmer_status.ok()) return stopwords_status;
  if (!has_stopwords) {
    text->stopword_languages.clear();
    if (stopwords_status.ok()) text->stopword_languages = stopwords.stopword_languages;
  }
  if (!has_stemmer) text->stemmer = stemmer_status.ok() ? stemmer.stemmer : std::nullopt;
  return OkStatus();
}

// Removes a prefix of at most 256 KiB from `text` and returns it. The prefix ends at whitespace,
// which is a token boundary for every tokenizer. If there is no whitespace, it ends at a character
// boundary and may split a token.
std::string_view TakeChunk(std::string_view* text) {
  constexpr size_t kChunkBytesMax = 256 << 10;
  size_t size = text->size();
  if (size > kChunkBytesMax) {
    size = text->find_last_of(" \t\r\n", kChunkBytesMax - 1) + 1;  // 0 if there is none
  }
  if (size == 0) {
    // A character has at most three continuation bytes.
    size = kChunkBytesMax;
    while (size > kChunkBytesMax - 3 && ((*text)[size] & 0xc0) == 0x80) --size;
  }
  const std::string_view chunk = text->substr(0, size);
  text->remove_prefix(size);
  return chunk;
}

}  // namespace

StatusOr<Bm25Options> ParseBm25Options(std::string_view json) {
  Bm25Options options;
  if (json.empty()) return options;
  MemoryCharge memory;
  VECTRON_RETURN_IF_ERROR(memory.Add(json.size() * kJsonDocumentBytesPerByte));
  simdjson::dom::parser parser;
  simdjson::dom::element root;
  if (const auto error = parser.parse(simdjson::padded_string(json)).get(root)) {
    return InvalidArgument(fmt::format("BM25 options: {}", simdjson::error_message(error)));
  }
  if (root.is_null()) return options;
  simdjson::dom::object object;
  if (root.get(object) != simdjson::SUCCESS) {
    return InvalidArgument("BM25 options: expected an object");
  }
  std::string language = "english";
  bool has_stopwords = false;
  bool has_stemmer = false;
  for (const auto member : object) {
    const std::string_view key = member.key;
    if (member.value.is_null()) continue;
    double* const number = key == "k"         ? &options.k
                           : key == "b"       ? &options.b
                           : key == "avg_len" ? &options.avg_len
                                              : nullptr;
    if (number != nullptr) {
      if (member.value.get(*number) == simdjson::SUCCESS) continue;
      return InvalidArgument(fmt::format("BM25 option '{}' must be a number", key));
    }
    if (key == "language") {
      std::string_view text;
      if (member.value.get(text) != simdjson::SUCCESS) {
        return InvalidArgument("BM25 option 'language' must be a string");
      }
      language = text;
      continue;
    }
    has_stopwords |= key == "stopwords";
    has_stemmer |= key == "stemmer";
    const Status status = SetTextOption(key, member.value, &options.text);
    if (!status.ok()) return Annotate(status, "BM25 options");
  }
  if (language == "none") {
    if (!has_stopwords) options.text.stopword_languages.clear();
    if (!has_stemmer) options.text.stemmer.reset();
  } else {
    VECTRON_RETURN_IF_ERROR(
        ApplyLanguageDefaults(language, has_stopwords, has_stemmer, &options.text));
  }
  VECTRON_RETURN_IF_ERROR(NormalizeTextAnalysis(&options.text));
  VECTRON_RETURN_IF_ERROR(Validate(options));
  return options;
}

StatusOr<Bm25Embedding> EmbedBm25(std::string_view text, const Bm25Options& options,
                                  TextRole role) {
  VECTRON_RETURN_IF_ERROR(Validate(options));
  const bool is_query = role == TextRole::kQuery;
  TextAnalysis analysis = options.text;
  analysis.scoring = true;
  const auto analyzer = TextAnalyzer::For(analysis);
  const auto text_role = is_query ? TextAnalyzer::Role::kRanking : TextAnalyzer::Role::kDocument;
  absl::btree_map<uint32_t, uint32_t> counts;
  const auto count_token = [&](std::string_view token) { ++counts[SparseIndexOfToken(token)]; };
  // Memory per distinct term: its entry in `counts` plus its entry in the embedding.
  constexpr size_t kTermBytes = 24;
  MemoryCharge memory;
  // Returns the length of the text.
  const auto count_tokens = [&](TextAnalyzer::Terms terms) -> StatusOr<size_t> {
    counts.clear();
    memory.Release();
    size_t length = 0;
    for (std::string_view rest = text; !rest.empty();) {
      const std::string_view chunk = TakeChunk(&rest);
      VECTRON_RETURN_IF_ERROR(
          ChargeWorkOrFail(work::kRecord + chunk.size() * work::kTokenizedByte));
      length += analyzer->ForEachToken(chunk, text_role, count_token, terms);
      VECTRON_RETURN_IF_ERROR(memory.Add(counts.size() * kTermBytes - memory.bytes()));
    }
    return length;
  };
  VECTRON_ASSIGN_OR_RETURN(const size_t document_length, count_tokens(TextAnalyzer::Terms::kWords));
  // A document is also found by the parts of its words, which do not add to `document_length`. A
  // query needs n-grams only if min_token_len drops the short fragments into which the multilingual
  // tokenizer splits words that are not in its dictionary.
  if (analysis.tokenizer == Tokenizer::kMultilingual && analysis.min_token_len > 1U) {
    VECTRON_RETURN_IF_ERROR(count_tokens(TextAnalyzer::Terms::kWordsAndParts).status());
  } else if (analysis.tokenizer == Tokenizer::kMultilingual && !is_query) {
    MemoryCharge words_memory;
    VECTRON_RETURN_IF_ERROR(words_memory.Add(memory.bytes()));
    const absl::btree_map<uint32_t, uint32_t> words = std::exchange(counts, {});
    VECTRON_RETURN_IF_ERROR(count_tokens(TextAnalyzer::Terms::kWordsAndParts).status());
    for (const auto& [index, count] : words) counts[index] = count;
  }
  Bm25Embedding embedding;
  embedding.indices.reserve(counts.size());
  embedding.values.reserve(counts.size());
  const double saturation =
      options.k *
      (1 - options.b + options.b * static_cast<double>(document_length) / options.avg_len);
  for (const auto& [index, count] : counts) {
    embedding.indices.push_back(index);
    embedding.values.push_back(
        is_query ? 1.0f : static_cast<float>(count * (options.k + 1) / (saturation + count)));
  }
  return embedding;
}

}  // namespace vectron
