#include "shard/batch_tracker.h"

#include <algorithm>
#include <utility>

#include "model/tenant.h"

namespace vectron::shard {

size_t BatchTracker::StripeOf(std::string_view tenant) {
  return (TenantRange(tenant).first >> 32) % kStripeCount;
}

void BatchTracker::Begin(std::vector<PointId> ids) {
  const uint64_t number = ++begun_count_;
  for (const PointId& id : ids) last_begun_[StripeOf(id.tenant())] = number;
  MutexLock lock(mutex_);
  current_ = std::make_shared<const std::vector<PointId>>(std::move(ids));
  for (Watch* watch : watches_) watch->batches_.push_back(current_);
}

void BatchTracker::End() {
  ++ended_count_;
  MutexLock lock(mutex_);
  current_ = nullptr;
}

bool BatchTracker::HasOverlap(uint64_t mark, std::string_view tenant) const {
  return (tenant.empty() ? begun_count_ : last_begun_[StripeOf(tenant)]) > mark;
}

BatchTracker::Watch::Watch(const BatchTracker* tracker) : tracker_(*tracker) {
  MutexLock lock(tracker_.mutex_);
  if (tracker_.current_ != nullptr) batches_.push_back(tracker_.current_);
  tracker_.watches_.push_back(this);
}

BatchTracker::Watch::~Watch() {
  MutexLock lock(tracker_.mutex_);
  std::erase(tracker_.watches_, this);
}

std::vector<PointId> BatchTracker::Watch::ChangedIds(std::string_view tenant) const {
  std::vector<Ids> batches;
  {
    MutexLock lock(tracker_.mutex_);
    batches = batches_;
  }
  std::vector<PointId> ids;
  for (const Ids& batch : batches) {
    std::copy_if(batch->begin(), batch->end(), std::back_inserter(ids),
                 [&](const PointId& id) { return tenant.empty() || id.tenant() == tenant; });
  }
  return ids;
}

}  // namespace vectron::shard
