#include "on_disk.h"

#include <fmt/format.h>
#include <sys/mman.h>

#include <algorithm>
#include <cinttypes>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <memory>

#include "base/check.h"
#include "stopwatch.h"

namespace vectron::bench {
namespace {

constexpr uint32_t kEfs[] = {64, 128, 512};

struct Mapping {
  void* start;
  size_t bytes;
};

// Returns this process's mappings of files in `dir`. The files are unlinked and cannot be opened.
std::vector<Mapping> MappingsOf(const std::string& dir) {
  std::vector<Mapping> mappings;
  std::ifstream maps("/proc/self/maps");
  for (std::string line; std::getline(maps, line);) {
    uintptr_t start = 0;
    uintptr_t end = 0;
    if (line.find(dir + "/") == std::string::npos) continue;
    VECTRON_CHECK(std::sscanf(line.c_str(), "%" SCNxPTR "-%" SCNxPTR, &start, &end) == 2);
    mappings.push_back({reinterpret_cast<void*>(start), end - start});
  }
  return mappings;
}

// Writes the pages back and evicts them from the page cache.
void EvictPages(const std::vector<Mapping>& mappings) {
  for (const Mapping& mapping : mappings) {
    VECTRON_CHECK(madvise(mapping.start, mapping.bytes, MADV_PAGEOUT) == 0);
  }
}

// Returns the fraction of pages that are resident.
double ResidentFraction(const std::vector<Mapping>& mappings) {
  constexpr size_t kPageBytes = 4096;
  size_t pages = 0;
  size_t resident = 0;
  std::vector<unsigned char> states;
  for (const Mapping& mapping : mappings) {
    states.resize(mapping.bytes / kPageBytes);
    VECTRON_CHECK(mincore(mapping.start, mapping.bytes, states.data()) == 0);
    pages += states.size();
    resident += static_cast<size_t>(
        std::count_if(states.begin(), states.end(), [](auto state) { return state & 1; }));
  }
  return static_cast<double>(resident) / static_cast<double>(std::max<size_t>(pages, 1));
}

struct Pass {
  double recall;
  double median_us;
};

template <typename Before>
Pass SearchAll(const DataSet& data, const index::VectorIndex& index, uint32_t ef, Before before) {
  const index::SearchOptions options{.k = data.k, .ef = ef};
  std::vector<std::vector<uint32_t>> found(data.query_count());
  std::vector<double> seconds;
  for (size_t i = 0; i < found.size(); ++i) {
    before();
    const double start = Seconds(ClockType::kWall);
    const auto hits = index.Search({data.Query(i), data.dimension}, options);
    seconds.push_back(Seconds(ClockType::kWall) - start);
    VECTRON_CHECK_OK(hits);
    for (const index::Hit& hit : *hits) found[i].push_back(static_cast<uint32_t>(hit.label));
  }
  std::sort(seconds.begin(), seconds.end());
  return {RecallOf(found, KthNeighborDistances(data), data), seconds[seconds.size() / 2] * 1e6};
}

}  // namespace

StatusOr<std::vector<DiskTimes>> MeasureOnDisk(const DataSet& data, index::VectorIndex& index,
                                               const std::string& dir) {
  const std::string checkpoint = dir + "/index_bench.checkpoint";
  VECTRON_RETURN_IF_ERROR(index.WriteCheckpoint(*index.TakeSnapshot(), checkpoint, 0));
  index::IndexOptions options = index.options();
  options.vectors_dir = std::filesystem::canonical(dir);
  const auto loaded = index::VectorIndex::Load(options, checkpoint);
  std::filesystem::remove(checkpoint);
  VECTRON_RETURN_IF_ERROR(loaded.status());
  const index::VectorIndex& on_disk = **loaded;

  const std::vector<Mapping> mappings = MappingsOf(options.vectors_dir);
  for (const Mapping& mapping : mappings) {
    VECTRON_CHECK(msync(mapping.start, mapping.bytes, MS_SYNC) == 0);
  }
  EvictPages(mappings);
  fmt::print("{} bytes of vectors on disk, fraction resident after eviction: {:.3f}\n",
             on_disk.Stats().mapped_bytes, ResidentFraction(mappings));
  std::vector<DiskTimes> times;
  for (const uint32_t ef : kEfs) {
    const auto no_op = [] {};
    const Pass cold = SearchAll(data, on_disk, ef, [&] { EvictPages(mappings); });
    SearchAll(data, on_disk, ef, no_op);
    const Pass memory = SearchAll(data, index, ef, no_op);
    const Pass warm = SearchAll(data, on_disk, ef, no_op);
    times.push_back(
        {ef, memory.recall, warm.recall, memory.median_us, warm.median_us, cold.median_us});
  }
  return times;
}

void PrintDiskTimes(const std::vector<DiskTimes>& times) {
  fmt::print(
      "\nmedian search latency in us, by vector storage\n{:>7}{:>11}{:>11}{:>11}{:>9}{:>9}\n", "ef",
      "in memory", "disk, warm", "disk, cold", "recall", "on disk");
  for (const DiskTimes& t : times) {
    fmt::print("{:>7}{:>11.0f}{:>11.0f}{:>11.0f}{:>9.4f}{:>9.4f}\n", t.ef, t.memory_us, t.warm_us,
               t.cold_us, t.memory_recall, t.disk_recall);
  }
}

}  // namespace vectron::bench
