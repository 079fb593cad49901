#include <cstdlib>
#include <fstream>

#include "fuzz_target.h"

// libFuzzer reads its initial corpus from a directory, so write the seeds there first.
extern "C" int LLVMFuzzerInitialize(int*, char***) {
  const char* const directory = std::getenv("FUZZ_SEED_DIRECTORY");
  if (directory == nullptr) return 0;
  int number = 0;
  for (const std::string& seed : FuzzSeeds()) {
    std::ofstream file(std::string(directory) + "/seed-" + std::to_string(++number));
    if (!(file << seed << std::flush)) std::abort();
  }
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  FuzzOne({reinterpret_cast<const char*>(data), size});
  return 0;
}
