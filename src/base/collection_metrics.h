#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/mutex.h"

namespace vectron {

template <typename Metric>
struct MetricRemover {
  prometheus::Family<Metric>* family = nullptr;
  void operator()(Metric* metric) const { family->Remove(metric); }
};

// A metric that leaves its family when it is destroyed. No other may have the same labels.
template <typename Metric>
using OwnedMetric = std::unique_ptr<Metric, MetricRemover<Metric>>;

template <typename Metric, typename... Args>
OwnedMetric<Metric> AddOwned(prometheus::Family<Metric>* family,
                             const std::map<std::string, std::string>& labels, Args... args) {
  return OwnedMetric<Metric>(&family->Add(labels, std::move(args)...), {family});
}

// Bounds the number of values of a "collection" label. `Series` holds the OwnedMetrics of one
// value. Beyond kCountMax collections, idle ones make room, and the rest share kOthers.
// Thread-safe.
template <typename Series>
class CollectionMetrics {
 public:
  static constexpr size_t kCountMax = 100;
  static constexpr std::chrono::minutes kIdleTime{10};
  static constexpr std::string_view kOthers = "/other";  // No collection name has a slash.

  // Calls update(const std::string& label, Series*) under a lock. A new Series is empty.
  template <typename Function>
  void Update(std::string_view collection, TimePoint now, const Function& update) {
    MutexLock lock(mutex_);
    auto found = entries_.find(collection);
    if (found == entries_.end()) {
      if (entries_.size() >= kCountMax) {
        std::erase_if(entries_,
                      [now](const auto& entry) { return now - entry.second.used_at > kIdleTime; });
      }
      const std::string_view label = entries_.size() < kCountMax ? collection : kOthers;
      found = entries_.try_emplace(std::string(label)).first;
    }
    found->second.used_at = now;
    update(found->first, &found->second.series);
  }

 private:
  struct Entry {
    Series series;
    TimePoint used_at;
  };

  Mutex mutex_;
  std::map<std::string, Entry, std::less<>> entries_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron
