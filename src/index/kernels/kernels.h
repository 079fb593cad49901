#pragma once

#include <cstddef>
#include <cstdint>

// Do not use standard library classes or inline functions in this header. Each implementation file
// is compiled for its own instruction set. The linker could pick, say, the AVX-512 copy of an
// inline function for the whole program, which would then crash on CPUs without AVX-512.

namespace vectron::index {

// Kernels::dot_packed reads rows in units of this size.
inline constexpr size_t kPackedRowAlignmentBytes = 32;

// Kernels::dot_panels multiplies rows by columns in tiles of this shape.
inline constexpr size_t kTileRows = 4;
inline constexpr size_t kPanelColumns = 16;
// A panel stays in the L1 cache while this many rows are multiplied by it.
inline constexpr size_t kPanelRowsMax = 16;

// Kernels::sum_nibbles works on up to this many codes at once, so it may read this many bytes after
// the last code, and write this many sums after the last sum.
inline constexpr size_t kNibbleLanesMax = 64;
// Its sums cannot overflow with up to this many rows.
inline constexpr size_t kNibbleRowsMax = 256;

// The result of Kernels::sum_scaled_query. The scalar quantizer decodes dimension d as
// low[d] + step[d] * code[d], so an inner product multiplies code[d] by the factor
// query[d] * step[d].
struct ScaledQuerySums {
  float largest;  // Largest absolute factor.
  float total;    // Sum of the absolute factors.
  float offset;   // Sum over d of query[d] * low[d].
};

// The distance and encoding kernels for one instruction set. A distance kernel compares the query
// with a batch of `count` vectors, called rows, so one indirect call covers all neighbors of an
// HNSW node. Rows are processed four at a time, to share the query loads and the horizontal sum.
//
// For the *_codes kernels, `rows[i]` points to an 8-bit scalar quantization code, zero-padded to
// `padded` bytes (a multiple of 64). Their results are identical on every instruction set. For the
// *_floats kernels, `rows[i]` points to `dimension` floats, which need not be aligned. Their
// results can differ slightly between instruction sets, because the summation order differs. The
// result for a row never depends on its position in the batch.
struct Kernels {
  const char* name;

  // sums[i] = sum over d of (rows[i][d] - query[d])^2. At most 65,536 dimensions,
  // query within 0..255.
  void (*l2_codes)(const int16_t* query, const std::byte* const* rows, size_t count, size_t padded,
                   uint32_t* sums);
  // sums[i] = sum over d of weights[d] * (rows[i][d] - query[d])^2. To avoid overflow, weights must
  // be in 1..127 and sum to at most 66,051.
  void (*l2_weighted_codes)(const int16_t* query, const int16_t* weights,
                            const std::byte* const* rows, size_t count, size_t padded,
                            uint32_t* sums);
  // sums[i] = sum over d of query[d] * rows[i][d]. To avoid overflow, 255 * (sum of |query[d]|)
  // must be below 2^31.
  void (*dot_codes)(const int16_t* query, const std::byte* const* rows, size_t count, size_t padded,
                    int32_t* sums);

  // sums[i] = sum over d of |rows[i][d] - query[d]|. At most 65,536 dimensions.
  void (*l1_codes)(const uint8_t* query, const std::byte* const* rows, size_t count, size_t padded,
                   uint32_t* sums);
  // sums[i] = sum over d of weights[d] * |rows[i][d] - query[d]|, with query in 0..255. To avoid
  // overflow, weights must be in 1..32,767 and sum to at most 16,843,009.
  void (*l1_weighted_codes)(const int16_t* query, const int16_t* weights,
                            const std::byte* const* rows, size_t count, size_t padded,
                            uint32_t* sums);

  // Inner products with rows that pack 8 / `bits` components into each byte, for `bits` of 1, 2 or
  // 4. Each row is `bytes` long, a multiple of kPackedRowAlignmentBytes. Component p of byte j is
  // multiplied by query[p * bytes + j]:
  // sums[i] = sum over p and j of query[p * bytes + j] * ((rows[i][j] >> (p * bits)) % 2^bits).
  // At most 65,536 dimensions.
  void (*dot_packed)(const int8_t* query, const std::byte* const* rows, size_t count, size_t bytes,
                     uint32_t bits, int32_t* sums);

