#include "consensus/log/log_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/check.h"
#include "base/logging.h"

namespace vectron::consensus {
namespace {

// The maximum number of segments that one Write compacts. Compacting a segment copies its live
// (untruncated) entries to a new segment, which costs several syncs.
constexpr int kCopiedSegmentsMax = 4;
// Bytes of live entries that one PurgeStep call copies. The call blocks the writes of all groups.
constexpr uint64_t kPurgeStepBytes = 4 << 20;

constexpr std::string_view kSuffix = ".log";
// The unit of atomic disk writes.
constexpr size_t kSectorBytes = 512;

std::optional<uint64_t> ParseSegmentId(std::string_view name) {
  if (name.size() != 16 + kSuffix.size() || !name.ends_with(kSuffix)) return std::nullopt;
  uint64_t id = 0;
  const auto [end, error] = std::from_chars(name.data(), name.data() + 16, id, 16);
  if (error != std::errc() || end != name.data() + 16 || id == 0) return std::nullopt;
  return id;
}

std::vector<uint64_t> SortedSegmentIds(const std::vector<std::string>& names) {
  std::vector<uint64_t> ids;
  for (const std::string& name : names) {
    if (const auto id = ParseSegmentId(name)) ids.push_back(*id);
  }
  std::sort(ids.begin(), ids.end());
  return ids;
}

bool IsZeros(std::string_view bytes) {
  return bytes.find_first_not_of('\0') == std::string_view::npos;
}

// Returns true if any sector of `bytes`, which starts at file offset `offset`, is all zeros and so
// may never have reached the disk. If `bytes` starts in the middle of a sector, only the rest of
// that sector is checked. Written data is never all zeros, because it is scrambled (XORed with a
// pseudorandom stream; see XorScramble).
bool HasUnwrittenSector(std::string_view bytes, uint64_t offset) {
  size_t end = kSectorBytes - offset % kSectorBytes;
  for (size_t at = 0; at < bytes.size(); at = end, end += kSectorBytes) {
    if (IsZeros(bytes.substr(at, end - at))) return true;
  }
  return false;
}

// Reads data that may never have been synced. After a failed write, a file system may return an
// error for the sectors that did not reach the disk. They are returned as zeros instead.
StatusOr<std::string> ReadUnsynced(const LogFile& file, uint64_t offset, uint64_t size) {
  StatusOr<std::string> whole = file.Read(offset, size);
  if (ReasonOf(whole.status()) != Reason::kCorruption) return whole;
  std::string bytes;
  while (bytes.size() < size) {
    const uint64_t at = offset + bytes.size();
    const size_t count = std::min(kSectorBytes - at % kSectorBytes, size - bytes.size());
    std::string sector = file.Read(at, count).value_or("");
    sector.resize(count);
    bytes += sector;
  }
  return bytes;
}

// Returns true if the whole record fits in `bytes` bytes, counted from the start of its header.
bool RecordFits(const RecordHeader& header, uint64_t bytes) {
  const uint64_t available = bytes - kRecordHeaderBytes;
  return header.payload_bytes <= available && PaddedBytes(header.payload_bytes) <= available;
}

// Describes the first block in a corrupt payload that fails its own checksum, or returns "".
std::string DescribeCorruptBlock(std::string_view payload) {
  LogOpReader reader(payload);
  while (const auto op = reader.Next()) {
    if (!op->block.empty() && ChecksumOf(op->block) != op->block_checksum) {
      return fmt::format(" (entries {} to {} of group {})", op->index.value(), op->last.value(),
                         op->group.value());
    }
  }
  return "";
}

}  // namespace

LogStore::LogStore(const Options& options, LogFileSystem* file_system)
    : options_(options), file_system_(file_system), markers_(options.dir, file_system) {}

std::string LogStore::PathOf(uint64_t segment) const {
  return fmt::format("{}/{:016x}.log", options_.dir, segment);
}

std::string LogStore::DroppedPathOf(uint64_t segment) const { return PathOf(segment) + ".dropped"; }

StatusOr<std::unique_ptr<LogStore>> LogStore::Open(const Options& options,
                                                   LogFileSystem* file_system) {
  std::unique_ptr<LogStore> store(new LogStore(options, file_system));
  VECTRON_RETURN_IF_ERROR(store->Recover());
  return store;
}

StatusOr<std::unique_ptr<const LogStore>> LogStore::OpenDamaged(const std::string& dir,
                                                                LogFileSystem* file_system) {
  std::unique_ptr<LogStore> store(new LogStore({.dir = dir}, file_system));
  VECTRON_ASSIGN_OR_RETURN(const std::vector<std::string> names, file_system->List(dir));
  for (const uint64_t id : SortedSegmentIds(names)) store->RecoverIntactRecords(id);
  return std::unique_ptr<const LogStore>(std::move(store));
}

void LogStore::RecoverIntactRecords(uint64_t id) {
  const StatusOr<std::shared_ptr<LogFile>> file = file_system_->Open(PathOf(id));
  if (!file.ok()) return;
  const uint64_t end = (*file)->size();
  MutexLock lock(mutex_);
  segments_[id] = Segment{PathOf(id), *file, end};
  for (uint64_t offset = kSegmentHeaderBytes; offset + kRecordHeaderBytes <= end;) {
    const StatusOr<ParsedRecord> record = ReadRecord(id, **file, offset, end);
    if (!record.ok()) {
      offset += kSectorBytes - offset % kSectorBytes;
    } else if (!record->problem.empty()) {
      offset += kRecordAlignment;
    } else {
      ApplyPayload(record->payload, {id, offset + kRecordHeaderBytes}).IgnoreError();
      offset += kRecordHeaderBytes + PaddedBytes(record->payload.size());
    }
  }
}

Status LogStore::Recover() {
  VECTRON_RETURN_IF_ERROR(file_system_->CreateDir(options_.dir));
  VECTRON_ASSIGN_OR_RETURN(watermark_, ReadDurableWatermark(options_.dir, file_system_));
  VECTRON_ASSIGN_OR_RETURN(const std::vector<uint64_t> ids, ListSegments());
  for (size_t i = 0; i < ids.size(); ++i) {
    VECTRON_RETURN_IF_ERROR(RecoverSegment(ids[i], i + 1 == ids.size()));
  }
  VECTRON_RETURN_IF_ERROR(VerifyGroups());
  VECTRON_RETURN_IF_ERROR(OpenMarkers());
  {
    MutexLock lock(mutex_);
    if (!segments_.empty()) current_file_ = segments_.rbegin()->second.file;
  }
  if (watermark_.has_value()) VECTRON_RETURN_IF_ERROR(OpenWatermarkFile());
  // Data written by a killed process may still be only in the page cache.
  if (current_file_ != nullptr) VECTRON_RETURN_IF_ERROR(SyncCurrent());
  return StartIncarnation();
}

Status LogStore::OpenMarkers() {
  const std::vector<GroupId> groups = Groups();
  VECTRON_RETURN_IF_ERROR(markers_.Open(groups));
  const auto has_lost_power = [this](GroupId group) { return markers_.HasLostPower(group); };
  if (const auto count = std::count_if(groups.begin(), groups.end(), has_lost_power)) {
    VECTRON_LOG_WARN(
        "raft log {}: the machine restarted while the log was open, which still affects {} of {} "
        "replicas. Those with peers will wait up to {} minutes for a leader or enough of those "
        "peers to show that no acknowledged write is missing, before they vote again",
        options_.dir, count, groups.size(), kPowerLossWait.count());
  }
  return OkStatus();
}

void LogStore::MarkComplete(GroupId group) { markers_.Clear(group); }

Status LogStore::StartIncarnation() {
  // The incarnation number must increase each time the log is opened. Use the next record's
  // sequence number, and write an empty record so that the next Open gets a higher number.
  LogBatch empty_batch;
  empty_batch.RequireSync();
  incarnation_ = next_sequence_;
  Status status = Write(empty_batch);
  if (status.ok()) status = AdvanceWatermark();
  if (status.ok() || ReasonOf(status) != Reason::kDiskFull) return status;
  VECTRON_LOG_WARN("{}", std::string(status.message()));
  return OkStatus();
}

StatusOr<std::vector<uint64_t>> LogStore::ListSegments() const {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<std::string> names, file_system_->List(options_.dir));
  std::vector<uint64_t> ids = SortedSegmentIds(names);
  for (size_t i = 1; i < ids.size(); ++i) {
    if (ids[i] != ids[i - 1] + 1) {
      return Corruption(fmt::format("raft log: {} is missing", PathOf(ids[i - 1] + 1)));
    }
  }
  if (watermark_.has_value() && (ids.empty() || ids.back() < watermark_->segment)) {
    return Corruption(fmt::format("raft log: {} is missing, although {} bytes of it were synced",
                                  PathOf(watermark_->segment), watermark_->offset));
  }
  return ids;
}

