#include "shard/recovery/salvage.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <set>
#include <utility>
#include <vector>

#include "base/atomic_file.h"
#include "shard/recovery/state_directory.h"
#include "shard/shard_options.h"
#include "shard/store/id_set_store.h"
#include "shard/store/point_numbers.h"
#include "shard/store/store.h"
#include "shard/store/tenant_table.h"
#include "storage/damaged_database.h"
#include "storage/file_scrub.h"
#include "storage/files.h"

namespace vectron::shard {
namespace {

constexpr size_t kSalvageBatchBytes = 4 << 20;

Store::Options SalvageStoreOptions(const std::string& dir, ShardDescriptorPtr descriptor) {
  Store::Options options;
  options.dir = dir;
  options.descriptor = std::move(descriptor);
  options.write_buffer_bytes = ShardOptions().write_buffer_bytes;
  return options;
}

// Like storage::CloneTree, but leaves out the files that cannot be read.
Status CloneReadableFiles(const std::string& from, const std::string& to) {
  VECTRON_RETURN_IF_ERROR(storage::RemoveTree(to));
  VECTRON_RETURN_IF_ERROR(MakeDirectories(to));
  for (const std::string& name :
       storage::ListDirectory(from).value_or(std::vector<std::string>())) {
    const auto source = std::filesystem::path(from) / name;
    const auto target = std::filesystem::path(to) / name;
    if (name.ends_with(".sst") || name.ends_with(".blob")) {
      std::error_code error;
      std::filesystem::create_hard_link(source, target, error);
      if (error)
        return Internal(fmt::format("cannot link {}: {}", source.string(), error.message()));
    } else if (const auto content = ReadWholeFile(source); content.ok() && content->has_value()) {
      VECTRON_RETURN_IF_ERROR(WriteFileAtomically(target, **content));
    }
  }
  return OkStatus();
}

// Returns the directory of the shard's current state, or a guess if the CURRENT file is damaged.
std::string FindState(const std::string& dir) {
  const StatusOr<StateDirectory> directory = StateDirectory::Open(dir, /*must_exist=*/true);
  if (directory.ok()) return directory->current();
  // If there are two states, the older one is complete, and the newer one may not be.
  std::string oldest;
  for (const std::string& name : storage::ListDirectory(dir).value_or(std::vector<std::string>())) {
    const bool is_older = std::pair(name.size(), name) < std::pair(oldest.size(), oldest);
    if (name.starts_with("state-") && (oldest.empty() || is_older)) oldest = name;
  }
  return dir + "/" + oldest;
}

// Copies the intact points and id sets of a damaged store into a new one.
class StoreSalvager {
 public:
  StoreSalvager(const Store::Remains* from, Store* to, SalvagedShard* result)
      : from_(*from), to_(*to), result_(*result), batch_(to->database()) {}

  Status Run(const StoreProgress& initial) {
    VECTRON_RETURN_IF_ERROR(from_.database->ForEach(
        Store::kPoints, [this](auto key, const Value& record) { return CopyPoint(key, record); }));
    VECTRON_RETURN_IF_ERROR(CopyIdSets());
    VECTRON_RETURN_IF_ERROR(TenantTable(&to_).Recount([] { return OkStatus(); }, &batch_).status());
    const StoreState original = from_.state.value_or(StoreState());
    const bool is_state_current = from_.state.has_value() && found_.index <= original.applied();
    if (is_state_current) result_.original_point_count = original.hash.point_count;
    result_.may_be_outdated |=
        !is_state_current || found_.low != original.hash.low || found_.high != original.hash.high;
    const bool has_state = original.applied() != LogIndex();
    state_.fence = original.fence;
    // The changes that a source has recorded are not salvaged, so a resharding that is copying
    // starts again.
    state_.resharding.set_is_filled(original.resharding.is_filled());
    state_.resharding.set_is_filling(has_state
                                         ? original.resharding.is_filling()
                                         : initial.is_filling && found_.index <= initial.applied);
    *state_.resharding.mutable_cursors() = original.resharding.cursors();
    result_.progress = {std::max(found_.index, has_state ? original.applied() : initial.applied),
                        state_.resharding.is_filling()};
    result_.is_filled = state_.resharding.is_filled();

    VECTRON_ASSIGN_OR_RETURN(const auto check, to_.CheckHash(nullptr, [] { return OkStatus(); }));
    state_.hash = check.computed;
    state_.hash.index = result_.progress.applied;
    result_.point_count = state_.hash.point_count;
    Store::PutState(state_, &batch_);
    VECTRON_RETURN_IF_ERROR(WriteIfAtLeast(0));
    return NumberPointsAfresh(to_);
  }

