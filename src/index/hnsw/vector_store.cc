#include "index/hnsw/vector_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/check.h"
#include "base/coverage_mark.h"

namespace vectron::index {
namespace {

constexpr std::array<Datatype, 3> kTypeOfTag = {Datatype::kFloat32, Datatype::kUint8,
                                                Datatype::kFloat16};
// Limits on a batch of reads, and on the slots that one call of Fill examines.
constexpr size_t kReadBatchBytesMax = 2 << 20;
constexpr uint64_t kFillBatchesPerCall = 16;

size_t TagOfType(Datatype type) {
  return static_cast<size_t>(std::find(kTypeOfTag.begin(), kTypeOfTag.end(), type) -
                             kTypeOfTag.begin());
}

}  // namespace

VectorStore::Rows::Rows(uint64_t capacity, Datatype row_type, size_t row_stride)
    : memory(RoundUp(capacity * row_stride, 8) + RoundUp(capacity, 64) / 8),
      type(row_type),
      stride(row_stride) {
  if (memory.start() == nullptr) return;
  first = memory.start() + TagOfType(type);
  present =
      reinterpret_cast<std::atomic<uint64_t>*>(memory.start() + RoundUp(capacity * stride, 8));
}

VectorStore::Rows::~Rows() {
  if (evicted_from == nullptr) return;
  // The budget must not measure these pages after it has stopped expecting them to be freed.
  ReleaseMemory(memory.start(), static_cast<size_t>(reinterpret_cast<std::byte*>(present) - At(0)));
  evicted_from->OnFreed(count * stride);
}

VectorStore::VectorStore(const HnswOptions& options, EpochManager& epochs,
                         ExternalVectors::Context context)
    : dimension_(options.dimension),
      strides_{dimension_ * sizeof(float), RoundUp(dimension_, 4), RoundUp(dimension_ * 2, 4), 0},
      shift_(SlabShift(strides_[0])),
      mask_((uint64_t{1} << shift_) - 1),
      slabs_max_(std::min(kSlabsMax, (kSlotsMax >> shift_) + 1)),
      batch_size_(std::min(kReadBatchBytesMax / strides_[0], kBatchSizeMax)),
      datatype_(options.datatype),
      is_required_(options.quantization == Quantization::kNone),
      can_evict_(!is_required_ && options.vector_source != nullptr),
      budget_(can_evict_ ? options.cache_budget : nullptr),
      epochs_(epochs),
      directory_memory_(slabs_max_ * sizeof(*directory_)),
      directory_(reinterpret_cast<std::atomic<const Rows*>*>(directory_memory_.start())),
      external_(dimension_, options.vector_source, budget_, std::move(context)) {
  if (budget_ != nullptr) budget_->Register(this);
}

VectorStore::~VectorStore() {
  if (budget_ == nullptr) return;
  budget_->Unregister(this);
  budget_->OnEvicted(row_bytes_);
  for (const std::shared_ptr<Rows>& rows : slabs_) {
    if (rows != nullptr) rows->evicted_from = budget_;
  }
}

Status VectorStore::Reserve(uint64_t count) {
  const uint64_t slab_count = (count + mask_) >> shift_;
  if (directory_ == nullptr || slab_count > slabs_max_ || !external_.Reserve(count)) {
    return MakeError(
        Reason::kOverloaded,
        fmt::format("out of memory for {} vectors of dimension {}", count, dimension_));
  }
  MutexLock lock(mutex_);
  reserved_count_ = std::max(reserved_count_, count);
  if (slab_count > slabs_.size()) slabs_.resize(slab_count);
  return OkStatus();
}

bool VectorStore::MayGrow() const {
  return !is_on_disk_ && !has_exact_codes_ && (budget_ == nullptr || budget_->HasRoom(*this));
}

bool VectorStore::Write(Slot slot, const float* vector) {
  external_.set_fingerprint(slot, Fingerprint({vector, dimension_}));
  {
    MutexLock lock(mutex_);
    if ((Has(slot) || MayGrow()) && Store(slot, vector, /*is_dense=*/is_required_)) return true;
  }
  // The insertion into the graph will read it soon.
  if (!has_exact_codes_) external_.Remember(slot, vector);
  return can_evict_;
}

void VectorStore::OnPublished(Slot slot) {
  MutexLock lock(mutex_);
  if (!Has(slot)) ++gap_count_;
}

bool VectorStore::Has(Slot slot) const {
  const Rows* const rows = slabs_[slot >> shift_].get();
  return rows != nullptr && rows->Has(slot & mask_);
}

bool VectorStore::Store(Slot slot, const float* vector, bool is_dense) {
  const uint64_t number = slot >> shift_;
  const uint64_t i = slot & mask_;
  const std::shared_ptr<Rows>& rows = slabs_[number];
  Datatype type = rows != nullptr ? rows->type : is_required_ ? datatype_ : Datatype::kUint8;
  if (type != Datatype::kFloat32)
    type = Wider(type, NarrowestType({vector, dimension_}, datatype_));
  if ((rows == nullptr || rows->type != type) && !Widen(number, type)) {
    if (rows != nullptr) SetPresent(*rows, i, false);
    return false;
  }
  // With huge pages, scattered rows would take far more memory than they are counted as.
  if (!rows->uses_huge_pages && (is_dense || i == rows->count) &&
      reserved_count_ * rows->stride > kSmallArrayBytesMax) {
    rows->uses_huge_pages = true;
    rows->memory.EnableHugePages();
  }
  EncodeComponents(type, {vector, dimension_}, rows->At(i));
  SetPresent(*rows, i, true);
  return true;
}

void VectorStore::SetPresent(Rows& rows, uint64_t i, bool is_present) {
  if (rows.Has(i) == is_present) return;
  rows.present[i / 64].fetch_xor(uint64_t{1} << (i % 64), std::memory_order_release);
  if (is_present) {
    ++rows.count;
    row_bytes_ += rows.stride;
    if (budget_ != nullptr) budget_->OnCached(rows.stride);
  } else {
    --rows.count;
    row_bytes_ -= rows.stride;
    if (budget_ != nullptr) budget_->OnDropped(rows.stride);
  }
}

bool VectorStore::Widen(uint64_t number, Datatype type) {
  auto wider = std::make_shared<Rows>(mask_ + 1, type, strides_[TagOfType(type)]);
  if (wider->first == nullptr) return false;
  if (const Rows* const old = slabs_[number].get()) {
    wider->uses_huge_pages = old->uses_huge_pages;
    if (wider->uses_huge_pages) wider->memory.EnableHugePages();
    std::vector<float> vector(dimension_);
    for (uint64_t i = 0; wider->count < old->count; ++i) {
      if (!old->Has(i)) continue;
      DecodeComponents(old->type, old->At(i), vector);
      EncodeComponents(type, vector, wider->At(i));
      SetPresent(*wider, i, true);
    }
  }
  Replace(number, std::move(wider));
  return true;
}

uint64_t VectorStore::Replace(uint64_t number, std::shared_ptr<Rows> rows) {
  directory_[number].store(rows.get(), std::memory_order_release);
  std::shared_ptr<Rows> old = std::exchange(slabs_[number], std::move(rows));
  if (old == nullptr) return 0;
  const uint64_t bytes = old->count * old->stride;
  row_bytes_ -= bytes;
  old->evicted_from = budget_;
  if (budget_ != nullptr) budget_->OnEvicted(bytes);
  epochs_.Retire(std::move(old));
  return bytes;
}

void VectorStore::PrefetchRows(const std::byte* const* rows, size_t count) const {
  for (size_t i = 0; i < count; ++i) Prefetch(rows[i]);
}

void VectorStore::Vectors(std::span<const std::byte* const> rows, float* scratch,
                          const float** vectors, Status* read_error) const {
  VECTRON_CHECK(rows.size() <= kBatchSizeMax);
  std::array<ExternalVectors::Lookup, kBatchSizeMax> lookups;
  size_t lookup_count = 0;
  for (size_t i = 0; i < rows.size(); ++i) {
    const std::byte* const row = rows[i];
    float* const copy = scratch + i * dimension_;
    vectors[i] = IsFloats(row) ? reinterpret_cast<const float*>(row) : copy;
    if (!IsCached(row)) {
      const auto slot = static_cast<Slot>(reinterpret_cast<uintptr_t>(row) >> 2);
      lookups[lookup_count++] = {slot, copy, false};
    } else if (!IsFloats(row)) {
      DecodeComponents(kTypeOfTag[TagOf(row)], row - TagOf(row), {copy, dimension_});
    }
  }
  if (lookup_count > 0) external_.Read({lookups.data(), lookup_count}, read_error);
}

bool VectorStore::TryCopy(Slot slot, float* vector) const {
  const std::byte* const row = Row(slot);
  if (IsCached(row)) {
    DecodeComponents(kTypeOfTag[TagOf(row)], row - TagOf(row), {vector, dimension_});
    return true;
  }
  ExternalVectors::Lookup lookup{slot, vector, false};
  return external_.TryRead({&lookup, 1}).ok() && lookup.is_found;
}

void VectorStore::SetHasExactCodes(bool has_exact_codes) {
  if (!can_evict_ || has_exact_codes_ == has_exact_codes) return;
  has_exact_codes_ = has_exact_codes;
  if (has_exact_codes) Release(UINT64_MAX);
}

void VectorStore::SetOnDisk(bool is_on_disk) {
  if (!can_evict_ || is_on_disk_ == is_on_disk) return;
  is_on_disk_ = is_on_disk;
  if (is_on_disk) Release(UINT64_MAX);
}

void VectorStore::RecordUse() const {
  if (budget_ != nullptr) budget_->RecordUse(*this, !is_on_disk_ && !is_in_memory());
}

bool VectorStore::Fill(const std::atomic<uint64_t>& slot_count) {
  if (is_in_memory() || !MayGrow() || !fill_mutex_.TryLock()) return false;
  if (fill_cursor_ == 0) pass_gap_count_ = gap_count_;
  const uint64_t count = slot_count;  // Loaded last, so that it includes the slots of those gaps.
  const uint64_t end = std::min(count, fill_cursor_ + kFillBatchesPerCall * batch_size_);
  const bool is_read = FillRange(fill_cursor_, end);
  if (!is_read) ++gap_count_;
  fill_cursor_ = end < count ? end : 0;
  if (fill_cursor_ == 0) {
    filled_gap_count_ = pass_gap_count_;
    if (is_in_memory()) external_.ForgetRecent();
  }
  fill_mutex_.Unlock();
  return is_read;
}

bool VectorStore::FillRange(uint64_t first, uint64_t end) {
  std::vector<float> buffer;
  std::vector<ExternalVectors::Lookup> lookups;
  for (uint64_t next = first; next < end;) {
    // The guard keeps a live slot from being reused until its vector is stored.
    const EpochManager::Guard guard = epochs_.Enter();
    lookups.clear();
    for (; next < end && lookups.size() < batch_size_; ++next) {
      const auto slot = static_cast<Slot>(next);
      if (IsCached(Row(slot)) || !external_.IsLive(slot)) continue;
      buffer.resize(batch_size_ * dimension_);
      lookups.push_back({slot, buffer.data() + lookups.size() * dimension_, false});
    }
    if (!external_.TryRead(lookups).ok()) return false;
    MutexLock lock(mutex_);
    const bool may_grow = MayGrow();
    for (const ExternalVectors::Lookup& lookup : lookups) {
      // A slot whose vector has disappeared will be deleted or get a new label.
      if (!lookup.is_found) continue;
      if (may_grow && Store(lookup.slot, lookup.vector, /*is_dense=*/true)) {
        CoverageMark("vector_cache_filled");
      } else {
        ++gap_count_;
      }
    }
  }
  return true;
}

uint64_t VectorStore::Release(uint64_t bytes) {
  uint64_t evicted = 0;
  if (can_evict_ && bytes > 0) {
    MutexLock lock(mutex_);
    for (uint64_t number = slabs_.size(); number-- > 0 && evicted < bytes;) {
      if (slabs_[number] == nullptr) continue;
      CoverageMark("vector_cache_evicted");
      evicted += Replace(number, nullptr);
      ++gap_count_;
    }
  }
  if (evicted < bytes) evicted += external_.ForgetRecent();
  epochs_.Collect();
  return evicted;
}

void VectorStore::ReleaseSlots(uint64_t first, uint64_t count) {
  MutexLock lock(mutex_);
  for (uint64_t slot = first; slot < first + count;) {
    const uint64_t begin = slot & mask_;
    const uint64_t end = std::min(begin + (first + count - slot), mask_ + 1);
    if (Rows* const rows = slabs_[slot >> shift_].get()) {
      for (uint64_t i = begin; i < end; ++i) SetPresent(*rows, i, false);
      ReleaseMemory(rows->At(begin), (end - begin) * rows->stride);
    }
    slot += end - begin;
  }
}

uint64_t VectorStore::required_bytes() const {
  return external_.fingerprint_bytes() + (is_required_ ? FootprintBytes(row_bytes_) : 0);
}

uint64_t VectorStore::cached_bytes() const {
  return external_.recent_bytes() + (is_required_ ? 0 : row_bytes_.load());
}

}  // namespace vectron::index
