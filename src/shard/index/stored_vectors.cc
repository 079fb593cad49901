#include "shard/index/stored_vectors.h"

#include <algorithm>

#include "index/common/components.h"
#include "shard/store/point_numbers.h"
#include "shard/store/record.h"

namespace vectron::shard {

StatusOr<std::optional<std::vector<float>>> StoredVectors::ReadOne(Number number) const {
  NumberReader numbers(store_.get(), snapshot_, end_);
  VECTRON_ASSIGN_OR_RETURN(const std::string_view key, numbers.KeyOf(number));
  VECTRON_ASSIGN_OR_RETURN(auto vector, store_->ReadVector(field_number_, key, snapshot_));
  if (!vector.has_value()) return std::nullopt;
  return std::move(vector->values);
}

Status StoredVectors::ForEach(absl::FunctionRef<void(std::span<const float>)> visit) const {
  const auto it = store_->database().NewIterator(
      Store::kVectors, {.read = {.snapshot = snapshot_, .fill_cache = false},
                        .lower_bound = VectorKey(field_number_, ""),
                        .upper_bound = VectorKey(field_number_ + 1, ""),
                        .readahead_bytes = 1 << 20});
  NamedVector vector;
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    // Reuse the previous vector's memory if this one has the same size.
    if (!DecodeValues(it->value(), vector.values)) {
      VECTRON_ASSIGN_OR_RETURN(vector,
                               DecodeVector(store_->schema().vector(field_number_), it->value()));
    }
    visit(vector.values);
  }
  return it->status();
}

StatusOr<std::vector<std::string>> StoredVectors::KeysOf(std::span<const Number> numbers) const {
  VECTRON_ASSIGN_OR_RETURN(std::vector<std::string> keys,
                           NumberReader(store_.get(), snapshot_, end_).KeysOf(numbers));
  if (context_ == nullptr || !std::ranges::contains(keys, "")) return keys;
  // A write batch reaches the store before it reaches the indexes.
  const std::shared_ptr<const storage::Snapshot> published = context_->published_snapshot();
  NumberReader earlier(store_.get(), published.get());
  for (size_t i = 0; i < keys.size(); ++i) {
    if (!keys[i].empty()) continue;
    VECTRON_ASSIGN_OR_RETURN(keys[i], earlier.KeyOf(numbers[i]));
  }
  return keys;
}

Status StoredVectors::Read(std::span<Request> requests) const {
  std::vector<Number> numbers;
  numbers.reserve(requests.size());
  for (const Request& request : requests) numbers.push_back(request.label);
  VECTRON_ASSIGN_OR_RETURN(std::vector<std::string> keys, KeysOf(numbers));
  // The empty key of a dead number matches no vector.
  for (std::string& key : keys) key = VectorKey(field_number_, key);
  const std::vector<std::string_view> views(keys.begin(), keys.end());
  std::vector<storage::PinnedValue> values(keys.size());
  VECTRON_ASSIGN_OR_RETURN(
      const std::vector<bool> found,
      store_->database().MultiGet(Store::kVectors, views, values, {.snapshot = snapshot_}));
  for (size_t i = 0; i < requests.size(); ++i) {
    Request& request = requests[i];
    request.is_found =
        found[i] && DecodeValues({values[i].data(), values[i].size()}, request.vector);
    if (request.is_found && request.fingerprint != 0) {
      request.is_found = index::Fingerprint(request.vector) == request.fingerprint;
    } else if (request.is_found && !index::AreFinite(request.vector)) {
      return Corruption("a stored vector has a component that is not finite");
    }
  }
  return OkStatus();
}

}  // namespace vectron::shard
