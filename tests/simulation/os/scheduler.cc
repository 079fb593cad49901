#include "scheduler.h"

#include <poll.h>
#include <semaphore.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <utility>
#include <vector>

#include "simulator.h"

namespace vectron::simulation {
namespace {

constexpr int64_t kClockReadNs = 200;
constexpr uint64_t kPreemptionNsMax = 2'000'000;

struct Thread {
  Thread() {
    sem_init(&turn, 0, 0);
    pthread_mutexattr_t attributes;
    pthread_mutexattr_init(&attributes);
    pthread_mutexattr_setrobust(&attributes, PTHREAD_MUTEX_ROBUST);
    pthread_mutex_init(&alive, &attributes);
  }

  sem_t turn;             // Posted when the thread may run.
  pthread_mutex_t alive;  // Held by the thread until the kernel releases it, after its exit.
  pthread_t handle{};
  void* (*body)(void*) = nullptr;
  void* argument = nullptr;
  bool is_detached = false;
  bool has_exited = false;

  // What the thread waits for.
  const void* address = nullptr;
  int fd = -1;
  int64_t deadline_ns = kNever;
  bool has_timed_out = false;
};

struct Scheduler {
  Thread* running = new Thread;
  std::vector<Thread*> runnable;
  std::vector<Thread*> waiting;
  std::vector<Thread*> joinable;
  Thread* exiting = nullptr;  // The thread that ran last, if its body has returned.
  int64_t now_ns = LatestReply().now_ns;
  const uint64_t preemption_period =
      std::strtoull(Setting("SIMULATION_PREEMPTION_PERIOD"), nullptr, 10);
};

// Never destroyed, because other libraries use threads before and after this one's lifetime.
Scheduler& TheScheduler() {
  static Scheduler* const scheduler = new Scheduler;
  return *scheduler;
}

template <typename Predicate>
int WakeIf(Predicate should_wake) {
  Scheduler& scheduler = TheScheduler();
  return static_cast<int>(std::erase_if(scheduler.waiting, [&](Thread* thread) {
    if (!should_wake(thread)) return false;
    scheduler.runnable.push_back(thread);
    return true;
  }));
}

// Wakes the threads whose file is readable or whose deadline has passed.
void Poll() {
  Scheduler& scheduler = TheScheduler();
  static auto& files = *new std::vector<pollfd>;
  files.clear();
  for (const Thread* thread : scheduler.waiting) {
    if (thread->fd >= 0) files.push_back({thread->fd, POLLIN, 0});
  }
  REAL(poll)(files.data(), files.size(), 0);
  auto file = files.begin();
  WakeIf([&](Thread* thread) {
    if (thread->fd >= 0 && (file++)->revents != 0) return true;
    return thread->has_timed_out = thread->deadline_ns <= scheduler.now_ns;
  });
}

// Chooses the next thread to run. Ends the process's turn as often as necessary.
Thread* ChooseNext() {
  Scheduler& scheduler = TheScheduler();
  if (scheduler.runnable.empty()) Poll();
  while (scheduler.runnable.empty()) {
    int64_t deadline_ns = kNever;
    for (const Thread* thread : scheduler.waiting) {
      deadline_ns = std::min(deadline_ns, thread->deadline_ns);
    }
    const Reply reply = Ask({.kind = Request::Kind::kIdle, .value = deadline_ns});
    scheduler.now_ns = std::max(scheduler.now_ns, reply.now_ns);
    Poll();
  }
  std::swap(scheduler.runnable[NextRandom() % scheduler.runnable.size()],
            scheduler.runnable.back());
  scheduler.running = scheduler.runnable.back();
  scheduler.runnable.pop_back();
  return scheduler.running;
}

void* Reap(Thread* thread) {
  void* result = nullptr;
  REAL(pthread_join)(thread->handle, &result);
  delete thread;
  return result;
}

void AwaitTurn(Thread* self) {
  while (sem_wait(&self->turn) != 0) continue;
  // The C library frees an exiting thread's memory, which must not race with this thread.
  if (Thread* const exiting = std::exchange(TheScheduler().exiting, nullptr)) {
    REAL(pthread_mutex_lock)(&exiting->alive);
    pthread_mutex_consistent(&exiting->alive);
    REAL(pthread_mutex_unlock)(&exiting->alive);
    if (exiting->is_detached) Reap(exiting);
  }
}

// The caller must have put the running thread among the runnable or the waiting ones.
void Switch() {
  const int saved_errno = errno;
  Thread* const self = TheScheduler().running;
  if (Thread* const next = ChooseNext(); next != self) {
    sem_post(&next->turn);
    AwaitTurn(self);
  }
  errno = saved_errno;
}

bool Block(const void* address, int fd, int64_t deadline_ns) {
  Thread* const self = TheScheduler().running;
  self->address = address;
  self->fd = fd;
  self->deadline_ns = deadline_ns;
  self->has_timed_out = false;
  TheScheduler().waiting.push_back(self);
  Switch();
  return !self->has_timed_out;
}

// The destructor of a pthread key. It postpones itself once, so that the destructors of the
// thread's other keys, which may block, run first.
void ExitThread(void* argument);

pthread_key_t ExitKey() {
  static const pthread_key_t key = [] {
    pthread_key_t created;
    pthread_key_create(&created, ExitThread);
    return created;
  }();
  return key;
}

void ExitThread(void* argument) {
  static thread_local bool was_postponed = false;
  if (!std::exchange(was_postponed, true)) {
    pthread_setspecific(ExitKey(), argument);
    return;
  }
  auto* const self = static_cast<Thread*>(argument);
  self->has_exited = true;
  WakeAll(self);
  Thread* const next = ChooseNext();
  TheScheduler().exiting = self;
  sem_post(&next->turn);
}

void* RunThread(void* argument) {
  auto* const self = static_cast<Thread*>(argument);
  AwaitTurn(self);
  REAL(pthread_mutex_lock)(&self->alive);
  pthread_setspecific(ExitKey(), self);
  return self->body(self->argument);
}

Thread* TakeJoinable(pthread_t handle) {
  std::vector<Thread*>& joinable = TheScheduler().joinable;
  const auto found = std::find_if(joinable.begin(), joinable.end(), [handle](const Thread* thread) {
    return thread->handle == handle;
  });
  Thread* const thread = *found;
  joinable.erase(found);
  return thread;
}

}  // namespace

int64_t NowNs() { return TheScheduler().now_ns += kClockReadNs; }

int64_t ToNanos(const timespec& time) {
  if (time.tv_sec >= kNever / kNanosPerSecond / 2) return kNever / 2;
  return time.tv_sec * kNanosPerSecond + time.tv_nsec;
}

int64_t ToDeadlineNs(clockid_t clock, const timespec& time) {
  return ToNanos(time) - (clock == CLOCK_REALTIME ? LatestReply().wall_offset_ns : 0);
}

bool Wait(const void* address, int64_t deadline_ns) { return Block(address, -1, deadline_ns); }

bool WaitReadable(int fd, int64_t deadline_ns) { return Block(nullptr, fd, deadline_ns); }

void Sleep(int64_t duration_ns) { Block(nullptr, -1, NowNs() + duration_ns); }

int WakeOne(const void* address) {
  const std::vector<Thread*>& waiting = TheScheduler().waiting;
  const auto waits = [address](const Thread* thread) { return thread->address == address; };
  const auto count = static_cast<uint64_t>(std::count_if(waiting.begin(), waiting.end(), waits));
  if (count == 0) return 0;
  uint64_t skipped = NextRandom() % count;
  return WakeIf([&](const Thread* thread) { return waits(thread) && skipped-- == 0; });
}

int WakeAll(const void* address) {
  return WakeIf([address](const Thread* thread) { return thread->address == address; });
}

void MaybePreempt() {
  Scheduler& scheduler = TheScheduler();
  if (scheduler.preemption_period == 0 || NextRandom() % scheduler.preemption_period != 0) return;
  if (NextRandom() % 4 == 0) return Sleep(static_cast<int64_t>(NextRandom() % kPreemptionNsMax));
  scheduler.runnable.push_back(scheduler.running);
  Poll();
  Switch();
}

int StartThread(pthread_t* handle, void* (*body)(void*), void* argument, bool is_detached) {
  Scheduler& scheduler = TheScheduler();
  auto* const thread = new Thread;
  thread->body = body;
  thread->argument = argument;
  thread->is_detached = is_detached;
  if (const int error = REAL(pthread_create)(&thread->handle, nullptr, RunThread, thread)) {
    delete thread;
    return error;
  }
  *handle = thread->handle;
  if (!is_detached) scheduler.joinable.push_back(thread);
  scheduler.runnable.push_back(thread);
  return 0;
}

void* JoinThread(pthread_t handle) {
  Thread* const thread = TakeJoinable(handle);
  while (!thread->has_exited) Wait(thread);
  return Reap(thread);
}

void DetachThread(pthread_t handle) {
  Thread* const thread = TakeJoinable(handle);
  thread->is_detached = true;
  if (thread->has_exited) Reap(thread);
}

}  // namespace vectron::simulation
