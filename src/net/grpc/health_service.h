#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/string_map.h"
#include "net/grpc/service.h"

namespace vectron::net {

// Implements grpc.health.v1.Health. The server as a whole (the empty service name) and all of its
// services share one status, which is initially NOT_SERVING. Thread-safe.
class HealthService final : public Service {
 public:
  // `services` contains fully qualified service names.
  explicit HealthService(const std::vector<std::string>& services);

  void SetServing(bool serving);
  // Switches to NOT_SERVING permanently and ends all Watch calls.
  void Shutdown();

 private:
  class Watcher;

  bool HasService(const std::string& service) const { return names_.contains(service); }
  bool IsServing() const;
  void Add(const std::shared_ptr<Watcher>& watcher);
  void Remove(Watcher* watcher);
  std::set<std::shared_ptr<Watcher>> Watchers() const;

  const StringSet names_;
  mutable Mutex mutex_;
  bool serving_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_shut_down_ ABSL_GUARDED_BY(mutex_) = false;
  std::set<std::shared_ptr<Watcher>> watchers_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::net
