#pragma once

#include <cstdint>
#include <roaring/roaring.hh>
#include <vector>

namespace vectron::shard {

// Builds a bitmap from `numbers`, which may be unsorted and contain duplicates. The numbers usually
// identify point versions: each write of a point creates a version whose number is unique within
// the shard (see PayloadIndexes).
::Roaring MakeVersionSet(std::vector<uint32_t> numbers);

}  // namespace vectron::shard
