// This directory is a library for LD_PRELOAD. It replaces the functions of the C library through
// which a process could behave differently from one run to the next: threads, clocks, randomness,
// sockets, disk writes and facts about the machine. See ADR 79.
#pragma once

#include <dlfcn.h>

#include <cstdint>

// The C library's own version of a function that this library replaces.
#define REAL(function)                                                                           \
  ([] {                                                                                          \
    static const auto real = reinterpret_cast<decltype(&function)>(dlsym(RTLD_NEXT, #function)); \
    return real;                                                                                 \
  }())

namespace vectron::simulation {

// A message to the simulator. machine.py has the same layout.
struct Request {
  enum class Kind : int32_t {
    kIdle,      // No thread can run before the time `value`. The reply starts the next turn.
    kConnect,   // `value` is an IPv4 address, and `size` a port.
    kWrite,     // `size` bytes of the file are about to be written at the offset `value`.
    kTruncate,  // The file's size is about to become `value`.
    kSync,
  };

  Kind kind;
  int32_t fd = -1;
  int64_t value = 0;
  int64_t size = 0;
  uint64_t inode = 0;
};

struct Reply {
  int64_t error;       // An errno value, or 0.
  int64_t latency_ns;  // How long the operation takes.
  // The state of the machine.
  int64_t now_ns;          // CLOCK_MONOTONIC.
  int64_t wall_offset_ns;  // CLOCK_REALTIME minus CLOCK_MONOTONIC.
  int64_t disk_free_bytes;
  int64_t read_failure_period;  // One in this many file reads fails, or none if it is 0.
  int64_t memory_used_bytes;
};

// Sends `request` and blocks the whole process until the reply arrives.
Reply Ask(const Request& request);
const Reply& LatestReply();

// Returns the environment variable `name`, which machine.py sets.
const char* Setting(const char* name);

// Makes the substitute for /proc/self/statm show the latest memory usage. Returns its descriptor.
int UpdateMemoryUsageFile();

// Returns the next value of the process's seeded random sequence.
uint64_t NextRandom();

}  // namespace vectron::simulation
