#include "consensus/log/durable_watermark.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <string_view>
#include <vector>

#include "base/atomic_file.h"
#include "consensus/coding.h"

namespace vectron::consensus {
namespace {

constexpr std::string_view kName = "SYNCED";
constexpr std::string_view kMagic = "VECTRSYN";
constexpr uint32_t kFormat = 1;
constexpr size_t kFileBytesMax = 4096;

}  // namespace

std::string DurableWatermarkPath(const std::string& dir) {
  return fmt::format("{}/{}", dir, kName);
}

StatusOr<std::optional<LogPosition>> ReadDurableWatermark(const std::string& dir,
                                                          LogFileSystem* file_system) {
  // Check for existence first, because Open would create the file.
  VECTRON_ASSIGN_OR_RETURN(const std::vector<std::string> names, file_system->List(dir));
  if (!std::ranges::contains(names, kName)) {
    return std::optional<LogPosition>();
  }
  const std::string path = DurableWatermarkPath(dir);
  VECTRON_ASSIGN_OR_RETURN(const std::shared_ptr<LogFile> file, file_system->Open(path));
  VECTRON_ASSIGN_OR_RETURN(const std::string content, file->Read(0, kFileBytesMax));
  VECTRON_ASSIGN_OR_RETURN(const std::string_view payload,
                           VerifyChecksumAndUnwrap(kMagic, kFormat, content, path));
  Reader reader(payload);
  LogPosition synced;
  synced.segment = reader.Fixed64();
  synced.offset = reader.Fixed64();
  if (!reader.ok() || reader.remaining() > 0 || synced.segment == 0) {
    return Corruption(fmt::format("{} is malformed", path));
  }
  return std::optional(synced);
}

std::string EncodeDurableWatermark(LogPosition synced) {
  std::string payload;
  PutFixed64(synced.segment, &payload);
  PutFixed64(synced.offset, &payload);
  return WrapWithChecksum(kMagic, kFormat, payload);
}

Status WriteDurableWatermark(const std::string& dir, LogPosition synced,
                             LogFileSystem* file_system) {
  return file_system->Replace(DurableWatermarkPath(dir), EncodeDurableWatermark(synced));
}

}  // namespace vectron::consensus
