#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <utility>

#include "backup/backup_service.h"
#include "base/callback.h"
#include "base/error.h"
#include "base/mutex.h"
#include "base/runtime.h"

namespace vectron::backup {

// Holds the progress and the cancellation flag of one job, such as a backup or a restore, and
// provides cancellable waits. Thread-safe.
class Job : public std::enable_shared_from_this<Job> {
 public:
  Job(Runtime* runtime, JobInfo info) : runtime_(*runtime), info_(std::move(info)) {}

  JobInfo info() const;
  void Update(const std::function<void(JobInfo&)>& change);
  void SetPhase(std::string phase);
  // Logs the warning and adds it to info().
  void Warn(std::string warning);
  // Adds to JobInfo::changes.
  void RecordChange(std::string change);
  // Adds to JobInfo::done_bytes, and then returns CheckCancelled().
  Status AddProgress(uint64_t bytes);
  // Adds to JobInfo::reused_bytes.
  void AddReused(uint64_t bytes);

  void Cancel() { cancelled_ = true; }
  // Cancels the job because the node is stopping, and not because its result is unwanted.
  void Interrupt() {
    if (!cancelled_) is_interrupted_ = true;
    Cancel();
  }
  bool is_interrupted() const { return is_interrupted_; }
  // Returns the cancellation flag, to pass to a call made through Await. The pointer stays valid
  // until that call completes, because the call's callback holds a reference to this Job.
  const std::atomic<bool>* cancelled() const { return &cancelled_; }
  // Returns CANCELLED once the job is cancelled.
  Status CheckCancelled() const;
  // Sleeps, and then returns CheckCancelled(). Cancel does not interrupt it, so keep `delay` short.
  Status Sleep(Duration delay) const;

  // Runs `call(callback)`, which starts an asynchronous operation, and waits for the callback's
  // result. Returns CANCELLED without waiting further if the job is cancelled. Await has no
  // timeout, so the operation must have its own deadline, or else `watch` must end the wait: it is
  // called many times a second, and its error is returned.
  template <typename T, typename Call>
  StatusOr<T> Await(Call&& call, const std::function<Status()>& watch = nullptr) {
    VECTRON_RETURN_IF_ERROR(CheckCancelled());
    const auto promise = std::make_shared<std::promise<StatusOr<T>>>();
    std::future<StatusOr<T>> future = promise->get_future();
    call(Callback<T>([self = shared_from_this(), promise](StatusOr<T> result) {
      promise->set_value(std::move(result));
    }));
    while (future.wait_for(std::chrono::milliseconds(50)) != std::future_status::ready) {
      VECTRON_RETURN_IF_ERROR(CheckCancelled());
      if (watch) VECTRON_RETURN_IF_ERROR(watch());
    }
    return future.get();
  }

 private:
  Runtime& runtime_;
  mutable Mutex mutex_;
  JobInfo info_ ABSL_GUARDED_BY(mutex_);
  std::atomic<bool> cancelled_{false};
  std::atomic<bool> is_interrupted_{false};
};

}  // namespace vectron::backup
