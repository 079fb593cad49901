#include "storage/database.h"

#include <fmt/format.h>
#include <rocksdb/convenience.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/listener.h>
#include <rocksdb/table_properties.h>
#include <rocksdb/utilities/checkpoint.h>
#include <rocksdb/version.h>
#include <rocksdb/write_batch.h>

#include <algorithm>
#include <limits>
#include <numeric>

#include "base/atomic_file.h"
#include "base/check.h"
#include "base/logging.h"
#include "base/mutex.h"
#include "storage/database_options.h"
#include "storage/file_corruption.h"
#include "storage/file_format.h"
#include "storage/open_file_allocator.h"
#include "storage/overlapped_reads.h"
#include "storage/purge.h"
#include "storage/rocks_status.h"

namespace vectron::storage {
namespace {

rocksdb::Slice ToSlice(std::string_view s) { return {s.data(), s.size()}; }
std::string_view ToView(const rocksdb::Slice& s) { return {s.data(), s.size()}; }

uint64_t IntProperty(rocksdb::DB* db, rocksdb::ColumnFamilyHandle* handle,
                     const std::string& name) {
  uint64_t value = 0;
  return db->GetIntProperty(handle, name, &value) ? value : 0;
}

}  // namespace

// Receives events from RocksDB's background threads. RocksDB shares ownership of the listener.
class Database::Listener : public rocksdb::EventListener {
 public:
  explicit Listener(std::string dir) : dir_(std::move(dir)) {}

  void OnFlushCompleted(rocksdb::DB*, const rocksdb::FlushJobInfo&) override {
    flush_count_.fetch_add(1, std::memory_order_release);
    ++file_change_count_;
    changed_.NotifyAll();
  }

  void OnCompactionCompleted(rocksdb::DB*, const rocksdb::CompactionJobInfo& info) override {
    if (info.status.ok()) is_compaction_failing_ = false;
    ++file_change_count_;
  }
  void OnTableFileDeleted(const rocksdb::TableFileDeletionInfo&) override { ++file_change_count_; }
  void OnBlobFileDeleted(const rocksdb::BlobFileDeletionInfo&) override { ++file_change_count_; }

  void OnBackgroundError(rocksdb::BackgroundErrorReason reason, rocksdb::Status* status) override {
    // RocksDB 7.8 would keep this as a soft error and continue to flush. But an atomic flush that
    // ends during any error is neither recorded nor undone, and blocks all later ones. So dismiss
    // the error. RocksDB tries an automatic compaction again after a second.
    if (reason == rocksdb::BackgroundErrorReason::kCompaction && status->IsNoSpace()) {
      if (!is_compaction_failing_.exchange(true)) {
        VECTRON_LOG_WARN("database {}: there is not enough disk space for a compaction", dir_);
      }
      *status = rocksdb::Status::OK();
      return;
    }
    const Status error = FromRocksStatus(*status, dir_);
    VECTRON_LOG_ERROR("{}; writes are rejected until this is resolved",
                      std::string_view(error.message().data(), error.message().size()));
    SetError(error);
  }

  void SetError(const Status& error) {
    MutexLock lock(mutex_);
    error_ = error;
    changed_.NotifyAll();
  }

  void OnErrorRecoveryEnd(const rocksdb::BackgroundErrorRecoveryInfo& info) override {
    if (!info.new_bg_error.ok()) return;
    VECTRON_LOG_INFO("database {}: accepting writes again", dir_);
    ClearError();
  }

  void ClearError() {
    MutexLock lock(mutex_);
    error_ = OkStatus();
  }

  Status error() const {
    MutexLock lock(mutex_);
    return error_;
  }

  uint64_t flush_count() const { return flush_count_.load(std::memory_order_acquire); }
  // Increases when files are created or deleted.
  uint64_t file_change_count() const { return file_change_count_; }

  // Blocks until a flush completes, an error occurs, or 5 ms have passed.
  void WaitForChange() {
    MutexLock lock(mutex_);
    changed_.WaitFor(mutex_, std::chrono::milliseconds(5));
  }

