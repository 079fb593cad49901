#include "index/postings/postings_index.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "base/coverage_mark.h"
#include "base/logging.h"
#include "index/postings/terms.h"
#include "model/payload/index_message.h"

namespace vectron::index {
namespace {

// A segment is merged with the later ones if they are this many times as large.
constexpr uint64_t kMergeFactor = 3;
// The writer does merges up to this size itself, which takes less than a millisecond.
constexpr uint64_t kSmallMergeBytesMax = 64 << 10;
constexpr uint64_t kFileBytesMin = 1 << 20;
// These limit the time of a merge, the disk space that it needs, and the length of a posting list.
constexpr uint64_t kMergeBytesMax = 512 << 20;
constexpr uint64_t kMergeMembersMax = 1 << 20;
// If the background merges fall this far behind, the writer writes the segments to a file.
constexpr uint64_t kUnsavedBytesMax = 16 << 20;
// A start indexes this many points in about the time that writing them to a file takes.
constexpr uint64_t kWorthwhilePointsMin = 256;

PostingValues ValuesOf(const IndexDefinition& definition) {
  if (definition.kind() == IndexDefinition::SPARSE) return PostingValues::kWeights;
  return definition.kind() == IndexDefinition::TEXT ? PostingValues::kFrequencies
                                                    : PostingValues::kNone;
}

bool IsInMemory(const SegmentPtr& segment) { return segment->file() == nullptr; }

uint64_t WeightOf(const SegmentPtr& segment) {
  return segment->size_bytes() + segment->member_count();
}

struct Unsaved {
  uint64_t point_count = 0;
  uint64_t bytes = 0;
};

Unsaved UnsavedOf(const Postings& postings) {
  Unsaved unsaved;
  for (const SegmentPtr& segment : postings.segments()) {
    if (!IsInMemory(segment)) continue;
    unsaved.point_count += segment->member_count();
    unsaved.bytes += segment->size_bytes();
  }
  return unsaved;
}

}  // namespace

Status PostingsIndex::CheckFiles(const SavedIndex& saved,
                                 const std::function<Status()>& on_progress) {
  const auto is_valid_term = [&saved](std::string_view term) {
    const size_t scope_end = term.find('\0');
    return scope_end != std::string_view::npos &&
           (saved.definition.kind() != IndexDefinition::VALUES ||
            IsValueTerm(term.substr(scope_end + 1)));
  };
  Number begin = 1;
  for (const IndexFilePtr& file : saved.files) {
    VECTRON_ASSIGN_OR_RETURN(const SegmentPtr segment, Segment::Open(file, nullptr));
    if (segment->end() > saved.cursor) return Corruption(file->path() + " is ahead of its index");
    VECTRON_RETURN_IF_ERROR(
        segment->Check(begin, ValuesOf(saved.definition), is_valid_term, on_progress));
    begin = segment->end();
  }
  return OkStatus();
}

PostingsIndex::PostingsIndex(std::shared_ptr<IndexContext> context, const SavedIndex& saved)
    : Index(std::move(context), saved),
      values_(ValuesOf(saved.definition)),
      path_(PayloadPath::Parse(saved.definition.path()).value_or(PayloadPath())),
      analyzer_(values_ == PostingValues::kFrequencies
                    ? TextAnalyzer::For(ToTextAnalysis(saved.definition.analysis()))
                    : nullptr),
      unloaded_(saved) {}

Status PostingsIndex::Load(std::shared_ptr<const FieldVectors>, const LiveNumbers&) {
  std::vector<IndexFilePtr> files;
  {
    MutexLock lock(mutex_);
    if (!unloaded_.has_value()) return OkStatus();
    files = unloaded_->files;
  }
  Segments segments;
  for (const IndexFilePtr& file : files) {
    StatusOr<SegmentPtr> segment = Segment::Open(file, context_->pages);
    if (ReasonOf(segment.status()) == Reason::kOverloaded) return segment.status();
    if (!segment.ok()) {
      VECTRON_LOG_WARN("{}; building the index again", segment.status().ToString());
      cursor = segments.empty() ? 1 : segments.back()->end();
      break;
    }
    segments.push_back(*std::move(segment));
    CoverageMark("postings_loaded_from_file");
  }
  MutexLock lock(mutex_);
  begin_ = segments.empty() ? cursor.load() : 1;
  postings_ = std::make_shared<PostingsReader>(std::move(segments));
  unloaded_.reset();
  return OkStatus();
}

Status PostingsIndex::Add(PointReader* point) {
  builder_.BeginPoint(point->number(), ScopeOf(point->id().tenant()));
  if (definition().kind() == IndexDefinition::POINTS) {
    if (point->id().has_tenant()) builder_.AddTerm("");
    for (size_t field_number = 0; field_number < point->field_count(); ++field_number) {
      const uint64_t added_at = point->FieldAddedAt(field_number);
      if (point->HasVector(field_number)) builder_.AddTerm(VectorTerm(field_number, added_at));
    }
  } else if (definition().kind() != IndexDefinition::SPARSE) {
    VECTRON_ASSIGN_OR_RETURN(const PayloadValue payload, point->Payload());
    analyzer_ != nullptr ? AddTextTerms(payload, path_, *analyzer_, &builder_)
                         : AddValueTerms(payload, path_, &builder_);
  } else if (point->HasVector(definition().field_number())) {
    VECTRON_ASSIGN_OR_RETURN(const NamedVector* vector, point->Vector(definition().field_number()));
    builder_.AddTerm("");
    for (size_t i = 0; i < vector->indices.size(); ++i)
      builder_.AddTerm(SparseTerm(vector->indices[i]), std::bit_cast<uint32_t>(vector->values[i]));
  }
  // One write batch can expand to far more postings than it has bytes.
  if (builder_.memory_bytes() < kUnsavedBytesMax) return OkStatus();
  return EndBatch(nullptr, LiveNumbers());
}

Status PostingsIndex::EndBatch(const NumberSet*, const LiveNumbers& live) {
  const Segments added = builder_.Finish();
  if (added.empty()) return OkStatus();
  {
    MutexLock lock(mutex_);
    Segments segments = postings_->segments();
    segments.insert(segments.end(), added.begin(), added.end());
    postings_ = std::make_shared<PostingsReader>(std::move(segments));
  }
  VECTRON_RETURN_IF_ERROR(MergeWhile(MergeRule::kSmall, live));
  if (UnsavedOf(*postings()).bytes < kUnsavedBytesMax) return OkStatus();
  // On a full disk, reads go on from memory for as long as there is any.
  const MemoryGovernor* const memory = context_->memory;
  const Status written = MergeWhile(MergeRule::kToFile, live);
  return written.ok() || memory == nullptr || memory->Fits(0) ? OkStatus() : written;
}

PostingsReaderPtr PostingsIndex::postings() const {
  MutexLock lock(mutex_);
  return postings_;
}

SavedIndex PostingsIndex::saved() const {
  MutexLock lock(mutex_);
  if (unloaded_.has_value()) return *unloaded_;
  SavedIndex saved{definition(), {}, begin_};
  for (const SegmentPtr& segment : postings_->segments()) {
    if (IsInMemory(segment) || !segment->damage().ok()) break;
    saved.files.push_back(segment->file());
    saved.cursor = segment->end();
  }
  return saved;
}

bool PostingsIndex::IsSaveDue(SaveRule rule) {
  if (rule == SaveRule::kErase || rule == SaveRule::kErasePayloads) return true;
  const uint64_t due_count = context_->checkpoints.changed_min;
  return UnsavedOf(*postings()).point_count >=
         (rule == SaveRule::kIfDue ? due_count : std::min(due_count, kWorthwhilePointsMin));
}

Status PostingsIndex::Save(SaveRule rule, const LiveNumbers& live, Mutex&) {
  if (rule != SaveRule::kErase && rule != SaveRule::kErasePayloads)
    return Merge(MergeRule::kToFile, live).status();
  // A merge that began earlier may keep numbers that have died since, so wait for its result.
  for (;;) {
    VECTRON_RETURN_IF_ERROR(MergeWhile(MergeRule::kErase, live));
    const PostingsReaderPtr now = postings();
    if (std::none_of(now->segments().begin(), now->segments().end(), [&](const auto& segment) {
          return !live.DeadOf(segment->members()).empty();
        })) {
      return OkStatus();
    }
    context_->runtime->SleepFor(std::chrono::milliseconds(5));
  }
}

IndexStats PostingsIndex::Stats() const {
  IndexStats stats;
  const PostingsReaderPtr now = postings();
  for (const SegmentPtr& segment : now->segments()) {
    stats.memory_bytes += segment->memory_bytes();
    stats.disk_bytes += IsInMemory(segment) ? 0 : segment->size_bytes();
  }
  return stats;
}

bool PostingsIndex::NeedsMaintenance() const {
  MutexLock lock(mutex_);
  return ChooseBySize(MergeRule::kUseful).has_value();
}

size_t PostingsIndex::FirstIdle() const {
  const Segments& segments = postings_->segments();
  size_t first = segments.size();
  while (first > 0 && !merging_.contains(segments[first - 1].get())) --first;
  return first;
}

std::optional<PostingsIndex::Run> PostingsIndex::ChooseBySize(MergeRule rule) const {
  const Segments& segments = postings_->segments();
  const bool is_small = rule == MergeRule::kSmall;
  for (size_t begin = FirstIdle(); begin < segments.size(); ++begin) {
    uint64_t weight = 0;
    uint64_t member_count = 0;
    size_t end = begin;
    for (; end < segments.size() && segments[end]->range() == segments[begin]->range(); ++end) {
      const SegmentPtr& segment = segments[end];
      if (weight + WeightOf(segment) > (is_small ? kSmallMergeBytesMax : kMergeBytesMax) ||
          member_count + segment->member_count() > kMergeMembersMax ||
          (is_small && !IsInMemory(segment))) {
        break;
      }
      weight += WeightOf(segment);
      member_count += segment->member_count();
    }
    if (end > begin + 1 && weight >= (kMergeFactor + 1) * WeightOf(segments[begin]))
      return Run{begin, end};
  }
  return std::nullopt;
}

std::optional<PostingsIndex::Run> PostingsIndex::Choose(MergeRule rule,
                                                        const LiveNumbers& live) const {
  const Segments& segments = postings_->segments();
  if (rule == MergeRule::kToFile) {
    Run run{FirstIdle()};
    while (run.begin < segments.size() && !IsInMemory(segments[run.begin])) ++run.begin;
    for (run.end = run.begin; run.end < segments.size(); ++run.end) {
      if (segments[run.end]->range() != segments[run.begin]->range()) break;
    }
    return run.begin < run.end ? std::optional(run) : std::nullopt;
  }
  const std::optional<Run> run = rule == MergeRule::kErase ? std::nullopt : ChooseBySize(rule);
  if (run.has_value() || rule == MergeRule::kSmall) return run;
  for (size_t i = 0; i < segments.size(); ++i) {
    if (merging_.contains(segments[i].get())) continue;
    const uint64_t dead_count = live.DeadOf(segments[i]->members()).size();
    if (dead_count > (rule == MergeRule::kErase ? 0 : segments[i]->member_count() / 3))
      return Run{i, i + 1};
  }
  return std::nullopt;
}

Status PostingsIndex::MergeWhile(MergeRule rule, const LiveNumbers& live) {
  for (;;) {
    VECTRON_ASSIGN_OR_RETURN(const bool has_merged, Merge(rule, live));
    if (!has_merged) return OkStatus();
  }
}

StatusOr<bool> PostingsIndex::Merge(MergeRule rule, const LiveNumbers& live) {
  Segments inputs;
  bool to_file = rule == MergeRule::kToFile;
  {
    MutexLock lock(mutex_);
    std::optional<Run> run = Choose(rule, live);
    if (!run.has_value()) return false;
    const Segments& segments = postings_->segments();
    uint64_t bytes = 0;
    for (size_t i = run->begin; i < run->end; ++i) {
      bytes += segments[i]->size_bytes();
      to_file |= !IsInMemory(segments[i]) || bytes >= kFileBytesMin;
    }
    // A file is of no use to a restart while an earlier segment is only in memory.
    for (; to_file && run->begin > 0; --run->begin) {
      const SegmentPtr& before = segments[run->begin - 1];
      if (!IsInMemory(before) || merging_.contains(before.get()) ||
          before->range() != segments[run->begin]->range()) {
        break;
      }
    }
    for (size_t i = run->begin; i < run->end; ++i)
      merging_.insert(inputs.emplace_back(segments[i]).get());
  }
  const StatusOr<SegmentPtr> merged = Write(inputs, to_file, live);
  MutexLock lock(mutex_);
  for (const SegmentPtr& input : inputs) merging_.erase(input.get());
  VECTRON_RETURN_IF_ERROR(merged.status());
  Segments segments = postings_->segments();
  const auto first = std::find(segments.begin(), segments.end(), inputs.front());
  *first = *merged;
  segments.erase(first + 1, first + static_cast<ptrdiff_t>(inputs.size()));
  postings_ = std::make_shared<PostingsReader>(std::move(segments));
  return true;
}

StatusOr<SegmentPtr> PostingsIndex::Write(const Segments& inputs, bool to_file,
                                          const LiveNumbers& live) {
  std::optional<SegmentWriter> writer;
  if (to_file) {
    VECTRON_ASSIGN_OR_RETURN(IndexFilePtr file, context_->NewFile(".postings", 0));
    writer.emplace(std::move(file), context_->pages, context_->runtime);
    if (!IsInMemory(inputs.front())) CoverageMark("postings_file_merged");
  } else {
    writer.emplace();
  }
  return Postings(inputs).Merge(values_, live, context_->is_closing, &*writer);
}

}  // namespace vectron::index
