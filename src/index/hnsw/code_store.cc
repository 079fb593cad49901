#include "index/hnsw/code_store.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstring>
#include <utility>

#include "base/coverage_mark.h"
#include "base/logging.h"
#include "base/random.h"
#include "base/test_config.h"

namespace vectron::index {
namespace {

// Training fits a quantizer to a sample of the vectors. For SQ8, it computes the range of values
// that each dimension can encode. Each training starts a new generation, which consists of the
// quantizer and the codes of all vectors.

// Maximum size of the training sample, unless MustCoverAllVectors is true.
constexpr uint64_t kSampleSizeMax = 16'384;
// Minimum number of vectors to train on. Ranges trained on fewer vectors generalize poorly, so
// smaller indexes are searched without quantization.
constexpr uint64_t kTrainCountMin = 1024;
// Until the sample has its maximum size, retrain whenever the index grows by this factor.
constexpr uint64_t kRetrainGrowthFactor = 4;
// The ranges are stale if more than 1/kOutOfRangeDivisor of the components fall outside them.
constexpr uint64_t kOutOfRangeDivisor = 100;
// Stale ranges are retrained only once 1/kNewVectorsDivisor of the vectors are new. Otherwise an
// ever-growing component, such as a timestamp, would trigger constant retraining.
constexpr uint64_t kNewVectorsDivisor = 16;
// Minimum number of encoded vectors before the out-of-range rate can trigger retraining.
constexpr uint64_t kEncodedCountMin = 256;
// When encoded_count reaches this value, it and out_of_range_count are halved, so that they reflect
// recent vectors.
constexpr uint64_t kEncodedCountMax = 8192;
// A search falls back to the float vectors if the codes are too imprecise. If more than this
// fraction of searches do so, the ranges may have become too wide for the data, which
// out_of_range_count does not detect. The quantizer is then retrained whenever the index doubles in
// size or has received as many new vectors as it holds.
constexpr double kFallbackRateMax = 0.5;
// With SQ8 and the dot product metric, a single component outside its range triggers retraining.
// Some data, such as vectors that are mostly zeros, would trigger it constantly. After this many
// such retrainings, each further one also requires enough new vectors (see kNewVectorsDivisor).
constexpr uint32_t kClipRetrainsMax = 64;
// Number of slots that EncodeAll encodes under one epoch guard.
constexpr uint64_t kSlotsPerGuard = 1024;
// EncodeAll waits this long for a write to finish relabeling the vectors that it could not read.
constexpr int kMissedTriesMax = 50;
constexpr std::chrono::milliseconds kMissedRetryDelay{10};

// Copies the vectors of a list of slots in batches, for a caller that reads them mostly in order.
// The caller must keep the slots from being reused.
class BatchReader {
 public:
  BatchReader(const VectorStore& vectors, EpochManager& epochs, std::span<const Slot> slots)
      : vectors_(vectors),
        epochs_(epochs),
        slots_(slots),
        buffer_(std::min(vectors.batch_size(), slots.size()) * vectors.dimension()) {}

  // Returns the vector of slots[i], which is valid until the next call.
  const float* At(size_t i) {
    if (i < first_ || i >= end_) ReadFrom(i);
    return buffer_.data() + (i - first_) * vectors_.dimension();
  }

 private:
  void ReadFrom(size_t first) {
    const size_t count = std::min(vectors_.batch_size(), slots_.size() - first);
    const size_t dimension = vectors_.dimension();
    const EpochManager::Guard guard = epochs_.Enter();
    std::array<const std::byte*, VectorStore::kBatchSizeMax> rows;
    std::array<const float*, VectorStore::kBatchSizeMax> floats;
    for (size_t i = 0; i < count; ++i) rows[i] = vectors_.Row(slots_[first + i]);
    vectors_.Vectors({rows.data(), count}, buffer_.data(), floats.data(), /*read_error=*/nullptr);
    for (size_t i = 0; i < count; ++i) {
      if (VectorStore::IsFloats(rows[i]))
        std::copy_n(floats[i], dimension, &buffer_[i * dimension]);
    }
    first_ = first;
    end_ = first + count;
  }

