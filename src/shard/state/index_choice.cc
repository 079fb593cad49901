#include "shard/state/index_choice.h"

#include <algorithm>
#include <memory>
#include <vector>

#include "base/logging.h"
#include "index/factory.h"

namespace vectron::shard {
namespace {

using Settings = model::IndexSettings;

// Returns the numbers of the fields whose kind of index is open.
std::vector<size_t> OpenFieldsOf(const ShardState& state, const Schema& schema) {
  std::vector<size_t> fields;
  for (size_t field_number = 0; field_number < schema.size(); ++field_number) {
    if (!schema.field_state(field_number).is_vacant && SupportsIvf(schema.vector(field_number)) &&
        state.indexes.SettingsOf(schema, field_number).index.kind() == Settings::KIND_AUTO) {
      fields.push_back(field_number);
    }
  }
  return fields;
}

}  // namespace

bool IsRebuild(const IndexSet::Member& member) {
  return member.role == IndexSet::Role::kDeclared && member.index->definition().has_field();
}

IndexChoices IndexChoicesOf(const ShardState& state) {
  const ReadViewPtr view = state.view();
  const Schema& schema = view->schema();
  IndexChoices choices;
  for (const size_t field_number : OpenFieldsOf(state, schema)) {
    (UsesIvf(schema.vector(field_number)) ? choices.saved_graph_bytes : choices.graph_bytes) +=
        index::KindsFor(schema.vector(field_number))
            .front()
            ->estimate_bytes(state.indexes.SettingsOf(schema, field_number),
                             std::max<uint64_t>(view->state.totals.vector_counts[field_number], 1));
  }
  for (const IndexSet::Members members = state.indexes.members(); const auto& member : *members) {
    const size_t field_number = member.index->definition().field_number();
    if (IsRebuild(member) && field_number < schema.size() &&
        UsesIvf(member.index->settings()) != UsesIvf(schema.vector(field_number))) {
      (UsesIvf(member.index->settings()) ? choices.is_moving_to_ivf : choices.is_moving_to_graph) =
          true;
    }
  }
  return choices;
}

void ChooseIndexKind(ShardState& state, Settings::Kind kind) {
  const ReadViewPtr view = state.view();
  for (const size_t field_number : OpenFieldsOf(state, view->schema()))
    state.indexes.Choose(field_number, kind);
}

Status AbandonGraphs(ShardState& state) {
  MutexLock lock(state.apply_mutex);
  const ReadViewPtr view = state.view();
  std::vector<size_t> fields = OpenFieldsOf(state, view->schema());
  std::erase_if(fields, [&](size_t number) { return UsesIvf(view->schema().vector(number)); });
  if (fields.empty()) return OkStatus();
  VECTRON_LOG_WARN("shard {}: its graphs do not fit into memory; building IVF indexes instead",
                   state.shard_id().value());
  const auto descriptor = std::make_shared<ShardDescriptor>(*view->store->descriptor());
  for (const size_t number : fields) descriptor->vectors[number].index.set_kind(Settings::KIND_IVF);
  return state.ChangeDescriptor(descriptor);
}

}  // namespace vectron::shard
