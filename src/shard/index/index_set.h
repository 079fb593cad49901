#pragma once

#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "index/index.h"
#include "shard/index/declared_indexes.h"
#include "shard/index/index_definition.h"
#include "shard/index/shard_context.h"
#include "shard/index/stored_point_reader.h"

namespace vectron::shard {

using index::Index;
using index::IndexPtr;
using index::SaveRule;

using KindChoices = std::map<size_t, model::IndexSettings::Kind>;  // By field number.

// Decides which indexes a shard has, and passes points to them. Thread-safe. No call reads or
// writes much, unless it says so.
class IndexSet {
 public:
  enum class Role : uint8_t {
    kServing,    // Of a vector field, with the settings in the shard's descriptor.
    kDeclared,   // A dense one replaces the serving index of its field once it is built.
    kAutomatic,  // A filter has asked for it. It is dropped when filters no longer use it.
  };
  struct Member {
    IndexPtr index;
    Role role = Role::kDeclared;
    internal::AutomaticIndex automatic = {};
    Status failure = {};      // Why it was last replaced.
    TimePoint retry_at = {};  // It does not catch up before this.
  };
  using Members = std::shared_ptr<const std::vector<Member>>;  // In the order of Index::key.

  explicit IndexSet(std::shared_ptr<ShardContext> context) : context_(std::move(context)) {}

  // Reads the manifest. `end` is the store's next number. All indexes start behind.
  Status Open(const Schema& schema, Number end);

  Members members() const;
  ShardContext& context() const { return *context_; }

  void SetSchema(const Schema& schema);
  // Until the first call, the indexes in the manifest count as declared.
  void Declare(const DeclaredIndexes& declared);
  // Returns the settings that the user has given a vector field of `schema`, as far as they are
  // known.
  VectorConfig SettingsOf(const Schema& schema, size_t field_number) const;
  // Declares this kind of index for a field, unless or until its settings pin one. Without a
  // choice, it keeps the kind that serves it.
  void Choose(size_t field_number, model::IndexSettings::Kind kind);
  // Returns the index with this definition, which it adds if necessary, or null if there are too
  // many automatic ones, in all or for `tenant`.
  IndexPtr Request(const IndexDefinition& definition, std::string_view tenant);
  // Drops the automatic indexes that have not been used for days. Call it regularly.
  void DropUnusedIndexes();

  // Puts a new index in the place of `index`, which is behind and has its intact files. Unless
  // `cause` is OK or the index is damaged, the new one waits a while before it catches up.
  void Replace(const IndexPtr& index, const Status& cause) {
    Replace(index, cause, index->saved());
  }
  // Like Replace, but the new index has no files, and is built from the store.
  void Rebuild(const IndexPtr& index) { Replace(index, OkStatus(), {index->definition()}); }

  // For the writer of all `indexes`. Those that fail are replaced, and removed from `indexes`.
  // Returns the first error that is not the damage of an index.
  Status Add(std::span<const NumberedPoint> points, StoredPointReader* reader,
             std::vector<IndexPtr>* indexes);
  // Moves their cursors to `end`. See Index::EndBatch.
  Status EndBatch(Number end, const NumberSet* dead, const LiveNumbers& live,
                  std::vector<IndexPtr>* indexes);
  // Likewise, calls `call` for each index.
  Status ForEach(std::vector<IndexPtr>* indexes, absl::FunctionRef<Status(Index&)> call);

  // Returns what a manifest should list now.
  std::vector<SavedIndex> Saved() const;
  // Whether the manifest is outdated, or an index is due by SaveRule::kIfDue.
  bool IsSaveDue() const;
  uint64_t memory_bytes() const;

 private:
  IndexPtr MakeIndex(const SavedIndex& saved) const;
  void Replace(const IndexPtr& index, const Status& cause, const SavedIndex& saved);
  int64_t Today() const;
  // Adds and drops indexes to match the schema and the declarations.
  void Reconcile() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void SetMembers(std::vector<Member> members) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::shared_ptr<ShardContext> context_;
  mutable Mutex mutex_;
  Schema schema_ ABSL_GUARDED_BY(mutex_);
  std::optional<DeclaredIndexes> declared_ ABSL_GUARDED_BY(mutex_);
  KindChoices choices_ ABSL_GUARDED_BY(mutex_);
  Members members_ ABSL_GUARDED_BY(mutex_) = std::make_shared<std::vector<Member>>();
};

// Returns a string that is the same for two shards only if they need the same indexes.
std::string KeyOfIndexes(const DeclaredIndexes& declared, const Schema& schema);

}  // namespace vectron::shard
