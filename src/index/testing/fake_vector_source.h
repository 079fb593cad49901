#pragma once

#include <algorithm>
#include <atomic>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "base/mutex.h"
#include "index/common/vector_source.h"

namespace vectron::index::testing {

// Stands in for the store, and counts the reads. It ignores labels, and finds vectors by their
// fingerprints. Thread-safe.
class FakeVectorSource final : public VectorSource {
 public:
  void Add(const std::vector<float>& vector) {
    MutexLock lock(mutex_);
    vectors_[Fingerprint(vector)] = vector;
  }
  // Makes all reads fail with `error`, or only those of `label`.
  void SetError(Status error, std::optional<uint64_t> label = std::nullopt) {
    MutexLock lock(mutex_);
    error_ = std::move(error);
    failing_label_ = label;
  }

  Status Read(std::span<Request> requests) const override {
    if (on_read) on_read();
    ++batch_count;
    read_count += requests.size();
    MutexLock lock(mutex_);
    for (Request& request : requests) {
      if (!failing_label_.has_value() || request.label == failing_label_)
        VECTRON_RETURN_IF_ERROR(error_);
      const auto it = vectors_.find(request.fingerprint);
      request.is_found = it != vectors_.end();
      if (request.is_found) std::copy(it->second.begin(), it->second.end(), request.vector.begin());
    }
    return OkStatus();
  }

  std::function<void()> on_read;  // Set it only while no thread reads.
  mutable std::atomic<uint64_t> read_count{0};
  mutable std::atomic<uint64_t> batch_count{0};

 private:
  mutable Mutex mutex_;
  std::map<uint64_t, std::vector<float>> vectors_ ABSL_GUARDED_BY(mutex_);  // By fingerprint.
  Status error_ ABSL_GUARDED_BY(mutex_);
  std::optional<uint64_t> failing_label_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::index::testing
