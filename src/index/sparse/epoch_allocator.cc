#include "index/sparse/epoch_allocator.h"

#include <new>
#include <utility>

namespace vectron::index {

EpochAllocator::Batch::~Batch() {
  for (void* const allocation : allocations) ::operator delete(allocation);
}

void* EpochAllocator::Allocate(size_t bytes) {
  void* const memory = ::operator new(bytes);
  bytes_.fetch_add(bytes, std::memory_order_relaxed);
  return memory;
}

void EpochAllocator::Retire(void* memory, size_t bytes) {
  bytes_.fetch_sub(bytes, std::memory_order_relaxed);
  retired_->allocations.push_back(memory);
  if (retired_->allocations.size() >= kRetireBatch) {
    epochs_->Retire(std::exchange(retired_, std::make_shared<Batch>()));
  }
}

void EpochAllocator::Free(void* memory, size_t bytes) {
  bytes_.fetch_sub(bytes, std::memory_order_relaxed);
  ::operator delete(memory);
}

void EpochAllocator::Collect() {
  if (!retired_->allocations.empty()) {
    epochs_->Retire(std::exchange(retired_, std::make_shared<Batch>()));
  }
  epochs_->Collect();
}

}  // namespace vectron::index
