#include "base/disk_space.h"

#include <fmt/format.h>

namespace vectron {
namespace {

// Formats a size in MiB, or in bytes if it is below 1 MiB.
std::string FormatDiskBytes(uint64_t bytes) {
  if (bytes >= 1 << 20) return fmt::format("{} MiB", bytes >> 20);
  return fmt::format("{} bytes", bytes);
}

}  // namespace

bool DiskSpaceGuard::Update(uint64_t free_bytes) {
  free_bytes_.store(free_bytes, std::memory_order_relaxed);
  const bool was_low = is_low_.load(std::memory_order_relaxed);
  const bool low = free_bytes < (was_low ? min_free_bytes_to_resume() : min_free_bytes_to_add());
  const bool exhausted = free_bytes < min_free_bytes_to_delete();
  const bool was_exhausted = rejects_deletes_.exchange(exhausted, std::memory_order_relaxed);
  is_low_.store(low, std::memory_order_relaxed);
  return low != was_low || exhausted != was_exhausted;
}

Status DiskSpaceGuard::Check(DiskSpaceUse use) const {
  if (use == DiskSpaceUse::kEssential || !is_low()) return OkStatus();
  if (use == DiskSpaceUse::kAddData) {
    return MakeError(
        Reason::kDiskFull,
        fmt::format(
            "only {} free on the disk of {}, less than --disk-reserve-bytes; writes that add data "
            "are rejected until {} are free; reads, deletes and collection drops still work",
            FormatDiskBytes(free_bytes()), dir_, FormatDiskBytes(min_free_bytes_to_resume())));
  }
  if (!rejects_deletes_.load(std::memory_order_relaxed)) return OkStatus();
  return MakeError(
      Reason::kDiskFull,
      fmt::format(
          "only {} free on the disk of {}, less than a quarter of --disk-reserve-bytes; points "
          "cannot be deleted until {} are free; reads and collection drops still work",
          FormatDiskBytes(free_bytes()), dir_, FormatDiskBytes(min_free_bytes_to_delete())));
}

}  // namespace vectron
