#include "index/ivf/ivf_index.h"

#include <absl/cleanup/cleanup.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/coverage_mark.h"
#include "base/logging.h"
#include "base/test_config.h"

namespace vectron::index {
namespace {

// A batch of the queue has at most this many vectors.
constexpr size_t kBatchVectorsMax = 256;
// A search compares this many bytes of queued vectors in about half a millisecond.
constexpr uint64_t kQueueBytesMax = 4 << 20;
// A start inserts this many vectors in about the time that a checkpoint takes.
constexpr uint64_t kWorthwhileVectorsMin = 256;
// All members are tested once this fraction of them has died.
constexpr uint64_t kDeadCountDivisor = 16;
// The members are renumbered once this fraction of them has been edited.
constexpr uint64_t kEditCountDivisor = 16;
// The index is quiet if it has grown by less than this fraction in this time.
constexpr uint64_t kQuietDivisor = 1'000;
constexpr std::chrono::seconds kQuietTime{5};
// All chunks are merged only after this fraction of insertions, so that a trickle stays cheap.
constexpr uint64_t kUnmergedDivisor = 8;
constexpr std::chrono::seconds kCleanupRetryDelay{30};

uint64_t BufferBytesOf(const MemoryGovernor* memory) {
  size_t bytes = 16 << 20;
  if (memory != nullptr) memory->ClampToFraction(&bytes, 128);
  return TestValueOr(&TestConfig::ivf_buffer_bytes, bytes);
}

}  // namespace

VectorConfig IvfIndex::RelevantSettings(VectorConfig field) {
  field = WithIndexSettings(field, VectorConfig());
  field.index.Clear();
  field.index.set_kind(model::IndexSettings::KIND_IVF);
  return field;
}

uint64_t IvfIndex::EstimateBytes(const VectorConfig&, uint64_t count) {
  constexpr uint64_t kBytesPerVector = 32;  // Measured with 768 dimensions. Fewer take less.
  return count * kBytesPerVector;
}

IvfIndex::IvfIndex(std::shared_ptr<IndexContext> context, const SavedIndex& saved)
    : Index(std::move(context), saved),
      buffer_bytes_(BufferBytesOf(context_->memory)),
      saved_(saved) {}

Status IvfIndex::Load(std::shared_ptr<const FieldVectors> vectors, const LiveNumbers&) {
  if (state() != nullptr) return OkStatus();
  const IvfUpdater::Options options{
      std::make_shared<IvfContext>(IvfContext{
          IvfSpace(settings().metric, settings().dimension),
          TestValueOr(&TestConfig::ivf_list_size_max, kIvfListSizeMax), context_->elastic_pages}),
      std::move(vectors),
      [this] { return state()->edits; },
      context_->runtime,
      [context = context_] { return context->NewFile(".ivf", 0); },
      buffer_bytes_};
  SavedIndex checkpoint = saved();
  const auto first = std::make_shared<State>();
  auto opened = IvfUpdater::Open(options, checkpoint.files, &first->edits);
  if (ReasonOf(opened.status()) == Reason::kOverloaded) return opened.status();
  if (!opened.ok()) {
    VECTRON_LOG_WARN("{}; building the IVF index again", opened.status().ToString());
    checkpoint = {definition()};
    cursor = 1;
    opened = IvfUpdater::Open(options, {}, &first->edits);
  }
  if (!checkpoint.files.empty()) CoverageMark("ivf_loaded_from_files");
  MutexLock update_lock(update_mutex_);
  VECTRON_ASSIGN_OR_RETURN(updater_, std::move(opened));
  MutexLock lock(mutex_);
  first->tree = updater_->Snapshot();
  first->directory = std::make_shared<IvfDirectory>();
  state_ = first;
  end_ = cursor;
  saved_ = std::move(checkpoint);
  files_ = updater_->files();
  busy_at_ = context_->runtime->Now();
  const IvfTree::Totals& totals = state_->tree->totals();
  unmerged_count_ = totals.chunk_count > 2 * totals.list_count ? totals.vector_count : 0;
  return OkStatus();
}

Status IvfIndex::Add(PointReader* point) {
  const size_t field_number = definition().field_number();
  if (!point->HasVector(field_number)) return OkStatus();
  // Release 2.0 cannot read a file with edits, so beside it, the vector is inserted again.
  if (point->ChangeOf(field_number) != PointReader::VectorChange::kUnknown &&
      context_->MayWrite(kIvfEdits)) {
    edited_.emplace_back(point->previous_number(), point->number());
    ++edited_count_;
    return OkStatus();
  }
  VECTRON_ASSIGN_OR_RETURN(const NamedVector* vector, point->Vector(field_number));
  batch_.numbers.push_back(point->number());
  batch_.values.insert(batch_.values.end(), vector->values.begin(), vector->values.end());
  const bool is_full = batch_.numbers.size() == kBatchVectorsMax ||
                       batch_.values.size() * sizeof(float) >= kQueueBytesMax / 4;
  return is_full ? Enqueue(point->number() + 1, LiveNumbers()) : OkStatus();
}

Status IvfIndex::EndBatch(const NumberSet* dead, const LiveNumbers& live) {
  const uint64_t edited_count = std::exchange(edited_count_, 0);
  if (dead != nullptr) {
    MutexLock lock(mutex_);
    dead_count_ += dead->size() - edited_count;
  }
  return Enqueue(cursor, live);
}

Status IvfIndex::Enqueue(Number end, const LiveNumbers& live) {
  {
    MutexLock lock(mutex_);
    end_ = end;
    if (batch_.numbers.empty() && edited_.empty()) return OkStatus();
    const auto next = std::make_shared<State>(*state_);
    std::vector<IvfEdits::Edit> edits;
    for (const auto& [previous, number] : std::exchange(edited_, {}))
      edits.push_back({next->edits.MemberOf(previous), number});
    unsaved_count_ += edits.size();
    next->edits = next->edits.With(std::move(edits));
    if (!batch_.numbers.empty()) {
      queued_count_ += batch_.numbers.size();
      batch_.values.shrink_to_fit();
      next->batches.push_back(std::make_shared<IvfBatch>(std::exchange(batch_, {})));
    }
    state_ = next;
  }
  while (IsQueueLong()) {
    MutexLock lock(update_mutex_);
    if (!IsQueueLong()) break;
    VECTRON_RETURN_IF_ERROR(InsertQueued(live));
    // Under constant writes, Maintain would never get to this.
    if (!is_erasing_) CleanSome(live).IgnoreError();
  }
  return OkStatus();
}

bool IvfIndex::IsQueueLong() const {
  // Each batch copies the list of the others, so tiny vectors count as larger ones.
  const uint64_t vector_bytes = std::max<uint64_t>(settings().dimension * sizeof(float), 1 << 10);
  // Nobody searches an index that is behind, so it can collect more to cluster at once.
  return queued_count_ * vector_bytes >
         (is_current ? std::min(kQueueBytesMax, buffer_bytes_) : buffer_bytes_);
}

bool IvfIndex::IsRenumberingDue() const {
  if (state_ == nullptr || state_->edits.empty()) return false;
  // Each checkpoint writes all edits. Writing the members instead costs about one edit per vector.
  return kEditCountDivisor * state_->edits.size() + written_edit_count_ >
         state_->tree->totals().vector_count;
}

void IvfIndex::DropDead(const LiveNumbers& live) {
  const uint64_t live_count = live.All().size();
  MutexLock lock(mutex_);
  const uint64_t count = state_->tree->totals().vector_count + queued_count_;
  dead_count_ = count - std::min(count, live_count);
  end_ = cursor;
}

void IvfIndex::Publish(size_t batch_count, const IvfEdits& renumbered) {
  StatePtr previous;  // Destroyed after the lock is released.
  const auto next = std::make_shared<State>();
  if (updater_->failure().ok()) next->tree = updater_->Snapshot();
  MutexLock lock(mutex_);
  failure_ = updater_->failure();
  if (!failure_.ok()) return;
  next->directory = state_->directory;
  next->edits = state_->edits.After(renumbered);
  if (!renumbered.empty()) written_edit_count_ = 0;
  for (size_t i = 0; i < state_->batches.size(); ++i) {
    const size_t count = i < batch_count ? state_->batches[i]->numbers.size() : 0;
    if (i >= batch_count) next->batches.push_back(state_->batches[i]);
    queued_count_ -= count;
    unsaved_count_ += count;
    recent_count_ += count;
    unmerged_count_ += count;
  }
  if (recent_count_ > next->tree->totals().vector_count / kQuietDivisor) {
    recent_count_ = 0;
    busy_at_ = context_->runtime->Now();
  }
  has_plan_ = updater_->has_plan();
  has_cleaned_ = updater_->has_cleaned();
  previous = std::exchange(state_, next);
}

Status IvfIndex::InsertQueued(const LiveNumbers& live) {
  std::vector<std::shared_ptr<const IvfBatch>> batches;
  IvfEdits renumbered;
  {
    MutexLock lock(mutex_);
    batches = state_->batches;
    if (IsRenumberingDue()) renumbered = state_->edits;
  }
  const Status inserted = updater_->Insert(batches, live);
  if (inserted.ok() && !renumbered.empty()) {
    CoverageMark("ivf_member_renumbered");
    updater_->Renumber(renumbered);
  }
  Publish(batches.size(), renumbered);
  VECTRON_RETURN_IF_ERROR(inserted);
  if (!updater_->IsBufferFull()) return OkStatus();
  // On a full disk, reads go on from memory for as long as there is any.
  const MemoryGovernor* const memory = context_->memory;
  const Status written = Checkpoint();
  return written.ok() || memory == nullptr || memory->Fits(0) ? OkStatus() : written;
}

Status IvfIndex::Checkpoint() {
  SavedIndex saved{definition()};
  IvfEdits all_edits;
  uint64_t saved_count = 0;
  {
    MutexLock lock(mutex_);
    saved.cursor = state_->batches.empty() ? end_ : state_->batches.front()->numbers.front();
    all_edits = state_->edits;
    saved_count = unsaved_count_;
  }
  // A start inserts the points from the cursor on, so their members must be dead then.
  std::vector<IvfEdits::Edit> edits = all_edits.All();
  std::erase_if(edits, [&](const IvfEdits::Edit& edit) { return edit.number >= saved.cursor; });
  VECTRON_ASSIGN_OR_RETURN(std::vector<IvfFilePtr> files, updater_->Checkpoint(edits));
  Publish(0);
  for (const IvfFilePtr& file : files) saved.files.push_back(file->file);
  MutexLock lock(mutex_);
  std::swap(saved_, saved);
  files_.swap(files);
  unsaved_count_ -= saved_count;
  written_edit_count_ += edits.size();
  has_new_files_ = true;
  return OkStatus();
}

std::optional<IvfIndex::Cleanup> IvfIndex::DueCleanup() const {
  const TimePoint now = context_->runtime->Now();
  if (state_ == nullptr || has_plan_ || now < retry_at_) return std::nullopt;
  const IvfTree::Totals& totals = state_->tree->totals();
  if (dead_count_ > totals.vector_count / kDeadCountDivisor) return Cleanup::kDead;
  if (now >= busy_at_ + kQuietTime && totals.chunk_count > totals.list_count * 3 / 2 + 1 &&
      unmerged_count_ > totals.vector_count / kUnmergedDivisor) {
    return Cleanup::kAllChunks;
  }
  if (has_new_files_ || CountDamagedFiles() > damaged_count_) return Cleanup::kFiles;
  return std::nullopt;
}

size_t IvfIndex::CountDamagedFiles() const {
  size_t count = 0;
  for (const IvfFilePtr& file : files_) count += file->is_damaged ? 1 : 0;
  return count;
}

Status IvfIndex::CleanSome(const LiveNumbers& live) {
  std::optional<Cleanup> cleanup;
  {
    MutexLock lock(mutex_);
    // The writer does not always know which numbers are dead.
    if (live.end() > 1) cleanup = DueCleanup();
    if (cleanup.has_value()) {
      has_new_files_ = false;
      damaged_count_ = CountDamagedFiles();
    }
    if (cleanup == Cleanup::kAllChunks) unmerged_count_ = 0;
    if (cleanup.value_or(Cleanup::kFiles) != Cleanup::kFiles) dead_count_ = 0;
  }
  if (cleanup.has_value()) updater_->PlanCleanup(*cleanup, live);
  if (!updater_->has_plan() || live.end() == 1) return OkStatus();
  Status status = updater_->CleanSome(live);
  Publish(0);
  if (status.ok() && updater_->IsBufferFull()) status = Checkpoint();
  MutexLock lock(mutex_);
  if (!status.ok()) retry_at_ = context_->runtime->Now() + kCleanupRetryDelay;
  return status;
}

bool IvfIndex::HasQueuedWork() const {
  MutexLock lock(mutex_);
  return is_current && (queued_count_ > 0 || IsRenumberingDue());
}

bool IvfIndex::NeedsMaintenance() const {
  if (HasQueuedWork()) return true;
  MutexLock lock(mutex_);
  return !failure_.ok() || (!is_erasing_ && (has_plan_ || DueCleanup().has_value()));
}

StatusOr<bool> IvfIndex::Maintain(const LiveNumbers& live) {
  if (!NeedsMaintenance()) return false;
  MutexLock lock(update_mutex_);
  if (HasQueuedWork()) VECTRON_RETURN_IF_ERROR(InsertQueued(live));
  if (!is_erasing_) VECTRON_RETURN_IF_ERROR(CleanSome(live));
  return live.end() > 1;
}

bool IvfIndex::IsSaveDue(SaveRule rule) {
  MutexLock lock(mutex_);
  if (state_ == nullptr || rule == SaveRule::kErasePayloads) return false;
  const uint64_t due_count = context_->checkpoints.changed_min;
  return rule == SaveRule::kErase || (has_cleaned_ && !has_plan_) ||
         unsaved_count_ + queued_count_ >=
             (rule == SaveRule::kIfDue ? due_count : std::min(due_count, kWorthwhileVectorsMin));
}

Status IvfIndex::Save(SaveRule rule, const LiveNumbers& live, Mutex&) {
  if (rule == SaveRule::kErase) {
    is_erasing_ = true;
    const absl::Cleanup resume = [this] { is_erasing_ = false; };
    const auto height = [this] {
      const StatePtr current = state();
      return current->tree->node(current->tree->root()).level;
    };
    for (uint32_t level = 0; level <= height(); ++level)
      VECTRON_RETURN_IF_ERROR(CleanAll(Cleanup::kAllDead, live));
    VECTRON_RETURN_IF_ERROR(CleanAll(Cleanup::kAllGarbage, live));
  }
  MutexLock lock(update_mutex_);
  return Checkpoint();
}

Status IvfIndex::CleanAll(Cleanup cleanup, const LiveNumbers& live) {
  {
    MutexLock lock(update_mutex_);
    // A later insertion may not know that a queued vector is dead.
    if (queued_count_ > 0) VECTRON_RETURN_IF_ERROR(InsertQueued(live));
    updater_->PlanCleanup(cleanup, live);
  }
  for (;;) {
    if (context_->is_closing) return MakeError(Reason::kCancelled, "the shard is closing");
    {
      MutexLock lock(update_mutex_);
      if (!updater_->has_plan()) return OkStatus();
      const Status cleaned = updater_->CleanSome(live);
      Publish(0);
      VECTRON_RETURN_IF_ERROR(cleaned);
      if (updater_->IsBufferFull()) VECTRON_RETURN_IF_ERROR(Checkpoint());
    }
    // Lets a write that waits for the lock have it.
    context_->runtime->SleepFor(std::chrono::milliseconds(1));
  }
}

IvfIndex::StatePtr IvfIndex::state() const {
  MutexLock lock(mutex_);
  return state_;
}

Status IvfIndex::failure() const {
  MutexLock lock(mutex_);
  return failure_;
}

SavedIndex IvfIndex::saved() const {
  MutexLock lock(mutex_);
  return saved_;
}

IndexStats IvfIndex::Stats() const {
  MutexLock lock(mutex_);
  if (state_ == nullptr) return {};
  IndexStats stats{.unindexed_count = queued_count_};
  stats.memory_bytes = state_->tree->totals().memory_bytes + state_->directory->memory_bytes() +
                       state_->edits.memory_bytes() +
                       stats.unindexed_count * settings().dimension * sizeof(float);
  for (const IvfFilePtr& file : files_) stats.disk_bytes += file->size_bytes;
  return stats;
}

StatusOr<std::vector<ScoredHit>> IvfIndex::State::Search(const SearchQuery& query,
                                                         const SearchScope& scope,
                                                         const SearchOptions& options) const {
  const IvfScope points{scope.vectors, scope.live, scope.selected, scope.vector_count};
  if (!query.examples.has_value())
    return WithScores(tree->space().metric(), SearchIvf(*this, points, query.vector, options));
  return SearchByExamples(*this, points, ExampleQuery(query.vector, *query.examples), options);
}

}  // namespace vectron::index
