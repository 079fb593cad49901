#pragma once

#include <cstdint>

namespace vectron {

// Returns the resident anonymous memory of this process, which the kernel cannot evict. Takes one
// system call.
uint64_t AnonymousMemoryBytes();

// Returns the allocator's free pages to the system. May take several milliseconds.
void ReleaseFreeHeap();

}  // namespace vectron
