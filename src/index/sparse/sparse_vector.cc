#include "index/sparse/sparse_vector.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <limits>

namespace vectron::index {
namespace {

template <typename Emit>
void ForEachVarintByte(uint64_t value, Emit&& emit) {
  for (; value >= 0x80; value >>= 7) emit(static_cast<uint8_t>(value | 0x80));
  emit(static_cast<uint8_t>(value));
}

// The encoding is the term count, the first term, and then the difference of each term from the
// previous one.
template <typename Emit>
void ForEachEncodedByte(std::span<const uint32_t> terms, Emit&& emit) {
  ForEachVarintByte(terms.size(), emit);
  uint32_t previous = 0;
  for (const uint32_t term : terms) {
    ForEachVarintByte(term - previous, emit);
    previous = term;
  }
}

}  // namespace

Status ValidateSparse(SparseVectorView vector, const char* what) {
  for (size_t i = 0; i < vector.size(); ++i) {
    if (!std::isfinite(vector[i].weight)) {
      return InvalidArgument(fmt::format(
          "the sparse {} has a weight that is not finite for term {}", what, vector[i].term));
    }
    if (i > 0 && vector[i - 1].term >= vector[i].term) {
      return InvalidArgument(fmt::format("the sparse {} has a duplicate or out-of-order term {}",
                                         what, vector[i].term));
    }
  }
  return OkStatus();
}

float ClampToFloat(double sum) {
  constexpr double kLargest = std::numeric_limits<float>::max();
  return static_cast<float>(std::clamp(sum, -kLargest, kLargest));
}

std::optional<float> SparseDotProduct(SparseVectorView a, SparseVectorView b) {
  double sum = 0;
  bool shares_term = false;
  auto other = b.begin();
  for (const TermWeight& entry : a) {
    while (other != b.end() && other->term < entry.term) ++other;
    if (other == b.end()) break;
    if (other->term != entry.term) continue;
    sum += double{entry.weight} * double{other->weight};
    shares_term = true;
  }
  return shares_term ? std::optional(ClampToFloat(sum)) : std::nullopt;
}

size_t EncodedTermsBytes(std::span<const uint32_t> terms) {
  size_t bytes = 0;
  ForEachEncodedByte(terms, [&](uint8_t) { ++bytes; });
  return bytes;
}

void EncodeTerms(std::span<const uint32_t> terms, uint8_t* to) {
  ForEachEncodedByte(terms, [&](uint8_t byte) { *to++ = byte; });
}

size_t DecodeTerms(const uint8_t* from, std::vector<uint32_t>* terms) {
  const uint8_t* at = from;
  const auto next = [&at] {
    uint64_t value = 0;
    for (int shift = 0;; shift += 7) {
      const uint8_t byte = *at++;
      value |= uint64_t{byte & 0x7fu} << shift;
      if (byte < 0x80) return value;
    }
  };
  terms->resize(next());
  uint32_t previous = 0;
  for (uint32_t& term : *terms) term = previous += static_cast<uint32_t>(next());
  return static_cast<size_t>(at - from);
}

}  // namespace vectron::index
