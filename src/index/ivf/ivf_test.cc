#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <numeric>
#include <set>

#include "base/runtime.h"
#include "index/common/search_trace.h"
#include "index/ivf/ivf_files.h"
#include "index/ivf/ivf_search.h"
#include "index/ivf/ivf_updater.h"
#include "index/testing/fixtures.h"
#include "index/testing/synthetic_datasets.h"

namespace vectron::index {
namespace {

using Cleanup = IvfUpdater::Cleanup;
using testing::Vectors;

class MapSource final : public VectorSource {
 public:
  Status Read(std::span<Request> requests) const override {
    for (Request& request : requests) {
      const auto found = vectors.find(request.label);
      request.is_found = found != vectors.end();
      if (request.is_found)
        std::copy(found->second.begin(), found->second.end(), request.vector.begin());
    }
    return error;
  }

  std::map<Number, std::vector<float>> vectors;
  Status error;
};

// The lists are small, so that a few thousand vectors make a tree with several levels.
class IvfTest : public ::testing::Test {
 protected:
  void Create(Metric metric, size_t dimension, size_t list_size_max = 48) {
    metric_ = metric;
    options_ = {std::make_shared<IvfContext>(
                    IvfContext{IvfSpace(metric, dimension), list_size_max, cache_}),
                source_,
                [this] { return edits_; },
                &SystemRuntime(),
                [this]() -> StatusOr<IndexFilePtr> {
                  return std::make_shared<IndexFile>(dir_.Join(std::to_string(++file_count_)));
                },
                /*buffer_bytes=*/256 << 10};
    updater_ = IvfUpdater::Open(options_, {}, &edits_).value();
    directory_ = std::make_shared<IvfDirectory>();
  }

  Status InsertBatch(IvfBatch batch) {
    return updater_->Insert({{std::make_shared<const IvfBatch>(std::move(batch))}}, live_);
  }

  // Inserts batches that grow from one vector to `batch_size_max_`, and then start over.
  void Insert(const Vectors& vectors) {
    for (size_t next = 0, size = 1; next < vectors.size();
         size = size < batch_size_max_ ? 2 * size : 1) {
      IvfBatch batch;
      for (; next < vectors.size() && batch.numbers.size() < size; ++next) {
        batch.numbers.push_back(live_.end() + batch.numbers.size());
        batch.values.insert(batch.values.end(), vectors[next].begin(), vectors[next].end());
        source_->vectors[batch.numbers.back()] = vectors[next];
      }
      live_ = live_.After(batch.numbers.back() + 1, {});
      ASSERT_EQ(InsertBatch(std::move(batch)), OkStatus());
      if (!updater_->IsBufferFull()) continue;
      Checkpoint();
      Clean(Cleanup::kFiles);
    }
  }

  template <typename Predicate>
  void Delete(const Predicate& should_delete) {
    NumberSet dead;
    std::erase_if(source_->vectors, [&](const auto& entry) {
      if (should_delete(entry.first)) dead.Add(entry.first);
      return dead.Contains(entry.first);
    });
    live_ = live_.After(live_.end(), dead);
  }

  // Gives points new numbers, as an edit of their payloads does.
  template <typename Predicate>
  void Edit(const Predicate& should_edit) {
    std::vector<IvfEdits::Edit> edits;
    NumberSet dead;
    Number next = live_.end();
    for (const auto& [number, vector] : std::map(source_->vectors)) {
      if (!should_edit(number)) continue;
      edits.push_back({edits_.MemberOf(number), next});
      source_->vectors[next++] = vector;
      source_->vectors.erase(number);
      dead.Add(number);
    }
    live_ = live_.After(next, dead);
    edits_ = edits_.With(std::move(edits));
  }
  void Renumber() { updater_->Renumber(std::exchange(edits_, {})); }

  void Clean(Cleanup cleanup) {
    updater_->PlanCleanup(cleanup, live_);
    while (updater_->has_plan()) ASSERT_EQ(updater_->CleanSome(live_), OkStatus());
  }

