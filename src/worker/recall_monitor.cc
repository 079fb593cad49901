#include "worker/recall_monitor.h"

#include <absl/container/flat_hash_set.h>
#include <xxhash.h>

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "base/budget.h"
#include "base/random.h"
#include "shard/read/shard_reader.h"

namespace vectron::worker {
namespace {

using Hit = SearchQuery::Hit;

// An exact search delays the reclamation of memory, and the closing of its shard.
constexpr std::chrono::seconds kExactSearchTimeMax{10};

// The target of searches in an IVF index that have no other setting for their effort.
constexpr double kDefaultIvfRecall = 0.95;
// A search with this many times the ef, and at least the minimum, finds nearly all neighbors.
constexpr uint32_t kReferenceEfFactor = 8;
constexpr uint32_t kReferenceEfMin = 1'536;
constexpr uint64_t kScannedCountMax = 128;
// A search adapts its effort, so a higher ef may find less than a lower one. Stopping at the first
// rung that finds everything overestimated the recall of IVF indexes by 0.02.
constexpr int kPerfectRungCount = 4;
// Learning takes this long in one go, and this share of the time.
constexpr std::chrono::milliseconds kLearningTime{250};
constexpr int kLearningTimeDivisor = 4;
// Of the searches that wait to be learned from.
constexpr size_t kLessonBytesMax = 4 << 20;
constexpr size_t kLessonsPerClientMax = 128;
constexpr size_t kLessonsMax = 512;

bool IsApproximateFirstPage(const SearchQuery& query) {
  constexpr uint32_t kHitCountMax = 1'000;
  return !query.params.exact() && !query.vector.empty() && query.indices.empty() &&
         !query.examples.has_value() && !query.after.has_value() && query.offset == 0 &&
         query.k <= kHitCountMax;
}

// Returns, for each rank in one of `shard_count` shards, the probability that the point of that
// rank is among the best `k` of all shards. Points are spread by hash, so the number of those that
// a shard holds is binomial.
std::vector<double> WeightsOfRanks(uint32_t k, uint32_t shard_count) {
  std::vector<double> weights(k, 1);
  if (shard_count == 1) return weights;
  const double p = 1.0 / shard_count;
  double exactly = std::pow(1 - p, k);  // The probability that the shard holds `rank` of them.
  double more = 1;
  for (uint32_t rank = 0; rank < k; ++rank) {
    more -= exactly;
    weights[rank] = std::max(more, 0.0);
    exactly *= (k - rank) / (rank + 1.0) * p / (1 - p);
  }
  return weights;
}

size_t BytesOfLesson(const SearchQuery& query) {
  return query.filter.ByteSize() + query.vector.size() * sizeof(float);
}

// Returns the sum of the weights of the ranks of `exact` that are among `found`.
double WeightOfFound(std::span<const Hit> exact, std::vector<Hit> found,
                     const std::vector<double>& weights) {
  double sum = 0;
  for (size_t rank = 0; rank < exact.size(); ++rank) {
    // Any point with the same score is as good, but can stand in only once. The id decides if the
    // search has returned approximate scores. Do not recompute them with a filter of ids: a shard's
    // first filter builds its payload indexes, and writes wait for that.
    const auto match = std::find_if(found.begin(), found.end(), [&](const Hit& hit) {
      return hit.score == exact[rank].score || hit.id == exact[rank].id;
    });
    if (match == found.end()) continue;
    found.erase(match);
    sum += weights[rank];
  }
  return sum;
}

std::vector<Hit> ToHits(const std::vector<ScoredRecord>& records) {
  std::vector<Hit> hits;
  for (const ScoredRecord& record : records) hits.push_back({record.score, record.record.id});
  return hits;
}

// Returns the hits whose points exist and have not been written since `index`.
StatusOr<std::vector<Hit>> UnchangedSince(const shard::Shard& shard, std::vector<Hit> hits,
                                          LogIndex index) {
  std::vector<PointId> ids;
  for (const Hit& hit : hits) ids.push_back(hit.id);
  VECTRON_ASSIGN_OR_RETURN(
      const std::vector<Record> records,
      shard::ReadOnce(shard, [&](shard::ShardReader& reader) { return reader.Get(ids, {}, {}); }));
  absl::flat_hash_set<PointId> unchanged;
  for (const Record& record : records) {
    if (record.version <= index.value()) unchanged.insert(record.id);
  }
  std::erase_if(hits, [&](const Hit& hit) { return !unchanged.contains(hit.id); });
  return hits;
}

prometheus::Family<prometheus::Counter>& AddRecallCounter(MetricsRegistry* registry,
                                                          const char* name, const char* help) {
  return prometheus::BuildCounter().Name(name).Help(help).Register(*registry);
}

}  // namespace

RecallMonitor::RecallMonitor(Runtime* runtime, const ShardTable* table, MetricsRegistry* registry,
                             int cpu_percent)
    : runtime_(*runtime),
      table_(*table),
      cpu_percent_(cpu_percent),
      samples_(AddRecallCounter(registry, "vectron_recall_samples_total",
                                "Searches that were repeated exactly, by collection.")),
      expected_(AddRecallCounter(registry, "vectron_recall_expected_hits_total",
                                 "Exact nearest neighbors of the sampled searches.")),
      found_(AddRecallCounter(registry, "vectron_recall_found_hits_total",
                              "Exact nearest neighbors that the sampled searches had found.")) {
  Report(CollectionMetrics<Series>::kOthers, {});  // So that the metrics exist from the start.
  if (cpu_percent == 0) return;
  task_.emplace(runtime,
                PeriodicTask::Options{.name = "recall",
                                      .period = std::chrono::seconds(1),
                                      .priority = ThreadPriority::kBackground},
                [this] { Run(); });
}

void RecallMonitor::Stop() {
  is_stopping_ = true;
  task_.reset();
}

uint32_t RecallMonitor::ChooseEf(const shard::DenseSearchFacts& facts, Observation* search) {
  const SearchQuery& query = *search->query;
  search->is_ivf = facts.is_ivf;
  const bool has_default_ef =
      query.params.ef() == 0 &&
      search->limits->ef == model::IndexSettings::default_instance().ef_search();
  const double fallback = facts.is_ivf && has_default_ef ? kDefaultIvfRecall : 0;
  const double target = query.params.recall() != 0 ? query.params.recall() : fallback;
  if (target == 0 || query.params.exact()) return 0;
  // A later page must repeat the search of the first.
  search->tuned = {
      search->shard,
      query.vector_name,
      search->client,
      std::string(search->limits->tenant),
      query.k - std::min(query.k, query.offset),
      XXH3_64bits(query.vector.data(), query.vector.size() * sizeof(float)) + facts.matching_count,
      facts};
  search->advice = tuner_.Advise(*search->tuned, target);
  // So few points are scanned, and there may be any number of such tenants.
  const uint64_t scanned_max = search->limits->tenant.empty()
                                   ? kScannedCountMax
                                   : shard::kExactMatchesPerEf * search->advice.ef;
  if (facts.matching_count <= scanned_max) search->advice.is_new = false;
  return search->advice.ef;
}

RecallMonitor::Sample RecallMonitor::MakeSample(const Observation& search, LogIndex read_index) {
  Sample sample{search.shard, *search.query, std::string(search.limits->tenant),
                search.limits->shard_count, read_index};
  const uint32_t ef =
      std::max(search.tuned ? search.advice.ef : search.limits->ef, search.query->k);
  sample.reference_ef = std::max(kReferenceEfMin, kReferenceEfFactor * std::min(ef, 1u << 16));
  sample.is_ivf = search.is_ivf;
  if (search.advice.is_new) sample.tuned = search.tuned;
  return sample;
}

void RecallMonitor::Offer(const Observation& search, LogIndex read_index,
                          const std::vector<ScoredRecord>& hits) {
  const bool is_lesson = search.advice.is_learning && search.advice.is_new && cpu_percent_ > 0;
  const bool is_due = is_due_.load(std::memory_order_relaxed);
  if ((!is_lesson && !is_due) || !IsApproximateFirstPage(*search.query)) return;
  if (is_lesson) {
    const size_t bytes = BytesOfLesson(*search.query);
    MutexLock lock(mutex_);
    const auto is_own = [&](const Sample& lesson) {
      return lesson.tuned->client == search.client && lesson.tenant == search.limits->tenant;
    };
    if (lessons_.size() < kLessonsMax && lesson_bytes_ + bytes <= kLessonBytesMax &&
        std::cmp_less(std::count_if(lessons_.begin(), lessons_.end(), is_own),
                      kLessonsPerClientMax)) {
      lessons_.push_back(MakeSample(search, read_index));
      lesson_bytes_ += BytesOfLesson(lessons_.back().query);
    }
  }
  if (!is_due) return;
  // Reservoir sampling (Vitter's Algorithm R). The first search after a pause would not do: it is
  // never the second one of a request or of a burst.
  const uint64_t count = ++offer_count_;
  if (Random(seed_ + count).Below(count) != 0) return;
  Sample sample = MakeSample(search, read_index);
  sample.hits = ToHits(hits);
  MutexLock lock(mutex_);
  sample_ = std::move(sample);
}

void RecallMonitor::Run() {
  Monitor();
  if (runtime_.Now() >= learning_pause_end_) Learn();
}

void RecallMonitor::Learn() {
  const TimePoint begin = runtime_.Now();
  while (runtime_.Now() < begin + kLearningTime && !is_stopping_) {
    std::optional<Sample> lesson;
    {
      MutexLock lock(mutex_);
      if (lessons_.empty()) break;
      lesson_bytes_ -= BytesOfLesson(lessons_.front().query);
      lesson = std::move(lessons_.front());
      lessons_.pop_front();
    }
    Calibrate(*lesson);
  }
  learning_pause_end_ = begin + (runtime_.Now() - begin) * kLearningTimeDivisor;
}

void RecallMonitor::Calibrate(const Sample& sample) {
  const HostedShardPtr hosted = table_.Find(sample.shard);
  if (hosted == nullptr) return;
  RecallTuner::Search search = *sample.tuned;
  // Searches scan the vectors that are not in the graph yet, and so have a higher recall for now.
  if (hosted->shard->backlog().vector_count > search.facts.vector_count / 10) return;
  const auto measure = [&](shard::ShardReader& reader) -> StatusOr<RecallTuner::Curve> {
    SearchExplanation explanation;
    const auto find = [&](const SearchQuery& query, uint32_t ef) -> StatusOr<std::vector<Hit>> {
      shard::ReadLimits limits{.shard_count = sample.shard_count, .tenant = sample.tenant};
      limits.choose_ef = [&search, ef](const shard::DenseSearchFacts& facts) {
        search.facts = facts;
        return ef;
      };
      VECTRON_ASSIGN_OR_RETURN(const auto records, reader.Search(query, {}, limits, &explanation));
      return ToHits(records);
    };
    SearchQuery reference = sample.query;
    reference.params.clear_skip_rescoring();
    VECTRON_ASSIGN_OR_RETURN(const std::vector<Hit> exact, find(reference, sample.reference_ef));
    const std::vector<double> weights = WeightsOfRanks(sample.query.k, sample.shard_count);
    const double expected = WeightOfFound(exact, exact, weights);
    RecallTuner::Curve recalls;
    recalls.fill(1);
    int perfect_count = 0;
    for (size_t rung = 0; rung < recalls.size() && expected > 0; ++rung) {
      const uint32_t ef = RecallTuner::EfOfRung(rung);
      if (ef >= sample.reference_ef) break;
      // No graph search has an ef below k.
      if (rung > 0 && ef <= sample.query.k && !sample.is_ivf) {
        recalls[rung] = recalls[rung - 1];
        continue;
      }
      VECTRON_ASSIGN_OR_RETURN(std::vector<Hit> found, find(sample.query, ef));
      // A scan tells nothing about the index, which a little more data would make the search use.
      if (rung == 0 && explanation.plan == "scan") return RecallTuner::StartingCurve(sample.is_ivf);
      recalls[rung] = WeightOfFound(exact, std::move(found), weights) / expected;
      perfect_count = recalls[rung] == 1 ? perfect_count + 1 : 0;
      if (perfect_count == kPerfectRungCount) break;
    }
    return recalls;
  };
  Budget budget({.clock = &runtime_,
                 .deadline = runtime_.Now() + kExactSearchTimeMax,
                 .cancelled = &is_stopping_});
  const StatusOr<RecallTuner::Curve> recalls =
      RunWithBudget(&budget, [&] { return shard::ReadOnce(*hosted->shard, measure); });
  if (recalls.ok()) tuner_.Record(search, *recalls);
}

void RecallMonitor::Monitor() {
  is_due_ = false;
  offer_count_ = 0;
  seed_ = runtime_.NewSeed();
  std::optional<Sample> sample;
  {
    MutexLock lock(mutex_);
    sample.swap(sample_);
  }
  if (const HostedShardPtr hosted = sample.has_value() ? table_.Find(sample->shard) : nullptr) {
    const TimePoint begin = runtime_.Now();
    if (sample->tuned.has_value()) Calibrate(*sample);
    Budget budget(
        {.clock = &runtime_, .deadline = begin + kExactSearchTimeMax, .cancelled = &is_stopping_});
    const StatusOr<Score> score =
        RunWithBudget(&budget, [&] { return Evaluate(*hosted->shard, *std::move(sample)); });
    if (score.ok() && score->expected > 0) Report(hosted->collection->name, *score);
    // The elapsed time is an upper bound of the CPU time, so a busy node takes fewer samples.
    pause_end_ = begin + (runtime_.Now() - begin) * 100 / cpu_percent_;
  }
  is_due_ = runtime_.Now() >= pause_end_;
}

StatusOr<RecallMonitor::Score> RecallMonitor::Evaluate(const shard::Shard& shard, Sample sample) {
  const uint32_t k = sample.query.k;
  sample.is_ivf ? sample.query.params.set_ef(sample.reference_ef)
                : sample.query.params.set_exact(true);
  sample.query.params.clear_skip_rescoring();
  VECTRON_ASSIGN_OR_RETURN(const std::vector<ScoredRecord> nearest,
                           shard::ReadOnce(shard, [&](shard::ShardReader& reader) {
                             return reader.Search(sample.query, {}, {.tenant = sample.tenant},
                                                  nullptr);
                           }));
  VECTRON_ASSIGN_OR_RETURN(const std::vector<Hit> exact,
                           UnchangedSince(shard, ToHits(nearest), sample.read_index));
  VECTRON_ASSIGN_OR_RETURN(std::vector<Hit> found,
                           UnchangedSince(shard, sample.hits, sample.read_index));
  // A hit that has been written since may rightly have taken the place of an exact one.
  const size_t changed_count = sample.hits.size() - found.size();
  const size_t count = std::min(exact.size(), k - std::min<size_t>(k, changed_count));

  const std::vector<double> weights = WeightsOfRanks(k, sample.shard_count);
  const std::span<const Hit> expected = std::span(exact).first(count);
  return Score{
      std::accumulate(weights.begin(), weights.begin() + static_cast<ptrdiff_t>(count), 0.0),
      WeightOfFound(expected, std::move(found), weights)};
}

void RecallMonitor::Report(std::string_view collection, Score score) {
  series_.Update(collection, runtime_.Now(), [&](const std::string& label, Series* series) {
    if (series->samples == nullptr) {
      *series = {AddOwned(&samples_, {{"collection", label}}),
                 AddOwned(&expected_, {{"collection", label}}),
                 AddOwned(&found_, {{"collection", label}})};
    }
    if (score.expected > 0) series->samples->Increment();
    series->expected->Increment(score.expected);
    series->found->Increment(score.found);
  });
}

}  // namespace vectron::worker
