#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/cluster_version.h"
#include "model/payload/path.h"

// Definitions of payload indexes. Option names match the REST API, and an unset option has its
// default value.

namespace vectron {

// The numeric values are persisted.
enum class PayloadType : uint8_t {
  kKeyword = 1,
  kInteger = 2,
  kFloat = 3,
  kBool = 4,
  kGeo = 5,
  kDatetime = 6,
  kText = 7,
  kUuid = 8,
};
enum class Tokenizer : uint8_t {
  kWord = 1,
  kWhitespace = 2,
  kPrefix = 3,
  kMultilingual = 4,
  // For any language and for source code. Implies `scoring`, and is its default. Turns on folding
  // and English stemming unless they are set.
  kAuto = 5,
  kCode = 6,  // Like kWord, but also splits identifiers at underscores and changes of case.
};
// Qdrant's setting for how much of an index is kept in memory.
enum class MemoryPlacement : uint8_t { kCold = 1, kCached = 2, kPinned = 3 };

// Options that control how text is tokenized.
struct TextAnalysis {
  Tokenizer tokenizer = Tokenizer::kWord;
  std::optional<uint32_t> min_token_len;  // In characters. Shorter tokens are dropped.
  std::optional<uint32_t> max_token_len;
  std::optional<bool> lowercase;        // Defaults to true.
  std::optional<bool> ascii_folding;    // Strips accents. Defaults to false.
  std::optional<bool> phrase_matching;  // Defaults to `scoring`.
  // Tokens to drop: built-in lists by language (such as "english"), and custom words.
  std::vector<std::string> stopword_languages;
  std::vector<std::string> stopwords;
  // The stemming language (such as "english"), or "none".
  std::optional<std::string> stemmer;
  // Whether the tokens are meant for ranking. See TextAnalyzer for what that changes.
  bool scoring = false;
  // For kAuto: whether words such as "C++" and ".NET" are tokens. The gateway sets it for each new
  // index. The indexes of release 2.0 lack these tokens.
  bool keeps_symbols = false;

  bool supports_phrases() const { return phrase_matching.value_or(scoring); }
  bool operator==(const TextAnalysis&) const = default;
};

struct PayloadIndex {
  PayloadType type = PayloadType::kKeyword;
  std::optional<bool> prefix;  // kKeyword only. Supports prefix matches. Defaults to false.
  std::optional<bool> lookup;  // kInteger only. Supports equality matches. Defaults to true.
  std::optional<bool> range;   // kInteger only. Supports range conditions. Defaults to true.
  TextAnalysis text;           // kText only.
  // The path of an array that the field is inside, or empty. Each of its elements is then tested on
  // its own (see AddIndexOptions).
  std::string nested = {};
  // The remaining options are Qdrant's tuning hints. They are stored and returned to clients, but
  // have no effect. `is_tenant` says that most requests filter on one value of this field.
  // `is_principal` says that most requests filter on a range of its values.
  std::optional<bool> is_tenant;     // kKeyword and kUuid only.
  std::optional<bool> is_principal;  // kInteger, kFloat and kDatetime only.
  std::optional<bool> enable_hnsw;
  std::optional<bool> on_disk;
  std::optional<MemoryPlacement> memory;

  bool operator==(const PayloadIndex&) const = default;
};

// The payload indexes of a collection, keyed by PayloadPath::ToString of the field.
using PayloadSchema = std::map<std::string, PayloadIndex, std::less<>>;

// Per-collection limits. The byte limit applies to the total size of the field paths and stop
// words, because every gateway keeps them in memory.
inline constexpr size_t kPayloadIndexesMax = 256;
inline constexpr size_t kPayloadSchemaBytesMax = 64 << 10;

std::string_view PayloadTypeName(PayloadType type);  // For example, "keyword".
std::string_view TokenizerName(Tokenizer tokenizer);
std::string_view MemoryPlacementName(MemoryPlacement memory);
// These fail with INVALID_ARGUMENT, listing the accepted values, if `name` is unknown.
StatusOr<PayloadType> PayloadTypeFromName(std::string_view name);
StatusOr<Tokenizer> TokenizerFromName(std::string_view name);
StatusOr<MemoryPlacement> MemoryPlacementFromName(std::string_view name);

// Sorts the stop word lists and replaces language codes with names ("en" becomes "english"), so
// that equivalent definitions compare equal. Returns INVALID_ARGUMENT for an option that the index
// type does not support, or for an invalid value.
Status NormalizePayloadIndex(PayloadIndex* index);

// Checks what depends on the indexed field or on the cluster. Errors:
// INVALID_ARGUMENT if the field is not inside the array `nested`, UNSUPPORTED.
Status CheckPayloadIndex(const PayloadPath& field, const PayloadIndex& index,
                         ClusterVersion version);

// Adds or replaces the index on `field`. Returns LIMIT_EXCEEDED and leaves `schema` unchanged if it
// would exceed a limit.
Status PutPayloadIndex(const std::string& field, PayloadIndex index, PayloadSchema* schema);

}  // namespace vectron
