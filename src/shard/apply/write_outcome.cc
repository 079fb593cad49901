#include "shard/apply/write_outcome.h"

#include <algorithm>
#include <variant>
#include <vector>

#include "consensus/session_table.h"
#include "model/write_codec.h"
#include "shard/apply/command.h"

namespace vectron::shard {

using Part = internal::WriteOutcome::Part;

StatusOr<WriteOutcome> WriteOutcome::Decode(std::string_view bytes) {
  WriteOutcome outcome;
  if (outcome.message_.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return outcome;
  return Corruption("malformed write outcome");
}

void WriteOutcome::Add(const HashRange& range, uint64_t item_count,
                       const consensus::ApplyResult& result) {
  Part* part = message_.add_parts();
  ToProto(range, part->mutable_range());
  part->set_item_count(item_count);
  part->set_result(consensus::EncodeApplyResult(result));
}

WriteOutcome WriteOutcome::Within(const HashRange& range) const {
  WriteOutcome within;
  for (const Part& part : message_.parts()) {
    if (!DecodeRange(part.range()).Overlaps(range)) continue;
    Part* copy = within.message_.add_parts();
    *copy = part;
    ToProto(DecodeRange(part.range()).Intersection(range), copy->mutable_range());
  }
  return within;
}

bool WriteOutcome::Contains(uint64_t hash) const {
  return std::any_of(message_.parts().begin(), message_.parts().end(),
                     [hash](const Part& part) { return DecodeRange(part.range()).Contains(hash); });
}

bool WriteOutcome::Covers(const HashRange& range) const {
  // A gap would begin at the start of the range, or just after a part.
  return Contains(range.first) &&
         std::all_of(message_.parts().begin(), message_.parts().end(), [&](const Part& part) {
           const uint64_t last = part.range().last();
           return last < range.first || last >= range.last || Contains(last + 1);
         });
}

consensus::ApplyResult WriteOutcome::BatchResult() const {
  return consensus::DecodeApplyResult(message_.parts(0).result())
      .value_or(Corruption("malformed write outcome"));
}

StatusOr<uint64_t> WriteOutcome::RemoveApplied(const HashRange& range, WriteOp* op) const {
  uint64_t changed_count = 0;
  for (const Part& part : message_.parts()) {
    const HashRange applied = DecodeRange(part.range());
    if (!applied.Overlaps(range)) continue;
    const std::optional<consensus::ApplyResult> result =
        consensus::DecodeApplyResult(part.result());
    if (!result.has_value()) return Corruption("malformed write outcome");
    if (!result->ok()) return result->status();
    VECTRON_ASSIGN_OR_RETURN(const uint64_t part_changed_count, DecodeWriteResult(**result));
    const auto is_applied = [&](const auto& item) {
      return applied.Contains(IdOf(item).ShardingHash());
    };
    const uint64_t here_count = std::visit(
        [&]<typename Op>(Op& body) -> uint64_t {
          if constexpr (HasItems<Op>) return std::erase_if(ItemsOf(body), is_applied);
          return 0;
        },
        *op);
    const uint64_t elsewhere_count = part.item_count() - std::min(part.item_count(), here_count);
    changed_count += part_changed_count - std::min(part_changed_count, elsewhere_count);
  }
  return changed_count;
}

}  // namespace vectron::shard
