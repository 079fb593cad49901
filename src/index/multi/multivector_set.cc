#include "index/multi/multivector_set.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <limits>
#include <roaring/roaring.hh>

#include "base/budget.h"
#include "base/check.h"
#include "base/interruptible_sort.h"
#include "base/process_memory.h"
#include "index/common/components.h"
#include "index/common/hit_order.h"
#include "index/common/search_trace.h"
#include "index/multi/multi_checkpoint.h"

namespace vectron::index {
namespace {

// Returns the sum of term(a[i], b[i]) over all i. Uses several accumulators, which the compiler
// keeps in one SIMD register.
template <typename Term>
float SumOver(const float* a, const float* b, size_t size, Term term) {
  constexpr size_t kLanes = 8;
  float sums[kLanes] = {};
  size_t i = 0;
  for (; i + kLanes <= size; i += kLanes) {
    for (size_t lane = 0; lane < kLanes; ++lane) sums[lane] += term(a[i + lane], b[i + lane]);
  }
  float sum = 0;
  for (const float part : sums) sum += part;
  for (; i < size; ++i) sum += term(a[i], b[i]);
  return sum;
}

float DotProduct(const float* a, const float* b, size_t size) {
  return SumOver(a, b, size, [](float x, float y) { return x * y; });
}

// Returns the distance between two vectors; smaller is nearer. For l2, returns the squared
// distance. For cosine, returns the negated dot product, which the caller must divide by both
// norms.
float DistanceOfPair(Metric metric, const float* a, const float* b, size_t size) {
  switch (metric) {
    case Metric::kL2:
      return SumOver(a, b, size, [](float x, float y) { return (x - y) * (x - y); });
    case Metric::kManhattan:
      return SumOver(a, b, size, [](float x, float y) { return std::abs(x - y); });
    case Metric::kDot:
    case Metric::kCosine:
      return -DotProduct(a, b, size);
  }
  return 0;
}

}  // namespace

class MultivectorSet::SnapshotImpl final : public SlotSnapshot {
 public:
  explicit SnapshotImpl(Chunks source_chunks) : chunks(std::move(source_chunks)) {}
  const Chunks chunks;
};

// Computes the distances from a query to documents. Reads those that are not cached in batches.
class MultivectorSet::Scan {
 public:
  // The documents must outlive this object.
  Scan(const MultivectorSet* index, std::span<const float> query) : index_(*index), query_(query) {}

  Status Add(Slot slot, const Document& document) {
    constexpr size_t kBatchSizeMax = 32;
    constexpr size_t kBatchValuesMax = 256 << 10;
    std::shared_ptr<const Components> cached;
    {
      MutexLock lock(index_.mutex_);
      cached = document.cached;
    }
    if (cached == nullptr) {
      waiting_.emplace_back(slot, &document);
      waiting_value_count_ += document.value_count;
      const bool is_full =
          waiting_.size() == kBatchSizeMax || waiting_value_count_ > kBatchValuesMax;
      return is_full ? Flush() : OkStatus();
    }
    VECTRON_RETURN_IF_ERROR(Reserve(document.value_count));
    const std::span vectors(buffer_.data(), document.value_count);
    DecodeComponents(cached->type, cached->bytes.data(), vectors);
    hits_.push_back({slot, index_.Distance(query_, vectors), document.label});
    return OkStatus();
  }

  StatusOr<std::vector<Hit>> Finish() {
    VECTRON_RETURN_IF_ERROR(Flush());
    return std::move(hits_);
  }

 private:
  Status Reserve(size_t value_count) {
    if (value_count <= buffer_.size()) return OkStatus();
    VECTRON_RETURN_IF_ERROR(memory_.Add((value_count - buffer_.size()) * sizeof(float)));
    buffer_.resize(value_count);
    return OkStatus();
  }

  Status Flush() {
    if (waiting_.empty()) return OkStatus();
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(waiting_.size() * work::kRecord));
    VECTRON_RETURN_IF_ERROR(Reserve(std::exchange(waiting_value_count_, 0)));
    std::vector<VectorSource::Request> requests;
    float* next = buffer_.data();
    for (const auto& [slot, document] : waiting_) {
      SearchTrace::AddVectorRead();
      requests.push_back({document->label, document->fingerprint, {next, document->value_count}});
      next += document->value_count;
    }
    VECTRON_RETURN_IF_ERROR(index_.options_.vector_source->Read(requests));
    for (size_t i = 0; i < requests.size(); ++i) {
      const auto [slot, document] = waiting_[i];
      if (!requests[i].is_found) continue;
      hits_.push_back({slot, index_.Distance(query_, requests[i].vector), document->label});
      index_.MaybeCache(slot, *document, requests[i].vector);
    }
    waiting_.clear();
    return OkStatus();
  }