 private:
  using Value = storage::DamagedDatabase::Value;

  Status CopyPoint(std::string_view key, const Value& record) {
    if (!record.has_value()) return OkStatus();
    const StatusOr<RecordView> view = DecodeRecord(*record);
    if (!view.ok() || !PointId::FromKey(key).ok()) return OkStatus();
    found_.Add(HashPoint(key, *record));
    found_.index = std::max(found_.index, LogIndex(view->header.version));
    for (const bool prefers_blob_files : {false, true}) {
      batch_.SetSavePoint();
      VECTRON_ASSIGN_OR_RETURN(const bool is_intact,
                               CopyVectors(key, view->header, prefers_blob_files));
      if (!is_intact) {
        batch_.RollBackToSavePoint();
        continue;
      }
      batch_.DropSavePoint();
      batch_.Put(Store::kPoints, key, *record);

      break;
    }
    return WriteIfAtLeast(kSalvageBatchBytes);
  }

  // Returns false if a vector is lost, or belongs to another version of the point.
  StatusOr<bool> CopyVectors(std::string_view key, const RecordHeader& header,
                             bool prefers_blob_files) {
    const RecordHeader live = LiveHeader(header, to_.schema());
    std::vector<NamedVector> vectors;
    for (size_t field_number = 0; field_number < to_.schema().size(); ++field_number) {
      if (!live.Has(field_number)) continue;
      const std::string vector_key = VectorKey(field_number, key);
      Value bytes;
      if (prefers_blob_files) {
        VECTRON_ASSIGN_OR_RETURN(bytes, from_.database->GetFromBlobFiles(vector_key));
      }
      if (!bytes.has_value()) {
        VECTRON_ASSIGN_OR_RETURN(bytes, from_.database->Get(Store::kVectors, vector_key));
      }
      if (!bytes.has_value()) return false;
      StatusOr<NamedVector> vector = DecodeVector(to_.schema().vector(field_number), *bytes);
      if (!vector.ok()) return false;
      vectors.push_back(*std::move(vector));
      batch_.Put(Store::kVectors, vector_key, *bytes);
    }
    if (live.vector_mask == header.vector_mask)
      return HashVectors(to_.schema(), vectors) == header.vectors_hash;
    // The hash includes a vector whose field was removed, so it cannot be checked.
    result_.may_be_outdated = true;
    return true;
  }

  // A set that lacks some of its ids would silently change the results of filters, so the sets are
  // copied completely or not at all.
  Status CopyIdSets() {
    uint64_t entry_count = 0;
    VECTRON_RETURN_IF_ERROR(
        from_.database->ForEach(Store::kIdSets, [&](std::string_view key, const Value& value) {
          if (!value.has_value()) return OkStatus();
          ++entry_count;
          found_.Add(HashPoint(key, *value));
          batch_.Put(Store::kIdSets, key, *value);
          return WriteIfAtLeast(kSalvageBatchBytes);
        }));
    VECTRON_RETURN_IF_ERROR(WriteIfAtLeast(0));
    uint64_t expected_count = 0;
    const Status read =
        IdSetReader(&to_.database()).ForEachSet([&](const std::string&, const IdSetInfo& set) {
          expected_count += 1 + set.count;
          return OkStatus();
        });
    result_.has_lost_id_sets = !read.ok() || entry_count != expected_count;
    if (result_.has_lost_id_sets) batch_.DeleteRange(Store::kIdSets, "", "\xff");
    return WriteIfAtLeast(0);
  }

  Status WriteIfAtLeast(size_t size_bytes) {
    if (batch_.size_bytes() < size_bytes) return OkStatus();
    VECTRON_RETURN_IF_ERROR(to_.database().Write(batch_));
    batch_.Clear();
    return OkStatus();
  }

