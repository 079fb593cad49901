#pragma once

#include <cstddef>

namespace vectron::bench {

// Sets out[i * b_count + j] to the inner product of row i of `a` and row j of `b`. Rows are
// contiguous, `dimension` floats each. Accumulates in single precision, in 8 SIMD lanes.
void InnerProductMatrix(const float* a, size_t a_count, const float* b, size_t b_count,
                        size_t dimension, float* out);

}  // namespace vectron::bench
