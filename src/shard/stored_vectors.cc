#include "shard/stored_vectors.h"

#include "base/thread.h"
#include "shard/record.h"
#include "shard/store.h"

namespace vectron::shard {

Status ScanStoredVectors(Runtime* runtime, const storage::Database& database, size_t field_number,
                         const VectorConfig& config, std::span<const std::string> splits,
                         const std::function<Status(const PointId&, const NamedVector&)>& visit) {
  const auto scan = [&](size_t range) -> Status {
    storage::IterateOptions options;
    options.read.fill_cache = false;
    options.lower_bound = VectorKey(field_number, range > 0 ? splits[range - 1] : "");
    options.upper_bound = range < splits.size() ? VectorKey(field_number, splits[range])
                                                : VectorKey(field_number + 1, "");
    options.readahead_bytes = 1 << 20;
    const auto it = database.NewIterator(Store::kVectors, std::move(options));
    NamedVector vector;
    for (it->SeekToFirst(); it->Valid(); it->Next()) {
      VECTRON_ASSIGN_OR_RETURN(const PointId id, PointId::FromKey(it->key().substr(1)));
      // Reuse the previous vector's memory if this one has the same size.
      if (config.is_sparse() || !DecodeValues(it->value(), vector.values)) {
        VECTRON_ASSIGN_OR_RETURN(vector, DecodeVector(config, it->value()));
      }
      VECTRON_RETURN_IF_ERROR(visit(id, vector));
    }
    return it->status();
  };
  std::vector<Status> results(splits.size() + 1);
  runtime->RunInParallel("vector-load", static_cast<int>(results.size()), [&](int range) {
    results[static_cast<size_t>(range)] = scan(static_cast<size_t>(range));
  });
  for (const Status& result : results) VECTRON_RETURN_IF_ERROR(result);
  return OkStatus();
}

std::string StoredVectors::KeyOf(const PointId& id) const {
  return VectorKey(field_number_, id.Key());
}

StatusOr<bool> StoredVectors::Read(std::optional<uint64_t> label, uint64_t fingerprint,
                                   std::span<float> vector) const {
  if (label.has_value()) {
    VECTRON_ASSIGN_OR_RETURN(const bool is_current,
                             ReadAt(KeyOf(keys_->Resolve(*label)), nullptr, fingerprint, vector));
    if (is_current) return true;
  }
  // The vector may have been replaced or deleted in the store. The writer calls Retain before it
  // changes the store, so the old vector can be read from a store snapshot in `retained_`.
  RetainedVector retained;
  {
    MutexLock lock(mutex_);
    const auto it = retained_.find(fingerprint);
    if (it == retained_.end()) return false;
    retained = it->second;
  }
  return ReadAt(retained.key, retained.snapshot.get(), fingerprint, vector);
}

StatusOr<bool> StoredVectors::ReadAt(const std::string& key, const storage::Snapshot* snapshot,
                                     uint64_t fingerprint, std::span<float> vector) const {
  storage::PinnedValue value;
  VECTRON_ASSIGN_OR_RETURN(const bool found,
                           database_.Get(Store::kVectors, key, &value, {.snapshot = snapshot}));
  return found && DecodeValues({value.data(), value.size()}, vector) &&
         index::Fingerprint(vector) == fingerprint;
}

void StoredVectors::Retain(const PointId& id, uint64_t fingerprint) {
  if (open_batch_.snapshot == nullptr) open_batch_.snapshot = database_.NewSnapshot();
  open_batch_.fingerprints.push_back(fingerprint);
  RetainedVector retained{KeyOf(id), open_batch_.snapshot};
  MutexLock lock(mutex_);
  retained_.insert_or_assign(fingerprint, std::move(retained));
}

void StoredVectors::Reclaim(index::EpochManager& epochs) {
  if (open_batch_.snapshot != nullptr) {
    open_batch_.epoch = epochs.Advance();
    closed_batches_.push_back(std::exchange(open_batch_, {}));
  }
  for (; !closed_batches_.empty() && epochs.CanReclaim(closed_batches_.front().epoch);
       closed_batches_.pop_front()) {
    const Batch& batch = closed_batches_.front();
    MutexLock lock(mutex_);
    for (const uint64_t fingerprint : batch.fingerprints) {
      // Keep the entry if a later batch has retained a vector with the same fingerprint.
      const auto it = retained_.find(fingerprint);
      if (it != retained_.end() && it->second.snapshot == batch.snapshot) retained_.erase(it);
    }
    if (retained_.empty()) retained_.rehash(0);
  }
}

}  // namespace vectron::shard
