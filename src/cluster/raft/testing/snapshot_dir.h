#pragma once

#include <filesystem>
#include <fstream>
#include <map>
#include <sstream>
#include <string>

#include "base/random.h"

namespace vectron::testing {

// Creates a directory tree in `dir` that includes a file of size `bytes` and an empty directory.
// Returns `dir`.
inline std::string MakeSnapshot(const std::string& dir, size_t bytes) {
  std::filesystem::create_directories(dir + "/store/deep");
  std::filesystem::create_directories(dir + "/store/empty");
  Random random(bytes);
  const auto write = [&](const std::string& name, size_t size) {
    std::string content(size, '\0');
    for (char& c : content) c = static_cast<char>(random.Next());
    std::ofstream(dir + "/" + name, std::ios::binary) << content;
  };
  write("CURRENT", 17);
  write("store/000001.sst", bytes);
  write("store/deep/nothing", 0);
  write("store/deep/some", 1'234);
  return dir;
}

// Maps every path under `dir` to its contents. Directories have a trailing '/'.
inline std::map<std::string, std::string> ContentOf(const std::string& dir) {
  std::map<std::string, std::string> content;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(dir)) {
    const std::string path = std::filesystem::relative(entry.path(), dir);
    if (entry.is_directory()) {
      content[path + "/"] = "";
      continue;
    }
    std::ostringstream bytes;
    bytes << std::ifstream(entry.path(), std::ios::binary).rdbuf();
    content[path] = bytes.str();
  }
  return content;
}

}  // namespace vectron::testing
