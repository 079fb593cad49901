#include "base/coverage_mark.h"

#include <set>

#include "base/logging.h"
#include "base/mutex.h"
#include "base/test_config.h"

namespace vectron {

void CoverageMark(std::string_view name) {
  if (ActiveTestConfig() == nullptr) return;
  struct Reached {
    Mutex mutex;
    std::set<std::string_view> names ABSL_GUARDED_BY(mutex);
  };
  static auto* const reached = new Reached;  // Never destroyed, as threads may outlive main.
  MutexLock lock(reached->mutex);
  if (reached->names.insert(name).second) VECTRON_LOG_INFO("coverage mark: {}", name);
}

}  // namespace vectron
