#pragma once

#include <cstdint>
#include <roaring/roaring.hh>
#include <vector>

namespace vectron::shard {

// The set of `numbers`, which may be in any order and repeat.
::Roaring SetOf(std::vector<uint32_t> numbers);

}  // namespace vectron::shard
