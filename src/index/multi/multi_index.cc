#include "index/multi/multi_index.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <limits>
#include <roaring/roaring.hh>

#include "base/budget.h"
#include "base/check.h"
#include "base/interruptible_sort.h"
#include "index/components.h"
#include "index/multi/multi_checkpoint.h"
#include "index/search/hit_order.h"
#include "index/search_trace.h"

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

class MultiIndex::SnapshotImpl final : public VectorIndex::Snapshot {
 public:
  explicit SnapshotImpl(Chunks source_chunks) : chunks(std::move(source_chunks)) {}
  const Chunks chunks;
};

MultiIndex::Chunks MultiIndex::CopyChunks() const {
  MutexLock lock(mutex_);
  return chunks_;
}

MultiIndex::DocumentPtr MultiIndex::At(Slot slot) const {
  MutexLock lock(mutex_);
  const size_t chunk = slot / kChunkSlots;
  if (chunk >= chunks_.size() || chunks_[chunk] == nullptr) return nullptr;
  return (*chunks_[chunk])[slot % kChunkSlots];
}

void MultiIndex::SetDocument(Slot slot, DocumentPtr document) {
  const size_t chunk_index = slot / kChunkSlots;
  const Chunks current = CopyChunks();
  const bool exists = chunk_index < current.size() && current[chunk_index] != nullptr;
  auto new_chunk =
      exists ? std::make_shared<Chunk>(*current[chunk_index]) : std::make_shared<Chunk>();
  const DocumentPtr old_document = std::exchange((*new_chunk)[slot % kChunkSlots], document);
  const auto bytes_of = [](const DocumentPtr& doc) {
    return doc == nullptr ? 0 : sizeof(Document) + doc->components.size();
  };
  // After the swap below, `chunk` holds the old chunk. It is declared before `lock` so that the old
  // chunk is destroyed after the mutex is released.
  std::shared_ptr<const Chunk> chunk = std::move(new_chunk);
  MutexLock lock(mutex_);
  if (chunk_index >= chunks_.size()) chunks_.resize(chunk_index + 1);
  if (!exists) stats_.memory_bytes += sizeof(Chunk);
  std::swap(chunks_[chunk_index], chunk);
  stats_.memory_bytes += bytes_of(document);
  stats_.memory_bytes -= bytes_of(old_document);
  stats_.live_count += document == nullptr ? 0 : 1;
  stats_.live_count -= old_document == nullptr ? 0 : 1;
  stats_.value_count += document == nullptr ? 0 : document->value_count;
  stats_.value_count -= old_document == nullptr ? 0 : old_document->value_count;
  stats_.slot_count = slot_count_;
}

StatusOr<Slot> MultiIndex::AllocateSlot() {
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

StatusOr<Slot> MultiIndex::Put(std::span<const float> vectors, uint64_t label) {
  if (vectors.empty() || vectors.size() % options_.dimension != 0) {
    return InvalidArgument(fmt::format(
        "document has {} components, which is not a positive multiple of the dimension {}",
        vectors.size(), options_.dimension));
  }
  VECTRON_ASSIGN_OR_RETURN(const Slot slot, AllocateSlot());
  auto document = std::make_shared<Document>(
      Document{label, Fingerprint(vectors), static_cast<uint32_t>(vectors.size())});
  if (options_.vector_source == nullptr) Encode(vectors, document.get());
  SetDocument(slot, std::move(document));
  return slot;
}

void MultiIndex::Encode(std::span<const float> vectors, Document* document) const {
  document->type = NarrowestType(vectors, options_.datatype);
  document->components.resize(vectors.size() * ComponentBytes(document->type));
  EncodeComponents(document->type, vectors, document->components.data());
}

StatusOr<bool> MultiIndex::Read(const Document& document, std::span<float> vectors) const {
  if (options_.vector_source == nullptr) {
    DecodeComponents(document.type, document.components.data(), vectors);
    return true;
  }
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kRecord));
  SearchTrace::AddVectorRead();
  return options_.vector_source->Read(document.label, document.fingerprint, vectors);
}

uint64_t MultiIndex::FingerprintOf(Slot slot) const {
  const DocumentPtr document = At(slot);
  VECTRON_CHECK(document != nullptr);
  return document->fingerprint;
}

uint64_t MultiIndex::Label(Slot slot) const {
  const DocumentPtr document = At(slot);
  VECTRON_CHECK(document != nullptr);
  return document->label;
}

