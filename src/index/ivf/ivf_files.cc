#include "index/ivf/ivf_files.h"

#include <absl/container/flat_hash_map.h>
#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <cmath>
#include <cstring>
#include <optional>
#include <utility>

#include "base/atomic_file.h"
#include "base/budget.h"
#include "base/coverage_mark.h"
#include "base/logging.h"
#include "index/common/rate_limited_file.h"

namespace vectron::index {
namespace {

constexpr std::string_view kIvfMagic = "VTRNIVFL";
constexpr uint32_t kIvfFormat = 1;

// A directory has the id of the root, and then for each chunk this header, the centroid's bytes if
// `first_member` is 0, and the members. A header whose level is kMemberList has no chunk. It is
// followed only by members, which replace the first ones of its node. Likewise, a header whose
// level is kEditList is followed only by edits.
constexpr uint32_t kMemberList = UINT32_MAX;
constexpr uint32_t kEditList = UINT32_MAX - 1;
struct ChunkHeader {
  uint64_t checksum = 0;
  IvfNodeId id = 0;
  uint32_t original_count = 0;
  uint32_t lost_original_count = 0;
  uint32_t first_member = 0;
  uint32_t count = 0;
  uint32_t level = 0;
  float radius = 0;
  float centroid_step = 0;
};
static_assert(sizeof(ChunkHeader) == 40 && sizeof(IvfMember) == 6 && sizeof(IvfEdits::Edit) == 16);

std::string_view StoredPartOf(const PagePtr& codes) {
  return {codes->data(), codes->size() - kNibbleLanesMax};
}

uint64_t ChecksumOf(const PagePtr& codes) {
  return XXH3_64bits(codes->data(), StoredPartOf(codes).size());
}

StatusOr<PagePtr> ReadCodes(const IvfSpace& space, const IndexFileReader& reader,
                            const IvfChunk& chunk) {
  VECTRON_ASSIGN_OR_RETURN(
      std::string bytes,
      reader.Read(chunk.offset, chunk.count * BytesPerCode(space), kNibbleLanesMax));
  PagePtr codes = std::make_shared<const std::string>(std::move(bytes));
  if (ChecksumOf(codes) == chunk.checksum) return codes;
  return Corruption(fmt::format("{}: checksum mismatch in the chunk at byte {}",
                                chunk.file->file->path(), chunk.offset));
}

StatusOr<PagePtr> EncodeAgain(const IvfSpace& space, const VectorSource& source,
                              const IvfChunkRef& ref) {
  const size_t count = ref.node->chunks[ref.chunk].count;
  std::vector<float> values;
  VECTRON_RETURN_IF_ERROR(ReadRows(space, source,
                                   std::span(ref.node->members).subspan(ref.first_member, count),
                                   &values)
                              .status());
  std::vector<const float*> rows;
  for (size_t i = 0; i < count; ++i) rows.push_back(&values[i * space.row_size()]);
  return EncodeRows(space, *ref.node->centroid, rows);
}

// Moves `count` edits from the start of `directory` to `edits`. Returns false if they are
// malformed.
bool ParseEdits(size_t count, std::string_view* directory, std::vector<IvfEdits::Edit>* edits) {
  if (directory->size() < count * sizeof(IvfEdits::Edit)) return false;
  for (size_t i = 0; i < count; ++i, directory->remove_prefix(sizeof(IvfEdits::Edit))) {
    const auto edit = LoadUnaligned<IvfEdits::Edit>(directory->data());
    if (edit.number <= edit.member || edit.number > IvfMember::kNumberMax ||
        (!edits->empty() && edit.number <= edits->back().number)) {
      return false;
    }
    edits->push_back(edit);
  }
  return true;
}

// Applies the chunks of a directory to `nodes`, and reads its `edits`. Returns false if it is
// malformed.
bool Replay(const IvfSpace& space, const std::shared_ptr<IvfFile>& file, std::string_view directory,
            absl::flat_hash_map<IvfNodeId, IvfNode>* nodes, std::vector<IvfEdits::Edit>* edits) {
  uint64_t offset = 0;
  while (directory.size() >= sizeof(ChunkHeader)) {
    const auto header = LoadUnaligned<ChunkHeader>(directory.data());
    directory.remove_prefix(sizeof(header));
    if (header.level == kEditList) {
      if (!ParseEdits(header.count, &directory, edits)) return false;
      continue;
    }
    const size_t component_bytes = header.centroid_step == 0 ? sizeof(float) : 1;
    const bool has_centroid = header.first_member == 0 && header.level != kMemberList;
    const size_t centroid_bytes = has_centroid ? space.row_size() * component_bytes : 0;
    const size_t member_bytes = size_t{header.count} * sizeof(IvfMember);
    if (directory.size() < centroid_bytes + member_bytes) return false;
    const std::string_view centroid = directory.substr(0, centroid_bytes);
    const char* const members = directory.data() + centroid_bytes;
    directory.remove_prefix(centroid_bytes + member_bytes);
    IvfNode& node = (*nodes)[header.id];
    if (header.level == kMemberList) {
      // The lengths differ if a chunk was in a file that is gone. A later one then replaces it.
      const size_t count = std::min<size_t>(header.count, node.members.size());
      if (count > 0) std::memcpy(node.members.data(), members, count * sizeof(IvfMember));
      node.member_file = file;
      node.member_file_count = header.count;
      file->member_list_bytes += member_bytes;
      continue;
    }

    const IvfChunk chunk{header.count, nullptr, file, offset, header.checksum};
    offset += header.count * BytesPerCode(space);
    size_t kept_count = 0;
    size_t end = 0;
    while (kept_count < node.chunks.size() && end < header.first_member)
      end += node.chunks[kept_count++].count;
    // The chunk before it was in a file that is gone, so a later one has replaced both.
    if (end != header.first_member) continue;
    if (end == 0) {
      node.centroid = std::make_shared<Centroid>(header.centroid_step, std::string(centroid));
      node.member_file = nullptr;
    }
    if (!std::isfinite(node.centroid->norm()) || !std::isfinite(header.radius)) return false;
    node.level = header.level;
    node.radius = header.radius;
    node.original_count = header.original_count;
    node.lost_original_count = header.lost_original_count;
    node.chunks.resize(kept_count);
    node.chunks.push_back(chunk);
    node.members.reserve(end + header.count);
    node.members.resize(end + header.count);
    if (header.count > 0) std::memcpy(&node.members[end], members, member_bytes);
  }
  return directory.empty() && offset == file->code_bytes;
}

// Moves the nodes that are reachable from the root to `tree`.
Status Link(absl::flat_hash_map<IvfNodeId, IvfNode> nodes, const std::string& path, IvfTree* tree) {
  constexpr uint32_t kLevelMax = 32;
  constexpr IvfNodeId kIdMax = 1 << 26;
  std::vector<std::pair<IvfNodeId, std::optional<uint32_t>>> pending = {{tree->root(), {}}};
  while (!pending.empty()) {
    const auto [id, level] = pending.back();
    pending.pop_back();
    auto entry = nodes.extract(id);
    IvfNode node = entry.empty() ? IvfNode() : std::move(entry.mapped());
    if (node.chunks.empty() || id > kIdMax || node.level != level.value_or(node.level) ||
        node.level > kLevelMax ||
        (node.level > 0 && (node.chunks.size() > 1 || node.members.empty()))) {
      return Corruption(fmt::format("{}: node {} is missing or malformed", path, id));
    }
    if (node.level > 0) {
      IvfChunk& chunk = node.chunks[0];
      VECTRON_ASSIGN_OR_RETURN(chunk.codes,
                               ReadCodes(tree->space(), IndexFileReader(*chunk.file->file), chunk));
      for (const IvfMember member : node.members)
        pending.push_back({member.node(), node.level - 1});
    }
    node.members.shrink_to_fit();
    tree->Put(id, std::make_shared<IvfNode>(std::move(node)));
  }
  return OkStatus();
}

}  // namespace

StatusOr<IvfFilePtr> WriteIvfFile(IndexFilePtr file, std::span<const IvfNodeId> ids,
                                  std::span<const IvfEdits::Edit> edits, Runtime* runtime,
                                  IvfTree* tree) {
  constexpr size_t kBufferBytes = 256 << 10;
  RateLimitedFile out(file->path(), runtime, /*bytes_per_second_max=*/0);
  VECTRON_RETURN_IF_ERROR(out.Open());
  const auto written = std::make_shared<IvfFile>();
  written->file = std::move(file);
  std::string buffer;
  std::string directory;
  AppendBytesOf(tree->root(), &directory);
  // A chunk that starts at the first member has all of them.
  const auto needs_member_list = [](const IvfNode& node) {
    return node.has_unsaved_numbers && node.chunks.front().file != nullptr;
  };
  std::vector<IvfChunk> chunks;
  for (const IvfNodeId id : ids) {
    const IvfNode& node = tree->node(id);
    if (needs_member_list(node)) {
      const auto count = static_cast<uint32_t>(node.members.size());
      AppendBytesOf(ChunkHeader{.id = id, .count = count, .level = kMemberList}, &directory);
      for (const IvfMember member : node.members) AppendBytesOf(member, &directory);
      written->member_list_bytes += count * sizeof(IvfMember);
    }
    const IvfChunk& chunk = node.chunks.back();
    if (chunk.file != nullptr) {
      chunks.push_back(chunk);
      continue;
    }
    const size_t first = node.members.size() - chunk.count;
    chunks.push_back({chunk.count, node.level > 0 ? chunk.codes : nullptr, written,
                      written->code_bytes, ChecksumOf(chunk.codes)});
    AppendBytesOf(
        ChunkHeader{chunks.back().checksum, id, node.original_count, node.lost_original_count,
                    static_cast<uint32_t>(first), static_cast<uint32_t>(chunk.count), node.level,
                    node.radius, node.centroid->step()},
        &directory);
    if (first == 0) directory += node.centroid->bytes();
    for (const IvfMember member : std::span(node.members).subspan(first))
      AppendBytesOf(member, &directory);
    buffer += StoredPartOf(chunk.codes);
    written->code_bytes += StoredPartOf(chunk.codes).size();
    if (buffer.size() < kBufferBytes) continue;
    VECTRON_RETURN_IF_ERROR(out.Write({std::as_bytes(std::span(buffer))}));
    buffer.clear();
  }
  if (!edits.empty()) {
    AppendBytesOf(ChunkHeader{.count = static_cast<uint32_t>(edits.size()), .level = kEditList},
                  &directory);
    for (const IvfEdits::Edit& edit : edits) AppendBytesOf(edit, &directory);
  }
  directory = WrapWithChecksum(kIvfMagic, kIvfFormat, directory);
  AppendBytesOf(written->code_bytes, &directory);
  written->size_bytes = written->code_bytes + directory.size();
  VECTRON_RETURN_IF_ERROR(
      out.Write({std::as_bytes(std::span(buffer)), std::as_bytes(std::span(directory))}));
  VECTRON_RETURN_IF_ERROR(out.Sync());
  for (size_t i = 0; i < ids.size(); ++i) {
    tree->Change(ids[i], [&](IvfNode& node) {
      if (needs_member_list(node)) {
        node.member_file = written;
        node.member_file_count = static_cast<uint32_t>(node.members.size());
      }
      node.has_unsaved_numbers = false;
      node.chunks.back() = std::move(chunks[i]);
    });
  }
  return IvfFilePtr(written);
}

StatusOr<IvfTree> LoadIvfTree(std::shared_ptr<const IvfContext> context,
                              std::span<const IndexFilePtr> files, std::vector<IvfFilePtr>* loaded,
                              IvfEdits* edits) {
  *edits = {};
  IvfTree tree(std::move(context));
  if (files.empty()) return tree;
  tree.Put(tree.root(), nullptr);
  absl::flat_hash_map<IvfNodeId, IvfNode> nodes;
  for (const IndexFilePtr& file : files) {
    VECTRON_ASSIGN_OR_RETURN(const IndexFileReader::Directory directory,
                             IndexFileReader(*file).ReadDirectory(kIvfMagic, kIvfFormat));
    const std::shared_ptr<IvfFile> opened(
        new IvfFile{file, directory.offset, directory.file_bytes});
    loaded->push_back(opened);
    const std::string_view bytes = directory.bytes;
    std::vector<IvfEdits::Edit> listed;
    if (bytes.size() < sizeof(IvfNodeId) ||
        !Replay(tree.space(), opened, bytes.substr(sizeof(IvfNodeId)), &nodes, &listed)) {
      return Corruption(file->path() + " has an invalid directory");
    }
    tree.set_root(LoadUnaligned<IvfNodeId>(bytes.data()));
    *edits = IvfEdits().With(std::move(listed));
  }
  VECTRON_RETURN_IF_ERROR(Link(std::move(nodes), files.back()->path(), &tree));
  return tree;
}

void AppendChunkRefs(const IvfNode& node, std::vector<IvfChunkRef>* refs) {
  size_t first = 0;
  for (size_t i = 0; i < node.chunks.size(); first += node.chunks[i++].count)
    refs->push_back({&node, i, first});
}

StatusOr<std::vector<PagePtr>> ReadChunks(const IvfContext& context, const VectorSource& source,
                                          std::span<const IvfChunkRef> refs, Caching caching) {
  const auto chunk_of = [refs](size_t i) -> auto& { return refs[i].node->chunks[refs[i].chunk]; };
  const auto key_of = [&](size_t i) {
    return PageCache::Key(chunk_of(i).file->cache_owner, chunk_of(i).offset);
  };
  std::vector<PagePtr> codes(refs.size());
  std::vector<size_t> missing;
  for (size_t i = 0; i < refs.size(); ++i) {
    // An empty chunk has the offset of the next one, and so must stay out of the cache.
    codes[i] = chunk_of(i).count == 0 ? JoinCodes(context.space, {}) : chunk_of(i).codes;
    if (codes[i] == nullptr && context.cache != nullptr) codes[i] = context.cache->Find(key_of(i));
    if (codes[i] == nullptr) missing.push_back(i);
  }
  std::sort(missing.begin(), missing.end(),
            [&](size_t a, size_t b) { return key_of(a) < key_of(b); });

  // One file is open at a time. The first pass only starts the reads.
  std::optional<IndexFileReader> reader;
  const IvfFile* open_file = nullptr;
  const auto reader_of = [&](const IvfChunk& chunk) -> const IndexFileReader& {
    if (std::exchange(open_file, chunk.file.get()) != chunk.file.get())
      reader.emplace(*chunk.file->file);
    return *reader;
  };
  for (const size_t i : missing) {
    const IvfChunk& chunk = chunk_of(i);
    reader_of(chunk).Prefetch(chunk.offset, chunk.count * BytesPerCode(context.space));
  }
  for (const size_t i : missing) {
    const IvfChunk& chunk = chunk_of(i);
    ChargeWork(4 * work::kRecord);
    StatusOr<PagePtr> read = ReadCodes(context.space, reader_of(chunk), chunk);
    if (ReasonOf(read.status()) == Reason::kCorruption) {
      if (!chunk.file->is_damaged.exchange(true))
        VECTRON_LOG_WARN("{}; computing its codes again", read.status().ToString());
      read = EncodeAgain(context.space, source, refs[i]);
    } else if (read.ok() && context.cache != nullptr && caching == Caching::kFill) {
      CoverageMark("ivf_list_read_from_file");
      context.cache->Insert(key_of(i), *read);
    }
    VECTRON_ASSIGN_OR_RETURN(codes[i], std::move(read));
  }
  return codes;
}

}  // namespace vectron::index
