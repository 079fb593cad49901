#pragma once

#include <cstdint>
#include <span>

#include "base/error.h"
#include "index/sparse/sparse_core.h"
#include "index/sparse/sparse_index.h"

namespace vectron::index {

// Implements the filtered case of SparseIndex::CountTerms. For each term, counts the vectors that
// contain the term, pass the filter in `options` and are visible at the MVCC version `version`. The
// caller must hold a SparseCore::View of that version.
StatusOr<SparseIndex::TermCounts> CountTermsWithFilter(const SparseCore& core, uint64_t version,
                                                       std::span<const uint32_t> terms,
                                                       const SearchOptions& options);

}  // namespace vectron::index
