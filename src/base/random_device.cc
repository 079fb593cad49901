// Makes std::random_device, from which RocksDB derives its ids, ask the kernel instead of the
// processor. The simulator can replace a system call, but not a function of the statically linked
// C++ runtime. The linker redirects the calls here (src/cli/CMakeLists.txt).

#include <sys/random.h>

#include "base/check.h"

extern "C" unsigned __wrap__ZNSt13random_device9_M_getvalEv(void*) {
  unsigned value = 0;
  VECTRON_CHECK(getrandom(&value, sizeof(value), 0) == sizeof(value));
  return value;
}
