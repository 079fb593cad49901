#include "shard/stored_vectors.h"

#include <cstring>

#include "shard/record.h"
#include "shard/store.h"

namespace vectron::shard {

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
  if (!found || value.size() != vector.size_bytes()) return false;
  std::memcpy(vector.data(), value.data(), value.size());
  return index::Fingerprint(vector) == fingerprint;
}

void StoredVectors::Retain(const PointId& id, uint64_t fingerprint) {
  if (open_batch_.snapshot == nullptr) open_batch_.snapshot = database_.NewSnapshot();
  open_batch_.fingerprints.push_back(fingerprint);
  RetainedVector retained{KeyOf(id), open_batch_.snapshot};
  MutexLock lock(mutex_);
  retained_.insert_or_assign(fingerprint, std::move(retained));
}

void StoredVectors::Reclaim(ReadEpochs& epochs) {
  if (open_batch_.snapshot != nullptr) {
    open_batch_.epoch = epochs.Epoch();
    closed_batches_.push_back(std::exchange(open_batch_, {}));
  }
  if (closed_batches_.empty()) return;
  // Epoch-based reclamation: no reader can need a batch once the epoch has advanced twice since the
  // batch was closed. Try both advances now, so that the batch's snapshot is released immediately
  // if there are no readers.
  epochs.TryAdvance();
  const uint64_t epoch = epochs.TryAdvance();
  for (; !closed_batches_.empty() && closed_batches_.front().epoch + 2 <= epoch;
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