uint64_t LogStore::SyncedBytes(uint64_t id) const {
  return watermark_.has_value() && watermark_->segment == id ? watermark_->offset : 0;
}

StatusOr<bool> LogStore::RecoverHeader(uint64_t id, bool is_last, const LogFile& file) {
  const std::string path = PathOf(id);
  const uint64_t end = file.size();
  VECTRON_ASSIGN_OR_RETURN(const std::string header,
                           is_last&& SyncedBytes(id) == 0
                               ? ReadUnsynced(file, 0, kSegmentHeaderBytes)
                               : file.Read(0, kSegmentHeaderBytes));
  std::string problem;
  if (end < kSegmentHeaderBytes + kRecordHeaderBytes) {
    problem =
        fmt::format("raft log {}: the file ends at offset {}, within its first record", path, end);
  } else if (IsZeros(header)) {
    problem = fmt::format("raft log {}: the header at offset 0 is all zeros", path);
  }
  if (!problem.empty()) {
    if (SyncedBytes(id) > 0) {
      return Corruption(fmt::format("{}; {} bytes of it were synced", problem, SyncedBytes(id)));
    }
    if (!is_last) return Corruption(problem);
    VECTRON_ASSIGN_OR_RETURN(const bool may_be_incomplete, MayBeIncompleteSegment(id, file));
    if (!may_be_incomplete) return Corruption(problem);
    VECTRON_RETURN_IF_ERROR(DropSegment(id, end, problem));
    return false;
  }
  VECTRON_RETURN_IF_ERROR(
      Annotate(CheckSegmentHeader(header, id), fmt::format("raft log {}", path)));
  return true;
}