  // A matrix product. Each row and each column has `length` components, which is an even number.
  // `rows` holds `row_count` rows, a multiple of kTileRows, one after another. `panels` holds
  // `column_count` columns, a multiple of kPanelColumns, in panels of that many
  // columns. Within a panel, component d of column c is at
  // (d / 2 * kPanelColumns + c) * 2 + d % 2.
  // products[r * column_count + c] = sum over d of row r[d] * column c[d], modulo 2^32.
  // Components must not be negative.
  void (*dot_panels)(const int16_t* rows, size_t row_count, const int16_t* panels,
                     size_t column_count, size_t length, uint32_t* products);
  // Like dot_panels, for the components of low-bit codes: those of the rows are from -15 to 15,
  // and those of the columns from 0 to 15. `length` is a multiple of 32. Within a panel, component
  // d of column c is at (d / 4 * kPanelColumns + c) * 4 + d % 4.
  void (*dot_level_panels)(const int8_t* const* rows, size_t row_count, const uint8_t* panels,
                           size_t column_count, size_t length, int32_t* products);

  // FastScan (André et al., "Cache locality is not enough", VLDB 2015). `codes` has `row_count`
  // rows, `stride` bytes apart, and each of their first `count` columns is one code. Each row has
  // 32 entries in `tables`, all below 128: 16 for the low half of a byte, and 16 for the high half.
  // sums[i] = sum over j of tables[32 * j + b % 16] + tables[32 * j + 16 + b / 16], where b is
  // codes[j * stride + i].
  void (*sum_nibbles)(const uint8_t* tables, const uint8_t* codes, size_t row_count, size_t stride,
                      size_t count, uint16_t* sums);

  void (*l2_floats)(const float* query, const std::byte* const* rows, size_t count,
                    size_t dimension, float* distances);
  void (*l1_floats)(const float* query, const std::byte* const* rows, size_t count,
                    size_t dimension, float* distances);
  void (*dot_floats)(const float* query, const std::byte* const* rows, size_t count,
                     size_t dimension, float* products);
  // Computes each row's inner product with the query and its squared norm.
  void (*dot_norm_floats)(const float* query, const std::byte* const* rows, size_t count,
                          size_t dimension, float* products, float* squares);

  // code[d] = (vector[d] - low[d]) * inverse_step[d], rounded to nearest even and clipped to
  // 0..255. Returns the number of components that were out of range by more than 0.5.
  size_t (*encode)(const float* vector, const float* low, const float* inverse_step,
                   size_t dimension, uint8_t* code);

  // Computes the ScaledQuerySums of `query`. The results are not finite on overflow.
  ScaledQuerySums (*sum_scaled_query)(const float* query, const float* low, const float* step,
                                      size_t dimension);
  // factors[d] = query[d] * step[d] * scale, rounded to nearest even. The results must fit in 16
  // bits.
  void (*quantize_scaled_query)(const float* query, const float* step, float scale,
                                size_t dimension, int16_t* factors);
};

enum class Isa { kScalar, kAvx2, kAvx512, kAvx512Vnni, kNeon, kNeonDotprod };
// Within each architecture, instruction sets are listed from slowest to fastest.
inline constexpr Isa kIsas[] = {Isa::kScalar,     Isa::kAvx2, Isa::kAvx512,
                                Isa::kAvx512Vnni, Isa::kNeon, Isa::kNeonDotprod};

const char* IsaName(Isa isa);  // "scalar", "avx2", "avx512", "avx512vnni", "neon", "neondotprod"
bool IsaSupported(Isa isa);    // Whether this CPU supports `isa`.
// Returns the scalar kernels if `isa` belongs to another architecture.
const Kernels& KernelsFor(Isa isa);

// Returns the kernels of the instruction set named `requested`, ignoring case and dashes. If
// `requested` is null, unknown or unsupported, returns the best kernels for this CPU. Sets
// `*warning` to a message for an unknown or unsupported name, and to nullptr otherwise.
const Kernels& ChooseKernels(const char* requested, const char** warning);
// Returns the kernels selected by the VECTRON_ISA environment variable, or otherwise the best for
// this CPU. Logs a warning if the variable cannot be honored. The choice is made once per process.
const Kernels& BestKernels();

// Each kernel table is defined in its own source file.
extern const Kernels kScalarKernels;
// The following functions are declared here because several kernel tables use them.
// DotPackedPortable is plain C++ that the compiler auto-vectorizes.
void DotPackedPortable(const int8_t* query, const std::byte* const* rows, size_t count,
                       size_t bytes, uint32_t bits, int32_t* sums);
#if defined(__x86_64__)
void DotPackedAvx2(const int8_t* query, const std::byte* const* rows, size_t count, size_t bytes,
                   uint32_t bits, int32_t* sums);
extern const Kernels kAvx2Kernels;
extern const Kernels kAvx512Kernels;
extern const Kernels kAvx512VnniKernels;
#elif defined(__aarch64__)
extern const Kernels kNeonKernels;
extern const Kernels kNeonDotprodKernels;
#endif

}  // namespace vectron::index
