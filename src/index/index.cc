#include "index/index.h"

#include <utility>

#include "model/vector_config_codec.h"

namespace vectron::index {

Index::Index(std::shared_ptr<IndexContext> context, const SavedIndex& saved)
    : cursor(saved.cursor),
      reservation(context->memory),
      context_(std::move(context)),
      definition_(saved.definition),
      key_(definition_.SerializeAsString()),
      settings_(definition_.has_field() ? *DecodeVectorConfig(definition_.field())
                                        : VectorConfig()) {}

bool Index::has_vector_field() const {
  return definition_.has_field() || definition_.kind() == IndexDefinition::SPARSE;
}

StatusOr<std::vector<ScoredHit>> WithScores(Metric metric, const StatusOr<std::vector<Hit>>& hits) {
  VECTRON_RETURN_IF_ERROR(hits.status());
  std::vector<ScoredHit> scored;
  scored.reserve(hits->size());
  for (const Hit& hit : *hits) scored.push_back({hit.label, ScoreOf(metric, hit.distance)});
  return scored;
}

}  // namespace vectron::index
