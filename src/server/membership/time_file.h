#pragma once

#include <atomic>
#include <cstdint>
#include <string>

#include "base/clock.h"
#include "cluster/placement_api.h"
#include "server/membership/mirrored_file.h"

namespace vectron::server {

// Keeps the cluster's trusted time (ADR 83) in the `time` file of a data directory, so that a node
// has something to compare its clock with when it starts. Not thread-safe, except for
// `saved_revision`.
class TimeFile {
 public:
  // If the file and its copy are missing or damaged, estimates the time of the node's last run from
  // when it wrote its generation. So construct this before the GenerationFile. `boot_id` is from
  // BootId.
  TimeFile(const std::string& dir, const Clock* clock, std::string boot_id);

  // Returns the saved record, advanced by the time that has certainly passed since.
  cluster::TimeRecord Saved() const;
  uint64_t saved_revision() const { return saved_revision_; }

  // Saves `record` once a minute, and whenever more than its time has changed. Call periodically. A
  // failed write is retried by the next call.
  void RunMaintenance(const cluster::TimeRecord& record);
  void Save(const cluster::TimeRecord& record);

 private:
  // Changes with every boot and every suspend.
  std::string RunId() const;

  const MirroredFile file_;
  const Clock& clock_;
  const std::string boot_id_;
  internal::SavedTime saved_;
  std::atomic<uint64_t> saved_revision_{0};
  TimePoint next_save_;
  bool has_failed_ = false;
};

}  // namespace vectron::server
