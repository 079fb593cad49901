#pragma once

#include <map>
#include <set>
#include <span>
#include <string>

#include "base/error.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "consensus/log/log_file.h"

namespace vectron::consensus {

// Remembers across restarts which groups may lack acknowledged records at the end of the log.
//
// A *marker* is a file that puts groups in doubt. `TORN` is created before a torn tail is dropped.
// `OPEN-<boot id>` exists while the log is open, so one from an earlier boot shows a power loss. A
// marker starts empty, which means all groups. It then lists the groups that are still in doubt,
// and is removed with the last one. That can take days, because the replicas of a dropped
// collection stay in the log without running.
//
// Thread safety: MarkTorn, Open, Save and Close must be called by one thread at a time.
class LogMarkers {
 public:
  LogMarkers(std::string dir, LogFileSystem* file_system);

  // Puts all groups in doubt. Must precede Open. Both succeed on a full disk.
  Status MarkTorn();
  // Reads the markers, and creates the one of this boot. `groups` are those in the log.
  Status Open(std::span<const GroupId> groups);

  bool IsTorn(GroupId group) const;
  bool HasLostPower(GroupId group) const;
  // Ends the doubt about `group`. Until the next Save, a restart brings it back.
  void Clear(GroupId group);
  // Stores the effect of Clear. After an error, the next call tries again.
  void Save();
  // Removes the marker of this boot. Everything in the log must be durable.
  Status Close();

 private:
  struct Marker {
    std::set<GroupId> groups;
    bool is_saved = true;
  };

  const std::string dir_;
  const std::string torn_path_;
  const std::string open_path_;
  LogFileSystem* const file_system_;
  bool has_new_tear_ = false;

  mutable Mutex mutex_;
  std::map<std::string, Marker> markers_ ABSL_GUARDED_BY(mutex_);  // By path.
};

}  // namespace vectron::consensus
