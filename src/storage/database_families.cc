#include <rocksdb/db.h>
#include <rocksdb/env.h>

#include <algorithm>
#include <numeric>

#include "base/check.h"
#include "storage/database.h"
#include "storage/database_options.h"

// Opening and lazy creation of a Database's column families.

namespace vectron::storage {

rocksdb::ColumnFamilyDescriptor Database::Describe(Family family) const {
  const FamilyOptions& described = options_.families[family];
  return {family == 0 ? rocksdb::kDefaultColumnFamilyName : described.name,
          ToRocksOptions(described, resources_->block_cache_)};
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
    return family != 0 &&
           std::find(names.begin(), names.end(), options_.families[family].name) == names.end();
  });
  return families;
}

rocksdb::Status Database::OpenFamilies(const rocksdb::DBOptions& rocks) {
  const std::vector<Family> families = FamiliesToOpen(rocks);
  std::vector<rocksdb::ColumnFamilyDescriptor> descriptors;
  for (const Family family : families) descriptors.push_back(Describe(family));
  std::vector<rocksdb::ColumnFamilyHandle*> handles;
  rocksdb::DB* db = nullptr;
  const rocksdb::Status opened = rocksdb::DB::Open(rocks, options_.dir, descriptors, &handles, &db);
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
    descriptors.push_back(Describe(family));
  }
  std::vector<rocksdb::ColumnFamilyHandle*> made;
  const rocksdb::Status status = db_->CreateColumnFamilies(descriptors, &made);
  SetHandles(missing, made);  // After an error, `made` holds the families created before it.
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

}  // namespace vectron::storage