// Returns true if the file could be the result of a crash during segment creation. After such a
// crash, any of the file's sectors may be missing. The segment holds no acknowledged writes,
// because writes go to a segment only after the durable watermark (the separately stored position
// up to which the log is known to be synced) points into that segment.
StatusOr<bool> LogStore::MayBeIncompleteSegment(uint64_t id, const LogFile& file) const {
  if (file.size() < kSegmentHeaderBytes + kRecordHeaderBytes) return true;
  VECTRON_ASSIGN_OR_RETURN(std::string bytes, ReadUnsynced(file, 0, file.size()));
  if (IsZeros(bytes)) return true;
  // Here the segment header is all zeros, but the file contains other data. A log without a
  // watermark was just created. Its first record is in the same sector as the segment header, so a
  // crash cannot lose the header and keep the record.
  if (!watermark_.has_value()) return false;
  bytes.erase(0, kSegmentHeaderBytes);
  XorScramble(id, kSegmentHeaderBytes, bytes.data(), bytes.size());
  return !HasRecordWrittenAfterSync(id, bytes);
}

StatusOr<LogStore::ParsedRecord> LogStore::ReadRecord(uint64_t id, const LogFile& file,
                                                      uint64_t offset, uint64_t end) const {
  ParsedRecord record;
  VECTRON_ASSIGN_OR_RETURN(std::string head, file.Read(offset, kRecordHeaderBytes));
  XorScramble(id, offset, head.data(), head.size());
  record.header = DecodeRecordHeader(head, id);
  if (!record.header.has_value()) {
    record.problem = "has a corrupt header";
    return record;
  }
  if (!RecordFits(*record.header, end - offset)) {
    record.problem = "is truncated";
    return record;
  }
  std::string& payload = record.payload;
  const uint64_t payload_bytes = record.header->payload_bytes;
  VECTRON_ASSIGN_OR_RETURN(payload,
                           file.Read(offset + kRecordHeaderBytes, PaddedBytes(payload_bytes)));
  XorScramble(id, offset + kRecordHeaderBytes, payload.data(), payload.size());
  if (payload.find_first_not_of('\0', payload_bytes) != std::string::npos) {
    record.problem = "has corrupt padding";
  }
  payload.resize(payload_bytes);
  if (ChecksumOf(payload) != record.header->payload_checksum) {
    record.problem = "fails its checksum" + DescribeCorruptBlock(payload);
  }
  return record;
}