  const MultivectorSet& index_;
  const std::span<const float> query_;
  std::vector<std::pair<Slot, const Document*>> waiting_;
  size_t waiting_value_count_ = 0;
  std::vector<float> buffer_;
  MemoryCharge memory_;  // Of buffer_.
  std::vector<Hit> hits_;
};

MultivectorSet::MultivectorSet(const MultivectorSetOptions& options)
    : options_(options),
      budget_(options.vector_source != nullptr && !options.on_disk ? options.cache_budget
                                                                   : nullptr) {
  if (budget_ != nullptr) budget_->Register(this);
}

MultivectorSet::~MultivectorSet() {
  if (budget_ == nullptr) return;
  budget_->Unregister(this);
  Release(UINT64_MAX);
}

MultivectorSet::Chunks MultivectorSet::CopyChunks() const {
  MutexLock lock(mutex_);
  return chunks_;
}

MultivectorSet::DocumentPtr MultivectorSet::At(Slot slot) const {
  MutexLock lock(mutex_);
  const size_t chunk = slot / kChunkSlots;
  if (chunk >= chunks_.size() || chunks_[chunk] == nullptr) return nullptr;
  return (*chunks_[chunk])[slot % kChunkSlots];
}

void MultivectorSet::SetDocument(Slot slot, DocumentPtr document) {
  const size_t chunk_index = slot / kChunkSlots;
  const Chunks current = CopyChunks();
  const bool exists = chunk_index < current.size() && current[chunk_index] != nullptr;
  auto new_chunk =
      exists ? std::make_shared<Chunk>(*current[chunk_index]) : std::make_shared<Chunk>();
  const DocumentPtr old_document = std::exchange((*new_chunk)[slot % kChunkSlots], document);
  // After the swap below, `chunk` holds the old chunk. It is declared before `lock` so that the old
  // chunk is destroyed after the mutex is released.
  std::shared_ptr<const Chunk> chunk = std::move(new_chunk);
  MutexLock lock(mutex_);
  if (chunk_index >= chunks_.size()) chunks_.resize(chunk_index + 1);
  if (!exists) stats_.memory_bytes += sizeof(Chunk);
  std::swap(chunks_[chunk_index], chunk);
  if (document != nullptr) Count(*document);
  if (old_document != nullptr) Uncount(*old_document);
  stats_.memory_bytes += document == nullptr ? 0 : sizeof(Document);
  stats_.memory_bytes -= old_document == nullptr ? 0 : sizeof(Document);
  stats_.live_count += document == nullptr ? 0 : 1;
  stats_.live_count -= old_document == nullptr ? 0 : 1;
  stats_.value_count += document == nullptr ? 0 : document->value_count;
  stats_.value_count -= old_document == nullptr ? 0 : old_document->value_count;
  stats_.slot_count = slot_count_;
}

StatusOr<Slot> MultivectorSet::AllocateSlot() {
  if (!deleted_slots_.empty() && deleted_slots_.front().second.expired()) {
    const Slot slot = deleted_slots_.front().first;
    deleted_slots_.pop_front();
    return slot;
  }
  if (slot_count_ == options_.slots_max) {
    return MakeError(Reason::kOverloaded,
                     fmt::format("the index has used all of its {} slots", options_.slots_max));
  }
  return static_cast<Slot>(slot_count_++);
}

StatusOr<Slot> MultivectorSet::Put(std::span<const float> vectors, uint64_t label) {
  if (vectors.empty() || vectors.size() % options_.dimension != 0) {
    return InvalidArgument(fmt::format(
        "document has {} components, which is not a positive multiple of the dimension {}",
        vectors.size(), options_.dimension));
  }
  VECTRON_ASSIGN_OR_RETURN(const Slot slot, AllocateSlot());
  auto document = std::make_shared<Document>(
      Document{label, Fingerprint(vectors), static_cast<uint32_t>(vectors.size())});
  document->cached = TryEncode(vectors);
  SetDocument(slot, std::move(document));
  return slot;
}

std::shared_ptr<const MultivectorSet::Components> MultivectorSet::TryEncode(
    std::span<const float> vectors) const {
  if (options_.on_disk || (budget_ != nullptr && !budget_->HasRoom(*this))) return nullptr;
  const Datatype type = NarrowestType(vectors, options_.datatype);
  Components components{type, std::vector<std::byte>(vectors.size() * ComponentBytes(type))};
  EncodeComponents(type, vectors, components.bytes.data());
  return std::make_shared<const Components>(std::move(components));
}

