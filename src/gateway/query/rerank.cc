#include "gateway/query/rerank.h"

#include <absl/container/flat_hash_set.h>
#include <fmt/format.h>

#include <memory>
#include <string>
#include <utility>

#include "model/collection.h"
#include "model/payload/predicate.h"

namespace vectron::gateway {
namespace {

// The query is sent with every batch, and the model reads it once for each text.
constexpr size_t kRerankQueryBytesMax = 16 << 10;
constexpr size_t kRerankFieldsMax = 16;

// Returns the strings at `fields`, one per line.
std::string JoinStrings(PayloadValue payload, const std::vector<PayloadPath>& fields) {
  std::string text;
  std::vector<PayloadValue> values;
  for (const PayloadPath& field : fields) {
    CollectValues(payload, field, &values);
    FlattenArrays(&values);
    for (const PayloadValue value : values) {
      std::string_view part;
      if (value.get(part) != simdjson::SUCCESS || part.empty()) continue;
      text.append(text.empty() ? "" : "\n").append(part);
    }
  }
  return text;
}

}  // namespace

Status CheckRerank(const QueryTree& tree) {
  const auto& query = std::get<RerankQuery>(tree.query);
  if (query.text.empty() || query.model.empty() || query.fields.empty()) {
    return InvalidArgument("rerank needs a 'text', a 'model' and 'fields'");
  }
  if (tree.prefetches.empty()) return InvalidArgument("rerank needs at least one prefetch");
  if (!tree.vector_name.empty()) return InvalidArgument("rerank cannot be combined with 'using'");
  if (query.text.size() > kRerankQueryBytesMax || query.fields.size() > kRerankFieldsMax) {
    return MakeError(
        Reason::kLimitExceeded,
        fmt::format("rerank has a text of {} bytes and {} fields, the limits are {} and {}",
                    query.text.size(), query.fields.size(), kRerankQueryBytesMax,
                    kRerankFieldsMax));
  }
  return ValidateModelName(query.model);
}

StatusOr<RerankCandidates> TakeRerankCandidates(QueryNode* node, MemoryCharge* memory) {
  const auto& query = std::get<RerankQuery>(node->tree->query);
  RerankCandidates candidates;
  absl::flat_hash_set<PointId> seen;
  PayloadParser parser;
  for (QueryNode* prefetch : node->prefetches) {
    for (ScoredRecord& hit : prefetch->hits) {
      if (!seen.insert(hit.record.id).second) continue;
      VECTRON_ASSIGN_OR_RETURN(const PayloadValue payload, parser.Parse(hit.record.payload));
      std::string text = JoinStrings(payload, query.fields);
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kRecord + text.size()));
      candidates.has_omissions |= text.empty();
      if (text.empty()) continue;
      VECTRON_RETURN_IF_ERROR(memory->Add(sizeof(ScoredRecord) + sizeof(TextInput) + text.size()));
      candidates.texts.push_back(std::make_shared<TextInput>(TextInput{.text = std::move(text)}));
      candidates.hits.push_back(std::move(hit));
    }
  }
  if (seen.empty() || !candidates.hits.empty()) return candidates;
  return InvalidArgument(fmt::format(
      "none of the {} candidates for reranking has text in the given 'fields'", seen.size()));
}

}  // namespace vectron::gateway
