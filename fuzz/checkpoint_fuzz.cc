#include <fmt/format.h>
#include <sys/mman.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <cmath>
#include <cstring>
#include <numeric>

#include "base/check.h"
#include "base/random.h"
#include "base/runtime.h"
#include "fuzz_target.h"
#include "index/common/vector_source.h"
#include "index/hnsw/checkpoint/checkpoint_format.h"
#include "index/hnsw/hnsw.h"

// Property: any checkpoint file that loads successfully yields a working index.
//
// Input: one byte that selects the index options, one byte that selects whether the file's
// checksums are recomputed, and the file contents. Unless the checksums are recomputed, almost
// every mutated file fails checksum verification.

using namespace vectron::index;

namespace {

// Layout of `option_bits`, the byte that selects the index options. Bits 1 and 2 select the metric.
constexpr uint8_t kNotQuantized = 1;
constexpr uint8_t kOnDisk = 8;         // If set, kNotQuantized is ignored.
constexpr int kQuantizationShift = 4;  // Two bits that index kQuantizations.
constexpr vectron::Quantization kQuantizations[] = {
    vectron::Quantization::kSq8, vectron::Quantization::kRabitq1, vectron::Quantization::kRabitq2,
    vectron::Quantization::kRabitq4};

// An index trains its quantizer, and so has quantized codes, once it has this many vectors.
constexpr size_t kTrainingVectorCount = 1024;

// Generates a deterministic vector for each label. Read ignores the fingerprint (the hash of the
// expected vector), so that an index whose labels or fingerprints were mutated can still be
// searched.
class GeneratedVectors final : public VectorSource {
 public:
  explicit GeneratedVectors(uint8_t option_bits) : is_integral_(option_bits % 4 == 0) {}

  void Generate(uint64_t label, std::span<float> vector) const {
    vectron::Random random(label);
    for (float& x : vector) {
      x = is_integral_ ? static_cast<float>(random.Below(256) + 1)
                       : static_cast<float>(random.Uniform());
    }
  }

  vectron::Status Read(std::span<Request> requests) const override {
    for (Request& request : requests) {
      Generate(request.label, request.vector);
      request.is_found = true;
    }
    return vectron::OkStatus();
  }

 private:
  const bool is_integral_;
};

HnswOptions OptionsOf(uint8_t option_bits) {
  HnswOptions options{.runtime = &vectron::SystemRuntime()};
  options.metric = vectron::kMetrics[option_bits / 2 % 4];
  options.quantization = kQuantizations[(option_bits >> kQuantizationShift) % 4];
  // Low-bit codes need more than 64 dimensions.
  options.dimension = vectron::IsLowBit(options.quantization) ? 65 : 3;
  options.vector_source = std::make_shared<GeneratedVectors>(option_bits);
  options.on_disk = (option_bits & kOnDisk) != 0;
  if (!options.on_disk && (option_bits & kNotQuantized)) {
    options.quantization = vectron::Quantization::kNone;
  }
  options.m = 2;
  options.ef_construction = 8;
  options.full_scan_threshold_components = 0;  // Use the graph even though the index is small.
  return options;
}

// An anonymous in-memory file, visible only to this process.
class MemoryFile {
 public:
  explicit MemoryFile(std::string_view content) : fd_(memfd_create("checkpoint", MFD_CLOEXEC)) {
    VECTRON_CHECK(fd_ >= 0);
    VECTRON_CHECK(write(fd_, content.data(), content.size()) ==
                  static_cast<ssize_t>(content.size()));
  }
  ~MemoryFile() { close(fd_); }
  MemoryFile(const MemoryFile&) = delete;
  MemoryFile& operator=(const MemoryFile&) = delete;

  std::string path() const { return fmt::format("/proc/self/fd/{}", fd_); }

  std::string Content() const {
    std::string content(static_cast<size_t>(lseek(fd_, 0, SEEK_END)), '\0');
    VECTRON_CHECK(pread(fd_, content.data(), content.size(), 0) ==
                  static_cast<ssize_t>(content.size()));
    return content;
  }