void MultivectorSet::MaybeCache(Slot slot, const Document& document,
                                std::span<const float> vectors) const {
  std::shared_ptr<const Components> components = TryEncode(vectors);
  MutexLock lock(mutex_);
  if (document.cached != nullptr) return;
  if ((*chunks_[slot / kChunkSlots])[slot % kChunkSlots].get() != &document) return;
  document.cached = std::move(components);
  Count(document);
}

void MultivectorSet::Count(const Document& document) const {
  if (document.cached == nullptr) return;
  ++cached_count_;
  stats_.cached_bytes += document.cached->bytes.size();
  if (budget_ != nullptr) budget_->OnCached(document.cached->bytes.size());
}

uint64_t MultivectorSet::Uncount(const Document& document) {
  if (document.cached == nullptr) return 0;
  const uint64_t bytes = document.cached->bytes.size();
  --cached_count_;
  stats_.cached_bytes -= bytes;
  if (budget_ != nullptr) budget_->OnDropped(bytes);
  return bytes;
}

uint64_t MultivectorSet::Release(uint64_t bytes) {
  if (options_.vector_source == nullptr) return 0;
  uint64_t evicted = 0;
  for (size_t i = CopyChunks().size(); i-- > 0 && evicted < bytes;) {
    MutexLock lock(mutex_);
    if (cached_count_ == 0) break;
    for (size_t j = 0; j < kChunkSlots && chunks_[i] != nullptr && evicted < bytes; ++j) {
      const DocumentPtr& document = (*chunks_[i])[j];
      if (document == nullptr) continue;
      evicted += Uncount(*document);
      document->cached.reset();
    }
  }
  constexpr uint64_t kTrimBytesMin = 1 << 20;
  if (evicted >= kTrimBytesMin) ReleaseFreeHeap();
  return evicted;
}

bool MultivectorSet::HasVectorsInMemory() const {
  MutexLock lock(mutex_);
  return cached_count_ == stats_.live_count;
}

uint64_t MultivectorSet::FingerprintOf(Slot slot) const {
  const DocumentPtr document = At(slot);
  VECTRON_CHECK(document != nullptr);
  return document->fingerprint;
}

uint64_t MultivectorSet::Label(Slot slot) const {
  const DocumentPtr document = At(slot);
  VECTRON_CHECK(document != nullptr);
  return document->label;
}

void MultivectorSet::Relabel(Slot slot, uint64_t label) {
  const DocumentPtr document = At(slot);
  VECTRON_CHECK(document != nullptr);
  auto relabeled =
      std::make_shared<Document>(Document{label, document->fingerprint, document->value_count});
  {
    MutexLock lock(mutex_);
    relabeled->cached = document->cached;
  }
  SetDocument(slot, std::move(relabeled));
}

void MultivectorSet::Delete(Slot slot) {
  const DocumentPtr document = At(slot);
  VECTRON_CHECK(document != nullptr);
  deleted_slots_.emplace_back(slot, document);
  SetDocument(slot, nullptr);
}

template <typename Visit>
Status MultivectorSet::ForEach(const Chunks& chunks, Visit&& visit) {
  for (size_t i = 0; i < chunks.size(); ++i) {
    if (chunks[i] == nullptr) continue;
    for (size_t j = 0; j < kChunkSlots; ++j) {
      const DocumentPtr& document = (*chunks[i])[j];
      if (document == nullptr) continue;
      VECTRON_RETURN_IF_ERROR(visit(static_cast<Slot>(i * kChunkSlots + j), *document));
    }
  }
  return OkStatus();
}

// Late interaction (MaxSim, as in ColBERT): matches each query vector with the nearest of a
// document's `vectors`, and combines the distances of those pairs.
StatusOr<std::vector<ScoredHit>> MultivectorSet::SearchByExamples(
    const ExampleQuery& query, const SearchOptions& options) const {
  const auto find = [&](size_t i, const SearchOptions& all) {
    return Search(query.vectors()[i], all);
  };
  return index::SearchByExamples(Stats().live_count, options_.metric, find, query, options);
}

