#pragma once

#include <cstddef>

namespace vectron::cli {

// Computes the inner product of every row i of `a` with every row j of `b` into out[i * b_count +
// j]. Rows are contiguous, `dimension` floats each. Accumulates in single precision, in 8 lanes.
void DotBlock(const float* a, size_t a_count, const float* b, size_t b_count, size_t dimension,
              float* out);

}  // namespace vectron::cli
