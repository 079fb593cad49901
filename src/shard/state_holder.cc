#include "shard/state_holder.h"

#include <chrono>
#include <cstdint>
#include <utility>
#include <vector>

#include "shard/shard_state.h"
#include "shard/tenant_table.h"

namespace vectron::shard {
namespace {

constexpr std::chrono::milliseconds kEpochPollPeriod{1};

}  // namespace

std::shared_ptr<ShardState> StateHolder::CurrentShared() const {
  MutexLock lock(state_mutex_);
  return state_;
}

void StateHolder::Set(std::shared_ptr<ShardState> state) {
  MutexLock lock(state_mutex_);
  current_.store(state.get(), std::memory_order_release);
  state_ = std::move(state);
}

std::shared_ptr<ShardState> StateHolder::Swap(std::shared_ptr<ShardState> next) {
  std::shared_ptr<ShardState> old = CurrentShared();
  Set(std::move(next));
  const uint64_t epoch = epochs_.Advance();
  while (!epochs_.CanReclaim(epoch)) runtime_.SleepFor(kEpochPollPeriod);
  storage::Database& database = old->store->database();
  if (&database != &Current().store->database()) database.DisableManualCompactions();
  return old;
}

Status StateHolder::ChangeDescriptor(ShardDescriptorPtr descriptor, const ShardOptions& options,
                                     const ShardEnvironment& environment) {
  const std::shared_ptr<ShardState> old = CurrentShared();
  storage::Database& database = old->store->database();
  VECTRON_RETURN_IF_ERROR(database.CreateMissingFamilies());
  storage::WriteBatch batch(database);
  const auto next = std::make_shared<ShardState>(
      old->path, old->store->WithDescriptor(std::move(descriptor), &batch), options,
      environment.memory, environment.runtime->Now());
  const Schema& schema = next->store->schema();
  VECTRON_ASSIGN_OR_RETURN(
      next->index,
      old->index->WithSchema(schema, {environment.runtime, &database, environment.memory}));
  StoreState stored = old->store_state;
  bool has_removed_vectors = false;
  for (size_t field_number = 0; field_number < old->store->schema().size(); ++field_number) {
    if (old->store->schema().HasSameFieldAt(schema, field_number)) continue;
    stored.garbage.vector_count += old->index->Stats(field_number).live_count;
    has_removed_vectors |= !old->store->schema().field_state(field_number).is_vacant;
  }
  if (has_removed_vectors) {
    VECTRON_RETURN_IF_ERROR(old->RecordIfCorrupt(
        TenantTable(next->store.get()).Recount([] { return OkStatus(); }, &batch).status()));
  }
  Store::PutState(stored, &batch);

  std::vector<StateHash> recorded_hashes;
  {
    MutexLock lock(old->hash_mutex);
    recorded_hashes.assign(old->recorded_hashes.begin(), old->recorded_hashes.end());
  }
  next->Publish(stored, recorded_hashes);
  next->filled_at = old->filled_at.load();
  next->open_times = old->open_times;
  next->replay_from = old->replay_from;
  next->serveable_from = old->serveable_from;
  next->index_applied = old->index_applied.load();
  next->checkpoint_applied = old->checkpoint_applied.load();
  next->is_descriptor_in_log = old->is_descriptor_in_log.load();
  next->checkpoint_policy.Request();
  // Until the next checkpoint, a restart may load the previous indexes again, so keep enough memory
  // reserved for them.
  next->recovery_memory_reservation.SetIndexBytes(old->index->MemoryBytes());
  const Status superseded =
      MakeError(Reason::kUnavailable, "the shard's vector fields changed during the operation");
  // Swap before writing the batch, which deletes the vectors of removed fields. Otherwise a reader
  // of the old state would find these vectors missing and report corruption.
  Swap(next);
  if (Status written = database.Write(batch); !written.ok()) {
    next->failure = superseded;
    Swap(old);
    return written;
  }
  old->failure = superseded;
  next->sessions = std::move(old->sessions);
  next->index->RetireOrphanedIds(*old->index);
  return OkStatus();
}

}  // namespace vectron::shard
