#pragma once

#include <memory>
#include <string>

#include "base/error.h"

namespace vectron::server {

// A node's data directory, exclusively locked for the lifetime of this object. Layout:
//
//   LOCK        locked while a process uses the directory; contains its pid
//   FORMAT      format version of the directory
//   ERASE       marks that Erase() has started but not finished
//   identity    node id and cluster id (membership/identity.h)
//   time        the time by which points expire (membership/time_file.h)
//   quarantine/ damaged files that were replaced (storage/quarantine.h)
//   ports.json  pid and addresses of the running process; rewritten at every start
//   raft/       the log shared by all Raft groups
//   placement/  the placement driver's state
//   shards/     one directory per replica, with its store and indexes
//   backups/    the default location for backups
//   shards-transfers/  temporary files of backups and restores
//
// Not thread-safe.
class DataDir {
 public:
  // What to do with a directory of version 1.0, which cannot open it after an upgrade.
  enum class Upgrade : uint8_t {
    kAllowed,
    kRefused,    // Fail instead.
    kNotNeeded,  // The caller changes no shard.
  };

  // Creates the directory if it is missing and locks it. Fails if another process holds the lock
  // (see IsDataDirInUse). Other errors: INCOMPATIBLE_FORMAT, CORRUPTION, or INVALID_ARGUMENT if the
  // directory holds something other than Vectron data. Writes a damaged FORMAT file again if the
  // directory has an intact identity, or no data.
  //
  // Deletes what an interrupted salvage has left.
  static StatusOr<std::unique_ptr<DataDir>> Open(const std::string& path,
                                                 Upgrade upgrade = Upgrade::kAllowed);
  ~DataDir();
  DataDir(const DataDir&) = delete;
  DataDir& operator=(const DataDir&) = delete;

  const std::string& path() const { return path_; }
  std::string raft_path() const { return path_ + "/raft"; }
  std::string placement_path() const { return path_ + "/placement"; }
  std::string shards_path() const { return path_ + "/shards"; }
  std::string backups_path() const { return path_ + "/backups"; }
  std::string quarantine_path() const;
  std::string salvage_path() const { return path_ + "/salvage-scratch"; }

  // Whether raft/ has a log segment.
  StatusOr<bool> HasLog() const;

  // Writes `json` to ports.json, atomically.
  Status WritePortsFile(const std::string& json);

  // Deletes the node's identity and data, but not its backups. After a crash, the next Open
  // completes the deletion.
  Status Erase();

 private:
  DataDir(std::string path, int lock_fd) : path_(std::move(path)), lock_fd_(lock_fd) {}

  const std::string path_;  // absolute
  const int lock_fd_;
};

// Whether `status` reports that another process has locked the data directory.
bool IsDataDirInUse(const Status& status);

}  // namespace vectron::server
