#include "base/thread.h"

#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <set>
#include <thread>

#include "base/mutex.h"
#include "base/runtime.h"

namespace vectron {
namespace {

TEST(RunInParallel, CallsBodyOncePerIndexAndWaits) {
  constexpr int kCount = 5;
  std::array<std::atomic<int>, kCount> calls{};
  SystemRuntime().RunInParallel("test", kCount, [&](int i) { ++calls[static_cast<size_t>(i)]; });
  for (const auto& call : calls) EXPECT_EQ(call, 1);
}

TEST(RunInParallel, RunsConcurrentlyWithFirstOnCallingThread) {
  constexpr int kCount = 3;
  const std::thread::id caller = std::this_thread::get_id();
  Mutex mutex;
  CondVar arrived;
  std::set<std::thread::id> threads;
  SystemRuntime().RunInParallel("test", kCount, [&](int i) {
    EXPECT_EQ(i == 0, std::this_thread::get_id() == caller);
    MutexLock lock(mutex);
    threads.insert(std::this_thread::get_id());
    arrived.NotifyAll();
    // This finishes only if all bodies run concurrently.
    while (threads.size() < kCount) arrived.Wait(mutex);
  });
  EXPECT_EQ(threads.size(), size_t{kCount});
}

TEST(RunInParallel, ZeroCountDoesNothing) {
  SystemRuntime().RunInParallel("test", 0, [](int) { ADD_FAILURE(); });
}

}  // namespace
}  // namespace vectron
