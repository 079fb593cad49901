#pragma once

#include <string_view>

namespace vectron::gateway {

// Tells the client that a successful response may lack something, because the request has met a
// limit for which an error would be worse than a partial answer. A stage of a request reports one
// with AddWarning. docs/reference/limits.md lists them.
struct Warning {
  std::string_view code;
  std::string_view message;

  bool operator==(const Warning&) const = default;
};

inline constexpr Warning kTooManyCompletions{
    "TOO_MANY_COMPLETIONS",
    "a prefix or a misspelled word stands for too many terms, and only the first were searched"};
inline constexpr Warning kTyposNotCorrected{
    "TYPOS_NOT_CORRECTED", "the text query is long, so only its longest words were corrected"};
inline constexpr Warning kRerankTextsShortened{
    "RERANK_TEXTS_SHORTENED",
    "some texts are too long for the reranking model, which has scored only their beginnings"};
inline constexpr Warning kRerankHitsWithoutText{
    "RERANK_HITS_WITHOUT_TEXT", "candidates without text in the given 'fields' were left out"};
inline constexpr Warning kEmbeddingPending{
    "EMBEDDING_PENDING",
    "the write is stored, but some of its texts are still to be embedded, and a vector search "
    "finds "
    "those points only then; the collection's 'derived_vectors' show the backlog"};
inline constexpr Warning kTextsRejected{
    "TEXTS_REJECTED",
    "the write is stored, but the model has rejected some of its texts, so those points have no "
    "vector; POST /collections/NAME/points/embed lists them"};
inline constexpr Warning kUngroupedValues{
    "UNGROUPED_VALUES", "values of 'group_by' that are neither strings nor integers were left out"};
inline constexpr Warning kGroupsIncomplete{
    "GROUPS_INCOMPLETE",
    "the search for groups ended early, so there may be more groups or more points in them"};

}  // namespace vectron::gateway
