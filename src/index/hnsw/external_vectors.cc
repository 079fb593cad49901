#include "index/hnsw/external_vectors.h"

#include <xxhash.h>

#include <algorithm>
#include <cstring>
#include <utility>
#include <vector>

#include "base/coverage_mark.h"
#include "index/common/components.h"
#include "index/common/search_trace.h"

namespace vectron::index {
namespace {

// The recently read vectors must be enough for each of these working sets:
// - All vectors of an index that is still too small to train a quantizer. Such an index has no
//   quantized codes, so its searches read the full vectors.
// - All candidate neighbors of one graph insertion.
constexpr Slot kRecentCount = 1024;

}  // namespace

uint64_t Fingerprint(std::span<const float> vector) {
  return std::max<uint64_t>(XXH3_64bits(vector.data(), vector.size_bytes()), 1);
}

ExternalVectors::ExternalVectors(size_t dimension, std::shared_ptr<const VectorSource> source,
                                 CacheBudget* budget, Context context)
    : dimension_(dimension),
      source_(std::move(source)),
      budget_(budget),
      context_(std::move(context)),
      recent_(kRecentCount * (sizeof(Tag) + dimension * sizeof(float))) {}

bool ExternalVectors::Reserve(uint64_t count) {
  return recent_.start() != nullptr && fingerprints_.Reserve(count);
}

void ExternalVectors::Read(std::span<Lookup> lookups, Status* read_error) const {
  const Status status = ReadSource(lookups, /*remember=*/true);
  if (read_error != nullptr) read_error->Update(status);
  for (const Lookup& lookup : lookups) {
    if (lookup.is_found || context_.approximate_vector(lookup.slot, lookup.vector)) continue;
    if (IsLive(lookup.slot)) failed_read_count_.fetch_add(1, std::memory_order_relaxed);
  }
}

Status ExternalVectors::TryRead(std::span<Lookup> lookups) const {
  return ReadSource(lookups, /*remember=*/false);
}

Status ExternalVectors::ReadSource(std::span<Lookup> lookups, bool remember) const {
  std::vector<VectorSource::Request> requests;
  for (Lookup& lookup : lookups) {
    lookup.is_found =
        ReadCode(lookup.slot, lookup.vector) || ReadRecent(lookup.slot, lookup.vector);
    if (lookup.is_found) continue;
    const std::optional<uint64_t> label = context_.live_label(lookup.slot);
    if (!label.has_value()) continue;
    SearchTrace::AddVectorRead();
    requests.reserve(lookups.size());
    requests.push_back({*label, fingerprints_[lookup.slot], {lookup.vector, dimension_}});
  }
  if (requests.empty() || source_ == nullptr) return OkStatus();
  CoverageMark("vector_read_from_store");
  Status status = source_->Read(requests);
  // A fingerprint does not prove that a vector is valid, because the files are untrusted.
  for (const VectorSource::Request& request : requests) {
    if (status.ok() && request.is_found && !AreFinite(request.vector)) {
      status = Corruption("a stored vector has a component that is not finite");
    }
  }
  if (!status.ok()) {
    failed_read_count_.fetch_add(1, std::memory_order_relaxed);
    return status;
  }
  auto lookup = lookups.begin();
  for (const VectorSource::Request& request : requests) {
    while (lookup->vector != request.vector.data()) ++lookup;
    lookup->is_found = request.is_found;
    if (request.is_found && remember) Remember(lookup->slot, lookup->vector);
  }
  return OkStatus();
}

bool ExternalVectors::ReadCode(Slot slot, float* vector) const {
  const uint8_t* const code = context_.integral_code(slot);
  if (code == nullptr) return false;
  DecodeComponents(Datatype::kUint8, code, {vector, dimension_});
  return Fingerprint({vector, dimension_}) == fingerprints_[slot];
}

ExternalVectors::Tag& ExternalVectors::TagOf(Slot slot) const {
  return reinterpret_cast<Tag*>(recent_.start())[slot % kRecentCount];
}

float* ExternalVectors::RecentRow(Slot slot) const {
  return reinterpret_cast<float*>(recent_.start() + kRecentCount * sizeof(Tag)) +
         slot % kRecentCount * dimension_;
}

bool ExternalVectors::ReadRecent(Slot slot, float* vector) const {
  if (recent_count_.load(std::memory_order_relaxed) == 0) return false;
  Tag& tag = TagOf(slot);
  if (tag.is_busy.exchange(true, std::memory_order_acquire)) return false;
  const bool is_hit = tag.fingerprint != 0 && tag.fingerprint == fingerprints_[slot];
  if (is_hit) std::memcpy(vector, RecentRow(slot), dimension_ * sizeof(float));
  tag.is_busy.store(false, std::memory_order_release);
  return is_hit;
}

void ExternalVectors::Remember(Slot slot, const float* vector) const {
  if (budget_ != nullptr && !budget_->has_capacity()) return;
  Tag& tag = TagOf(slot);
  if (tag.is_busy.exchange(true, std::memory_order_acquire)) return;
  if (tag.fingerprint == 0) {
    recent_count_.fetch_add(1, std::memory_order_relaxed);
    if (budget_ != nullptr) budget_->OnCached(dimension_ * sizeof(float));
  }
  tag.fingerprint = fingerprints_[slot];
  std::memcpy(RecentRow(slot), vector, dimension_ * sizeof(float));
  tag.is_busy.store(false, std::memory_order_release);
}

uint64_t ExternalVectors::ForgetRecent() {
  if (recent_bytes() == 0) return 0;
  Slot locked = 0;
  while (locked < kRecentCount && !TagOf(locked).is_busy.exchange(true, std::memory_order_acquire))
    ++locked;
  uint64_t bytes = 0;
  if (locked == kRecentCount) {
    bytes = recent_bytes();
    recent_count_.store(0, std::memory_order_relaxed);
    for (Slot slot = 0; slot < kRecentCount; ++slot) TagOf(slot).fingerprint = 0;
    ReleaseMemory(reinterpret_cast<std::byte*>(RecentRow(0)),
                  kRecentCount * dimension_ * sizeof(float));
    if (budget_ != nullptr) budget_->OnDropped(bytes);
  }
  while (locked > 0) TagOf(--locked).is_busy.store(false, std::memory_order_release);
  return bytes;
}

}  // namespace vectron::index
