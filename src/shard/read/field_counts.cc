#include "shard/read/field_counts.h"

#include "model/payload/filter_ref.h"
#include "shard/index/index_definition.h"
#include "shard/read/read_context.h"
#include "shard/read/shard_reader.h"

namespace vectron::shard {

void AddFieldCounts(ShardState& state, const PayloadSchema& schema, FieldCounts* counts) {
  // A text index does not show which points have a value. Reading the payloads instead delays the
  // shard's unloading, and a shutdown, so it is limited to this many records for all fields.
  uint64_t records_left = 50'000;
  ReadContext context(&state, state.view(), ReadContext::Waiting::kNever);
  const uint64_t point_count = context.view().state.hash.point_count;
  for (const auto& [field, index] : schema) {
    const StatusOr<PayloadPath> path = PayloadPath::Parse(field);
    if (!path.ok() || counts->contains(field)) continue;
    if (context.Find(ValuesIndex(*path)) == nullptr) {
      if (point_count > records_left) continue;
      records_left -= point_count;
    }
    const StatusOr<uint64_t> count = ShardReader(&context).Count(NonEmptyFieldFilter(field), {});
    if (count.ok()) counts->emplace(field, *count);
  }
}

}  // namespace vectron::shard
