#pragma once

#include <cstdint>

namespace vectron::index {

// Records statistics about the searches that the current thread runs during the object's lifetime,
// for the `explain` option of a query. Like RocksDB's PerfContext, it is thread-local, so it need
// not be passed down the call stack. If traces are nested, only the innermost one records.
class SearchTrace {
 public:
  SearchTrace() : outer_(current_) { current_ = this; }
  ~SearchTrace() { current_ = outer_; }
  SearchTrace(const SearchTrace&) = delete;
  SearchTrace& operator=(const SearchTrace&) = delete;

  // Returns the name of the plan that the last search used, or "" if there was no search. The names
  // are user-visible: "scan", "hnsw", "hnsw_inline_filter", "hnsw_two_hop", "hnsw_from_examples",
  // "ivf", "ivf_from_examples" and "inverted_index".
  const char* plan() const { return plan_; }
  // Returns the number of vectors or codes that queries were compared with.
  uint64_t compared_count() const { return compared_count_; }
  // Returns the number of candidates that were found by their quantized codes and then rescored
  // with their full vectors.
  uint64_t rescored_count() const { return rescored_count_; }
  // Returns the number of full vectors that were read from the index's VectorSource.
  uint64_t vector_read_count() const { return vector_read_count_; }
  // Returns the beam width that corresponds to the work of the last search if it had a recall
  // target, and otherwise 0.
  uint32_t reached_width() const { return reached_width_; }

  static void SetPlan(const char* plan) {
    if (current_ != nullptr) current_->plan_ = plan;
  }
  static void SetReachedWidth(uint32_t width) {
    if (current_ != nullptr) current_->reached_width_ = width;
  }
  static void AddCompared(uint64_t count) {
    if (current_ != nullptr) current_->compared_count_ += count;
  }
  static void AddRescored(uint64_t count) {
    if (current_ != nullptr) current_->rescored_count_ += count;
  }
  static void AddVectorRead() {
    if (current_ != nullptr) ++current_->vector_read_count_;
  }

 private:
  static inline thread_local SearchTrace* current_ = nullptr;

  SearchTrace* const outer_;
  const char* plan_ = "";
  uint64_t compared_count_ = 0;
  uint64_t rescored_count_ = 0;
  uint64_t vector_read_count_ = 0;
  uint32_t reached_width_ = 0;
};

}  // namespace vectron::index
