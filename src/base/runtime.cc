#include "base/runtime.h"

#include <sys/random.h>

#include <array>
#include <thread>
#include <utility>
#include <vector>

#include "base/check.h"

namespace vectron {
namespace {

class PosixRuntime final : public Runtime {
 public:
  TimePoint Now() const override { return std::chrono::steady_clock::now(); }

  int64_t WallTimeMs() const override {
    return std::chrono::duration_cast<std::chrono::milliseconds>(
               std::chrono::system_clock::now().time_since_epoch())
        .count();
  }

  void SleepFor(Duration duration) override { std::this_thread::sleep_for(duration); }

  uint64_t NewSeed() override {
    // Every request takes one for its id, so fetch the 256 bytes that getrandom returns at once.
    thread_local std::array<uint64_t, 32> seeds;
    thread_local size_t unused_count = 0;
    if (unused_count == 0) {
      VECTRON_CHECK(getrandom(seeds.data(), sizeof(seeds), 0) == sizeof(seeds));
      unused_count = seeds.size();
    }
    return seeds[--unused_count];
  }

  Thread StartThread(const std::string& name, ThreadPriority priority,
                     std::function<void()> body) override {
    return Thread(name, priority, std::move(body));
  }
};

}  // namespace

void Runtime::RunInParallel(const std::string& name, int count,
                            const std::function<void(int)>& body) {
  std::vector<Thread> threads;
  for (int i = 1; i < count; ++i) {
    threads.push_back(StartThread(name + "-" + std::to_string(i), ThreadPriority::kNormal,
                                  [&body, i] { body(i); }));
  }
  if (count > 0) body(0);
  for (Thread& thread : threads) thread.Join();
}

Runtime& SystemRuntime() {
  static auto* const runtime = new PosixRuntime;  // Detached threads may use it during exit.
  return *runtime;
}

uint64_t ProcessInstanceId() {
  static const uint64_t id = SystemRuntime().NewSeed();
  return id;
}

}  // namespace vectron
