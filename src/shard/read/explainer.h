#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "base/clock.h"
#include "index/common/search_trace.h"
#include "model/data_ops.h"

namespace vectron::shard {

// Records the execution plan of a read and the time spent in each phase, like SQL's EXPLAIN
// ANALYZE. Does nothing if `explanation` is null. Not thread-safe.
class Explainer {
 public:
  Explainer(const Clock& clock, SearchExplanation* explanation)
      : clock_(clock), explanation_(explanation) {
    if (explanation_ != nullptr) phase_start_ = clock_.Now();
  }

  // Adds the time since the previous phase ended to phase `name`. A phase may repeat.
  void EndPhase(const char* name) {
    if (explanation_ == nullptr) return;
    const TimePoint now = clock_.Now();
    const auto us = static_cast<uint64_t>(
        std::chrono::duration_cast<std::chrono::microseconds>(now - phase_start_).count());
    phase_start_ = now;
    auto& phases = explanation_->phases_us;
    const auto it = std::find_if(phases.begin(), phases.end(),
                                 [name](const auto& phase) { return phase.first == name; });
    it == phases.end() ? void(phases.emplace_back(name, us)) : void(it->second += us);
  }
  // Ends the "index" phase, which is the search of the vector index, and records its plan.
  void EndSearch(const index::SearchTrace& trace) {
    EndPhase("index");
    if (explanation_ == nullptr) return;
    explanation_->plan = trace.plan();
    explanation_->compared_count = trace.compared_count();
    explanation_->vector_read_count = trace.vector_read_count();
  }
  bool is_enabled() const { return explanation_ != nullptr; }
  // Requires is_enabled().
  void SetIndex(uint32_t ef, std::string_view reason) {
    explanation_->ef = ef;
    explanation_->index_reason = reason;
  }
  void SetPlan(const char* plan) {
    if (explanation_ != nullptr) explanation_->plan = plan;
  }
  // `count` is the number of points that match the read's filter.
  void SetMatchingCount(uint64_t count) {
    if (explanation_ == nullptr) return;
    explanation_->matching_count = count;
    if (count == 0) explanation_->plan = "no_matches";
  }

 private:
  const Clock& clock_;
  SearchExplanation* const explanation_;
  TimePoint phase_start_;
};

}  // namespace vectron::shard