void MultiIndex::Relabel(Slot slot, uint64_t label) {
  const DocumentPtr document = At(slot);
  VECTRON_CHECK(document != nullptr);
  auto relabeled = std::make_shared<Document>(*document);
  relabeled->label = label;
  SetDocument(slot, std::move(relabeled));
}

void MultiIndex::Delete(Slot slot) {
  const DocumentPtr document = At(slot);
  VECTRON_CHECK(document != nullptr);
  deleted_slots_.emplace_back(slot, document);
  SetDocument(slot, nullptr);
}

template <typename Visit>
Status MultiIndex::ForEach(const Chunks& chunks, Visit&& visit) {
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
float MultiIndex::Distance(std::span<const float> query, std::span<const float> vectors) const {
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

StatusOr<std::vector<Hit>> MultiIndex::Search(std::span<const float> query,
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
  std::vector<Hit> hits;
  std::vector<float> buffer;
  MemoryCharge buffer_memory;
  VECTRON_RETURN_IF_ERROR(ForEach(CopyChunks(), [&](Slot slot, const Document& document) -> Status {
    if (document.label > options.label_max || !passes(slot)) return OkStatus();
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup));
    if (document.value_count > buffer.size()) {
      VECTRON_RETURN_IF_ERROR(
          buffer_memory.Add((document.value_count - buffer.size()) * sizeof(float)));
      buffer.resize(document.value_count);
    }
    const std::span vectors(buffer.data(), document.value_count);
    VECTRON_ASSIGN_OR_RETURN(const bool found, Read(document, vectors));
    if (!found) return OkStatus();
    const Hit hit{slot, Distance(query, vectors), document.label};
    if (order.IsAfterCursor(hit)) hits.push_back(hit);
    return OkStatus();
  }));
  const size_t count = std::min<size_t>(options.k, hits.size());
  if (!InterruptibleSort(&hits, order, count)) return CheckBudget();
  hits.resize(count);
  return hits;
}

bool MultiIndex::Holds(Slot slot, std::span<const float> vectors) const {
  const DocumentPtr document = At(slot);
  return document != nullptr && document->value_count == vectors.size() &&
         document->fingerprint == Fingerprint(vectors);
}

std::unique_ptr<VectorIndex::Snapshot> MultiIndex::TakeSnapshot() const {
  return std::make_unique<SnapshotImpl>(CopyChunks());
}

Status MultiIndex::WriteCheckpoint(const VectorIndex::Snapshot& snapshot, const std::string& path,
                                   uint64_t bytes_per_second_max) const {
  MultiCheckpointWriter file(path, options_.runtime, bytes_per_second_max);
  VECTRON_RETURN_IF_ERROR(file.Begin(options_.dimension));
  VECTRON_RETURN_IF_ERROR(ForEach(
      static_cast<const SnapshotImpl&>(snapshot).chunks, [&](Slot slot, const Document& document) {
        return file.Add({document.label, slot, document.value_count, document.fingerprint});
      }));
  return file.End();
}

StatusOr<std::unique_ptr<MultiIndex>> MultiIndex::Load(const MultiIndexOptions& options,
                                                       const std::string& path) {
  auto index = std::make_unique<MultiIndex>(options);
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
        if (options.vector_source == nullptr) {
          index->loading_.resize(index->slot_count_);
          index->loading_.back() = document;
        }
        index->SetDocument(slot, std::move(document));
        return OkStatus();
      }));
  return index;
}

void MultiIndex::RestoreVector(Slot slot, std::span<const float> vectors) {
  VECTRON_CHECK(slot < loading_.size() && loading_[slot] != nullptr);
  if (Holds(slot, vectors)) Encode(vectors, loading_[slot].get());
}

std::vector<Slot> MultiIndex::FinishLoad() {
  std::vector<Slot> missing;
  const auto documents = std::exchange(loading_, {});
  MutexLock lock(mutex_);
  for (size_t slot = 0; slot < documents.size(); ++slot) {
    if (documents[slot] == nullptr) continue;
    stats_.memory_bytes += documents[slot]->components.size();
    if (documents[slot]->components.empty()) missing.push_back(static_cast<Slot>(slot));
  }
  return missing;
}

IndexStats MultiIndex::Stats() const {
  MutexLock lock(mutex_);
  return stats_;
}

void MultiIndex::ForEachLive(const std::function<void(Slot slot, uint64_t label)>& visit) const {
  const Status status = ForEach(CopyChunks(), [&](Slot slot, const Document& document) {
    visit(slot, document.label);
    return OkStatus();
  });
  VECTRON_CHECK(status.ok());
}

}  // namespace vectron::index
