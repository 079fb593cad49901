#include "index/ivf/ivf_updater.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <utility>

#include "base/coverage_mark.h"
#include "index/ivf/ivf_files.h"

namespace vectron::index {
namespace {

// A checkpoint should add a few codes to each list, or else it would only make tiny chunks.
constexpr uint64_t kBufferBytesPerVector = 8;
// A chunk is merged with the later ones if these are this many times as large, as segments are.
constexpr size_t kChunkMergeFactor = 3;
constexpr size_t kUnmergedChunksMax = 3;
// A list is cleaned if more than this fraction of its members are dead.
constexpr size_t kDeadDivisor = 8;
// A search opens each file that it reads from, so there should not be many.
constexpr size_t kFileCountTarget = 64;

}  // namespace

StatusOr<std::unique_ptr<IvfUpdater>> IvfUpdater::Open(Options options,
                                                       std::span<const IndexFilePtr> files,
                                                       IvfEdits* edits) {
  std::vector<IvfFilePtr> loaded;
  VECTRON_ASSIGN_OR_RETURN(IvfTree tree, LoadIvfTree(options.context, files, &loaded, edits));
  return std::unique_ptr<IvfUpdater>(
      new IvfUpdater(std::move(options), std::move(tree), std::move(loaded)));
}

IvfUpdater::IvfUpdater(Options options, IvfTree tree, std::vector<IvfFilePtr> files)
    : options_(std::move(options)),
      writer_(std::move(tree),
              std::make_shared<MemberVectors>(options_.source.get(), options_.newest_edits),
              options_.runtime),
      files_(std::move(files)) {}

Status IvfUpdater::Insert(std::span<const std::shared_ptr<const IvfBatch>> batches,
                          const LiveNumbers& numbers) {
  VECTRON_RETURN_IF_ERROR(failure_);
  const LiveMembers live{numbers, options_.newest_edits()};
  const size_t dimension = tree().space().dimension();
  std::vector<IvfWriter::Vector> vectors;
  for (const std::shared_ptr<const IvfBatch>& batch : batches) {
    for (size_t i = 0; i < batch->numbers.size(); ++i) {
      if (!live.IsKnownDead(batch->numbers[i]))
        vectors.push_back({batch->numbers[i], &batch->values[i * dimension]});
    }
  }
  return failure_ = writer_.Insert(vectors, live);
}

uint64_t IvfUpdater::BufferBytes() const {
  return std::max(options_.buffer_bytes, kBufferBytesPerVector * tree().totals().vector_count);
}

bool IvfUpdater::IsBufferFull() const { return tree().totals().unsaved_bytes >= BufferBytes(); }

Status IvfUpdater::Write(std::vector<IvfNodeId> ids, std::span<const IvfEdits::Edit> edits) {
  std::erase_if(ids, [this](IvfNodeId id) {
    const IvfNode* const node = tree().Find(id);
    return node == nullptr || (node->chunks.back().file != nullptr && !node->has_unsaved_numbers);
  });
  VECTRON_ASSIGN_OR_RETURN(IndexFilePtr file, options_.new_file());
  VECTRON_ASSIGN_OR_RETURN(IvfFilePtr written, WriteIvfFile(std::move(file), ids, edits,
                                                            options_.runtime, &writer_.tree()));
  files_.push_back(std::move(written));
  return OkStatus();
}

StatusOr<std::vector<IvfFilePtr>> IvfUpdater::Checkpoint(std::span<const IvfEdits::Edit> edits) {
  VECTRON_RETURN_IF_ERROR(failure_);
  std::vector<IvfNodeId> ids(tree().id_end());
  for (IvfNodeId id = 0; id < ids.size(); ++id) ids[id] = id;
  VECTRON_RETURN_IF_ERROR(Write(std::move(ids)));
  // They get a file of their own, which the next checkpoint can drop.
  if (!edits.empty()) VECTRON_RETURN_IF_ERROR(Write({}, edits));
  has_cleaned_ = false;
  const std::vector<std::optional<uint64_t>> used = MeasureFiles();
  std::vector<IvfFilePtr> kept;
  for (size_t i = 0; i < files_.size(); ++i) {
    // The last one names the root, and has the edits.
    if (used[i].has_value() || i + 1 == files_.size()) kept.push_back(files_[i]);
  }
  return files_ = std::move(kept);
}

std::vector<std::optional<uint64_t>> IvfUpdater::MeasureFiles() const {
  absl::flat_hash_map<const IvfFile*, uint64_t> bytes;
  for (IvfNodeId id = 0; id < tree().id_end(); ++id) {
    if (tree().Find(id) == nullptr) continue;
    const IvfNode& node = tree().node(id);
    for (const IvfChunk& chunk : node.chunks)
      bytes[chunk.file.get()] += chunk.count * BytesPerCode(tree().space());
    bytes[node.member_file.get()] += node.member_file_count * sizeof(IvfMember);
  }
  std::vector<std::optional<uint64_t>> used(files_.size());
  for (size_t i = 0; i < files_.size(); ++i) {
    if (const auto found = bytes.find(files_[i].get()); found != bytes.end())
      used[i] = found->second;
  }
  return used;
}

void IvfUpdater::PlanCleanup(Cleanup cleanup, const LiveNumbers& numbers) {
  const LiveMembers live{numbers, options_.newest_edits()};
  cleanup_ = cleanup;
  evacuated_.clear();
  planned_.clear();
  if (!failure_.ok()) return;
  const std::vector<std::optional<uint64_t>> used = MeasureFiles();
  std::vector<std::pair<uint64_t, uint64_t>> kept;
  for (size_t i = 0; i < files_.size(); ++i) {
    const IvfFile& file = *files_[i];
    if (!used[i].has_value()) continue;
    const uint64_t bytes = file.code_bytes + file.member_list_bytes;
    const bool is_wasteful = *used[i] < (cleanup == Cleanup::kAllGarbage ? bytes : bytes / 3);
    if (is_wasteful || file.is_damaged) {
      evacuated_.insert(file.cache_owner);
    } else {
      kept.push_back({*used[i], file.cache_owner});
    }
  }
  std::sort(kept.rbegin(), kept.rend());
  for (size_t i = kFileCountTarget; i < kept.size() && kept.size() > 2 * kFileCountTarget; ++i)
    evacuated_.insert(kept[i].second);
  for (IvfNodeId id = tree().id_end(); id-- > 0;) {
    if (tree().Find(id) != nullptr && FirstChunkToRewrite(tree().node(id), live).has_value())
      planned_.push_back(id);
  }
}

std::optional<size_t> IvfUpdater::FirstChunkToRewrite(const IvfNode& node,
                                                      const LiveMembers& live) const {
  if (MustRecenter(node, live) || (cleanup_ == Cleanup::kAllChunks && node.chunks.size() > 1))
    return 0;
  if (node.member_file != nullptr && evacuated_.contains(node.member_file->cache_owner)) return 0;
  if (node.level == 0 && cleanup_ != Cleanup::kFiles && cleanup_ != Cleanup::kAllGarbage) {
    size_t dead_count = 0;
    for (const IvfMember member : node.members) dead_count += live.IsKnownDead(member.number());
    if (dead_count > (cleanup_ == Cleanup::kAllDead ? 0 : node.members.size() / kDeadDivisor))
      return 0;
  }
  size_t later_count = node.members.size();
  for (size_t i = 0; i < node.chunks.size(); ++i) {
    const IvfChunk& chunk = node.chunks[i];
    later_count -= chunk.count;
    if (chunk.file != nullptr && evacuated_.contains(chunk.file->cache_owner)) return i;
    if (node.chunks.size() - i > kUnmergedChunksMax &&
        later_count >= kChunkMergeFactor * chunk.count) {
      return i;
    }
  }
  return std::nullopt;
}

Status IvfUpdater::CleanSome(const LiveNumbers& numbers) {
  VECTRON_RETURN_IF_ERROR(failure_);
  const LiveMembers live{numbers, options_.newest_edits()};
  const uint64_t code_bytes = 2 * tree().totals().vector_count * BytesPerCode(tree().space());
  const uint64_t end_bytes = tree().totals().unsaved_bytes +
                             std::max(options_.buffer_bytes / 2, code_bytes / kFileCountTarget);
  // Clustering a list again reads its vectors, so it takes much longer than its bytes suggest.
  const bool may_recluster = cleanup_ == Cleanup::kAllDead || cleanup_ == Cleanup::kDead;
  const size_t count_max = may_recluster ? 64 : SIZE_MAX;
  std::vector<IvfNodeId> ids;
  for (; has_plan() && tree().totals().unsaved_bytes < end_bytes && ids.size() < count_max;
       planned_.pop_back()) {
    // The node may have changed since it was planned, and so may the meaning of its id.
    const IvfNode* const node = tree().Find(planned_.back());
    const std::optional<size_t> first = node ? FirstChunkToRewrite(*node, live) : std::nullopt;
    if (!first.has_value()) continue;
    CoverageMark("ivf_list_rewritten");
    has_cleaned_ = true;
    ids.push_back(planned_.back());
    failure_ = MustRecenter(*node, live) ? writer_.Recenter(ids.back(), live)
                                         : writer_.Consolidate(ids.back(), *first, live);
    VECTRON_RETURN_IF_ERROR(failure_);
  }
  // So few lists are not worth a file, and wait for the next checkpoint.
  const Status written = ids.empty() || may_recluster ? OkStatus() : Write(std::move(ids));
  if (!written.ok()) planned_.clear();
  return written;
}

}  // namespace vectron::index