float MultivectorSet::Distance(std::span<const float> query, std::span<const float> vectors) const {
  const size_t size = options_.dimension;
  const bool is_cosine = options_.metric == Metric::kCosine;
  const auto norm_of = [&](const float* vector) {
    const float norm = is_cosine ? std::sqrt(DotProduct(vector, vector, size)) : 1;
    return norm == 0 ? 1 : norm;  // Gives a zero vector a cosine similarity of 0.
  };
  std::vector<float> norms;
  for (size_t j = 0; j < vectors.size(); j += size) norms.push_back(norm_of(vectors.data() + j));
  float sum = 0;
  for (size_t i = 0; i < query.size(); i += size) {
    if (!ChargeWork(norms.size() * work::DistanceCost(size))) break;
    const float norm = norm_of(query.data() + i);
    float nearest = std::numeric_limits<float>::infinity();
    for (size_t j = 0; j < vectors.size(); j += size) {
      const float distance =
          DistanceOfPair(options_.metric, query.data() + i, vectors.data() + j, size);
      // Divide by each norm separately, because the product of small norms could underflow to 0.
      nearest = std::min(nearest, distance / norm / norms[j / size]);
    }
    sum += nearest;
  }
  if (options_.metric == Metric::kL2) return std::sqrt(sum);
  return is_cosine ? 1 + sum : sum;
}

StatusOr<std::vector<Hit>> MultivectorSet::Search(std::span<const float> query,
                                                  const SearchOptions& options) const {
  if (query.empty() || query.size() % options_.dimension != 0) {
    return InvalidArgument(
        fmt::format("query has {} components, which is not a positive multiple of the dimension {}",
                    query.size(), options_.dimension));
  }
  const HitOrder order(options_.metric, options, DotProductScale());
  const auto passes = [&](Slot slot) {
    return (options.filter_slots == nullptr ||
            roaring_bitmap_contains(options.filter_slots, slot)) &&
           (!options.filter || options.filter(slot));
  };
  if (budget_ != nullptr) budget_->RecordUse(*this, !HasVectorsInMemory());
  const Chunks chunks = CopyChunks();
  Scan scan(this, query);
  VECTRON_RETURN_IF_ERROR(ForEach(chunks, [&](Slot slot, const Document& document) -> Status {
    if (document.label > options.label_max || !passes(slot)) return OkStatus();
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup));
    return scan.Add(slot, document);
  }));
  VECTRON_ASSIGN_OR_RETURN(std::vector<Hit> hits, scan.Finish());
  std::erase_if(hits, [&](const Hit& hit) { return !order.IsAfterCursor(hit); });
  const size_t count = std::min<size_t>(options.k, hits.size());
  if (!InterruptibleSort(&hits, order, count)) return CheckBudget();
  hits.resize(count);
  return hits;
}

bool MultivectorSet::Holds(Slot slot, std::span<const float> vectors) const {
  const DocumentPtr document = At(slot);
  return document != nullptr && document->value_count == vectors.size() &&
         document->fingerprint == Fingerprint(vectors);
}

std::unique_ptr<SlotSnapshot> MultivectorSet::TakeSnapshot() const {
  return std::make_unique<SnapshotImpl>(CopyChunks());
}

Status MultivectorSet::WriteCheckpoint(const SlotSnapshot& snapshot, const std::string& path,
                                       uint64_t bytes_per_second_max) const {
  MultiCheckpointWriter file(path, options_.runtime, bytes_per_second_max);
  VECTRON_RETURN_IF_ERROR(file.Begin(options_.dimension));
  VECTRON_RETURN_IF_ERROR(ForEach(
      static_cast<const SnapshotImpl&>(snapshot).chunks, [&](Slot slot, const Document& document) {
        return file.Add({document.label, slot, document.value_count, document.fingerprint});
      }));
  return file.End();
}

StatusOr<std::unique_ptr<MultivectorSet>> MultivectorSet::Load(const MultivectorSetOptions& options,
                                                               const std::string& path) {
  auto index = std::make_unique<MultivectorSet>(options);
  VECTRON_RETURN_IF_ERROR(
      ReadMultiCheckpoint(path, options.dimension, [&](const DocumentEntry& entry) {
        const Slot slot = entry.slot;
        if (slot >= options.slots_max)
          return Corruption("checkpoint contains a slot beyond the index's limit");
        for (; index->slot_count_ < slot; ++index->slot_count_) {
          index->deleted_slots_.emplace_back(static_cast<Slot>(index->slot_count_), DocumentPtr());
        }
        ++index->slot_count_;
        auto document =
            std::make_shared<Document>(Document{entry.label, entry.fingerprint, entry.value_count});
        index->SetDocument(slot, std::move(document));
        return OkStatus();
      }));
  return index;
}

SlotStats MultivectorSet::Stats() const {
  MutexLock lock(mutex_);
  return stats_;
}

void MultivectorSet::ForEachLive(
    const std::function<void(Slot slot, uint64_t label)>& visit) const {
  const Status status = ForEach(CopyChunks(), [&](Slot slot, const Document& document) {
    visit(slot, document.label);
    return OkStatus();
  });
  VECTRON_CHECK(status.ok());
}

}  // namespace vectron::index