 private:
  const std::string dir_;
  std::atomic<uint64_t> flush_count_{0};
  std::atomic<uint64_t> file_change_count_{0};
  std::atomic<bool> is_compaction_failing_{false};
  mutable Mutex mutex_;
  CondVar changed_;
  Status error_ ABSL_GUARDED_BY(mutex_);
};

Snapshot::~Snapshot() { db_->ReleaseSnapshot(snapshot_); }

// Owns an iterator's key bounds, because RocksDB keeps only pointers to them.
struct Iterator::Bounds {
  std::string lower;
  std::string upper;
  rocksdb::Slice lower_slice;
  rocksdb::Slice upper_slice;
};

Iterator::Iterator(std::string dir, std::unique_ptr<Bounds> bounds)
    : dir_(std::move(dir)), bounds_(std::move(bounds)) {}
Iterator::~Iterator() = default;

void Iterator::SeekToFirst() { Seek(bounds_->lower); }

void Iterator::Seek(std::string_view key) {
  iterator_->Seek(ToSlice(key));
  if (checker_ != nullptr) checker_->Seek(ToSlice(key));
  AdvanceChecker();
}

void Iterator::Next() {
  iterator_->Next();
  AdvanceChecker();
}

void Iterator::AdvanceChecker() {
  if (checker_ == nullptr || !iterator_->status().ok()) return;
  while (checker_->Valid() &&
         (!iterator_->Valid() || checker_->key().compare(iterator_->key()) < 0))
    checker_->Next();
}

bool Iterator::Valid() const {
  return iterator_->Valid() && (checker_ == nullptr || checker_->status().ok());
}

std::string_view Iterator::key() const { return ToView(iterator_->key()); }
std::string_view Iterator::value() const { return ToView(iterator_->value()); }

Status Iterator::status() const {
  const bool has_lost_error = checker_ != nullptr && iterator_->status().ok();
  return FromRocksStatus((has_lost_error ? checker_ : iterator_)->status(), dir_);
}

WriteBatch::WriteBatch(const Database& database, size_t reserved_bytes)
    : database_(database), batch_(std::make_unique<rocksdb::WriteBatch>(reserved_bytes)) {}
WriteBatch::~WriteBatch() = default;
WriteBatch::WriteBatch(WriteBatch&&) noexcept = default;

WriteBatch::ValueLocation WriteBatch::Put(Family family, std::string_view key,
                                          std::string_view value) {
  return Put(family, key, std::span<const std::string_view>(&value, 1));
}

WriteBatch::ValueLocation WriteBatch::Put(Family family, std::string_view key,
                                          std::span<const std::string_view> value_parts) {
  constexpr size_t kPartsMax = 8;
  VECTRON_CHECK(value_parts.size() <= kPartsMax);
  rocksdb::Slice parts[kPartsMax];
  size_t size = 0;
  for (size_t i = 0; i < value_parts.size(); ++i) {
    parts[i] = ToSlice(value_parts[i]);
    size += value_parts[i].size();
  }
  const rocksdb::Slice key_slice = ToSlice(key);
  VECTRON_CHECK_OK(batch_->Put(database_.Handle(family), rocksdb::SliceParts(&key_slice, 1),
                               rocksdb::SliceParts(parts, static_cast<int>(value_parts.size()))));
  // A batch is a sequence of records, and a Put record ends with the raw value (see
  // rocksdb/db/write_batch.cc).
  return {batch_->GetDataSize() - size, size};
}

std::string_view WriteBatch::ValueAt(const ValueLocation& location) const {
  const std::string_view data = batch_->Data();
  VECTRON_CHECK(location.offset <= data.size() && location.size <= data.size() - location.offset);
  return data.substr(location.offset, location.size);
}

void WriteBatch::SetSavePoint() { batch_->SetSavePoint(); }
void WriteBatch::RollBackToSavePoint() { VECTRON_CHECK_OK(batch_->RollbackToSavePoint()); }
void WriteBatch::DropSavePoint() { VECTRON_CHECK_OK(batch_->PopSavePoint()); }

void WriteBatch::Delete(Family family, std::string_view key) {
  VECTRON_CHECK_OK(batch_->Delete(database_.Handle(family), ToSlice(key)));
}

void WriteBatch::DeleteRange(Family family, std::string_view begin, std::string_view end) {
  database_.may_have_range_deletions_[family] = true;
  VECTRON_CHECK_OK(batch_->DeleteRange(database_.Handle(family), ToSlice(begin), ToSlice(end)));
}

void WriteBatch::Clear() { batch_->Clear(); }
bool WriteBatch::empty() const { return batch_->Count() == 0; }
size_t WriteBatch::size_bytes() const { return batch_->GetDataSize(); }

Database::Database(DatabaseOptions options, std::shared_ptr<SharedResources> resources)
    : options_(std::move(options)),
      resources_(std::move(resources)),
      listener_(std::make_shared<Listener>(options_.dir)),
      is_read_only_(options_.is_read_only),
      handles_(options_.families.size()),
      may_have_range_deletions_(options_.families.size()) {}

namespace {

// RocksDB accepts a manifest whose last write was cut short, but not one in which only some of that
// write's sectors reached the disk. Returns whether it has turned the latter into the former.
StatusOr<bool> DropTornManifestWrite(const std::string& dir) {
  VECTRON_ASSIGN_OR_RETURN(const auto current, ReadWholeFile(dir + "/CURRENT"));
  if (!current || !current->starts_with("MANIFEST-") || current->find('/') != std::string::npos)
    return false;
  const std::string path = fmt::format("{}/{}", dir, current->substr(0, current->find('\n')));
  VECTRON_ASSIGN_OR_RETURN(const auto manifest, ReadWholeFile(path));
  const std::optional<size_t> end = manifest ? FindTornRecord(*manifest) : std::nullopt;
  if (!end.has_value()) return false;
  VECTRON_LOG_WARN("{}: dropping an incomplete write at offset {}", path, *end);
  VECTRON_RETURN_IF_ERROR(WriteFileAtomically(path, std::string_view(*manifest).substr(0, *end)));
  return true;
}

}  // namespace

StatusOr<std::unique_ptr<Database>> Database::Open(const DatabaseOptions& options,
                                                   std::shared_ptr<SharedResources> resources) {
  VECTRON_CHECK(resources != nullptr && !options.families.empty());
  std::unique_ptr<Database> database(new Database(options, std::move(resources)));
  const SharedResources& shared = *database->resources_;

  rocksdb::DBOptions rocks = ToRocksOptions(options);
  rocks.env = shared.env_;
  rocks.write_buffer_manager = shared.write_buffers_;
  rocks.rate_limiter = shared.rate_limiter_;
  rocks.statistics = shared.statistics_;
  rocks.listeners.push_back(database->listener_);

  // RocksDB would create the directory too, but would not sync its parent.
  if (options.create_if_missing) VECTRON_RETURN_IF_ERROR(MakeDirectories(options.dir));
  // Check that the database exists before opening it. RocksDB would create the directory and only
  // then notice that there is no database.
  if (!options.create_if_missing &&
      shared.env_->FileExists(options.dir + "/CURRENT").IsNotFound()) {
    return absl::NotFoundError(fmt::format("{}/CURRENT is missing", options.dir));
  }
  // RocksDB fails if it cannot read its IDENTITY file, but replaces a missing one.
  const std::string identity_path = options.dir + "/IDENTITY";
  if (std::string id; !rocksdb::ReadFileToString(shared.env_, identity_path, &id).ok())
    shared.env_->DeleteFile(identity_path).PermitUncheckedError();
  rocks.max_open_files = shared.open_files_->Reserve();
  rocksdb::Status opened = database->OpenFamilies(rocks);
  if (opened.IsCorruption() && DropTornManifestWrite(options.dir).value_or(false))
    opened = database->OpenFamilies(rocks);
  if (const Status error = database->FromRocks(opened);
      options.allows_read_only && ReasonOf(error) == Reason::kDiskFull) {
    database->is_read_only_ = true;
    database->listener_->SetError(error);
    opened = database->OpenFamilies(rocks);
  }
  if (opened.ok()) {
    // A change of the limit would write a file.
    if (!database->is_read_only_)
      shared.open_files_->Add(database->db_.get(), rocks.max_open_files);
    VECTRON_RETURN_IF_ERROR(database->CheckFiles());
    return database;
  }
  shared.open_files_->Remove(nullptr);  // Undoes Reserve.
  if (opened.IsInvalidArgument()) {
    const bool missing = opened.ToString().contains("does not exist");
    return missing ? Status(absl::StatusCode::kNotFound,
                            fmt::format("there is no database in {}", options.dir))
                   : MakeError(Reason::kIncompatibleFormat,
                               fmt::format("database {}: {}", options.dir, opened.ToString()));
  }
  // One of the database's files is missing. RocksDB's message names the file.
  if (opened.IsPathNotFound()) {
    return Corruption(
        fmt::format("database {}: a file is missing: {}", options.dir, opened.ToString()));
  }
  const Status status = FromRocksStatus(opened, options.dir);
  if (ReasonOf(status) != Reason::kCorruption) return status;
  std::string message(status.message());
  // When an ".sst" file is missing, RocksDB also tries LevelDB's extension, ".ldb", and reports
  // that name. Put the real extension back into the message.
  for (size_t at; (at = message.find(".ldb")) != std::string::npos;) message.replace(at, 4, ".sst");
  return Corruption(message + DescribeUnreadableTables(options.dir, shared.env_));
}

Database::~Database() {
  if (db_ == nullptr) return;
  resources_->open_files_->Remove(db_.get());
  rocksdb::CancelAllBackgroundWork(db_.get(), /*wait=*/true);
  for (rocksdb::ColumnFamilyHandle* handle : Handles()) {
    VECTRON_CHECK_OK(db_->DestroyColumnFamilyHandle(handle));
  }
  const rocksdb::Status closed = db_->Close();
  if (!closed.ok()) VECTRON_LOG_WARN("database {}: {}", options_.dir, closed.ToString());
}

rocksdb::ColumnFamilyDescriptor Database::FamilyDescriptor(Family family) const {
  const FamilyOptions& family_options = options_.families[family];
  return {family == 0 ? rocksdb::kDefaultColumnFamilyName : family_options.name,
          ToRocksOptions(family_options, resources_->block_cache_)};
}

std::vector<Family> Database::FamiliesToOpen(const rocksdb::DBOptions& rocks) const {
  std::vector<Family> families(options_.families.size());
  std::iota(families.begin(), families.end(), 0);
  if (!options_.create_families_lazily) return families;
  if (rocks.env->FileExists(options_.dir + "/CURRENT").IsNotFound()) return {0};
  std::vector<std::string> names;
  // Ignore a failure here, because opening the database reports a better error.
  if (!rocksdb::DB::ListColumnFamilies(rocks, options_.dir, &names).ok()) return families;
  std::erase_if(families, [&](Family family) {
    return family != 0 && !std::ranges::contains(names, options_.families[family].name);
  });
  return families;
}

rocksdb::Status Database::OpenFamilies(const rocksdb::DBOptions& rocks) {
  const std::vector<Family> families = FamiliesToOpen(rocks);
  std::vector<rocksdb::ColumnFamilyDescriptor> descriptors;
  for (const Family family : families) descriptors.push_back(FamilyDescriptor(family));
  std::vector<rocksdb::ColumnFamilyHandle*> handles;
  rocksdb::DB* db = nullptr;
  const rocksdb::Status opened =
      is_read_only_ ? rocksdb::DB::OpenForReadOnly(rocks, options_.dir, descriptors, &handles, &db)
                    : rocksdb::DB::Open(rocks, options_.dir, descriptors, &handles, &db);
  db_.reset(db);
  SetHandles(families, handles);
  return opened;
}

void Database::SetHandles(std::span<const Family> families,
                          std::span<rocksdb::ColumnFamilyHandle* const> handles) {
  for (size_t i = 0; i < handles.size(); ++i) {
    handles_[families[i]].store(handles[i], std::memory_order_release);
  }
  has_all_families_.store(Handles().size() == handles_.size(), std::memory_order_release);
}

Status Database::CreateMissingFamilies() {
  if (has_all_families_.load(std::memory_order_acquire)) return OkStatus();
  MutexLock lock(families_mutex_);
  std::vector<Family> missing;
  std::vector<rocksdb::ColumnFamilyDescriptor> descriptors;
  for (Family family = 0; family < handles_.size(); ++family) {
    if (HandleIfExists(family) != nullptr) continue;
    missing.push_back(family);
    descriptors.push_back(FamilyDescriptor(family));
  }
  std::vector<rocksdb::ColumnFamilyHandle*> new_handles;
  const rocksdb::Status status = db_->CreateColumnFamilies(descriptors, &new_handles);
  // Even after an error, `new_handles` holds the handles of the families that were created.
  SetHandles(missing, new_handles);
  return FromRocks(status);
}

rocksdb::ColumnFamilyHandle* Database::HandleIfExists(Family family) const {
  VECTRON_CHECK(family < handles_.size());
  return handles_[family].load(std::memory_order_acquire);
}

rocksdb::ColumnFamilyHandle* Database::Handle(Family family) const {
  rocksdb::ColumnFamilyHandle* const handle = HandleIfExists(family);
  VECTRON_CHECK(handle != nullptr);
  return handle;
}

std::vector<rocksdb::ColumnFamilyHandle*> Database::Handles() const {
  std::vector<rocksdb::ColumnFamilyHandle*> handles;
  for (const auto& handle : handles_) {
    if (handle.load(std::memory_order_acquire) != nullptr) handles.push_back(handle.load());
  }
  return handles;
}

Status Database::FromRocks(const rocksdb::Status& status) const {
  return FromRocksStatus(status, options_.dir);
}

Status Database::Write(WriteBatch& batch, Sync sync) {
  VECTRON_CHECK(!options_.is_read_only);
  if (is_read_only_) return BackgroundError();
  const bool uses_wal = options_.durability == Durability::kWriteAheadLog;
  VECTRON_CHECK(uses_wal || sync == Sync::kNo);
  rocksdb::WriteOptions options;
  options.sync = sync == Sync::kYes;
  options.disableWAL = !uses_wal;
  return FromRocks(db_->Write(options, batch.batch_.get()));
}

namespace {

rocksdb::ReadOptions ToRocks(const ReadOptions& options, const rocksdb::Snapshot* snapshot) {
  rocksdb::ReadOptions rocks;
  rocks.snapshot = snapshot;
  rocks.fill_cache = options.fill_cache;
  if (options.durable_only) rocks.read_tier = rocksdb::kPersistedTier;
  return rocks;
}

}  // namespace

StatusOr<bool> Database::Get(Family family, std::string_view key, PinnedValue* value,
                             const ReadOptions& options) const {
  rocksdb::ColumnFamilyHandle* const handle = HandleIfExists(family);
  if (handle == nullptr) return false;
  const auto* snapshot = options.snapshot == nullptr ? nullptr : options.snapshot->snapshot_;
  const rocksdb::Status rocks_status =
      db_->Get(ToRocks(options, snapshot), handle, ToSlice(key), value);
  if (rocks_status.IsNotFound()) return false;
  if (!rocks_status.ok()) return FromRocks(rocks_status);
  return true;
}

StatusOr<std::optional<std::string>> Database::Get(Family family, std::string_view key,
                                                   const ReadOptions& options) const {
  PinnedValue value;
  VECTRON_ASSIGN_OR_RETURN(const bool found, Get(family, key, &value, options));
  if (!found) return std::optional<std::string>();
  return std::optional<std::string>(value.ToString());
}

StatusOr<std::vector<bool>> Database::MultiGet(Family family,
                                               std::span<const std::string_view> keys,
                                               std::span<PinnedValue> values,
                                               const ReadOptions& options) const {
  VECTRON_CHECK(keys.size() == values.size());
  std::vector<bool> found(keys.size());
  rocksdb::ColumnFamilyHandle* const handle = HandleIfExists(family);
  if (handle == nullptr) return found;
  const auto* snapshot = options.snapshot == nullptr ? nullptr : options.snapshot->snapshot_;
  std::vector<rocksdb::Slice> slices;
  slices.reserve(keys.size());
  for (const std::string_view key : keys) slices.push_back(ToSlice(key));
  std::vector<rocksdb::Status> statuses(keys.size());
  const auto get = [&](PinnedValue* results, rocksdb::Status* outcomes) {
    db_->MultiGet(ToRocks(options, snapshot), handle, slices.size(), slices.data(), results,
                  outcomes);
  };
  {
    std::optional<DeferBlobReads> defer;
    if (keys.size() > 1) defer.emplace();
    get(values.data(), statuses.data());
  }
  std::vector<size_t> deferred;
  slices.clear();
  for (size_t i = 0; i < keys.size(); ++i) {
    if (!DeferBlobReads::IsDeferred(statuses[i])) continue;
    deferred.push_back(i);
    slices.push_back(ToSlice(keys[i]));
  }
  if (!deferred.empty()) {
    std::vector<PinnedValue> late_values(deferred.size());
    std::vector<rocksdb::Status> late_statuses(deferred.size());
    get(late_values.data(), late_statuses.data());
    for (size_t i = 0; i < deferred.size(); ++i) {
      values[deferred[i]] = std::move(late_values[i]);
      statuses[deferred[i]] = late_statuses[i];
    }
  }
  for (size_t i = 0; i < keys.size(); ++i) {
    if (!statuses[i].ok() && !statuses[i].IsNotFound()) return FromRocks(statuses[i]);
    found[i] = statuses[i].ok();
  }
  return found;
}

std::unique_ptr<Iterator> Database::NewIterator(Family family, IterateOptions options) const {
  VECTRON_CHECK(!options.read.durable_only);
  const auto* snapshot =
      options.read.snapshot == nullptr ? nullptr : options.read.snapshot->snapshot_;
  rocksdb::ReadOptions rocks = ToRocks(options.read, snapshot);
  rocks.readahead_size = options.readahead_bytes;
  auto bounds = std::make_unique<Iterator::Bounds>();
  bounds->lower = std::move(options.lower_bound);
  bounds->upper = std::move(options.upper_bound);
  bounds->lower_slice = ToSlice(bounds->lower);
  bounds->upper_slice = ToSlice(bounds->upper);
  if (!bounds->lower.empty()) rocks.iterate_lower_bound = &bounds->lower_slice;
  if (!bounds->upper.empty()) rocks.iterate_upper_bound = &bounds->upper_slice;
  std::unique_ptr<Iterator> iterator(new Iterator(options_.dir, std::move(bounds)));
  rocksdb::ColumnFamilyHandle* const handle = HandleIfExists(family);
  // An iterator of Debian 12's RocksDB that honors range deletions loses the error if it cannot
  // read the start of a table, and skips the rest of that level (facebook/rocksdb#11782). One that
  // ignores them reports the error. Where they matter, it follows the other one as a checker.
  rocks.ignore_range_deletions = true;
  iterator->iterator_.reset(handle == nullptr ? rocksdb::NewEmptyIterator()
                                              : db_->NewIterator(rocks, handle));
  // Tested only now, so that the iterator cannot have seen a range deletion if this is false.
  if (handle != nullptr && may_have_range_deletions_[family]) {
    rocks.ignore_range_deletions = false;
    iterator->checker_ = std::move(iterator->iterator_);
    iterator->iterator_.reset(db_->NewIterator(rocks, handle));
  }
  return iterator;
}

std::unique_ptr<Snapshot> Database::NewSnapshot() const {
  return std::unique_ptr<Snapshot>(new Snapshot(db_.get(), db_->GetSnapshot()));
}

StatusOr<std::vector<StoredFile>> Database::ListFiles() const {
  rocksdb::LiveFilesStorageInfoOptions options;
  options.include_checksum_info = true;
  options.wal_size_for_flush = std::numeric_limits<uint64_t>::max();  // Never flush.
  std::vector<rocksdb::LiveFileStorageInfo> infos;
  const rocksdb::Status list_status = db_->GetLiveFilesStorageInfo(options, &infos);
  if (!list_status.ok()) return FromRocks(list_status);
  std::vector<StoredFile> files;
  for (rocksdb::LiveFileStorageInfo& info : infos) {
    if (info.file_type != rocksdb::kTableFile && info.file_type != rocksdb::kBlobFile) continue;
    StoredFile& file = files.emplace_back();
    file.number = info.file_number;
    file.path = fmt::format("{}/{}", info.directory, info.relative_filename);
    file.is_blob = info.file_type == rocksdb::kBlobFile;
    file.size_bytes = info.size;
    file.checksum = std::move(info.file_checksum);
  }
  std::sort(files.begin(), files.end(),
            [](const StoredFile& a, const StoredFile& b) { return a.number < b.number; });
  return files;
}

namespace {

// Keeps RocksDB from deleting files while this object exists. Otherwise a compaction, which can
// start as soon as the database is open, could delete a file that ListFiles has just returned.
class DeletionPause {
 public:
  explicit DeletionPause(rocksdb::DB* db) : db_(db), status_(db->DisableFileDeletions()) {}
  ~DeletionPause() {
    if (!status_.ok()) return;
#if ROCKSDB_MAJOR >= 9
    const rocksdb::Status enabled = db_->EnableFileDeletions();
#else
    const rocksdb::Status enabled = db_->EnableFileDeletions(/*force=*/false);
#endif
    if (!enabled.ok()) VECTRON_LOG_WARN("database {}: {}", db_->GetName(), enabled.ToString());
  }
  DeletionPause(const DeletionPause&) = delete;
  DeletionPause& operator=(const DeletionPause&) = delete;