Status LogStore::RecoverSegment(uint64_t id, bool is_last) {
  const std::string path = PathOf(id);
  VECTRON_ASSIGN_OR_RETURN(const std::shared_ptr<LogFile> file, file_system_->Open(path));
  const uint64_t end = file->size();
  // After a failed sync, Linux keeps the unwritten pages in its cache and marks them clean (Rebello
  // et al., "Can Applications Recover from fsync Failures?", ATC 2020). Only the last segment can
  // have such pages, because a new segment starts only after a successful sync.
  if (is_last) file->EvictFromCache();
  VECTRON_ASSIGN_OR_RETURN(const bool is_kept, RecoverHeader(id, is_last, *file));
  if (!is_kept) return OkStatus();
  bool is_first_segment = false;
  {
    MutexLock lock(mutex_);
    is_first_segment = segments_.empty();
    segments_[id] = Segment{path, file, end};
  }

  uint64_t offset = kSegmentHeaderBytes;
  while (offset < end) {
    StatusOr<ParsedRecord> read = ReadRecord(id, *file, offset, end);
    if (is_last && ReasonOf(read.status()) == Reason::kCorruption) {
      return RecoverTail(id, *file, offset, end, std::string(read.status().message()));
    }
    VECTRON_ASSIGN_OR_RETURN(const ParsedRecord record, std::move(read));
    if (!record.problem.empty()) {
      const std::string what =
          fmt::format("raft log {}: the record at offset {} {}", path, offset, record.problem);
      return is_last ? RecoverTail(id, *file, offset, end, what) : Corruption(what);
    }
    const uint64_t sequence = record.header->sequence;
    const bool is_first_record = is_first_segment && offset == kSegmentHeaderBytes;
    if (!is_first_record && sequence != next_sequence_) {
      return Corruption(fmt::format("raft log {}: found record {} at offset {}, expected record {}",
                                    path, sequence, offset, next_sequence_));
    }
    {
      MutexLock lock(mutex_);
      const Status status = ApplyPayload(record.payload, {id, offset + kRecordHeaderBytes});
      if (!status.ok()) {
        return Annotate(status, fmt::format("raft log {}: the record at offset {}", path, offset));
      }
    }
    next_sequence_ = sequence + 1;
    offset += kRecordHeaderBytes + PaddedBytes(record.header->payload_bytes);
    // A segment's second record is written only after the watermark points into the segment.
    if (!watermark_.has_value() && (!is_last || offset < end)) {
      return Corruption(fmt::format(
          "raft log: {} is missing, although it was written before the record at offset {} of {}",
          DurableWatermarkPath(options_.dir), offset, path));
    }
  }
  if (offset >= SyncedBytes(id)) return OkStatus();
  return Corruption(
      fmt::format("raft log {}: the file ends at offset {}, but {} bytes of it were synced", path,
                  offset, SyncedBytes(id)));
}

// Handles an invalid record at `offset` of the last segment. The record is dropped as a torn write
// if all of these hold:
// - It does not lie before the durable watermark.
// - Part of it is missing: the file ends early, or has an all-zero sector at or after `offset`.
// - No later record's header shows that the invalid record had been synced.
// Otherwise the log is corrupt.
Status LogStore::RecoverTail(uint64_t id, const LogFile& file, uint64_t offset, uint64_t end,
                             std::string_view what) {
  if (offset < SyncedBytes(id)) {
    return Corruption(fmt::format("{}; {} bytes of the file were synced", what, SyncedBytes(id)));
  }
  VECTRON_ASSIGN_OR_RETURN(std::string rest, ReadUnsynced(file, offset, end - offset));
  // Check before unscrambling, while only unwritten sectors are all zeros.
  const bool has_unwritten_sector = HasUnwrittenSector(rest, offset);
  XorScramble(id, offset, rest.data(), rest.size());
  const auto header = DecodeRecordHeader(rest, id);
  const bool is_truncated =
      rest.size() < kRecordHeaderBytes || (header.has_value() && !RecordFits(*header, rest.size()));
  if (HasRecordWrittenAfterSync(id, std::string_view(rest).substr(1)) ||
      (!is_truncated && !has_unwritten_sector)) {
    return Corruption(what);
  }
  if (offset == kSegmentHeaderBytes) {
    // Even the segment's first record is torn, so drop the whole segment.
    {
      MutexLock lock(mutex_);
      segments_.erase(id);
    }
    return DropSegment(id, end, what);
  }
  VECTRON_RETURN_IF_ERROR(markers_.MarkTorn());
  XorScramble(id, offset, rest.data(), rest.size());
  const std::string copy = SaveDroppedBytes(id, rest);
  VECTRON_LOG_WARN(
      "{}: torn write. Dropping {} bytes; {}. Replicas with peers will vote again once a leader or "
      "enough of those peers have shown that no acknowledged write is missing",
      what, rest.size(), copy);
  MutexLock lock(mutex_);
  Segment& segment = segments_.at(id);
  VECTRON_RETURN_IF_ERROR(segment.file->Truncate(offset));
  segment.size = offset;
  return OkStatus();
}

std::string LogStore::SaveDroppedBytes(uint64_t id, std::string_view bytes) const {
  const std::string path = DroppedPathOf(id);
  file_system_->Remove(path).IgnoreError();  // Remove any copy left by an earlier crash.
  Status status;
  const auto file = file_system_->Open(path);
  if (file.ok()) status = (*file)->Append({&bytes, 1});
  if (file.ok() && status.ok()) status = (*file)->Sync();
  if (file.ok() && status.ok()) return fmt::format("saved a copy as {}", path);
  file_system_->Remove(path).IgnoreError();
  // Startup must succeed on a full disk.
  return fmt::format("could not save a copy: {}",
                     std::string((file.ok() ? status : file.status()).message()));
}

