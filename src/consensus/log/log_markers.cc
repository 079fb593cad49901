#include "consensus/log/log_markers.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "base/atomic_file.h"
#include "consensus/coding.h"

namespace vectron::consensus {
namespace {

constexpr std::string_view kOpenPrefix = "OPEN-";
constexpr std::string_view kMarkerMagic = "VECTRMRK";
constexpr uint32_t kMarkerFormat = 1;

std::string EncodeMarker(const std::set<GroupId>& groups) {
  std::string payload;
  for (const GroupId group : groups) PutFixed64(group.value(), &payload);
  return WrapWithChecksum(kMarkerMagic, kMarkerFormat, payload);
}

// Fails for an empty marker, as for a damaged one.
StatusOr<std::set<GroupId>> ReadMarker(const std::string& path, LogFileSystem* file_system) {
  VECTRON_ASSIGN_OR_RETURN(const std::shared_ptr<LogFile> file, file_system->Open(path));
  VECTRON_ASSIGN_OR_RETURN(const std::string content, file->Read(0, file->size()));
  VECTRON_ASSIGN_OR_RETURN(const std::string_view payload,
                           VerifyChecksumAndUnwrap(kMarkerMagic, kMarkerFormat, content, path));
  std::set<GroupId> groups;
  for (Reader reader(payload); reader.remaining() >= sizeof(uint64_t);) {
    groups.insert(GroupId(reader.Fixed64()));
  }
  return groups;
}

Status IgnoreFullDisk(const Status& status) {
  return ReasonOf(status) == Reason::kDiskFull ? OkStatus() : status;
}

}  // namespace

LogMarkers::LogMarkers(std::string dir, LogFileSystem* file_system)
    : dir_(std::move(dir)),
      torn_path_(dir_ + "/TORN"),
      open_path_(fmt::format("{}/{}{}", dir_, kOpenPrefix, file_system->BootId())),
      file_system_(file_system) {}

Status LogMarkers::MarkTorn() {
  has_new_tear_ = true;
  return IgnoreFullDisk(file_system_->Replace(torn_path_, ""));
}

Status LogMarkers::Open(std::span<const GroupId> groups) {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<std::string> names, file_system_->List(dir_));
  const std::set<GroupId> all(groups.begin(), groups.end());
  std::map<std::string, Marker> markers;
  for (const std::string& name : names) {
    const std::string path = fmt::format("{}/{}", dir_, name);
    const bool is_from_earlier_boot = name.starts_with(kOpenPrefix) && path != open_path_;
    if (!is_from_earlier_boot && path != torn_path_) continue;
    Marker& marker = markers[path];
    marker.groups = ReadMarker(path, file_system_).value_or(all);
    std::erase_if(marker.groups, [&](GroupId group) { return !all.contains(group); });
    marker.is_saved = !marker.groups.empty();
  }
  // A full disk may have kept MarkTorn from writing the file.
  if (has_new_tear_) markers[torn_path_] = {.groups = all, .is_saved = false};
  {
    MutexLock lock(mutex_);
    markers_ = std::move(markers);
  }
  const Status created = file_system_->Open(open_path_).status();
  return IgnoreFullDisk(created.ok() ? file_system_->SyncDir(dir_) : created);
}

bool LogMarkers::IsTorn(GroupId group) const {
  MutexLock lock(mutex_);
  const auto it = markers_.find(torn_path_);
  return it != markers_.end() && it->second.groups.contains(group);
}

bool LogMarkers::HasLostPower(GroupId group) const {
  MutexLock lock(mutex_);
  return std::any_of(markers_.begin(), markers_.end(), [&](const auto& marker) {
    return marker.first != torn_path_ && marker.second.groups.contains(group);
  });
}

void LogMarkers::Clear(GroupId group) {
  MutexLock lock(mutex_);
  for (auto& [path, marker] : markers_) {
    if (marker.groups.erase(group) > 0) marker.is_saved = false;
  }
}

void LogMarkers::Save() {
  std::map<std::string, std::set<GroupId>> changed;
  {
    MutexLock lock(mutex_);
    for (auto& [path, marker] : markers_) {
      if (!std::exchange(marker.is_saved, true)) changed[path] = marker.groups;
    }
  }
  for (const auto& [path, groups] : changed) {
    const Status saved = groups.empty() ? file_system_->Remove(path)
                                        : file_system_->Replace(path, EncodeMarker(groups));
    MutexLock lock(mutex_);
    if (!saved.ok()) {
      markers_.at(path).is_saved = false;
    } else if (groups.empty()) {
      markers_.erase(path);
    }
  }
}

Status LogMarkers::Close() {
  Save();
  return file_system_->Remove(open_path_);
}

}  // namespace vectron::consensus
