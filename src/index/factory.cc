#include "index/factory.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "index/hnsw/hnsw_index.h"
#include "index/ivf/ivf_index.h"
#include "index/multi/multivector_index.h"
#include "index/postings/postings_index.h"
#include "model/vector_config_codec.h"

namespace vectron::index {
namespace {

template <typename Class>
constexpr IndexKind Kind(IndexDefinition::Kind id, model::IndexSettings::Kind setting,
                         const char* name) {
  const auto create = [](std::shared_ptr<IndexContext> context,
                         const SavedIndex& saved) -> IndexPtr {
    return std::make_shared<Class>(std::move(context), saved);
  };
  return {id,    setting, name, Class::Supports, Class::RelevantSettings, Class::EstimateBytes,
          create};
}

// From the fastest to the smallest.
constexpr IndexKind kKinds[] = {
    Kind<HnswIndex>(IndexDefinition::DENSE, model::IndexSettings::KIND_HNSW, "hnsw"),
    Kind<IvfIndex>(IndexDefinition::IVF, model::IndexSettings::KIND_IVF, "ivf"),
    Kind<MultivectorIndex>(IndexDefinition::DENSE, model::IndexSettings::KIND_AUTO, "multivector"),
};

}  // namespace

std::vector<const IndexKind*> KindsFor(const VectorConfig& field) {
  std::vector<const IndexKind*> kinds;
  for (const IndexKind& kind : kKinds) {
    if (kind.supports(field)) kinds.push_back(&kind);
  }
  return kinds;
}

const IndexKind& KindOf(const VectorConfig& field) {
  const IndexKind* found = nullptr;
  for (const IndexKind& kind : kKinds) {
    if (kind.supports(field) && (found == nullptr || kind.setting == field.index.kind()))
      found = &kind;
  }
  VECTRON_CHECK(found != nullptr);
  return *found;
}

Status CheckImportedFiles(const SavedIndex& saved, const std::function<Status()>& on_progress) {
  return saved.definition.has_field() ? OkStatus() : PostingsIndex::CheckFiles(saved, on_progress);
}

IndexPtr MakeIndex(std::shared_ptr<IndexContext> context, const SavedIndex& saved) {
  if (!saved.definition.has_field())
    return std::make_shared<PostingsIndex>(std::move(context), saved);
  return KindOf(*DecodeVectorConfig(saved.definition.field())).create(std::move(context), saved);
}

}  // namespace vectron::index