  void Checkpoint() {
    const std::vector<IvfFilePtr> files = updater_->Checkpoint(edits_.All()).value();
    saved_.clear();
    for (const IvfFilePtr& file : files) saved_.push_back(file->file);
  }

  std::vector<Hit> Search(const std::vector<float>& query, const SearchOptions& options,
                          const NumberSet* selected = nullptr) {
    return SearchIvf({updater_->Snapshot(), {}, directory_, edits_}, Scope(selected), query,
                     options)
        .value();
  }
  IvfScope Scope(const NumberSet* selected) const {
    return {source_.get(), &live_, selected, source_->vectors.size()};
  }

  // Compares with distances in doubles. Fails unless the searches use the lists, and read few
  // vectors.
  double Recall(const Vectors& queries, uint32_t ef, const NumberSet* selected = nullptr) {
    return RecallWith(queries, {.ef = ef}, selected);
  }
  double RecallWith(const Vectors& queries, Effort effort, const NumberSet* selected = nullptr) {
    size_t found = 0;
    for (const std::vector<float>& query : queries) {
      std::vector<double> distances;
      for (const auto& [number, vector] : source_->vectors) {
        if (selected == nullptr || selected->Contains(number))
          distances.push_back(testing::TrueDistance(metric_, query, vector));
      }
      std::nth_element(distances.begin(), distances.begin() + 9, distances.end());
      const SearchTrace trace;
      const std::vector<Hit> hits = Search(query, {.effort = effort}, selected);
      EXPECT_STREQ(trace.plan(), "ivf");
      EXPECT_LE(trace.vector_read_count(), 16 * effort.Width(10) + 400);
      std::set<Number> numbers;
      for (const Hit& hit : hits) {
        EXPECT_TRUE(numbers.insert(hit.label).second);
        EXPECT_TRUE(selected == nullptr || selected->Contains(hit.label));
        found += testing::TrueDistance(metric_, query, source_->vectors.at(hit.label)) <=
                 distances[9] + 1e-5 * std::abs(distances[9]);
      }
    }
    return static_cast<double>(found) / 10 / static_cast<double>(queries.size());
  }

  // Returns the members that are not spilled, and checks the shape of the tree.
  std::multiset<Number> Members(const IvfTree& tree, IvfNodeId id) {
    const IvfNode& node = tree.node(id);
    EXPECT_LE(node.members.size(), tree.context().list_size_max);
    std::multiset<Number> numbers;
    for (const IvfMember member : node.members) {
      if (node.level > 0) numbers.merge(Members(tree, member.node()));
      if (node.level == 0 && !member.is_spilled()) numbers.insert(edits_.NumberOf(member.number()));
    }
    return numbers;
  }
  void ExpectHasExactlyLiveNumbers() {
    const auto tree = updater_->Snapshot();
    std::multiset<Number> live;
    for (const auto& [number, vector] : source_->vectors) live.insert(number);
    EXPECT_EQ(Members(*tree, tree->root()), live);
    EXPECT_EQ(tree->totals().vector_count, live.size());
  }

  // Returns the last 50 of the vectors as queries.
  static Vectors TakeQueries(Vectors* vectors) {
    Vectors queries(vectors->end() - 50, vectors->end());
    vectors->resize(vectors->size() - 50);
    return queries;
  }