  const Store::Remains& from_;
  Store& to_;
  SalvagedShard& result_;
  storage::WriteBatch batch_;
  StoreState state_;
  // Covers all records and id sets that were read, even those of points whose vectors are lost.
  StateHash found_;
};

}  // namespace

StatusOr<StoreProgress> VerifyShardFiles(
    const std::string& dir, const std::string& scratch,
    const std::shared_ptr<storage::SharedResources>& resources) {
  VECTRON_ASSIGN_OR_RETURN(const StateDirectory directory,
                           StateDirectory::Open(dir, /*must_exist=*/true));
  const std::string copy = scratch + "/store";
  VECTRON_RETURN_IF_ERROR(CloneReadableFiles(directory.current() + "/store", copy));
  VECTRON_ASSIGN_OR_RETURN(const std::vector<std::string> names, storage::ListDirectory(copy));
  VECTRON_ASSIGN_OR_RETURN(const std::unique_ptr<Store> store,
                           Store::Open(SalvageStoreOptions(copy, nullptr), resources));
  VECTRON_RETURN_IF_ERROR(storage::VerifyFiles(store->database()));
  VECTRON_ASSIGN_OR_RETURN(const StoreState state, store->ReadState());
  VECTRON_ASSIGN_OR_RETURN(const auto files, store->database().ListFiles());
  std::set<std::string> listed;
  for (const storage::StoredFile& file : files)
    listed.insert(std::filesystem::path(file.path).filename());
  const auto is_unlisted_table = [&](const std::string& name) {
    return name.ends_with(".sst") && !listed.contains(name);
  };
  return StoreProgress{state.applied(), state.resharding.is_filling(),
                       std::any_of(names.begin(), names.end(), is_unlisted_table)};
}

StatusOr<SalvagedShard> SalvageShard(const std::string& dir, const std::string& scratch,
                                     const ShardDescriptor& descriptor,
                                     const StoreProgress& initial,
                                     const std::shared_ptr<storage::SharedResources>& resources) {
  const auto fallback = std::make_shared<const ShardDescriptor>(descriptor);
  VECTRON_ASSIGN_OR_RETURN(
      const Store::Remains from,
      Store::ReadRemains(SalvageStoreOptions(FindState(dir) + "/store", nullptr),
                         scratch + "/entries", resources));
  SalvagedShard salvaged{scratch + "/shard", {}};
  VECTRON_ASSIGN_OR_RETURN(StateDirectory directory,
                           StateDirectory::Open(salvaged.dir, /*must_exist=*/false));
  VECTRON_ASSIGN_OR_RETURN(const std::string path, directory.PrepareNext());
  VECTRON_RETURN_IF_ERROR(MakeDirectories(path));
  Store::Options options =
      SalvageStoreOptions(path + "/store", from.descriptor != nullptr ? from.descriptor : fallback);
  options.create_if_missing = true;
  VECTRON_ASSIGN_OR_RETURN(const std::unique_ptr<Store> to, Store::Open(options, resources));
  VECTRON_RETURN_IF_ERROR(to->database().CreateMissingFamilies());
  VECTRON_RETURN_IF_ERROR(StoreSalvager(&from, to.get(), &salvaged).Run(initial));
  VECTRON_RETURN_IF_ERROR(directory.SwitchToNext());
  return salvaged;
}

StatusOr<StoreDescription> DescribeStore(
    const std::string& dir, const std::string& scratch,
    const std::shared_ptr<storage::SharedResources>& resources) {
  VECTRON_ASSIGN_OR_RETURN(
      const Store::Remains remains,
      Store::ReadRemains(SalvageStoreOptions(FindState(dir) + "/store", nullptr),
                         scratch + "/entries", resources));
  StoreDescription description{remains.descriptor,
                               remains.state.value_or(StoreState()).fence.version()};
  VECTRON_RETURN_IF_ERROR(
      remains.database->ForEach(Store::kPoints, [&](std::string_view key, const auto&) {
        description.has_tenants |= PointId::FromKey(key).value_or(PointId()).has_tenant();
        return OkStatus();
      }));
  return description;
}

}  // namespace vectron::shard