  const VectorStore& vectors_;
  EpochManager& epochs_;
  const std::span<const Slot> slots_;
  std::vector<float> buffer_;  // The vectors of slots [first_, end_).
  size_t first_ = 0;
  size_t end_ = 0;
};

}  // namespace

CodeStore::CodeStore(const HnswOptions& options, const VectorSpace& space, const Graph& graph,
                     EpochManager& epochs, const std::atomic<uint64_t>& slot_count)
    : options_(options),
      space_(space),
      graph_(graph),
      epochs_(epochs),
      slot_count_(slot_count),
      choice_(options, space, graph, epochs),
      reservation_(options.memory) {}

WidthChoice::State CodeStore::width() const {
  const EpochManager::Guard guard = epochs_.Enter();
  WidthChoice::State state = choice_.Describe(current());
  state.is_narrowing = is_narrowing_;
  return state;
}

bool CodeStore::Narrow() {
  if (current() == nullptr) {
    choice_.set_bits_max(1);  // If the first codes are being made, EncodeAll gives up.
    return true;
  }
  if (is_narrowing_ || !train_mutex_.TryLock()) return is_narrowing_;
  const bool fits = ReserveGeneration(1);
  if (fits) choice_.set_bits_max(1);
  is_narrowing_ = fits;
  train_mutex_.Unlock();
  return fits;
}

bool CodeStore::Widen() {
  const uint32_t bits = width().wider_bits;
  // A limit that no longer matters is lifted, so that the vectors may ask for more later.
  if (bits != 0) choice_.set_bits_max(bits == choice_.suitable_bits() ? 8 : bits);
  return bits != 0;
}

bool CodeStore::ReserveGeneration(uint32_t bits) {
  const size_t bytes = CodeBytes(QuantizationOfBits(bits), options_.metric, options_.dimension);
  // An index that has codes does without wider ones rather than make its node refuse writes.
  const bool is_wider = current() != nullptr && bits > width().bits;
  return reservation_
      .Resize(slot_count_ * (bytes + sizeof(float)),
              is_wider ? MemoryNeed::kPreferred : MemoryNeed::kRequired)
      .ok();
}

std::shared_ptr<const CodeSet> CodeStore::Pin() const {
  MutexLock lock(mutex_);
  for (const Generation& generation : generations_) {
    if (generation.set.get() == current()) return generation.set;
  }
  return nullptr;
}

bool CodeStore::Reserve(uint64_t slots) {
  MutexLock lock(mutex_);
  for (Generation& generation : generations_) {
    if (!generation.set->Reserve(slots)) return false;
  }
  reserved_slots_ = std::max(reserved_slots_, slots);
  return true;
}

bool CodeStore::Restore(std::unique_ptr<const Quantizer> quantizer, uint64_t sample_count,
                        uint64_t slots) {
  auto set = std::make_shared<CodeSet>(std::move(quantizer), sample_count, slots);
  if (!set->Reserve(slots)) return false;
  MutexLock lock(mutex_);
  reserved_slots_ = slots;
  generations_.push_back({set});
  current_.store(set.get(), std::memory_order_release);
  return true;
}

size_t CodeStore::RestoreByEncoding(Slot slot, const float* vector) {
  CodeSet* set = current_.load(std::memory_order_acquire);
  return set != nullptr ? EncodeRow(*set, slot, vector) : 0;
}

bool CodeStore::RestoreSavedCode(Slot slot, const uint8_t* saved) {
  CodeSet* set = current_.load(std::memory_order_acquire);
  if (set->rabitq != nullptr && !set->rabitq->IsValid(saved)) return false;
  uint8_t* code = set->Row(slot);
  const size_t bytes = set->serialized_bytes();
  std::memcpy(code, saved, bytes);
  std::memset(code + bytes, 0, set->quantizer->padded_bytes() - bytes);
  set->StoreNorm(slot);
  return true;
}

void CodeStore::FinishRestore(uint64_t encoded_count, bool has_lossy_codes) {
  CodeSet* set = current_.load(std::memory_order_acquire);
  if (set == nullptr || encoded_count == 0) return;
  // Treat the restored vectors as recently encoded.
  set->encoded_count.store(std::min(encoded_count, kEncodedCountMax), std::memory_order_relaxed);
  set->encoded_since_training.store(encoded_count, std::memory_order_relaxed);
  if (has_lossy_codes) CountOutOfRange(*set, 1);
}

void CodeStore::TrainIfDue(uint64_t live_count, bool has_new_vectors) {
  if (!is_narrowing_ && !IsTrainingDue(live_count, has_new_vectors) && !IsJudgementDue(live_count))
    return;
  if (current() == nullptr) {
    train_mutex_.Lock();
  } else if (!train_mutex_.TryLock()) {
    return;
  }
  // Another thread may have just done this. Only the holder of the mutex replaces the codes.
  if (!is_narrowing_ && IsJudgementDue(live_count)) {
    const EpochManager::Guard guard = epochs_.EnterLong();
    choice_.Judge(*current(), live_count, slot_count_.load(std::memory_order_acquire));
  }
  uint32_t bits = choice_.bits();
  if (IsTrainingDue(live_count, has_new_vectors)) {
    bool is_reserved = ReserveGeneration(bits);
    // After a quick load, the first codes may not fit. Any codes are better than none.
    if (!is_reserved && current() == nullptr && options_.quantization == Quantization::kAuto &&
        IsLowBit(
            EffectiveQuantization(Quantization::kRabitq1, options_.metric, options_.dimension)) &&
        ReserveGeneration(1)) {
      is_reserved = true;
      bits = 1;
      choice_.set_bits_max(bits);
    }
    if (is_reserved) {
      Train(live_count, bits);
    } else if (current() != nullptr && bits > current()->bits()) {
      choice_.set_bits_max(current()->bits());
    }
  }
  reservation_.Release();
  if (is_narrowing_ && FreeOldGenerations()) is_narrowing_ = false;
  train_mutex_.Unlock();
}

bool CodeStore::IsJudgementDue(uint64_t live_count) const {
  const EpochManager::Guard guard = epochs_.Enter();
  const CodeSet* const set = current();
  return set != nullptr && choice_.IsJudgementDue(*set, live_count);
}

bool CodeStore::IsTrainingDue(uint64_t live_count, bool has_new_vectors) const {
  const EpochManager::Guard guard = epochs_.Enter();
  const CodeSet* set = current();
  if (set != nullptr && set->bits() != choice_.bits()) return live_count > 0;
  if (!has_new_vectors) return false;
  if (set == nullptr)
    return live_count >= TestValueOr(&TestConfig::train_count_min, kTrainCountMin);
  const uint64_t encoded = set->encoded_count.load(std::memory_order_relaxed);
  const uint64_t out_of_range = set->out_of_range_count.load(std::memory_order_relaxed);
  const uint64_t encoded_since_training =
      set->encoded_since_training.load(std::memory_order_relaxed);
  const bool many_are_new = encoded_since_training * kNewVectorsDivisor >= live_count;
  if (encoded >= kEncodedCountMin &&
      out_of_range * kOutOfRangeDivisor > encoded * space_.dimension() && many_are_new) {
    return true;
  }
  if (set->has_clipped_codes.load(std::memory_order_relaxed)) {
    return many_are_new || clip_retrain_count_.load(std::memory_order_relaxed) < kClipRetrainsMax;
  }
  // Retraining cannot improve lossless codes.
  if (set->lossless.load(std::memory_order_relaxed)) return false;
  if (set->fallback_tracker.fallback_rate() > kFallbackRateMax) {
    if (live_count >= set->slot_count * 2 || encoded_since_training >= live_count) return true;
  }
  return set->sample_count < kSampleSizeMax &&
         live_count >= set->sample_count * kRetrainGrowthFactor;
}

void CodeStore::Train(uint64_t live_count, uint32_t bits) {
  if (const CodeSet* old = current();
      old != nullptr && old->has_clipped_codes.load(std::memory_order_relaxed)) {
    clip_retrain_count_.fetch_add(1, std::memory_order_relaxed);
  }
  const uint64_t failed_read_count = space_.vectors().failed_read_count();
  std::shared_ptr<CodeSet> set;
  {
    // The guard keeps the sampled slots from being reused.
    const EpochManager::Guard guard = epochs_.EnterLong();
    const std::vector<Slot> sample = SampleSlots(bits);
    if (sample.empty()) return;
    set = std::make_shared<CodeSet>(TrainOn(sample, bits),
                                    std::clamp<uint64_t>(live_count, 1, kSampleSizeMax),
                                    slot_count_.load(std::memory_order_acquire));
  }
  uint64_t slots = 0;
  {
    MutexLock lock(mutex_);
    // If there is no memory for new codes, keep using the old ones.
    if (!set->Reserve(reserved_slots_)) return;
    generations_.push_back({set});
    slots = slot_count_.load(std::memory_order_acquire);
  }
  if (!EncodeAll(*set, slots, failed_read_count)) {
    // Discard the new generation. If a vector could not be read from disk, an approximation was
    // encoded instead: searches would miss that vector, and checkpoints would save the wrong code.
    MutexLock lock(mutex_);
    std::erase_if(generations_, [&](const Generation& each) { return each.set == set; });
    return;
  }
  CoverageMark("quantizer_trained");
  if (const CodeSet* const old = current(); old != nullptr && old->bits() != bits) {
    VECTRON_LOG_INFO("changed the codes of {} vectors from {} to {} bits per dimension", live_count,
                     old->bits(), bits);
  }
  // Reset the counters so that they measure how well new vectors fit the new ranges.
  set->encoded_count.store(0, std::memory_order_relaxed);
  set->out_of_range_count.store(0, std::memory_order_relaxed);
  set->encoded_since_training.store(0, std::memory_order_relaxed);

  MutexLock lock(mutex_);
  current_.store(set.get(), std::memory_order_release);
  const uint64_t epoch = epochs_.Advance();
  for (Generation& generation : generations_) {
    if (generation.set != set && generation.unused_after == 0) generation.unused_after = epoch;
  }
  DropUnused();
}

std::unique_ptr<const Quantizer> CodeStore::TrainOn(const std::vector<Slot>& sample,
                                                    uint32_t bits) const {
  BatchReader reader(space_.vectors(), epochs_, sample);
  const Quantizer::TrainingRowReader read = [&](size_t i, float* row) {
    space_.Normalize(reader.At(i), row);
  };
  if (bits < 8) {
    return std::make_unique<RabitqQuantizer>(RabitqQuantizer::Train(
        space_.metric(), space_.dimension(), bits, sample.size(), read, space_.kernels()));
  }
  return std::make_unique<Sq8Quantizer>(Sq8Quantizer::Train(space_.metric(), space_.dimension(),
                                                            sample.size(), read, space_.kernels()));
}

bool CodeStore::MustCoverAllVectors(uint32_t bits) const {
  return space_.metric() == Metric::kDot && bits == 8;
}

// Returns all slots if the ranges must cover every vector. Otherwise returns a stratified random
// sample, which is insensitive to insertion order.
std::vector<Slot> CodeStore::SampleSlots(uint32_t bits) const {
  const uint64_t slots = slot_count_.load(std::memory_order_acquire);
  const uint64_t sample_size = MustCoverAllVectors(bits) ? slots : std::min(slots, kSampleSizeMax);
  std::vector<Slot> sample;
  Random random(slots);
  for (uint64_t i = 0; i < sample_size; ++i) {
    const uint64_t first = slots * i / sample_size;
    const uint64_t last = slots * (i + 1) / sample_size;
    const auto slot = static_cast<Slot>(first + random.Below(last - first));
    if (graph_.State(slot) & Graph::kOccupied) sample.push_back(slot);
  }
  return sample;
}

size_t CodeStore::EncodeRow(CodeSet& set, Slot slot, const float* vector) const {
  if (space_.metric() != Metric::kCosine) {
    const size_t out_of_range = set.quantizer->Encode(vector, set.Row(slot));
    set.StoreNorm(slot);
    return out_of_range;
  }
  thread_local std::vector<float> normalized;
  normalized.resize(space_.dimension());
  space_.Normalize(vector, normalized.data());
  uint8_t* const code = set.Row(slot);
  const size_t out_of_range = set.quantizer->Encode(normalized.data(), code);
  // Clipping can give a nonzero vector the code reserved for zero vectors. Use an adjacent code.
  const auto is_nonzero = [](float value) { return value != 0; };
  if (set.IsZero(code) && std::any_of(normalized.begin(), normalized.end(), is_nonzero))
    code[0] ^= 1;
  return out_of_range;
}

void CodeStore::EncodeInto(CodeSet& set, Slot slot, const float* vector) const {
  const size_t out_of_range = EncodeRow(set, slot, vector);
  set.encoded_since_training.fetch_add(1, std::memory_order_relaxed);
  if (set.encoded_count.fetch_add(1, std::memory_order_relaxed) >= kEncodedCountMax) {
    set.encoded_count.store(kEncodedCountMax / 2, std::memory_order_relaxed);
    set.out_of_range_count.store(set.out_of_range_count.load(std::memory_order_relaxed) / 2,
                                 std::memory_order_relaxed);
  }
  if (out_of_range > 0) CountOutOfRange(set, out_of_range);
}

void CodeStore::CountOutOfRange(CodeSet& set, size_t out_of_range) const {
  set.out_of_range_count.fetch_add(out_of_range, std::memory_order_relaxed);
  set.lossless.store(false, std::memory_order_relaxed);
  if (MustCoverAllVectors(set.bits())) set.has_clipped_codes.store(true, std::memory_order_relaxed);
}

// Encodes every vector that was visible when the generation was created; Encode handles later ones.
// Encoding a slot twice is harmless because the generation has no readers yet.
bool CodeStore::EncodeAll(CodeSet& set, uint64_t slots, uint64_t failed_read_count) {
  std::vector<Slot> occupied;
  std::vector<Slot> missed;
  for (uint64_t first = 0; first < slots; first += kSlotsPerGuard) {
    if (options_.is_closing != nullptr && *options_.is_closing) return false;
    if (set.bits() > choice_.bits_max()) return false;
    reservation_.MarkAllocated(kSlotsPerGuard * set.quantizer->padded_bytes());
    // The guard keeps a used slot from being reassigned to another vector.
    const EpochManager::Guard guard = epochs_.Enter();
    occupied.clear();
    for (uint64_t i = first; i < std::min(slots, first + kSlotsPerGuard); ++i) {
      const auto slot = static_cast<Slot>(i);
      if (graph_.State(slot) & Graph::kOccupied) occupied.push_back(slot);
    }
    BatchReader reader(space_.vectors(), epochs_, occupied);
    for (size_t i = 0; i < occupied.size(); ++i) {
      const float* const vector = reader.At(i);
      EncodeInto(set, occupied[i], vector);
      if (space_.vectors().failed_read_count() != failed_read_count) return false;
      if (Fingerprint({vector, space_.dimension()}) != space_.vectors().fingerprint(occupied[i]))
        missed.push_back(occupied[i]);
    }
  }
  // While a write gives a point a new label, its vector cannot be read, and was approximated from
  // its old code. The new code must be as accurate as its error bound says.
  for (int i = 0; i < kMissedTriesMax && !(missed = EncodeMissed(set, missed)).empty(); ++i)
    options_.runtime->SleepFor(kMissedRetryDelay);
  return true;
}

std::vector<Slot> CodeStore::EncodeMissed(CodeSet& set, std::vector<Slot> slots) const {
  std::vector<float> vector(space_.dimension());
  std::erase_if(slots, [&](Slot slot) {
    const EpochManager::Guard guard = epochs_.Enter();
    if ((graph_.State(slot) & (Graph::kOccupied | Graph::kDead)) != Graph::kOccupied) return true;
    if (!space_.vectors().TryCopy(slot, vector.data())) return false;
    EncodeInto(set, slot, vector.data());
    return true;
  });
  return slots;
}

bool CodeStore::FreeOldGenerations() {
  MutexLock lock(mutex_);
  if (generations_.size() > 1) DropUnused();
  return generations_.size() <= 1;
}

void CodeStore::DropUnused() {
  std::erase_if(generations_, [&](const Generation& generation) {
    return generation.unused_after != 0 && epochs_.CanReclaim(generation.unused_after);
  });
}

uint64_t CodeStore::ReleaseMemory(uint64_t first, uint64_t count) {
  std::vector<std::shared_ptr<CodeSet>> sets;
  {
    MutexLock lock(mutex_);  // Held only to copy the list, so that Encode is not blocked for long.
    for (const Generation& generation : generations_) sets.push_back(generation.set);
  }
  uint64_t bytes = 0;
  // Return only the bytes freed in the last (newest) generation. The others will be deleted soon.
  for (const auto& set : sets) bytes = set->codes.ReleaseMemory(first, count);
  return bytes;
}

uint64_t CodeStore::memory_bytes() const {
  MutexLock lock(mutex_);
  uint64_t bytes = 0;
  for (const Generation& generation : generations_) {
    const CodeSet& set = *generation.set;
    bytes = std::max(bytes, set.codes.memory_bytes() + set.norms.memory_bytes());
  }
  return bytes;
}

}  // namespace vectron::index