Status LogStore::DropSegment(uint64_t id, uint64_t bytes, std::string_view what) {
  VECTRON_LOG_WARN(
      "{}: segment creation was interrupted; nothing in it was acknowledged unless the file was "
      "modified afterwards. Dropping {} bytes; saved a copy as {}",
      what, bytes, DroppedPathOf(id));
  return file_system_->Rename(PathOf(id), DroppedPathOf(id));
}

bool LogStore::HasRecordWrittenAfterSync(uint64_t id, std::string_view bytes) const {
  for (size_t at = bytes.find(RecordMagic()); at != std::string_view::npos;
       at = bytes.find(RecordMagic(), at + 1)) {
    const auto header = DecodeRecordHeader(bytes.substr(at), id);
    if (header.has_value() && header->sequence > next_sequence_ &&
        header->sequence - next_sequence_ > header->unsynced_count) {
      return true;
    }
  }
  return false;
}

Status LogStore::VerifyGroups() const {
  MutexLock lock(mutex_);
  for (const auto& [group, log] : groups_) {
    const auto problem = [&, group = group](const std::string& what) {
      return Corruption(
          fmt::format("raft log {}: group {}: {}", options_.dir, group.value(), what));
    };
    LogIndex previous = log.truncated_index;
    Term term = log.truncated_term;
    for (const Chunk& chunk : log.chunks) {
      if (chunk.first != Next(previous)) {
        return problem(fmt::format("entries {} to {} are missing", previous.value() + 1,
                                   chunk.first.value() - 1));
      }
      if (chunk.term < term) {
        return problem(fmt::format("the term decreases at entry {}", chunk.first.value()));
      }
      previous = chunk.last;
      term = chunk.term;
    }
    if (log.hard_state.commit > log.last_index()) {
      return problem(fmt::format("entries {} to {} were committed and are missing",
                                 log.last_index().value() + 1, log.hard_state.commit.value()));
    }
  }
  return OkStatus();
}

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
  state.is_torn = markers_.IsTorn(group);
  state.has_lost_power = markers_.HasLostPower(group);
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
  if (op.kind == LogOpKind::kDestroy || op.kind == LogOpKind::kInstallSnapshot) {
    segments_.at(location.segment).discards_entries = true;
  }
  if (op.kind == LogOpKind::kDestroy) {
    const auto it = groups_.find(op.group);
    if (it == groups_.end()) return OkStatus();
    TruncateSuffix(LogIndex(), &it->second);
    groups_.erase(it);
    markers_.Clear(op.group);
    group_count_.store(groups_.size(), std::memory_order_relaxed);
    return OkStatus();
  }
  GroupLog& log = groups_[op.group];
  group_count_.store(groups_.size(), std::memory_order_relaxed);
  switch (op.kind) {
    case LogOpKind::kAppend:
      TruncateSuffix(op.index, &log);
      return ApplyBlock(op, location, &log);
    case LogOpKind::kCopiedEntries:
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
    case LogOpKind::kPendingSnapshot:
      log.pending_snapshot = PendingSnapshot{op.index, op.term, std::string(op.membership)};
      break;
    case LogOpKind::kInstallSnapshot:
      TruncateSuffix(LogIndex(), &log);
      log.conf_changes.clear();
      log.truncated_index = op.index;
      log.truncated_term = op.term;
      log.membership = op.membership;
      log.membership_index = op.index;
      log.pending_snapshot.reset();
      break;
    case LogOpKind::kGroupState:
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
  // An appended block goes at the end. A block that compaction copied (kCopiedEntries) replaces the
  // original block. During recovery, the original is absent if its segment was already deleted.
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
  if (!permanent_error_.ok()) return permanent_error_;
  Status status;
  // On a nearly full disk, do not start a new segment. Only the current segment can use the
  // headroom, which is disk space preallocated at the end of its file.
  if (current_file_ == nullptr ||
      (current_file_->size() >= options_.segment_bytes && HasSpaceForHeadroom())) {
    status = StartSegment();
  }
  if (status.ok()) status = AdvanceWatermarkToSegment();
  if (status.ok()) status = WriteRecord(batch);
  if (status.ok() && batch.must_sync()) status = SyncCurrent();
  if (!status.ok()) {
    if (ReasonOf(status) != Reason::kDiskFull) permanent_error_ = status;
    return status;
  }
  if (ShouldCompactOldestSegment()) {
    // Compact the oldest segment now instead of waiting until the current segment is full.
    // Otherwise an idle log would keep its obsolete entries and every startup would read them.
    // StartSegment does the compaction: it copies the live entries into the segment that it starts.
    //
    // Repeat, because the second-oldest segment may also be mostly obsolete and this may be the
    // last write for a long time. After the first segment, the loop stops once it
    // would have copied more than a quarter of `segment_bytes`.
    uint64_t copied = 0;
    for (int i = 0; i < kCopiedSegmentsMax && ShouldCompactOldestSegment(); ++i) {
      {
        MutexLock lock(mutex_);
        copied += segments_.begin()->second.live_bytes;
      }
      if (i > 0 && copied > options_.segment_bytes / 4) break;
      status = StartSegment();
      if (status.ok()) status = AdvanceWatermarkToSegment();
      if (!status.ok() && ReasonOf(status) != Reason::kDiskFull) return permanent_error_ = status;
      if (!status.ok()) break;
      DeleteDeadSegments().IgnoreError();
    }
  } else if (batch.must_sync()) {
    DeleteDeadSegments().IgnoreError();
  }
  RenewHeadroom();
  markers_.Save();
  return OkStatus();
}