  const rocksdb::Status& status() const { return status_; }

 private:
  rocksdb::DB* const db_;
  const rocksdb::Status status_;
};

}  // namespace

// Checks the files against the manifest without reading them in full. RocksDB checks the sizes of
// tables itself, but not those of blob files.
Status Database::CheckFiles() const {
  const DeletionPause pause(db_.get());
  if (!pause.status().ok() && !is_read_only_) return FromRocks(pause.status());
  VECTRON_ASSIGN_OR_RETURN(const std::vector<StoredFile> files, ListFiles());
  for (const StoredFile& file : files) {
    uint64_t size_bytes = 0;
    const rocksdb::Status rocks_status = db_->GetEnv()->GetFileSize(file.path, &size_bytes);
    if (rocks_status.IsNotFound() || rocks_status.IsPathNotFound()) {
      return Corruption(fmt::format("database {}: {} is missing", options_.dir, file.path));
    }
    if (!rocks_status.ok()) return FromRocks(rocks_status);
    if (size_bytes != file.size_bytes) {
      return Corruption(fmt::format("database {}: {} has {} bytes, expected {}", options_.dir,
                                    file.path, size_bytes, file.size_bytes));
    }
  }
  // Read the table footers and the blocks that they reference.
  for (Family family = 0; family < handles_.size(); ++family) {
    rocksdb::ColumnFamilyHandle* const handle = HandleIfExists(family);
    if (handle == nullptr) continue;
    rocksdb::TablePropertiesCollection properties;
    const rocksdb::Status read = db_->GetPropertiesOfAllTables(handle, &properties);
    if (!read.ok()) return FromRocks(read);
    // Opening a database flushes what it recovers from its write-ahead log, so all are in tables.
    for (const auto& [path, table] : properties) {
      if (table->num_range_deletions > 0) may_have_range_deletions_[family] = true;
    }
  }
  return OkStatus();
}

Status Database::Flush() {
  MutexLock lock(families_mutex_);
  return FlushFamilies();
}

Status Database::FlushFamilies() {
  // Do not request a flush during a background error. RocksDB 7.8 would queue the flush anyway. If
  // the flush then wrote its files between two of RocksDB's attempts to recover from the error, the
  // files would never be recorded in the manifest, the memtables would never be freed, and the
  // recovery would never end.
  VECTRON_RETURN_IF_ERROR(listener_->error());
  rocksdb::FlushOptions options;
  options.wait = true;
  options.allow_write_stall = true;
  const rocksdb::Status flushed = db_->Flush(options, Handles());
  if (!flushed.ok()) return FromRocks(flushed);
  // Once it has recovered from an error, RocksDB 7.8 no longer waits for a flush, because it
  // mistakes the old error for a new one. Wait until the immutable memtables have been written.
  while (HasImmutableMemtables()) {
    VECTRON_RETURN_IF_ERROR(listener_->error());
    listener_->WaitForChange();
  }
  return OkStatus();
}

bool Database::HasImmutableMemtables() const {
  for (rocksdb::ColumnFamilyHandle* handle : Handles()) {
    if (IntProperty(db_.get(), handle, rocksdb::DB::Properties::kNumImmutableMemTable) > 0) {
      return true;
    }
  }
  return false;
}

uint64_t Database::flush_count() const { return listener_->flush_count(); }

Status Database::Checkpoint(const std::string& dir) {
  MutexLock lock(families_mutex_);
  // CreateCheckpoint also flushes, but may not wait for completion. See FlushFamilies.
  VECTRON_RETURN_IF_ERROR(FlushFamilies());
  rocksdb::Checkpoint* checkpoint = nullptr;
  const rocksdb::Status created = rocksdb::Checkpoint::Create(db_.get(), &checkpoint);
  if (!created.ok()) return FromRocks(created);
  const std::unique_ptr<rocksdb::Checkpoint> owner(checkpoint);
  return FromRocks(owner->CreateCheckpoint(dir, /*log_size_for_flush=*/0));
}

Status Database::CompactRange(Family family, std::string_view begin, std::string_view end) {
  rocksdb::ColumnFamilyHandle* const handle = HandleIfExists(family);
  if (handle == nullptr) return OkStatus();
  const rocksdb::Slice begin_slice = ToSlice(begin);
  const rocksdb::Slice end_slice = ToSlice(end);
  return FromRocks(db_->CompactRange({}, handle, begin.empty() ? nullptr : &begin_slice,
                                     end.empty() ? nullptr : &end_slice));
}

Status Database::PurgeDeletedValues(Family family, std::atomic<bool>* cancelled) {
  // The purge runs a compaction, which starts with a flush. Flushing is unsafe during a background
  // error (see FlushFamilies).
  VECTRON_RETURN_IF_ERROR(listener_->error());
  rocksdb::ColumnFamilyHandle* const handle = HandleIfExists(family);
  return handle == nullptr ? OkStatus() : PurgeFamily(db_.get(), handle, cancelled);
}

uint64_t Database::LatestSequence() const { return db_->GetLatestSequenceNumber(); }

bool Database::HasSnapshotBefore(uint64_t sequence) const {
  const uint64_t oldest =
      IntProperty(db_.get(), Handle(0), rocksdb::DB::Properties::kOldestSnapshotSequence);
  return oldest != 0 && oldest < sequence;
}

StatusOr<std::set<std::string>> Database::ListNonLiveFiles() const {
  std::vector<std::string> names;
  VECTRON_RETURN_IF_ERROR(FromRocks(db_->GetEnv()->GetChildren(options_.dir, &names)));
  std::set<std::string> paths;
  for (const std::string& name : names) {
    if (name.ends_with(".sst") || name.ends_with(".blob")) paths.insert(options_.dir + "/" + name);
  }
  VECTRON_ASSIGN_OR_RETURN(const std::vector<StoredFile> files, ListFiles());
  for (const StoredFile& file : files) paths.erase(file.path);
  return paths;
}

void Database::DisableManualCompactions() { db_->DisableManualCompaction(); }

Status Database::BackgroundError() const { return listener_->error(); }

Status Database::Resume() {
  if (is_read_only_) return BackgroundError();
  const rocksdb::Status resumed = db_->Resume();
  if (!resumed.ok()) return FromRocks(resumed);
  listener_->ClearError();
  return OkStatus();
}

StatusOr<uint64_t> Database::FreeBytes() const {
  uint64_t free_bytes = 0;
  const rocksdb::Status rocks_status = db_->GetEnv()->GetFreeSpace(options_.dir, &free_bytes);
  if (!rocks_status.ok()) return FromRocks(rocks_status);
  return free_bytes;
}

DatabaseStats Database::Stats() const {
  const std::pair as_of(listener_->file_change_count(), db_->GetLatestSequenceNumber());
  MutexLock lock(stats_mutex_);
  if (!stats_.has_value() || stats_as_of_ != as_of) stats_ = ComputeStats();
  stats_as_of_ = as_of;
  return *stats_;
}

DatabaseStats Database::ComputeStats() const {
  using Properties = rocksdb::DB::Properties;
  DatabaseStats stats;
  for (rocksdb::ColumnFamilyHandle* handle : Handles()) {
    const auto property = [&](const std::string& name) {
      return IntProperty(db_.get(), handle, name);
    };
    const uint64_t blobs = property(Properties::kTotalBlobFileSize);
    stats.blob_bytes += blobs;
    stats.disk_bytes += property(Properties::kTotalSstFilesSize) + blobs;
    stats.blob_garbage_bytes += property(Properties::kLiveBlobFileGarbageSize);
    stats.memtable_bytes += property(Properties::kSizeAllMemTables);
    stats.table_reader_bytes += property(Properties::kEstimateTableReadersMem);
    stats.pending_compaction_bytes += property(Properties::kEstimatePendingCompactionBytes);
    stats.key_count_estimate += property(Properties::kEstimateNumKeys);
  }
  return stats;
}

}  // namespace vectron::storage
