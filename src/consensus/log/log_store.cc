#include "consensus/log/log_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/logging.h"

namespace vectron::consensus {
namespace {

// Maximum segments that one Write reclaims by copying their live entries. Each costs several syncs.
constexpr int kCopiedSegmentsMax = 4;
// Copied by one step of a purge, during which the writes of all groups wait.
constexpr uint64_t kPurgeStepBytes = 4 << 20;

}  // namespace

LogStore::LogStore(const Options& options, LogFileSystem* file_system)
    : options_(options), file_system_(file_system) {}

std::string LogStore::PathOf(uint64_t segment) const {
  return fmt::format("{}/{:016x}.log", options_.dir, segment);
}

std::string LogStore::DroppedPathOf(uint64_t segment) const { return PathOf(segment) + ".dropped"; }

std::vector<GroupId> LogStore::Groups() const {
  std::vector<GroupId> result;
  MutexLock lock(mutex_);
  result.reserve(groups_.size());
  for (const auto& [group, log] : groups_) result.push_back(group);
  std::sort(result.begin(), result.end());
  return result;
}

std::optional<GroupLogState> LogStore::GetState(GroupId group) const {
  MutexLock lock(mutex_);
  const auto it = groups_.find(group);
  if (it == groups_.end()) return std::nullopt;
  const GroupLog& log = it->second;
  GroupLogState state;
  state.hard_state = log.hard_state;
  // Truncated entries must have been committed.
  state.hard_state.commit = std::max(state.hard_state.commit, log.truncated_index);
  state.membership = log.membership;
  state.membership_index = log.membership_index;
  state.truncated_index = log.truncated_index;
  state.truncated_term = log.truncated_term;
  state.last_index = log.last_index();
  for (const Chunk& chunk : log.chunks) {
    if (state.term_runs.empty() || state.term_runs.back().term != chunk.term) {
      state.term_runs.push_back({chunk.first, chunk.term});
    }
  }
  state.conf_changes.assign(log.conf_changes.begin(), log.conf_changes.end());
  state.pending_snapshot = log.pending_snapshot;
  state.bytes = log.bytes;
  return state;
}

uint64_t LogStore::GroupBytes(GroupId group) const {
  MutexLock lock(mutex_);
  const auto it = groups_.find(group);
  return it == groups_.end() ? 0 : it->second.bytes;
}

uint64_t LogStore::bytes_written() const {
  MutexLock lock(mutex_);
  return bytes_written_;
}

uint64_t LogStore::disk_bytes() const {
  MutexLock lock(mutex_);
  uint64_t total = 0;
  for (const auto& [id, segment] : segments_) total += segment.size;
  return total;
}

size_t LogStore::segment_count() const {
  MutexLock lock(mutex_);
  return segments_.size();
}

Status LogStore::ApplyPayload(std::string_view payload, Location location) {
  LogOpReader reader(payload);
  while (const auto op = reader.Next()) VECTRON_RETURN_IF_ERROR(ApplyOp(*op, location));
  return reader.malformed() ? Corruption("its content is malformed") : OkStatus();
}

Status LogStore::ApplyOp(const LogOpView& op, Location location) {
  if (op.kind == LogOpKind::kDestroy || op.kind == LogOpKind::kInstall) {
    segments_.at(location.segment).abandons_entries = true;
  }
  if (op.kind == LogOpKind::kDestroy) {
    const auto it = groups_.find(op.group);
    if (it == groups_.end()) return OkStatus();
    TruncateSuffix(LogIndex(), &it->second);
    groups_.erase(it);
    group_count_.store(groups_.size(), std::memory_order_relaxed);
    return OkStatus();
  }
  GroupLog& log = groups_[op.group];
  group_count_.store(groups_.size(), std::memory_order_relaxed);
  switch (op.kind) {
    case LogOpKind::kAppend:
      TruncateSuffix(op.index, &log);
      return ApplyBlock(op, location, &log);
    case LogOpKind::kRewrite:
      return ApplyBlock(op, location, &log);
    case LogOpKind::kHardState:
      log.hard_state = op.hard_state;
      break;
    case LogOpKind::kTruncate:
      TruncatePrefix(op.index, op.term, &log);
      break;
    case LogOpKind::kMembership:
      log.membership = op.membership;
      log.membership_index = op.membership_index;
      break;
    case LogOpKind::kPending:
      log.pending_snapshot = PendingSnapshot{op.index, op.term, std::string(op.membership)};
      break;
    case LogOpKind::kInstall:
      TruncateSuffix(LogIndex(), &log);
      log.conf_changes.clear();
      log.truncated_index = op.index;
      log.truncated_term = op.term;
      log.membership = op.membership;
      log.membership_index = op.index;
      log.pending_snapshot.reset();
      break;
    case LogOpKind::kGroup:
      log.hard_state = op.hard_state;
      log.membership = op.membership;
      log.membership_index = op.membership_index;
      log.pending_snapshot = op.pending;
      TruncatePrefix(op.index, op.term, &log);
      break;
    case LogOpKind::kDestroy:
      break;
  }
  return OkStatus();
}

Status LogStore::ApplyBlock(const LogOpView& op, Location location, GroupLog* log) {
  EntryReader reader(op.index, op.block);
  LogIndex last;
  while (const auto entry = reader.Next()) {
    if (entry->term != op.term) break;
    if (entry->type != EntryType::kNormal) log->conf_changes.insert(entry->index);
    last = entry->index;
  }
  if (reader.malformed() || reader.remaining() > 0 || last != op.last || op.index > op.last) {
    return Corruption(fmt::format("entries {} to {} of group {} are malformed", op.index.value(),
                                  op.last.value(), op.group.value()));
  }
  Chunk chunk;
  chunk.block_first = op.index;
  chunk.first = op.index;
  chunk.last = op.last;
  chunk.term = op.term;
  chunk.segment = location.segment;
  chunk.offset = location.offset + op.block_offset;
  chunk.bytes = op.block.size();
  chunk.checksum = op.block_checksum;
  Retain(chunk, log);
  // Appended blocks go at the end. A rewritten block replaces its original, which may be absent
  // during recovery if its segment was already deleted.
  const auto pos =
      std::partition_point(log->chunks.begin(), log->chunks.end(),
                           [&](const Chunk& other) { return other.first < chunk.first; });
  if (pos != log->chunks.end() && pos->first == chunk.first) {
    Release(*pos, log);
    *pos = chunk;
  } else {
    log->chunks.insert(pos, chunk);
  }
  return OkStatus();
}

void LogStore::TruncateSuffix(LogIndex index, GroupLog* log) {
  while (!log->chunks.empty() && log->chunks.back().first >= index) {
    Release(log->chunks.back(), log);
    log->chunks.pop_back();
  }
  if (!log->chunks.empty() && log->chunks.back().last >= index) {
    log->chunks.back().last = LogIndex(index.value() - 1);
    log->chunks.back().is_live_to_block_end = false;
  }
  log->conf_changes.erase(log->conf_changes.lower_bound(index), log->conf_changes.end());
}

void LogStore::TruncatePrefix(LogIndex index, Term term, GroupLog* log) {
  while (!log->chunks.empty() && log->chunks.front().last <= index) {
    Release(log->chunks.front(), log);
    log->chunks.pop_front();
  }
  if (!log->chunks.empty() && log->chunks.front().first <= index) {
    log->chunks.front().first = Next(index);
  }
  log->conf_changes.erase(log->conf_changes.begin(), log->conf_changes.upper_bound(index));
  log->truncated_index = index;
  log->truncated_term = term;
}

void LogStore::Retain(const Chunk& chunk, GroupLog* log) {
  log->bytes += chunk.bytes;
  Segment& segment = segments_.at(chunk.segment);
  segment.live_bytes += chunk.bytes;
  ++segment.live_chunks;
}

void LogStore::Release(const Chunk& chunk, GroupLog* log) {
  log->bytes -= chunk.bytes;
  Segment& segment = segments_.at(chunk.segment);
  segment.live_bytes -= chunk.bytes;
  --segment.live_chunks;
}

Status LogStore::Write(const LogBatch& batch) {
  if (!failed_.ok()) return failed_;
  Status status;
  if (current_ == nullptr || current_->size() >= options_.segment_bytes) status = StartSegment();
  if (status.ok()) status = AdvanceWatermarkToSegment();
  if (status.ok()) status = WriteRecord(batch);
  if (status.ok() && batch.must_sync()) status = SyncCurrent();
  if (!status.ok()) {
    if (ReasonOf(status) != Reason::kDiskFull) failed_ = status;
    return status;
  }
  if (IsOldestWorthCopying()) {
    // Reclaim now instead of when the segment fills. Otherwise an idle log would keep its dead
    // entries and every startup would read them. Loop because the next segment may also be mostly
    // dead and no further write may come. The total copied is limited to the amount allowed for one
    // segment.
    uint64_t copied = 0;
    for (int i = 0; i < kCopiedSegmentsMax && IsOldestWorthCopying(); ++i) {
      {
        MutexLock lock(mutex_);
        copied += segments_.begin()->second.live_bytes;
      }
      if (i > 0 && copied > options_.segment_bytes / 4) break;
      status = StartSegment();
      if (status.ok()) status = AdvanceWatermarkToSegment();
      if (!status.ok() && ReasonOf(status) != Reason::kDiskFull) return failed_ = status;
      if (!status.ok()) break;
      DeleteDeadSegments().IgnoreError();
    }
  } else if (batch.must_sync()) {
    DeleteDeadSegments().IgnoreError();
  }
  return OkStatus();
}

StatusOr<bool> LogStore::PurgeStep(uint64_t last) {
  VECTRON_RETURN_IF_ERROR(failed_);
  if (newest_segment() <= last) {
    const Status started = StartSegment();
    if (ReasonOf(started) != Reason::kDiskFull) failed_ = started;
    VECTRON_RETURN_IF_ERROR(started);
  }
  LogBatch batch;
  VECTRON_RETURN_IF_ERROR(CopyOldest(&batch, kPurgeStepBytes));
  batch.RequireSync();
  VECTRON_RETURN_IF_ERROR(Write(batch));  // Deletes segments without live entries.
  {
    MutexLock lock(mutex_);
    if (segments_.begin()->first <= last) return false;
  }
  VECTRON_RETURN_IF_ERROR(DeleteDeadSegments());  // Write ignores a failed deletion.
  VECTRON_RETURN_IF_ERROR(file_system_->SyncDir(options_.dir));
  return true;
}

uint64_t LogStore::newest_segment() const {
  MutexLock lock(mutex_);
  return segments_.empty() ? 0 : segments_.rbegin()->first;
}

bool LogStore::HasAbandonedEntries() const {
  MutexLock lock(mutex_);
  return std::any_of(segments_.begin(), segments_.end(),
                     [](const auto& segment) { return segment.second.abandons_entries; });
}

Status LogStore::WriteRecord(const LogBatch& batch) {
  MutexLock lock(mutex_);
  auto& [id, segment] = *segments_.rbegin();
  RecordHeader header;
  header.unsynced_count = unsynced_count_;
  header.sequence = next_sequence_;
  header.payload_bytes = batch.bytes();
  header.payload_checksum = ChecksumOf(batch.parts_);
  const std::string encoded = EncodeRecordHeader(header, id);
  std::vector<std::string_view> parts;
  parts.reserve(batch.parts_.size() + 2);
  parts.emplace_back(encoded);
  for (const std::string& part : batch.parts_) parts.emplace_back(part);
  static constexpr char kPadding[kRecordAlignment] = {};
  parts.emplace_back(kPadding, PaddedBytes(header.payload_bytes) - header.payload_bytes);

  const uint64_t start = current_->size();
  mutex_.Unlock();  // Do not block readers during the disk write.
  Status status = AppendWhitened(id, parts);
  if (!status.ok() && !current_->Truncate(start).ok()) {
    // The partial record could not be removed, so nothing can be appended after it.
    failed_ = status =
        MakeError(Reason::kInternal, fmt::format("{}, and the partial record could not be removed",
                                                 std::string(status.message())));
  }
  mutex_.Lock();
  if (!status.ok()) return Annotate(status, "raft log");
  ++next_sequence_;
  ++unsynced_count_;
  bytes_written_ += current_->size() - start;
  segment.size = current_->size();
  uint64_t offset = start + kRecordHeaderBytes;
  for (size_t i = 0; i < batch.parts_.size(); ++i) {
    // Each op is one part. An op with a block is followed by a second part that holds the block.
    const std::string_view header = batch.parts_[i];
    const auto kind = static_cast<LogOpKind>(header[0]);
    const bool has_block = kind == LogOpKind::kAppend || kind == LogOpKind::kRewrite;
    LogOpReader reader(header, has_block ? std::string_view(batch.parts_[++i]) : "");
    const auto op = reader.Next();
    VECTRON_CHECK(op.has_value());
    VECTRON_CHECK_OK(ApplyOp(*op, {id, offset}));
    offset += header.size() + op->block.size();
  }
  return OkStatus();
}

// Works in pieces that stay in the CPU cache between whitening and writing.
Status LogStore::AppendWhitened(uint64_t segment, std::span<const std::string_view> parts) {
  constexpr size_t kPieceBytes = 256 << 10;
  const auto flush = [&] {
    Whiten(segment, current_->size(), whitened_.data(), whitened_.size());
    const std::string_view piece = whitened_;
    const Status status = current_->Append({&piece, 1});
    whitened_.clear();
    return status;
  };
  whitened_.clear();
  for (std::string_view part : parts) {
    while (!part.empty()) {
      const size_t count = std::min(part.size(), kPieceBytes - whitened_.size());
      whitened_.append(part.substr(0, count));
      part.remove_prefix(count);
      if (whitened_.size() == kPieceBytes) VECTRON_RETURN_IF_ERROR(flush());
    }
  }
  return whitened_.empty() ? OkStatus() : flush();
}

Status LogStore::SyncCurrent() {
  const Status synced = current_->Sync();
  if (synced.ok()) {
    unsynced_count_ = 0;
    return OkStatus();
  }
  // A sync error is permanent even if the disk is merely full. The kernel may have dropped the
  // pages that it failed to write, and a later sync would not report that.
  failed_ = MakeError(Reason::kInternal, std::string(synced.message()));
  return failed_;
}

Status LogStore::StartSegment() {
  uint64_t id = 1;
  if (current_ != nullptr) {
    // Recovery needs the watermark to distinguish an incomplete new segment from corruption. A
    // legacy log does not have one yet.
    VECTRON_RETURN_IF_ERROR(watermark_.has_value() ? SyncCurrent() : AdvanceWatermark());
    MutexLock lock(mutex_);
    id = segments_.rbegin()->first + 1;
  }
  LogBatch checkpoint = CheckpointBatch();
  if (IsOldestWorthCopying()) VECTRON_RETURN_IF_ERROR(CopyOldest(&checkpoint));

  Segment segment;
  segment.path = PathOf(id);
  VECTRON_ASSIGN_OR_RETURN(segment.file, file_system_->Open(segment.path));
  const std::string header = EncodeSegmentHeader(id);
  const std::string_view part = header;
  Status status = segment.file->Append({&part, 1});
  if (!status.ok()) {
    file_system_->Remove(segment.path).IgnoreError();
    return Annotate(status, "raft log");
  }
  const std::shared_ptr<LogFile> previous = std::exchange(current_, segment.file);
  {
    MutexLock lock(mutex_);
    segments_[id] = std::move(segment);
    segments_[id].size = current_->size();
    bytes_written_ += current_->size();
  }
  status = WriteRecord(checkpoint);
  if (status.ok()) status = SyncCurrent();
  if (status.ok()) status = file_system_->SyncDir(options_.dir);
  if (status.ok()) return OkStatus();
  // Roll back if the first record was not written, because nothing refers to the segment yet.
  // Otherwise keep the segment and fail all further writes.
  if (ReasonOf(status) == Reason::kDiskFull && current_->size() == kSegmentHeaderBytes) {
    MutexLock lock(mutex_);
    file_system_->Remove(PathOf(id)).IgnoreError();
    segments_.erase(id);
    current_ = previous;
    return status;
  }
  failed_ = MakeError(Reason::kInternal, std::string(status.message()));
  return failed_;
}

// The segment's first record and directory entry are already synced. More records may be written,
// and older segments deleted, only after this. Dropping a segment that the watermark has not
// reached therefore loses nothing.
Status LogStore::AdvanceWatermarkToSegment() {
  uint64_t id = 0;
  {
    MutexLock lock(mutex_);
    id = segments_.rbegin()->first;
  }
  return watermark_.has_value() && watermark_->segment == id ? OkStatus() : AdvanceWatermark();
}

Status LogStore::AdvanceWatermark() {
  VECTRON_RETURN_IF_ERROR(SyncCurrent());
  LogPosition end;
  {
    MutexLock lock(mutex_);
    end = {segments_.rbegin()->first, current_->size()};
  }
  if (watermark_ == end) return OkStatus();
  VECTRON_RETURN_IF_ERROR(
      Annotate(WriteDurableWatermark(options_.dir, end, file_system_), "raft log"));
  watermark_ = end;
  return OkStatus();
}

void LogStore::Close() {
  if (!failed_.ok() || current_ == nullptr) return;
  const Status status = AdvanceWatermark();
  if (!status.ok()) VECTRON_LOG_WARN("{}", std::string(status.message()));
}

LogBatch LogStore::CheckpointBatch() const {
  LogBatch batch;
  for (const GroupId group : Groups()) {
    MutexLock lock(mutex_);
    const GroupLog& log = groups_.at(group);
    batch.Group(group, log.hard_state, log.truncated_index, log.truncated_term,
                log.membership_index, log.membership, log.pending_snapshot);
  }
  return batch;
}

bool LogStore::IsOldestWorthCopying() const {
  MutexLock lock(mutex_);
  uint64_t total = 0;
  uint64_t live = 0;
  for (const auto& [id, segment] : segments_) {
    total += segment.size;
    live += segment.live_bytes;
  }
  if (segments_.empty()) return false;
  const Segment& oldest = segments_.begin()->second;
  return oldest.live_bytes <= options_.segment_bytes / 4 &&
         total > 2 * live + options_.segment_bytes;
}

Status LogStore::CopyOldest(LogBatch* batch, uint64_t bytes_max) const {
  std::shared_ptr<LogFile> file;
  std::vector<std::pair<GroupId, Chunk>> chunks;
  {
    MutexLock lock(mutex_);
    const uint64_t oldest = segments_.begin()->first;
    file = segments_.begin()->second.file;
    for (const auto& [group, log] : groups_) {
      for (const Chunk& chunk : log.chunks) {
        if (chunk.segment == oldest) chunks.emplace_back(group, chunk);
      }
    }
  }
  std::sort(chunks.begin(), chunks.end(), [](const auto& a, const auto& b) {
    return std::pair(a.first, a.second.first) < std::pair(b.first, b.second.first);
  });
  for (const auto& [group, chunk] : chunks) {
    if (batch->bytes() >= bytes_max) break;
    VECTRON_ASSIGN_OR_RETURN(std::string block, ReadChunk(group, chunk, *file));
    batch->Block(LogOpKind::kRewrite, group, chunk.first, chunk.last, chunk.term, std::move(block));
  }
  return OkStatus();
}

Status LogStore::DeleteDeadSegments() {
  // Delete only from the front, so that the remaining records form a contiguous suffix for replay.
  bool has_new = false;
  while (true) {
    MutexLock lock(mutex_);
    if (segments_.size() < 2 || segments_.begin()->second.live_chunks > 0) break;
    dead_segments_.push_back(segments_.begin()->first);
    segments_.erase(segments_.begin());
    has_new = true;
  }
  while (!dead_segments_.empty()) {
    const uint64_t id = dead_segments_.front();
    Status removed = file_system_->Remove(PathOf(id));
    if (!removed.ok()) {
      // Warn once per segment, not on every retry.
      if (has_new) VECTRON_LOG_WARN("raft log: {}", std::string(removed.message()));
      return removed;
    }
    file_system_->Remove(DroppedPathOf(id)).IgnoreError();  // This file rarely exists.
    dead_segments_.pop_front();
  }
  return OkStatus();
}

StatusOr<std::string> LogStore::ReadChunk(GroupId group, const Chunk& chunk,
                                          const LogFile& file) const {
  VECTRON_ASSIGN_OR_RETURN(std::string block, file.Read(chunk.offset, chunk.bytes));
  Whiten(chunk.segment, chunk.offset, block.data(), block.size());
  if (block.size() != chunk.bytes || ChecksumOf(block) != chunk.checksum) {
    return Corruption(
        fmt::format("raft log {}: entries of group {} at offset {} do not match "
                    "their checksum",
                    PathOf(chunk.segment), group.value(), chunk.offset));
  }
  // Only part of the block may be live.
  if (chunk.first == chunk.block_first && chunk.is_live_to_block_end) return block;
  size_t begin = 0;
  size_t end = 0;
  EntryReader reader(chunk.block_first, block);
  while (const auto entry = reader.Next()) {
    const size_t entry_end = block.size() - reader.remaining();
    if (entry->index < chunk.first) begin = entry_end;
    if (entry->index <= chunk.last) end = entry_end;
  }
  return block.substr(begin, end - begin);
}

StatusOr<EntryBlock> LogStore::Read(GroupId group, LogIndex first, LogIndex last,
                                    size_t bytes_max) const {
  std::vector<Chunk> chunks;
  // Keep the files open, because the writer may copy the entries and delete their segment during
  // the read.
  std::map<uint64_t, std::shared_ptr<LogFile>> files;
  {
    MutexLock lock(mutex_);
    const auto it = groups_.find(group);
    if (it != groups_.end()) {
      const auto& all = it->second.chunks;
      auto chunk = std::partition_point(all.begin(), all.end(),
                                        [&](const Chunk& c) { return c.last < first; });
      for (size_t bytes = 0; chunk != all.end() && chunk->first <= last; ++chunk) {
        bytes += chunk->bytes;
        if (!chunks.empty() && bytes > bytes_max) break;
        chunks.push_back(*chunk);
        files.try_emplace(chunk->segment, segments_.at(chunk->segment).file);
      }
    }
  }
  if (chunks.empty() || chunks.front().first > first) {
    return absl::NotFoundError(
        fmt::format("the log has no entry {} of group {}", first.value(), group.value()));
  }
  chunks.front().first = first;
  if (chunks.back().last > last) {
    chunks.back().last = last;
    chunks.back().is_live_to_block_end = false;
  }
  EntryBlock result;
  result.first = first;
  result.last = chunks.back().last;
  for (const Chunk& chunk : chunks) {
    VECTRON_ASSIGN_OR_RETURN(std::string block, ReadChunk(group, chunk, *files.at(chunk.segment)));
    if (result.bytes.empty()) {
      result.bytes = std::move(block);
    } else {
      result.bytes += block;
    }
  }
  return result;
}

}  // namespace vectron::consensus