bool LogStore::HasSpaceForHeadroom() const {
  if (options_.headroom_bytes == 0) return true;
  const auto space = file_system_->GetSpace(options_.dir);
  return !space.ok() || space->free_bytes >= 4 * options_.headroom_bytes;
}

void LogStore::RenewHeadroom() {
  const uint64_t bytes = options_.headroom_bytes;
  if (bytes == 0 || current_file_->size() + bytes / 2 <= headroom_end_ || !HasSpaceForHeadroom())
    return;
  current_file_->Preallocate(bytes);
  headroom_end_ = current_file_->size() + bytes;
}

StatusOr<bool> LogStore::PurgeStep(uint64_t last) {
  VECTRON_RETURN_IF_ERROR(permanent_error_);
  if (newest_segment() <= last) {
    const Status started = StartSegment();
    if (ReasonOf(started) != Reason::kDiskFull) permanent_error_ = started;
    VECTRON_RETURN_IF_ERROR(started);
  }
  LogBatch batch;
  VECTRON_RETURN_IF_ERROR(CopyOldestSegmentEntries(&batch, kPurgeStepBytes));
  batch.RequireSync();
  VECTRON_RETURN_IF_ERROR(Write(batch));  // Deletes segments without live entries.
  {
    MutexLock lock(mutex_);
    if (segments_.begin()->first <= last) return false;
  }
  // Write ignores a failure to delete a segment file, so retry here and report any error.
  VECTRON_RETURN_IF_ERROR(DeleteDeadSegments());
  VECTRON_RETURN_IF_ERROR(file_system_->SyncDir(options_.dir));
  return true;
}

uint64_t LogStore::newest_segment() const {
  MutexLock lock(mutex_);
  return segments_.empty() ? 0 : segments_.rbegin()->first;
}

bool LogStore::HasDiscardedEntries() const {
  MutexLock lock(mutex_);
  return std::any_of(segments_.begin(), segments_.end(),
                     [](const auto& segment) { return segment.second.discards_entries; });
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

  const uint64_t start = current_file_->size();
  mutex_.Unlock();  // Do not block readers during the disk write.
  Status status = AppendScrambled(id, parts);
  if (!status.ok()) headroom_end_ = 0;
  if (!status.ok() && !current_file_->Truncate(start).ok()) {
    // The partial record could not be removed, so nothing can be appended after it.
    permanent_error_ = status =
        MakeError(Reason::kInternal, fmt::format("{}, and the partial record could not be removed",
                                                 std::string(status.message())));
  }
  mutex_.Lock();
  if (!status.ok()) return Annotate(status, "raft log");
  ++next_sequence_;
  ++unsynced_count_;
  bytes_written_ += current_file_->size() - start;
  segment.size = current_file_->size();
  uint64_t offset = start + kRecordHeaderBytes;
  for (size_t i = 0; i < batch.parts_.size(); ++i) {
    // Each operation takes one element of `parts_`. If the operation has a block of entries, the
    // next element holds that block.
    const std::string_view header = batch.parts_[i];
    const auto kind = static_cast<LogOpKind>(header[0]);
    const bool has_block = kind == LogOpKind::kAppend || kind == LogOpKind::kCopiedEntries;
    LogOpReader reader(header, has_block ? std::string_view(batch.parts_[++i]) : "");
    const auto op = reader.Next();
    VECTRON_CHECK(op.has_value());
    VECTRON_CHECK_OK(ApplyOp(*op, {id, offset}));
    offset += header.size() + op->block.size();
  }
  return OkStatus();
}

