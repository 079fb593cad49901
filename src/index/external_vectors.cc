#include "index/external_vectors.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <cstring>

#include "index/search_trace.h"

namespace vectron::index {
namespace {

// The cache must be large enough for each of these working sets:
// - All vectors of an index that is still too small to train a quantizer. Such an index has no
//   quantized codes, so its searches read the full vectors.
// - All candidate neighbors of one graph insertion.
constexpr uint64_t kCacheEntryCount = 1024;

}  // namespace

uint64_t Fingerprint(std::span<const float> vector) {
  return std::max<uint64_t>(XXH3_64bits(vector.data(), vector.size_bytes()), 1);
}

ExternalVectors::ExternalVectors(size_t dimension, std::shared_ptr<const VectorSource> source,
                                 Context context)
    : dimension_(dimension),
      source_(std::move(source)),
      context_(std::move(context)),
      cache_(RoundUp(sizeof(CacheEntry) + dimension * sizeof(float), alignof(CacheEntry))) {}

bool ExternalVectors::Reserve(uint64_t count) {
  return fingerprints_.Reserve(count) && cache_.Reserve(std::min(count, kCacheEntryCount));
}

void ExternalVectors::Write(Slot slot, const float* vector) {
  fingerprints_[slot] = Fingerprint({vector, dimension_});
  FillCache(slot, vector);
}

void ExternalVectors::Read(Slot slot, float* vector, Status* read_error) const {
  if (!TryRead(slot, vector, read_error)) context_.approximate_vector(slot, vector, read_error);
}

bool ExternalVectors::TryRead(Slot slot, float* vector, Status* read_error) const {
  if (ReadCache(slot, vector)) return true;
  SearchTrace::AddVectorRead();
  const std::optional<uint64_t> label = context_.live_label(slot);
  if (!label.has_value()) return false;
  const StatusOr<bool> found = source_->Read(*label, fingerprints_[slot], {vector, dimension_});
  if (found.value_or(false)) {
    FillCache(slot, vector);
    return true;
  }
  if (!found.ok()) failed_read_count_.fetch_add(1, std::memory_order_relaxed);
  if (read_error != nullptr) read_error->Update(found.status());
  return false;
}

bool ExternalVectors::ReadCache(Slot slot, float* vector) const {
  CacheEntry* const entry = cache_.At<CacheEntry>(slot % kCacheEntryCount);
  if (entry->is_busy.exchange(true, std::memory_order_acquire)) return false;
  const bool is_hit = entry->fingerprint != 0 && entry->fingerprint == fingerprints_[slot];
  if (is_hit) std::memcpy(vector, entry + 1, dimension_ * sizeof(float));
  entry->is_busy.store(false, std::memory_order_release);
  return is_hit;
}

void ExternalVectors::FillCache(Slot slot, const float* vector) const {
  CacheEntry* const entry = cache_.At<CacheEntry>(slot % kCacheEntryCount);
  if (entry->is_busy.exchange(true, std::memory_order_acquire)) return;
  entry->fingerprint = fingerprints_[slot];
  std::memcpy(static_cast<void*>(entry + 1), vector, dimension_ * sizeof(float));
  entry->is_busy.store(false, std::memory_order_release);
}

}  // namespace vectron::index
