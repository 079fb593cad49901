#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "base/random.h"
#include "index/sparse/sparse_index.h"

// Shared helpers for sparse index tests.

namespace vectron::index::testing {

using SparseVector = std::vector<TermWeight>;

// Parameters for random sparse vectors. Low term ids are more frequent, like common words.
struct RandomSparseOptions {
  uint32_t vocabulary = 2000;
  size_t terms_max = 30;
  bool negative = false;         // Negate a third of the weights.
  bool integer_weights = false;  // Use small integers, which produce many ties.
};
SparseVector RandomSparse(const RandomSparseOptions& shape, Random* random);

// A brute-force reference model of a sparse index.
class SparseModel {
 public:
  struct Entry {
    SparseVector vector;
    uint64_t label = 0;
    bool operator==(const Entry&) const = default;
  };

  void Put(Slot slot, SparseVector vector, uint64_t label);
  void Delete(Slot slot) { entries_.erase(slot); }
  const std::map<Slot, Entry>& entries() const { return entries_; }

  // Equivalent to SparseIndex::Search.
  std::vector<Hit> Search(const SparseVector& query, const SearchOptions& options) const;

 private:
  std::map<Slot, Entry> entries_;
};

// Checks the index's vectors, labels, term counts and live count against the model.
void ExpectMatchesModel(const SparseIndex& index, const SparseModel& model);

}  // namespace vectron::index::testing