// Uses pieces small enough to stay in the CPU cache between scrambling and writing.
Status LogStore::AppendScrambled(uint64_t segment, std::span<const std::string_view> parts) {
  constexpr size_t kPieceBytes = 256 << 10;
  const auto flush = [&] {
    XorScramble(segment, current_file_->size(), scramble_buffer_.data(), scramble_buffer_.size());
    const std::string_view piece = scramble_buffer_;
    const Status status = current_file_->Append({&piece, 1});
    scramble_buffer_.clear();
    return status;
  };
  scramble_buffer_.clear();
  for (std::string_view part : parts) {
    while (!part.empty()) {
      const size_t count = std::min(part.size(), kPieceBytes - scramble_buffer_.size());
      scramble_buffer_.append(part.substr(0, count));
      part.remove_prefix(count);
      if (scramble_buffer_.size() == kPieceBytes) VECTRON_RETURN_IF_ERROR(flush());
    }
  }
  return scramble_buffer_.empty() ? OkStatus() : flush();
}

Status LogStore::SyncCurrent() {
  const Status synced = current_file_->Sync();
  // A sync error is permanent even if the disk is merely full. The kernel may have dropped the
  // pages that it failed to write, and a later sync would not report that.
  if (!synced.ok()) return permanent_error_ = Internal(std::string(synced.message()));
  unsynced_count_ = 0;
  LogPosition end;
  std::shared_ptr<LogFile> watermark_file;
  {
    MutexLock lock(mutex_);
    end = synced_end_ = {segments_.rbegin()->first, current_file_->size()};
    watermark_file = watermark_file_;
  }
  // Only AdvanceWatermark moves the watermark into a new segment, once the directory is synced.
  if (watermark_file != nullptr && watermark_->segment == end.segment) {
    // If this fails, the previous position remains a valid lower bound.
    watermark_file->Overwrite(EncodeDurableWatermark(end)).IgnoreError();
    is_watermark_unsynced_ = true;
  }
  return OkStatus();
}

Status LogStore::SyncWatermark() {
  if (!is_watermark_unsynced_.exchange(false)) return OkStatus();
  std::shared_ptr<LogFile> file;
  {
    MutexLock lock(mutex_);
    file = watermark_file_;
  }
  return file->Sync();
}

Status LogStore::StartSegment() {
  uint64_t id = 1;
  if (current_file_ != nullptr) {
    // Recovery needs the watermark to distinguish an incomplete new segment from corruption. A
    // crash while the log was being created can leave it without one.
    VECTRON_RETURN_IF_ERROR(watermark_.has_value() ? SyncCurrent() : AdvanceWatermark());
    MutexLock lock(mutex_);
    id = segments_.rbegin()->first + 1;
  }
  LogBatch checkpoint = CheckpointBatch();
  if (ShouldCompactOldestSegment()) VECTRON_RETURN_IF_ERROR(CopyOldestSegmentEntries(&checkpoint));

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
  const std::shared_ptr<LogFile> previous = std::exchange(current_file_, segment.file);
  {
    MutexLock lock(mutex_);
    segments_[id] = std::move(segment);
    segments_[id].size = current_file_->size();
    bytes_written_ += current_file_->size();
  }
  status = WriteRecord(checkpoint);
  if (status.ok()) status = SyncCurrent();
  if (status.ok()) status = file_system_->SyncDir(options_.dir);
  if (status.ok()) {
    if (previous != nullptr && options_.headroom_bytes > 0) previous->Preallocate(0);
    headroom_end_ = 0;
    return OkStatus();
  }
  // Roll back if the first record was not written, because nothing refers to the segment yet.
  // Otherwise keep the segment and fail all further writes.
  if (ReasonOf(status) == Reason::kDiskFull && current_file_->size() == kSegmentHeaderBytes) {
    MutexLock lock(mutex_);
    file_system_->Remove(PathOf(id)).IgnoreError();
    segments_.erase(id);
    current_file_ = previous;
    return status;
  }
  permanent_error_ = MakeError(Reason::kInternal, std::string(status.message()));
  return permanent_error_;
}

// Moves the watermark into the newest segment, whose first record and directory entry must already
// be synced. Until then, no further record is written to that segment and no older segment is
// deleted. Recovery therefore loses nothing if it drops a segment beyond the watermark.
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
    end = {segments_.rbegin()->first, current_file_->size()};
  }
  if (watermark_ == end) return OkStatus();
  VECTRON_RETURN_IF_ERROR(
      Annotate(WriteDurableWatermark(options_.dir, end, file_system_), "raft log"));
  watermark_ = end;
  return OpenWatermarkFile();
}

Status LogStore::OpenWatermarkFile() {
  VECTRON_ASSIGN_OR_RETURN(auto file, file_system_->Open(DurableWatermarkPath(options_.dir)));
  MutexLock lock(mutex_);
  watermark_file_.swap(file);
  return OkStatus();
}

