#pragma once

#include <string>

#include "base/error.h"

namespace vectron::shard {

// A shard keeps its data (its state) in a subdirectory named state-N, and the file CURRENT holds N.
// This class manages that file and those subdirectories. Restoring a snapshot creates the next
// subdirectory and switches to it by atomically replacing CURRENT. Not thread-safe.
class StateDirectory {
 public:
  // Creates `dir` if it is missing, unless `must_exist` is set. Returns INCOMPATIBLE_FORMAT if a
  // newer version of Vectron wrote CURRENT, or CORRUPTION naming the corrupt or missing file.
  static StatusOr<StateDirectory> Open(const std::string& dir, bool must_exist);

  // True if no state has been created yet.
  bool is_new() const { return number_ == 0; }
  // The directory of the current state. Requires !is_new().
  std::string current() const { return PathOf(number_); }
  // Returns the path for the next state, after removing anything left there.
  StatusOr<std::string> PrepareNext() const;
  // Makes the next state current.
  Status SwitchToNext();
  // Removes directories left by interrupted restores. No other process may be using the shard.
  Status RemoveStaleStates() const;

 private:
  // Handles the case that the CURRENT file, at `path`, does not exist.
  static StatusOr<StateDirectory> OpenWithoutCurrent(const std::string& dir,
                                                     const std::string& path, bool must_exist);
  StateDirectory(std::string dir, uint64_t number) : dir_(std::move(dir)), number_(number) {}
  std::string PathOf(uint64_t number) const;

  std::string dir_;
  uint64_t number_;
};

}  // namespace vectron::shard