  const vectron::testing::TempDir dir_;
  const std::shared_ptr<MapSource> source_ = std::make_shared<MapSource>();
  const std::shared_ptr<PageCache> cache_ = std::make_shared<PageCache>(1 << 20);
  Metric metric_ = Metric::kL2;
  LiveNumbers live_;
  IvfEdits edits_;
  int file_count_ = 0;
  size_t batch_size_max_ = 512;
  std::shared_ptr<IvfDirectory> directory_;
  IvfUpdater::Options options_;
  std::unique_ptr<IvfUpdater> updater_;
  std::vector<IndexFilePtr> saved_;
};

class IvfDatasetTest : public IvfTest, public ::testing::WithParamInterface<size_t> {};

TEST_P(IvfDatasetTest, FindsNeighborsInHardData) {
  const std::string_view name = testing::DatasetGenerators()[GetParam()].name;
  const auto data = testing::GenerateDataset(name, 8'000, 50, 1).value();
  Create(data.metric, data.dimension);
  Vectors vectors;
  Vectors queries;
  for (size_t i = 0; i < data.count(); ++i)
    vectors.emplace_back(data.Row(i).begin(), data.Row(i).end());
  for (size_t i = 0; i < 50; ++i) queries.emplace_back(data.Query(i).begin(), data.Query(i).end());
  Insert(vectors);
  ExpectHasExactlyLiveNumbers();
  EXPECT_GE(Recall(queries, 64), 0.95) << name;
  EXPECT_GE(RecallWith(queries, {.recall = 0.95}), 0.93) << name;
}

INSTANTIATE_TEST_SUITE_P(All, IvfDatasetTest,
                         ::testing::Range<size_t>(0, testing::DatasetGenerators().size()));

TEST_F(IvfTest, CommonOffsetCostsNoRecall) {
  for (const Metric metric : {Metric::kL2, Metric::kCosine, Metric::kDot}) {
    Delete([](Number) { return true; });
    Create(metric, 48);
    Vectors vectors = testing::ClusteredVectors(6'050, 48, 1);
    for (std::vector<float>& vector : vectors) {
      for (float& x : vector) x += metric == Metric::kL2 ? 10'000 : 100;
    }
    const Vectors queries = TakeQueries(&vectors);
    Insert(vectors);
    EXPECT_GE(Recall(queries, 64), 0.95) << MetricName(metric);
  }
}

TEST_F(IvfTest, EqualVectorsSplitAndHideNoOthers) {
  Create(Metric::kL2, 32);
  Vectors vectors = testing::ClusteredVectors(3'050, 32, 1, /*cluster_count=*/1);
  const Vectors queries = TakeQueries(&vectors);
  // They are at the center, which is nearer to most queries than any other centroid.
  std::vector<float> center(32);
  for (const std::vector<float>& vector : vectors) {
    for (size_t d = 0; d < center.size(); ++d) center[d] += vector[d] / 3'000;
  }
  Insert(vectors);
  Insert(Vectors(8'000, center));
  ExpectHasExactlyLiveNumbers();
  EXPECT_GE(Recall(queries, 64), 0.95);
}

TEST_F(IvfTest, FollowsDataThatIsSortedReplacedAndDeleted) {
  Create(Metric::kCosine, 64);
  Vectors queries;
  for (uint64_t topic = 0; topic < 40; ++topic) {
    Vectors vectors = testing::ClusteredVectors(402, 64, topic, /*cluster_count=*/2);
    for (auto& vector : vectors) std::rotate(vector.begin(), vector.begin() + topic, vector.end());
    if (topic >= 20) queries.insert(queries.end(), vectors.end() - 2, vectors.end());
    vectors.resize(400);
    Insert(vectors);
    // The second 20 topics replace the first.
    Delete([&](Number number) { return number + 8'000 < live_.end(); });
    Clean(Cleanup::kDead);
  }
  EXPECT_GE(Recall(queries, 32), 0.97);
  const uint64_t list_count = updater_->Snapshot()->totals().list_count;

  Delete([](Number number) { return number % 10 != 0; });
  EXPECT_GE(Recall(queries, 32), 0.97);
  Clean(Cleanup::kAllDead);
  ExpectHasExactlyLiveNumbers();
  EXPECT_GE(Recall(queries, 32), 0.97);
  EXPECT_LT(updater_->Snapshot()->totals().list_count, list_count / 3);

  Delete([](Number) { return true; });
  Clean(Cleanup::kAllDead);
  EXPECT_EQ(updater_->Snapshot()->totals().list_count, 1);
  Insert(testing::ClusteredVectors(500, 64, 1));
  ExpectHasExactlyLiveNumbers();
}

TEST_F(IvfTest, FiltersOfAnySelectivityKeepRecall) {
  Create(Metric::kL2, 32);
  Vectors vectors = testing::ClusteredVectors(12'050, 32, 1);
  const Vectors queries = TakeQueries(&vectors);
  Insert(vectors);
  for (const Number divisor : {2, 10, 100}) {
    NumberSet unrelated;
    NumberSet far;
    for (const auto& [number, vector] : source_->vectors) {
      if (number % divisor == 0) unrelated.Add(number);
      if (number % (divisor / 2) == 0 && vector[0] * queries[0][0] < 0) far.Add(number);
    }
    EXPECT_GE(Recall(queries, 64, &unrelated), 0.95) << divisor;
    EXPECT_GE(Recall(queries, 64, &far), 0.95) << divisor;
  }
}

TEST_F(IvfTest, FilteredSearchScoresOnlyMatchesAndSeesLaterChanges) {
  Create(Metric::kL2, 32);
  const Vectors vectors = testing::ClusteredVectors(12'000, 32, 1);
  NumberSet selected;
  for (size_t end = 8'000; end <= vectors.size(); end += 100) {
    const auto first = vectors.begin() + static_cast<ptrdiff_t>(source_->vectors.size());
    Insert({first, vectors.begin() + static_cast<ptrdiff_t>(end)});
    for (Number number = 50; number <= end; number += 50) selected.Add(number);
    // Asking for all matches shows any that the directory has lost.
    const SearchTrace trace;
    const auto count = static_cast<uint32_t>(selected.size());
    ASSERT_EQ(Search(vectors[end - 1], {.k = count}, &selected).size(), count);
    EXPECT_STREQ(trace.plan(), "ivf");
    EXPECT_LE(trace.compared_count(), 2 * count);
  }
  const auto tree = updater_->Snapshot();
  const std::optional<IvfTree::ListSet> lists = IvfDirectory().Find(*tree, selected, {});
  ASSERT_TRUE(lists.has_value());
  EXPECT_LE(lists->count, selected.size());
}

TEST_F(IvfTest, EditedPointsSurviveSplitsAndErasureAndAreFound) {
  Create(Metric::kL2, 32);
  Vectors vectors = testing::ClusteredVectors(6'050, 32, 1);
  const Vectors queries = TakeQueries(&vectors);
  for (auto first = vectors.begin(); first != vectors.end(); first += 2'000) {
    Insert({first, first + 2'000});
    Edit([](Number number) { return number % 3 > 0; });
  }
  Delete([](Number number) { return number % 7 == 0; });
  Clean(Cleanup::kAllDead);
  ExpectHasExactlyLiveNumbers();
  EXPECT_GE(Recall(queries, 64), 0.98);
  for (const Number divisor : {2, 20}) {
    NumberSet selected;
    for (const auto& [number, vector] : source_->vectors) {
      if (number % divisor == 0) selected.Add(number);
    }
    EXPECT_GE(Recall(queries, 64, &selected), 0.98) << divisor;
    const auto count = static_cast<uint32_t>(selected.size());
    EXPECT_EQ(Search(queries[0], {.k = count}, &selected).size(), count);
  }
}

TEST_F(IvfTest, EachSearchFindsTheEffortForItsTarget) {
  Create(Metric::kL2, 48);
  // One half of the data has no clusters, and the other has many.
  Vectors hard = testing::ClusteredVectors(6'050, 48, 1, /*cluster_count=*/1);
  Vectors easy = testing::ClusteredVectors(6'050, 48, 2, /*cluster_count=*/60);
  const Vectors hard_queries = TakeQueries(&hard);
  const Vectors easy_queries = TakeQueries(&easy);
  Insert(hard);
  Insert(easy);
  const auto work_of = [&](const Vectors& queries, double target) {
    EXPECT_GE(RecallWith(queries, {.recall = target}), target - 0.02) << target;
    const SearchTrace trace;
    for (const std::vector<float>& query : queries) Search(query, {.effort = {.recall = target}});
    return trace.compared_count();
  };
  EXPECT_LT(2 * work_of(easy_queries, 0.9), work_of(hard_queries, 0.9));
  EXPECT_LT(work_of(hard_queries, 0.8), work_of(hard_queries, 0.99));
}

TEST_F(IvfTest, BeamWidthGivesTheRecallThatItGivesInAGraph) {
  Vectors vectors = testing::FashionMnist("train", 8'050).value();
  const Vectors queries = TakeQueries(&vectors);
  Create(Metric::kL2, vectors[0].size());
  Insert(vectors);
  const auto graph = testing::MakeIndex({.dimension = static_cast<uint32_t>(vectors[0].size())});
  testing::PutAll(*graph, vectors);
  testing::IndexAll(*graph);
  for (const uint32_t ef : {1, 16, 64})
    EXPECT_GE(Recall(queries, ef), testing::RecallAt10(*graph, queries, ef) - 0.02) << ef;
}

TEST_F(IvfTest, TiesAreOrderedByLabel) {
  for (const Metric metric : {Metric::kL2, Metric::kCosine, Metric::kDot}) {
    Delete([](Number) { return true; });
    Create(metric, 32);
    const Vectors distinct = testing::ClusteredVectors(1'000, 32, 1, /*cluster_count=*/1);
    Vectors vectors;
    for (size_t i = 0; i < 4'000; ++i) vectors.push_back(distinct[i % 4 == 0 ? i / 4 : i % 4]);
    Insert(vectors);
    // The order of the labels has nothing to do with the order of insertion.
    const auto scramble = [](uint64_t label) { return Random(label).Next(); };
    const auto label_less = [&](uint64_t a, uint64_t b) { return scramble(a) < scramble(b); };
    for (const uint32_t k : {1, 10, 300, 1'500}) {
      SearchOptions options{.k = k, .effort = {.ef = 64}, .label_less = label_less};
      SearchOptions exact = options;
      exact.exact = true;
      const std::vector<Hit> hits = Search(distinct[1], options);
      EXPECT_TRUE(hits == Search(distinct[1], exact)) << MetricName(metric) << " " << k;
      options.after = exact.after = {ScoreOf(metric, hits.back().distance), [&](uint64_t label) {
                                       return label_less(hits.back().label, label);
                                     }};
      EXPECT_TRUE(Search(distinct[1], options) == Search(distinct[1], exact))
          << MetricName(metric) << " " << k;
    }
  }
}

TEST_F(IvfTest, CursorPagesThroughAllPoints) {
  Create(Metric::kDot, 16);
  Insert(testing::ClusteredVectors(2'000, 16, 1));
  const std::vector<float> query = testing::ClusteredVectors(1, 16, 2)[0];
  SearchOptions options{.k = 50, .effort = {.ef = 256}};
  std::set<Number> seen;
  for (std::vector<Hit> page; !(page = Search(query, options)).empty();) {
    for (const Hit& hit : page) EXPECT_TRUE(seen.insert(hit.label).second);
    options.after = {ScoreOf(metric_, page.back().distance), nullptr};
  }
  EXPECT_GE(seen.size(), 1'990);
}

TEST_F(IvfTest, RecommendsLikeAScan) {
  Create(Metric::kCosine, 32);
  const Vectors vectors = testing::ClusteredVectors(5'000, 32, 1);
  Insert(vectors);
  const ExampleScoring scoring{.kind = ExampleScoring::Kind::kBestScore,
                               .positives = {{vectors[1]}, {vectors[2]}},
                               .negatives = {{vectors[3]}}};
  const auto find = [&](bool is_exact) {
    std::set<Number> numbers;
    const auto hits = SearchByExamples({updater_->Snapshot(), {}}, Scope(nullptr),
                                       ExampleQuery({}, scoring), {.exact = is_exact});
    for (const ScoredHit& hit : hits.value()) numbers.insert(hit.label);
    return numbers;
  };
  const std::set<Number> exact = find(true);
  const SearchTrace trace;
  EXPECT_EQ(find(false), exact);
  EXPECT_STREQ(trace.plan(), "ivf_from_examples");
}

TEST_F(IvfTest, EveryCheckpointLoadsAsItWasWritten) {
  Create(Metric::kL2, 24, /*list_size_max=*/16);
  Random random(1);
  for (uint64_t round = 0; round < 40; ++round) {
    const Vectors vectors =
        testing::ClusteredVectors(1 + random.Below(round % 8 ? 30 : 600), 24, round);
    Insert(vectors);
    Delete([&](Number) { return random.Below(round % 13 == 12 ? 2 : 50) == 0; });
    if (round % 3 > 0) Edit([&](Number) { return random.Below(20) == 0; });
    if (round % 4 == 0) Renumber();
    Clean(static_cast<Cleanup>(random.Below(2) == 0 ? 0 : random.Below(5)));
    Checkpoint();
    const std::vector<Hit> hits = Search(vectors[0], {.effort = {.ef = 16}});
    const auto tree = updater_->Snapshot();
    // A crash leaves the files of a cleanup unlisted.
    if (round % 2 == 0) Clean(Cleanup::kAllChunks);
    updater_ = IvfUpdater::Open(options_, saved_, &edits_).value();
    const auto loaded = updater_->Snapshot();
    ASSERT_EQ(Members(*loaded, loaded->root()), Members(*tree, tree->root()));
    EXPECT_EQ(loaded->totals().chunk_count, tree->totals().chunk_count);
    EXPECT_EQ(Search(vectors[0], {.effort = {.ef = 16}}), hits);
  }
}

TEST_F(IvfTest, RenumberingWritesNoCodes) {
  Create(Metric::kL2, 32);
  Vectors vectors = testing::ClusteredVectors(3'050, 32, 1);
  const Vectors queries = TakeQueries(&vectors);
  Insert(vectors);
  Checkpoint();
  const size_t file_count = saved_.size();
  for (int round = 0; round < 3; ++round) {
    Edit([](Number) { return true; });
    Renumber();
    Checkpoint();
    EXPECT_EQ(updater_->files().back()->code_bytes, 0);
    EXPECT_EQ(saved_.size(), file_count + 1);
  }
  updater_ = IvfUpdater::Open(options_, saved_, &edits_).value();
  ExpectHasExactlyLiveNumbers();
  EXPECT_GE(Recall(queries, 64), 0.98);
}

TEST_F(IvfTest, FilesHoldLittleGarbageAndNoneAfterErasure) {
  Create(Metric::kL2, 32);
  Insert(testing::ClusteredVectors(10'000, 32, 1));
  const auto bytes_per_code = [&] {
    Checkpoint();
    uint64_t bytes = 0;
    for (const IvfFilePtr& file : updater_->files()) bytes += file->code_bytes;
    return static_cast<double>(bytes) / static_cast<double>(2 * source_->vectors.size());
  };
  const auto code_bytes = static_cast<double>(BytesPerCode(options_.context->space));
  EXPECT_LT(bytes_per_code(), 3 * code_bytes);
  Delete([](Number number) { return number % 2 == 0; });
  Clean(Cleanup::kAllDead);
  Checkpoint();
  Clean(Cleanup::kAllGarbage);
  EXPECT_LT(bytes_per_code(), 1.1 * code_bytes);
  const std::filesystem::directory_iterator files(dir_.path());
  EXPECT_EQ(std::distance(begin(files), end(files)), saved_.size());
}

TEST_F(IvfTest, ListsWhoseNewestMembersAreDeletedDoNotHideOthersInTheCache) {
  Create(Metric::kL2, 32);
  const Vectors vectors = testing::ClusteredVectors(3'300, 32, 1);
  Insert({vectors.begin(), vectors.begin() + 3'000});
  Checkpoint();
  // Small files are merged, and that rewrites only the ends of the lists.
  for (auto next = vectors.begin() + 3'000; next != vectors.end(); next += 2) {
    Insert({next, next + 2});
    Checkpoint();
  }
  Delete([](Number number) { return number > 3'000 && number % 3 != 0; });
  Clean(Cleanup::kFiles);
  Checkpoint();
  updater_ = IvfUpdater::Open(options_, saved_, &edits_).value();

  const auto tree = updater_->Snapshot();
  std::vector<IvfChunkRef> refs;
  for (std::vector<IvfNodeId> pending = {tree->root()}; !pending.empty();) {
    const IvfNode& node = tree->node(pending.back());
    pending.pop_back();
    if (node.level == 0) AppendChunkRefs(node, &refs);
    for (size_t i = 0; node.level > 0 && i < node.members.size(); ++i)
      pending.push_back(node.members[i].node());
  }
  const auto count_of = [](const IvfChunkRef& ref) { return ref.node->chunks[ref.chunk].count; };
  ASSERT_GT(std::count_if(refs.begin(), refs.end(), std::not_fn(count_of)), 10);
  for (const IvfChunkRef& ref : refs) {
    const auto codes = ReadChunks(tree->context(), *source_, {&ref, 1}, Caching::kFill).value();
    ASSERT_EQ(CodeCountOf(tree->space(), codes[0]), count_of(ref));
  }
  NumberSet selected;
  for (Number number = 3; number <= vectors.size(); number += 3) selected.Add(number);
  const Vectors queries(vectors.end() - 50, vectors.end());
  EXPECT_GE(Recall(queries, 64), 0.98);
  EXPECT_GE(Recall(queries, 64, &selected), 0.98);
}

TEST_F(IvfTest, NoCentroidResemblesAnErasedVector) {
  Create(Metric::kDot, 64);
  std::vector<float> secret(64);
  secret[0] = 1e6;
  Vectors vectors = testing::ClusteredVectors(3'000, 64, 1);
  vectors[5] = secret;
  Insert(vectors);
  const auto longest_centroid = [&] {
    const auto tree = updater_->Snapshot();
    double norm = 0;
    for (IvfNodeId id = 0; id < tree->id_end(); ++id)
      norm = std::max(norm, tree->Find(id) != nullptr ? tree->node(id).centroid->norm() : 0);
    return norm;
  };
  ASSERT_GT(longest_centroid(), 1'000);
  Delete([](Number number) { return number == 6; });
  for (int level = 0; level < 3; ++level) Clean(Cleanup::kAllDead);
  EXPECT_LT(longest_centroid(), 20);
  ExpectHasExactlyLiveNumbers();
}

TEST_F(IvfTest, ScanReadsOnlyThePointsThatHaveAVector) {
  Create(Metric::kL2, 8);
  const Vectors vectors = testing::ClusteredVectors(30, 8, 1);
  Insert(vectors);
  live_ = live_.After(10'000, {});
  const SearchTrace trace;
  EXPECT_EQ(Search(vectors[0], {}).size(), 10);
  EXPECT_EQ(trace.vector_read_count(), 30);
}

TEST_F(IvfTest, DamagedCodesAreComputedAgain) {
  Create(Metric::kL2, 32);
  Vectors vectors = testing::ClusteredVectors(3'050, 32, 1);
  const Vectors queries = TakeQueries(&vectors);
  Insert(vectors);
  Edit([](Number number) { return number % 2 == 0; });
  Checkpoint();
  for (const IndexFilePtr& file : saved_)
    testing::WriteFile(file->path(), std::string(std::filesystem::file_size(file->path()), 'x'));
  IvfEdits unused;
  EXPECT_EQ(ReasonOf(IvfUpdater::Open(options_, saved_, &unused).status()), Reason::kCorruption);

  EXPECT_GE(Recall(queries, 64), 0.98);
  Clean(Cleanup::kFiles);
  Checkpoint();
  updater_ = IvfUpdater::Open(options_, saved_, &edits_).value();
  EXPECT_GE(Recall(queries, 64), 0.98);
  for (const IvfFilePtr& file : updater_->files()) EXPECT_FALSE(file->is_damaged);
}

TEST_F(IvfTest, FailedReadIsNotCheckpointed) {
  Create(Metric::kL2, 8);
  Insert(testing::ClusteredVectors(48, 8, 1));
  source_->error = Corruption("a test");
  EXPECT_EQ(InsertBatch({{49}, std::vector<float>(8)}), source_->error);
  EXPECT_EQ(updater_->Checkpoint(edits_.All()).status(), source_->error);
}

}  // namespace
}  // namespace vectron::index
