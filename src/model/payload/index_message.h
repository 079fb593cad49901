#pragma once

#include <cstdint>
#include <optional>
#include <type_traits>

#include "model/payload/index.h"

// Conversions between PayloadIndex and the protobuf messages vectron.v1.PayloadIndex and
// vectron.internal.PayloadIndex, which have the same field names.

namespace vectron {
namespace payload_index_internal {

template <typename Enum, typename Number>
Enum ToEnum(Number number) {
  const auto wide = static_cast<int64_t>(number);
  // An out-of-range number becomes 0, which is invalid in every target enum, so that validation
  // rejects it later.
  return static_cast<Enum>(wide > 0 && wide <= UINT8_MAX ? wide : 0);
}

}  // namespace payload_index_internal

template <typename Message>
void FillTextAnalysis(const TextAnalysis& text, Message* message) {
  message->set_tokenizer(static_cast<std::decay_t<decltype(message->tokenizer())>>(text.tokenizer));
  if (text.min_token_len) message->set_min_token_len(*text.min_token_len);
  if (text.max_token_len) message->set_max_token_len(*text.max_token_len);
  if (text.lowercase) message->set_lowercase(*text.lowercase);
  if (text.ascii_folding) message->set_ascii_folding(*text.ascii_folding);
  if (text.phrase_matching) message->set_phrase_matching(*text.phrase_matching);
  for (const auto& language : text.stopword_languages) message->add_stopword_languages(language);
  for (const auto& word : text.stopwords) message->add_stopwords(word);
  if (text.stemmer) message->set_stemmer(*text.stemmer);
  message->set_scoring(text.scoring);
  // Clients neither set nor see this option.
  if constexpr (requires { message->keeps_symbols(); })
    message->set_keeps_symbols(text.keeps_symbols);
}

template <typename Message>
void FillPayloadIndex(const PayloadIndex& index, Message* out) {
  out->set_type(static_cast<std::decay_t<decltype(out->type())>>(index.type));
  if (index.prefix) out->set_prefix(*index.prefix);
  if (index.lookup) out->set_lookup(*index.lookup);
  if (index.range) out->set_range(*index.range);
  out->set_nested(index.nested);
  if (index.is_tenant) out->set_is_tenant(*index.is_tenant);
  if (index.is_principal) out->set_is_principal(*index.is_principal);
  if (index.enable_hnsw) out->set_enable_hnsw(*index.enable_hnsw);
  if (index.on_disk) out->set_on_disk(*index.on_disk);
  if (index.memory) {
    out->set_memory(static_cast<std::decay_t<decltype(out->memory())>>(*index.memory));
  }
  if (index.type == PayloadType::kText) FillTextAnalysis(index.text, out->mutable_text());
}

template <typename Message>
TextAnalysis ToTextAnalysis(const Message& message) {
  using payload_index_internal::ToEnum;
  TextAnalysis text;
  text.scoring = message.scoring();
  if constexpr (requires { message.keeps_symbols(); }) text.keeps_symbols = message.keeps_symbols();
  if (text.scoring) text.tokenizer = Tokenizer::kAuto;
  if (message.tokenizer() != 0) text.tokenizer = ToEnum<Tokenizer>(message.tokenizer());
  if (message.has_min_token_len()) text.min_token_len = message.min_token_len();
  if (message.has_max_token_len()) text.max_token_len = message.max_token_len();
  if (message.has_lowercase()) text.lowercase = message.lowercase();
  if (message.has_ascii_folding()) text.ascii_folding = message.ascii_folding();
  if (message.has_phrase_matching()) text.phrase_matching = message.phrase_matching();
  text.stopword_languages.assign(message.stopword_languages().begin(),
                                 message.stopword_languages().end());
  text.stopwords.assign(message.stopwords().begin(), message.stopwords().end());
  if (message.has_stemmer()) text.stemmer = message.stemmer();
  return text;
}

// Does not validate enum values. NormalizePayloadIndex rejects unknown ones.
template <typename Message>
PayloadIndex ToPayloadIndex(const Message& in) {
  using payload_index_internal::ToEnum;
  PayloadIndex index;
  index.type = ToEnum<PayloadType>(in.type());
  if (in.has_prefix()) index.prefix = in.prefix();
  if (in.has_lookup()) index.lookup = in.lookup();
  if (in.has_range()) index.range = in.range();
  index.nested = in.nested();
  if (in.has_is_tenant()) index.is_tenant = in.is_tenant();
  if (in.has_is_principal()) index.is_principal = in.is_principal();
  if (in.has_enable_hnsw()) index.enable_hnsw = in.enable_hnsw();
  if (in.has_on_disk()) index.on_disk = in.on_disk();
  if (in.has_memory()) index.memory = ToEnum<MemoryPlacement>(in.memory());
  if (in.has_text()) index.text = ToTextAnalysis(in.text());
  return index;
}

}  // namespace vectron
