#pragma once

#include <string>

#include "base/error.h"

namespace vectron::shard {

// Tracks which subdirectory of a shard holds its current state. Restoring a snapshot creates a new
// subdirectory and switches to it with one atomic rename. Not thread-safe.
class StateDirectory {
 public:
  // Creates `dir` if it is missing, unless `must_exist` is set. Returns INCOMPATIBLE_FORMAT if a
  // newer version wrote it, or CORRUPTION naming the corrupt or missing file.
  static StatusOr<StateDirectory> Open(const std::string& dir, bool must_exist);

  // True if no state has been created yet.
  bool is_new() const { return number_ == 0; }
  // The directory of the current state. Requires !is_new().
  std::string current() const { return PathOf(number_); }
  // Returns the path for the next state, after removing anything left there.
  StatusOr<std::string> PrepareNext() const;
  // Makes the next state current.
  Status SwitchToNext();
  // Removes directories left by interrupted restores. Call only while the current state is open:
  // its lock guarantees that no other process is using the shard.
  Status RemoveStaleStates() const;

 private:
  static StatusOr<StateDirectory> OpenWithoutCurrent(const std::string& dir,
                                                     const std::string& path, bool must_exist);
  StateDirectory(std::string dir, uint64_t number) : dir_(std::move(dir)), number_(number) {}
  std::string PathOf(uint64_t number) const;

  std::string dir_;
  uint64_t number_;
};

}  // namespace vectron::shard