 private:
  const int fd_;
};

// Recomputes the header and block hashes of `file`, for as many blocks as can be parsed.
std::string WithValidHashes(std::string file) {
  CheckpointHeader header;
  if (file.size() < sizeof(header)) return file;
  std::memcpy(&header, file.data(), sizeof(header));
  header.hash = XXH3_64bits(&header, offsetof(CheckpointHeader, hash));
  std::memcpy(file.data(), &header, sizeof(header));
  size_t at = sizeof(header);
  BlockHeader block;
  while (file.size() - at >= sizeof(block)) {
    std::memcpy(&block, file.data() + at, sizeof(block));
    const size_t left = file.size() - at - sizeof(block);
    const size_t bytes = std::min<size_t>(block.payload_bytes, left);
    block.payload_hash = XXH3_64bits(file.data() + at + sizeof(block), bytes);
    block.header_hash = XXH3_64bits(&block, offsetof(BlockHeader, header_hash));
    std::memcpy(file.data() + at, &block, sizeof(block));
    at += sizeof(block) + bytes;
  }
  return file;
}

void CheckIndexWorks(Hnsw& index, uint8_t option_bits) {
  std::vector<float> query(index.options().dimension);
  if (index.NeedsVectors()) {
    index.ForEachLive([&](Slot slot, uint64_t label) {
      GeneratedVectors(option_bits).Generate(label, query);
      index.RestoreVector(slot, query);
    });
  }
  for (const Slot slot : index.FinishLoad()) index.Delete(slot);
  std::iota(query.begin(), query.end(), 1.0f);
  const auto count_live = [&] {
    uint64_t count = 0;
    index.ForEachLive([&](Slot slot, uint64_t) {
      VECTRON_CHECK(index.GetVector(slot).ok());
      ++count;
    });
    return count;
  };
  VECTRON_CHECK(count_live() == index.Stats().live_count);
  SearchOptions options;
  options.k = 10'000;
  for (const bool exact : {false, true}) {
    options.exact = exact;
    const auto hits = index.Search(query, options);
    VECTRON_CHECK(hits.ok() && hits->size() == index.Stats().live_count);
  }
  // A small k makes the search use the error bounds of the codes.
  for (const FilterPlan plan : {FilterPlan::kAuto, FilterPlan::kScan}) {
    for (const bool rescore : {false, true}) {
      const auto hits = index.Search(query, {.k = 2, .rescore = rescore, .filter_plan = plan});
      VECTRON_CHECK(hits.ok() && hits->size() == std::min<uint64_t>(2, index.Stats().live_count));
      for (const Hit& hit : *hits) VECTRON_CHECK(std::isfinite(hit.distance));
    }
  }
  while (index.FillCache()) {
  }
  VECTRON_CHECK(index.Put(query, 7).ok());
  while (index.IndexPending(100) > 0) {
  }
  for (int i = 0; i < 20 && index.Consolidate(); ++i) {
  }
  VECTRON_CHECK(index.Stats().unindexed_vector_count == 0);
  options.exact = false;
  VECTRON_CHECK(index.Search(query, options)->size() == index.Stats().live_count);

  MemoryFile resaved("");
  VECTRON_CHECK(index.WriteCheckpoint(*index.TakeSnapshot(), resaved.path(), 0).ok());
  const auto copy = Hnsw::Load(index.options(), resaved.path());
  VECTRON_CHECK(copy.ok() && (*copy)->Stats().live_count == index.Stats().live_count);
}

// Returns the checkpoint of an index that has deleted, indexed and unindexed vectors. Inserts
// `count` vectors and deletes all after the first `kept_count`. A large `count` trains the
// quantizer, and a small `kept_count` keeps the checkpoint small.
std::string CheckpointOf(uint8_t option_bits, size_t count, size_t kept_count) {
  const auto index = Hnsw::Create(OptionsOf(option_bits));
  VECTRON_CHECK(index.ok());
  std::vector<float> vector((*index)->options().dimension);
  std::vector<Slot> slots;
  for (size_t i = 0; i < count; ++i) {
    GeneratedVectors(option_bits).Generate(i, vector);
    slots.push_back((*index)->Put(vector, i).value());
  }
  (*index)->IndexPending(kept_count / 2 + 1);
  for (size_t i = 0; i < count; ++i) {
    if (i >= kept_count || i % 5 == 4) (*index)->Delete(slots[i]);
  }
  MemoryFile file("");
  VECTRON_CHECK((*index)->WriteCheckpoint(*(*index)->TakeSnapshot(), file.path(), 0).ok());
  return file.Content();
}

}  // namespace

void FuzzOne(std::string_view input) {
  if (input.size() < 2) return;
  const std::string content(input.substr(2));
  const MemoryFile file(input[1] % 8 == 0 ? content : WithValidHashes(content));
  const auto index = Hnsw::Load(OptionsOf(static_cast<uint8_t>(input[0])), file.path());
  if (index.ok()) CheckIndexWorks(**index, static_cast<uint8_t>(input[0]));
}

std::vector<std::string> FuzzSeeds() {
  std::vector<std::string> seeds;
  const auto add = [&](int option_bits, size_t count, size_t kept_count, char variant_count) {
    const std::string file = CheckpointOf(static_cast<uint8_t>(option_bits), count, kept_count);
    for (char hash_mode = 0; hash_mode < variant_count; ++hash_mode) {
      seeds.push_back(std::string{static_cast<char>(option_bits), hash_mode} + file);
    }
  };
  for (int option_bits = 0; option_bits < 2 * kOnDisk; ++option_bits) {
    for (const size_t count : {0, 3, 40}) add(option_bits, count, count, 4);
  }
  // Every quantization and metric, in memory and on disk.
  for (int option_bits = 0; option_bits < 4 << kQuantizationShift; option_bits += 2)
    add(option_bits, kTrainingVectorCount, 20, 4);
  add(0, kTrainingVectorCount, kTrainingVectorCount, 2);
  return seeds;
}
