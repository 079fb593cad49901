#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "base/clock.h"
#include "base/thread.h"

namespace vectron {

// The source of time, sleep, threads and random seeds, like LevelDB's Env. A component receives it
// from its owner, and builds its ThreadPool, FairExecutor, TimerQueue or PeriodicTask on it. One
// that only reads the time takes a Clock. A runtime must outlive its users. Thread-safe.
class Runtime : public Clock {
 public:
  // Returns at once unless `duration` is positive. Prefer to wait for an event, if there is one.
  virtual void SleepFor(Duration duration) = 0;

  // Returns 64 random bits, for a seed or a unique id. Do not use them for secrets.
  virtual uint64_t NewSeed() = 0;

  // The system shows only the first 15 characters of `name`.
  [[nodiscard]] virtual Thread StartThread(const std::string& name, ThreadPriority priority,
                                           std::function<void()> body) = 0;

  // Runs body(0) on the calling thread and body(1) to body(count - 1) on one new thread each, and
  // waits for all of them. Use it only for work that outweighs the cost of starting threads.
  void RunInParallel(const std::string& name, int count, const std::function<void(int)>& body);
};

// Returns the operating system's runtime, which is valid for the lifetime of the process. Only
// src/cli, tests and benchmarks may call this.
Runtime& SystemRuntime();

// Returns a random number that identifies this run of the process.
uint64_t ProcessInstanceId();

}  // namespace vectron