StatusOr<bool> LogStore::Scrub(uint64_t bytes_max) {
  auto& [id, offset] = scrub_position_;
  for (uint64_t read_bytes = 0; read_bytes < bytes_max;) {
    std::shared_ptr<LogFile> file;
    uint64_t end = 0;
    {
      MutexLock lock(mutex_);
      const auto segment = segments_.lower_bound(id);
      if (segment == segments_.end() || segment->first > synced_end_.segment) {
        scrub_position_ = {};
        return true;
      }
      if (segment->first != id) scrub_position_ = {segment->first, 0};
      file = segment->second.file;
      end = id == synced_end_.segment ? synced_end_.offset : segment->second.size;
    }
    if (offset == 0) {
      file->EvictFromCache();
      VECTRON_RETURN_IF_ERROR(ScrubSegmentStart(id, *file));
      offset = kSegmentHeaderBytes;
    }
    if (offset >= end) {
      scrub_position_ = {id + 1, 0};
      continue;
    }
    VECTRON_ASSIGN_OR_RETURN(const ParsedRecord record, ReadRecord(id, *file, offset, end));
    if (!record.problem.empty()) {
      return Corruption(fmt::format("raft log {}: the record at offset {} {}", PathOf(id), offset,
                                    record.problem));
    }
    const uint64_t record_bytes = kRecordHeaderBytes + PaddedBytes(record.payload.size());
    offset += record_bytes;
    read_bytes += record_bytes;
  }
  return false;
}

Status LogStore::ScrubSegmentStart(uint64_t id, const LogFile& file) const {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<std::string> names, file_system_->List(options_.dir));
  const std::vector<uint64_t> ids = SortedSegmentIds(names);
  if (!std::binary_search(ids.begin(), ids.end(), id)) {
    // The writer removes a segment from `segments_` before it deletes the file.
    MutexLock lock(mutex_);
    if (segments_.contains(id))
      return Corruption(fmt::format("raft log: {} is missing", PathOf(id)));
  }
  VECTRON_ASSIGN_OR_RETURN(const std::string header, file.Read(0, kSegmentHeaderBytes));
  const Status checked = CheckSegmentHeader(header, id);
  return checked.ok() ? checked : Annotate(checked, fmt::format("raft log {}", PathOf(id)));
}

void LogStore::Close() {
  if (!permanent_error_.ok() || current_file_ == nullptr) return;
  Status status = AdvanceWatermark();
  if (status.ok()) status = markers_.Close();
  if (!status.ok()) VECTRON_LOG_WARN("{}", std::string(status.message()));
}

LogBatch LogStore::CheckpointBatch() const {
  LogBatch batch;
  for (const GroupId group : Groups()) {
    MutexLock lock(mutex_);
    const GroupLog& log = groups_.at(group);
    batch.AddGroupState(group, log.hard_state, log.truncated_index, log.truncated_term,
                        log.membership_index, log.membership, log.pending_snapshot);
  }
  return batch;
}

bool LogStore::ShouldCompactOldestSegment() const {
  MutexLock lock(mutex_);
  uint64_t total = 0;
  uint64_t live = 0;
  for (const auto& [id, segment] : segments_) {
    total += segment.size;
    live += segment.live_bytes;
  }
  if (segments_.empty()) return false;
  const Segment& oldest = segments_.begin()->second;
  // Many live entries are usually about to be truncated, so copying them would be wasted. But those
  // of an idle or stopped group are not, and must not keep all later segments.
  const uint64_t factor = oldest.live_bytes <= options_.segment_bytes / 4 ? 1 : 4;
  if (total > factor * (2 * live + options_.segment_bytes)) return true;
  // A log that is almost all obsolete, as it is after a load, need not fill a segment first.
  constexpr uint64_t kObsoleteBytesMin = 16 << 20;
  return total > 16 * live + kObsoleteBytesMin && HasSpaceForHeadroom();
}

Status LogStore::CopyOldestSegmentEntries(LogBatch* batch, uint64_t bytes_max) const {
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
    batch->AddBlock(LogOpKind::kCopiedEntries, group, chunk.first, chunk.last, chunk.term,
                    std::move(block));
  }
  return OkStatus();
}

Status LogStore::DeleteDeadSegments() {
  // Delete only from the front, so that the remaining records form a contiguous suffix for replay.
  bool has_new_dead_segment = false;
  while (true) {
    MutexLock lock(mutex_);
    if (segments_.size() < 2 || segments_.begin()->second.live_chunks > 0) break;
    dead_segments_.push_back(segments_.begin()->first);
    segments_.erase(segments_.begin());
    has_new_dead_segment = true;
  }
  while (!dead_segments_.empty()) {
    const uint64_t id = dead_segments_.front();
    Status removed = file_system_->Remove(PathOf(id));
    if (!removed.ok()) {
      // Warn once per segment, not on every retry.
      if (has_new_dead_segment) VECTRON_LOG_WARN("raft log: {}", std::string(removed.message()));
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
  XorScramble(chunk.segment, chunk.offset, block.data(), block.size());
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
