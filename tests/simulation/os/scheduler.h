// Runs one thread of the process at a time, in an order that depends only on the seed. Every
// blocking function is built on Wait. When all threads wait, the process ends its turn, and the
// simulator starts the next one when a deadline or a message is due.
//
// Only the running thread touches the state of this library, so none of it needs a lock.
#pragma once

#include <pthread.h>

#include <cstdint>
#include <ctime>
#include <limits>

namespace vectron::simulation {

inline constexpr int64_t kNever = std::numeric_limits<int64_t>::max();
inline constexpr int64_t kNanosPerSecond = 1'000'000'000;

// The virtual time of CLOCK_MONOTONIC. Computing takes no time, but each call takes a little, so
// that a loop that watches the clock ends.
int64_t NowNs();
int64_t ToNanos(const timespec& time);
// Converts a time of `clock` to one of NowNs.
int64_t ToDeadlineNs(clockid_t clock, const timespec& time);

// Blocks until another thread wakes `address`. Returns false if `deadline_ns` came first.
bool Wait(const void* address, int64_t deadline_ns = kNever);
// Blocks until `fd` is readable. Returns false if `deadline_ns` came first.
bool WaitReadable(int fd, int64_t deadline_ns);
void Sleep(int64_t duration_ns);

// Both return the number of threads that they woke. WakeOne chooses at random.
int WakeOne(const void* address);
int WakeAll(const void* address);

// Sometimes lets other threads run, or time pass, as a kernel that preempts the thread would.
void MaybePreempt();

// These behave like pthread_create, pthread_join and pthread_detach.
int StartThread(pthread_t* handle, void* (*body)(void*), void* argument, bool is_detached);
void* JoinThread(pthread_t handle);
void DetachThread(pthread_t handle);

}  // namespace vectron::simulation
