#pragma once

#include <cstdint>
#include <roaring/roaring.hh>
#include <vector>

namespace vectron::shard {

// Builds a bitmap from `numbers`, which may be unsorted and contain duplicates. They are usually
// the version numbers of points (see PayloadIndexes).
::Roaring MakeVersionSet(std::vector<uint32_t> numbers);

}  // namespace vectron::shard
