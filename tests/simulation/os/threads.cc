// Threads, locks, clocks and sleeping.

#include <linux/futex.h>
#include <pthread.h>
#include <sched.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdarg>

#include "scheduler.h"
#include "simulator.h"

using namespace vectron::simulation;

namespace {

constexpr int64_t kYieldNs = 20'000;

int lock_waiter_count = 0;

// Locks keep their real state, which never blocks because only their try functions are used.
template <typename Lock>
int Acquire(Lock* lock, int (*try_lock)(Lock*)) {
  int error = 0;
  while ((error = try_lock(lock)) == EBUSY) {
    ++lock_waiter_count;
    Wait(lock);
    --lock_waiter_count;
  }
  return error;
}

template <typename Lock>
int Release(Lock* lock, int (*unlock)(Lock*)) {
  if (lock_waiter_count > 0) WakeAll(lock);
  return unlock(lock);
}

int WaitForSignal(pthread_cond_t* condition, pthread_mutex_t* mutex, int64_t deadline_ns) {
  pthread_mutex_unlock(mutex);
  const bool was_signaled = Wait(condition, deadline_ns);
  pthread_mutex_lock(mutex);
  return was_signaled ? 0 : ETIMEDOUT;
}

// std::future, std::atomic::wait, Abseil and the guards of static variables use futexes directly.
long Futex(const uint32_t* word, int operation, uint32_t value, const timespec* timeout) {
  const int command = operation & FUTEX_CMD_MASK;
  if (command == FUTEX_WAKE) return value == 1 ? WakeOne(word) : WakeAll(word);
  int64_t deadline_ns = kNever;
  if (timeout != nullptr) {
    const clockid_t clock = operation & FUTEX_CLOCK_REALTIME ? CLOCK_REALTIME : CLOCK_MONOTONIC;
    deadline_ns =
        command == FUTEX_WAIT ? NowNs() + ToNanos(*timeout) : ToDeadlineNs(clock, *timeout);
  }
  if (*word == value && Wait(word, deadline_ns)) return 0;
  errno = *word == value ? ETIMEDOUT : EAGAIN;
  return -1;
}

}  // namespace

extern "C" {

int pthread_create(pthread_t* handle, const pthread_attr_t* attributes, void* (*body)(void*),
                   void* argument) noexcept {
  int state = PTHREAD_CREATE_JOINABLE;
  if (attributes != nullptr) pthread_attr_getdetachstate(attributes, &state);
  return StartThread(handle, body, argument, state == PTHREAD_CREATE_DETACHED);
}

int pthread_join(pthread_t handle, void** result) {
  void* const returned = JoinThread(handle);
  if (result != nullptr) *result = returned;
  return 0;
}

int pthread_detach(pthread_t handle) noexcept {
  DetachThread(handle);
  return 0;
}

int pthread_once(pthread_once_t* once, void (*initialize)()) {
  enum : pthread_once_t { kNew = PTHREAD_ONCE_INIT, kRunning, kDone };
  while (*once == kRunning) Wait(once);
  if (*once == kDone) return 0;
  *once = kRunning;
  initialize();
  *once = kDone;
  WakeAll(once);
  return 0;
}

int pthread_mutex_lock(pthread_mutex_t* mutex) noexcept {
  MaybePreempt();
  return Acquire(mutex, pthread_mutex_trylock);
}

int pthread_mutex_unlock(pthread_mutex_t* mutex) noexcept {
  return Release(mutex, REAL(pthread_mutex_unlock));
}

int pthread_rwlock_rdlock(pthread_rwlock_t* lock) noexcept {
  return Acquire(lock, pthread_rwlock_tryrdlock);
}

int pthread_rwlock_wrlock(pthread_rwlock_t* lock) noexcept {
  return Acquire(lock, pthread_rwlock_trywrlock);
}

int pthread_rwlock_unlock(pthread_rwlock_t* lock) noexcept {
  return Release(lock, REAL(pthread_rwlock_unlock));
}

int pthread_cond_wait(pthread_cond_t* condition, pthread_mutex_t* mutex) {
  return WaitForSignal(condition, mutex, kNever);
}

int pthread_cond_timedwait(pthread_cond_t* condition, pthread_mutex_t* mutex,
                           const timespec* deadline) {
  return WaitForSignal(condition, mutex, ToDeadlineNs(CLOCK_REALTIME, *deadline));
}

int pthread_cond_clockwait(pthread_cond_t* condition, pthread_mutex_t* mutex, clockid_t clock,
                           const timespec* deadline) {
  return WaitForSignal(condition, mutex, ToDeadlineNs(clock, *deadline));
}

int pthread_cond_signal(pthread_cond_t* condition) noexcept {
  WakeOne(condition);
  return 0;
}

int pthread_cond_broadcast(pthread_cond_t* condition) noexcept {
  WakeAll(condition);
  return 0;
}

long syscall(long number, ...) noexcept {
  va_list list;
  va_start(list, number);
  long a[6];
  for (long& argument : a) argument = va_arg(list, long);
  va_end(list);
  if (number == SYS_futex) {
    return Futex(reinterpret_cast<uint32_t*>(a[0]), static_cast<int>(a[1]),
                 static_cast<uint32_t>(a[2]), reinterpret_cast<timespec*>(a[3]));
  }
  if (number == SYS_getrandom) {
    return getrandom(reinterpret_cast<void*>(a[0]), static_cast<size_t>(a[1]), 0);
  }
  return REAL(syscall)(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

int clock_gettime(clockid_t clock, timespec* time) noexcept {
  const bool is_wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
  const int64_t now_ns = NowNs() + (is_wall ? LatestReply().wall_offset_ns : 0);
  *time = {now_ns / kNanosPerSecond, now_ns % kNanosPerSecond};
  return 0;
}

int gettimeofday(timeval* time, void*) noexcept {
  timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  *time = {now.tv_sec, now.tv_nsec / 1000};
  return 0;
}

time_t time(time_t* result) noexcept {
  timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (result != nullptr) *result = now.tv_sec;
  return now.tv_sec;
}

int nanosleep(const timespec* duration, timespec*) {
  Sleep(ToNanos(*duration));
  return 0;
}

int usleep(useconds_t duration) {
  Sleep(int64_t{duration} * 1000);
  return 0;
}

int sched_yield() noexcept {
  Sleep(kYieldNs);
  return 0;
}

// Signals are real. The simulator sends them between turns, so they arrive at a definite point.
int sigtimedwait(const sigset_t* signals, siginfo_t* info, const timespec* timeout) {
  Sleep(ToNanos(*timeout));
  const timespec zero{};
  return REAL(sigtimedwait)(signals, info, &zero);
}

}  // extern "C"
