#include "shard/index/stored_vectors.h"

#include "shard/store/point_numbers.h"
#include "shard/store/record.h"

namespace vectron::shard {

Status ScanStoredVectors(const Store& store, size_t field_number,
                         const std::function<void(std::span<const float>)>& visit) {
  const auto it =
      store.database().NewIterator(Store::kVectors, {.read = {.fill_cache = false},
                                                     .lower_bound = VectorKey(field_number, ""),
                                                     .upper_bound = VectorKey(field_number + 1, ""),
                                                     .readahead_bytes = 1 << 20});
  NamedVector vector;
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    // Reuse the previous vector's memory if this one has the same size.
    if (!DecodeValues(it->value(), vector.values)) {
      VECTRON_ASSIGN_OR_RETURN(vector,
                               DecodeVector(store.schema().vector(field_number), it->value()));
    }
    visit(vector.values);
  }
  return it->status();
}

StatusOr<bool> StoredVectors::Read(uint64_t label, uint64_t fingerprint,
                                   std::span<float> vector) const {
  NumberReader numbers(store_.get());
  VECTRON_ASSIGN_OR_RETURN(const std::string_view key, numbers.KeyOf(label));
  if (key.empty()) return false;
  storage::PinnedValue value;
  VECTRON_ASSIGN_OR_RETURN(
      const bool found,
      store_->database().Get(Store::kVectors, VectorKey(field_number_, key), &value));
  return found && DecodeValues({value.data(), value.size()}, vector) &&
         index::Fingerprint(vector) == fingerprint;
}

}  // namespace vectron::shard
