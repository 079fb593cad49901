#include "index/sparse/epoch_allocator.h"

#include <new>
#include <utility>

namespace vectron::index {

EpochAllocator::Pieces::~Pieces() {
  for (void* const piece : pieces) ::operator delete(piece);
}

void* EpochAllocator::Allocate(size_t bytes) {
  void* const memory = ::operator new(bytes);
  bytes_.fetch_add(bytes, std::memory_order_relaxed);
  return memory;
}

void EpochAllocator::Retire(void* memory, size_t bytes) {
  bytes_.fetch_sub(bytes, std::memory_order_relaxed);
  retired_->pieces.push_back(memory);
  if (retired_->pieces.size() >= kRetireBatch) {
    epochs_->Retire(std::exchange(retired_, std::make_shared<Pieces>()));
  }
}

void EpochAllocator::Free(void* memory, size_t bytes) {
  bytes_.fetch_sub(bytes, std::memory_order_relaxed);
  ::operator delete(memory);
}

void EpochAllocator::Collect() {
  if (!retired_->pieces.empty()) {
    epochs_->Retire(std::exchange(retired_, std::make_shared<Pieces>()));
  }
  epochs_->Collect();
}

}  // namespace vectron::index
