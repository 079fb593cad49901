#pragma once

#include <absl/functional/any_invocable.h>

#include <string>
#include <vector>

#include "base/task.h"
#include "gateway/gateway.h"

// Replaces the texts in a request with dense vectors (ADR 77).
//
// 1. The front ends decode each text to a TextInput.
// 2. TakeTexts moves the texts out of the request, and leaves empty vectors in their place.
// 3. Gateway::Embed authorizes the request, chooses each text's model and fills in the vectors. A
//    document that is stored already, or that occurs twice, is not sent to the model again.
// 4. The request then runs as if the client had sent vectors.
//
// The collection's metadata may be outdated in step 3, or change before step 4: an alias may move
// to a collection with another model. A query is safe, because all its stages use one
// CatalogSnapshot and it restarts as a whole. A write calls CheckEmbeddingModels again with the
// metadata that routes it.

namespace vectron::gateway {

class Core;

// These append to `slots`, which then point into the request. `tenants` are for the ids without
// one.
void TakeTexts(WriteOp* op, const Tenants& tenants, std::vector<TextSlot>* slots);
void TakeTexts(QueryTree* tree, std::vector<TextSlot>* slots);
inline void TakeTexts(std::vector<QueryTree>* trees, std::vector<TextSlot>* slots) {
  for (QueryTree& tree : *trees) TakeTexts(&tree, slots);
}
inline void TakeTexts(GroupQuery* query, std::vector<TextSlot>* slots) {
  TakeTexts(&query->query, slots);
}
inline void TakeTexts(MatrixQuery*, std::vector<TextSlot>*) {}
inline void TakeTexts(AggregationQuery*, std::vector<TextSlot>*) {}

// Implements Gateway::Embed. `options` must have a deadline.
Task<EmbedResult> EmbedTexts(Core* core, std::string collection, std::vector<TextSlot> slots,
                             TextRole role, RequestOptions options);

// Implements Gateway::Rerank. `done` may run inline, but never on a thread of the reranker.
void ScoreTexts(Core* core, const std::string& collection, const RerankQuery& query,
                const std::vector<TextInputPtr>& texts, const RequestOptions& options,
                Callback<std::vector<float>> done);

// Returns UNAVAILABLE if one of the vector fields in `used` records another model.
Status CheckEmbeddingModels(const CollectionConfig& config, const std::vector<FieldModel>& used);

// Embeds a sample text for the vector fields of `config`, from index `first` on, that need it:
// - A field that has a model but no dimension gets the model's dimension.
// - A field that has another model in `before`, which may be null, must have the model's dimension.
// - A new derived field must have a model that works.
// - Each of these, and a new uint8 field with a model, must be able to store the model's values.
// A node without embedding models skips the checks.
// The configs must stay valid until `done` is called. Errors: those of Embedder::Embed.
void ProbeModels(Core* core, const CollectionConfig* before, CollectionConfig* config,
                 Deadline deadline, absl::AnyInvocable<void(Status)> done, size_t first = 0);

}  // namespace vectron::gateway
