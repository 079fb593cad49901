#include <gtest/gtest.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <thread>

#include "base/testing/eventually.h"
#include "base/testing/manual_runtime.h"
#include "shard/apply/command.h"
#include "shard/maintenance/compaction.h"
#include "shard/read/shard_reader.h"
#include "shard/shard_summary.h"
#include "shard/state/shard_state.h"
#include "shard/testing/shard_fixture.h"

namespace vectron::shard {
namespace {

class UnloadingTest : public ShardFixture {
 protected:
  static constexpr uint64_t kLimitBytes = 1 << 30;

  UnloadingTest() { options_.opens_on_demand = true; }
  // The shard uses memory_, so it must be destroyed first.
  ~UnloadingTest() override { Kill(); }

  void Open() {
    ShardEnvironment environment = Environment();
    environment.runtime = runtime_;
    environment.memory = &memory_;
    Kill();
    shard_ = Shard::Open(options_, environment).value();
    shard_->Declare(declared_);
  }
  void Fill(uint64_t count = 300) {
    for (const uint64_t end = next_id_ + count; next_id_ < end; ++next_id_)
      ASSERT_TRUE(Upsert({MakePoint(PointId(next_id_), &random_)}).ok());
  }
  void Unload() {
    ASSERT_TRUE(Eventually([&] {
      shard_->DoIndexWork(1024);
      return shard_->Unload().value();
    }));
  }
  void OpenFillAndUnload() {
    Open();
    Fill();
    Unload();
  }
  void ApplyEntry(std::string command) {
    log_.push_back({{}, std::move(command)});
    ASSERT_TRUE(ApplyLog(last().value(), last().value()).ok());
  }
  Status Search() const {
    SearchQuery query;
    query.vector.assign(8, 1);
    query.k = 3;
    return SearchIn(*shard_, query, {}).status();
  }
  void PinGraphs() {
    for (const int field : {0, 1})
      options_.descriptor.vectors[field].index.set_kind(model::IndexSettings::KIND_HNSW);
  }
  // Makes the process look as if only `bytes` could still be reserved.
  void LeaveFree(uint64_t bytes) {
    used_bytes_ = (kLimitBytes + memory_.high_watermark_bytes()) / 2 - bytes;
  }
  Residency residency() const { return shard_->usage().residency; }
  // A search succeeds shortly before the load ends, while other reads may still be deferred.
  bool SearchUntilLoaded() const {
    return Eventually([&] { return Search().ok() && residency() == Residency::kLoaded; });
  }

  testing::ManualRuntime manual_runtime_;
  Runtime* runtime_ = &SystemRuntime();
  Random random_{1};
  uint64_t next_id_ = 0;
  DeclaredIndexes declared_;
  std::atomic<uint64_t> used_bytes_{0};
  MemoryGovernor memory_{kLimitBytes, [this] { return used_bytes_.load(); }};
};

TEST_F(UnloadingTest, DescribesItselfWithoutLoadingEvenAfterARestart) {
  Open();
  Fill();
  ASSERT_TRUE(Write(DeletePoints{{PointId(1)}}).ok());
  ApplyEntry(EncodeFenceCommand({7, 9}, *shard_->applied().descriptor, nullptr));
  IndexAllVectors();
  const ShardStats before = shard_->Stats();
  const StateHash hash = shard_->applied().hash;
  const GarbageStats garbage = shard_->applied().garbage;
  Unload();
  for (int start = 0; start < 2; ++start, Open()) {
    shard_->Tick();
    const ShardStats stats = shard_->Stats();
    EXPECT_EQ(stats.point_count, 299u);
    EXPECT_EQ(stats.indexed_vector_count, before.indexed_vector_count);
    EXPECT_EQ(stats.vector_bytes, before.vector_bytes);
    EXPECT_GT(stats.index_bytes, before.index_bytes / 2);
    EXPECT_GT(stats.store_bytes, stats.vector_bytes / 2);
    EXPECT_EQ(shard_->applied().hash, hash);
    EXPECT_EQ(shard_->DurableIndex(), last());
    EXPECT_EQ(shard_->applied().garbage, garbage);
    EXPECT_EQ(shard_->applied().fence, (Fence{7, 9}));
    EXPECT_EQ(*shard_->applied().descriptor, options_.descriptor);
    EXPECT_TRUE(shard_->usage().is_warm);
    EXPECT_EQ(residency(), Residency::kUnloaded);
  }
  ExpectEqualToModel();
  EXPECT_EQ(residency(), Residency::kLoaded);
}

// Of 300 points, 100 have a value in "tag", and 50 in "text".
class MonitoringTest : public UnloadingTest {
 protected:
  MonitoringTest() {
    declared_.payload = {{"tag", {.type = PayloadType::kKeyword}},
                         {"text", {.type = PayloadType::kText}}};
  }
  void SetUp() override {
    Open();
    Fill();
    for (uint64_t id = 0; id < 150; ++id)
      ASSERT_TRUE(
          Write(SetPayload{{PointId(id)}, id < 100 ? R"({"tag":"a"})" : R"({"text":""})"}).ok());
    Unload();
  }
  uint64_t Monitor(const std::string& field) const {
    StatusOr<uint64_t> count;
    const auto read = [&](ShardReader& reader) {
      count = reader.Count(NonEmptyFieldFilter(field), {});
      return count.status();
    };
    EXPECT_EQ(shard_->Read(read, {}, ViewLease::kNone, ReadPurpose::kMonitoring), OkStatus());
    return count.value_or(0);
  }
};

TEST_F(MonitoringTest, SummaryHasTheCountsOfIndexedFieldsUntilAWrite) {
  for (int start = 0; start < 2; ++start, Open()) {
    EXPECT_EQ(shard_->SummarizedFieldCount("tag"), 100u);
    EXPECT_EQ(shard_->SummarizedFieldCount("text"), 50u);
    EXPECT_EQ(shard_->SummarizedFieldCount("other"), std::nullopt);
    EXPECT_EQ(residency(), Residency::kUnloaded);
  }
  used_bytes_ = kLimitBytes;  // The write cannot be followed by a load.
  options_.large_index_bytes = 1;
  Open();
  ASSERT_TRUE(Write(SetPayload{{PointId(200)}, R"({"tag":"b"})"}).ok());
  EXPECT_EQ(shard_->SummarizedFieldCount("tag"), std::nullopt);
  EXPECT_EQ(Monitor("tag"), 101u);
}

TEST_F(MonitoringTest, SummaryWithoutCountsIsCompletedWithoutLoadingTheShard) {
  const std::string path = shard_->Load(Residency::kStoreOpen).value()->path();
  Unload();
  ShardSummary summary = ReadSummary(path).value().summary;
  summary.field_counts.clear();  // As version 2.0 wrote it.
  ASSERT_EQ(SaveSummary(summary, path), OkStatus());
  options_.large_index_bytes = 1;
  Open();
  EXPECT_EQ(shard_->SummarizedFieldCount("tag"), std::nullopt);
  EXPECT_EQ(Monitor("tag"), 100u);
  EXPECT_EQ(Monitor("text"), 50u);
  EXPECT_EQ(residency(), Residency::kStoreOpen);
  EXPECT_FALSE(shard_->usage().is_used);
  Unload();
  EXPECT_EQ(shard_->SummarizedFieldCount("tag"), 100u);
  EXPECT_EQ(shard_->SummarizedFieldCount("text"), 50u);
  EXPECT_TRUE(SearchUntilLoaded());
  ExpectEqualToModel();
}

TEST_F(MonitoringTest, LoadedShardStaysIdle) {
  ASSERT_TRUE(SearchUntilLoaded());
  const ShardUsage before = shard_->usage();
  EXPECT_EQ(Monitor("tag"), 100u);
  EXPECT_EQ(shard_->usage().used_at, before.used_at);
  EXPECT_EQ(shard_->usage().accessed_at, before.accessed_at);
}

TEST_F(UnloadingTest, ElectionsDoNotLoadItAndCountAsDurableOnlyOnceFlushed) {
  OpenFillAndUnload();
  const LogIndex durable = last();
  ApplyEntry("");
  EXPECT_EQ(residency(), Residency::kUnloaded);
  EXPECT_EQ(shard_->AppliedIndex(), last());
  EXPECT_EQ(shard_->DurableIndex(), durable);
  MakeDurable();
  Open();
  EXPECT_EQ(shard_->AppliedIndex(), last());
}

TEST_F(UnloadingTest, BackgroundWorkOpensOnlyTheStoreAndIsNoUse) {
  Open();
  Fill();
  ApplyEntry(EncodeDescriptorCommand(shard_->applied().descriptor));
  Unload();
  const ShardStats before = shard_->Stats();
  EXPECT_TRUE(VerifyShard(*shard_, last(), [] { return OkStatus(); }).ok());
  EXPECT_TRUE(ScanForExpired(*shard_, {}, {}, PointId()).ok());
  EXPECT_EQ(ExportSnapshot(*shard_, dir_.Join("backup"))->point_count, 300u);
  ASSERT_FALSE(shard_->Scrub(1)->is_pass_complete);
  EXPECT_FALSE(shard_->Unload().value());
  while (!shard_->Scrub(1 << 20).value().is_pass_complete) shard_->Tick();
  EXPECT_EQ(residency(), Residency::kStoreOpen);
  EXPECT_FALSE(shard_->usage().is_used);
  EXPECT_EQ(shard_->Stats().index_bytes, before.index_bytes);
  EXPECT_EQ(shard_->Stats().unindexed_vector_count, 0u);
  Unload();
}

TEST_F(UnloadingTest, OutdatedSummaryIsNotTrusted) {
  OpenFillAndUnload();
  used_bytes_ = kLimitBytes;
  options_.large_index_bytes = 1;
  Open();
  Fill(5);  // The indexes do not fit, so the summary stays on disk.
  MakeDurable();
  Open();
  EXPECT_EQ(shard_->AppliedIndex(), last());
  EXPECT_EQ(shard_->Stats().point_count, 305u);
  used_bytes_ = 0;
  ASSERT_TRUE(SearchUntilLoaded());
  ExpectEqualToModel();
}

TEST_F(UnloadingTest, DamagedSummaryIsIgnored) {
  OpenFillAndUnload();
  std::ofstream(StateDir() + "/SUMMARY") << "damaged";
  Open();
  EXPECT_EQ(residency(), Residency::kLoaded);
  ExpectEqualToModel();
}

TEST_F(UnloadingTest, StoreThatIsLostMeanwhileStopsTheShard) {
  OpenFillAndUnload();
  std::filesystem::remove(StateDir() + "/store/CURRENT");
  EXPECT_EQ(ReasonOf(Search()), Reason::kCorruption);
  EXPECT_EQ(ReasonOf(shard_->CorruptionStatus()), Reason::kCorruption);
}

TEST_F(UnloadingTest, BuildsAnIndexThatIsDeclaredMeanwhile) {
  OpenFillAndUnload();
  declared_.payload["n"] = {.type = PayloadType::kInteger};
  Open();
  ASSERT_TRUE(Eventually([&] { return shard_->usage().is_warm; }));
  EXPECT_EQ(residency(), Residency::kLoaded);
  Unload();
  Open();
  EXPECT_TRUE(shard_->usage().is_warm);
  EXPECT_EQ(residency(), Residency::kUnloaded);
}

TEST_F(UnloadingTest, CompactsItsGarbage) {
  Open();
  Fill();
  ASSERT_TRUE(Write(DeletePoints{{PointId(1), PointId(2)}}).ok());
  Unload();
  std::atomic<bool> cancelled{false};
  Compaction compaction(shard_.get(), &cancelled);
  ASSERT_TRUE(compaction.Run().ok());
  EXPECT_FALSE(shard_->Unload().value());
  ASSERT_TRUE(compaction.Commit().ok());
  EXPECT_TRUE(shard_->applied().garbage.empty());
  ExpectEqualToModel();
}

TEST_F(UnloadingTest, LargeShardDefersSearchesAndVectorsUntilItFits) {
  options_.large_index_bytes = 1;
  OpenFillAndUnload();
  const UpsertPoints write{{{PointId(1), {{"", {1}}}, ""}}};
  used_bytes_ = kLimitBytes;
  ASSERT_TRUE(Eventually([&] { return Search().ToString().contains("--memory-limit-bytes"); }));
  EXPECT_EQ(ReasonOf(Search()), Reason::kUnavailable);
  EXPECT_GT(shard_->Stats().unindexed_vector_count, 0u) << "it must not look green";
  EXPECT_EQ(ReasonOf(shard_->CheckWritable(write)), Reason::kUnavailable);
  EXPECT_EQ(GetFrom(*shard_, {{PointId(1)}}, {})->size(), 1u);
  EXPECT_EQ(Write(DeletePoints{{PointId(1)}}).value(), 1u);
  used_bytes_ = 0;
  EXPECT_TRUE(shard_->CheckWritable(write).ok());
  ASSERT_TRUE(SearchUntilLoaded());
  ExpectEqualToModel();
}

TEST_F(UnloadingTest, AShardThatCanNeverBeLoadedDoesNotLookIndexedBeforeAnySearch) {
  PinGraphs();
  OpenFillAndUnload();
  const ShardStats roomy = shard_->Stats();
  ASSERT_EQ(roomy.unindexed_vector_count, 0u);
  MemoryGovernor small(roomy.index_bytes, [] { return uint64_t{0}; });
  ShardEnvironment environment = Environment();
  environment.memory = &small;
  Kill();
  const ShardStats stats = Shard::Open(options_, environment).value()->Stats();
  EXPECT_EQ(stats.indexed_vector_count, 0u);
  EXPECT_EQ(stats.unindexed_vector_count, roomy.indexed_vector_count);
  EXPECT_TRUE(stats.lacks_index_memory);
  EXPECT_FALSE(roomy.lacks_index_memory);
}

TEST_F(UnloadingTest, DeletesMakeAnUnloadedShardFit) {
  PinGraphs();
  options_.large_index_bytes = 1;
  Open();
  Fill(3'000);
  Unload();
  LeaveFree(50'000);
  EXPECT_EQ(ReasonOf(shard_->Load(Residency::kLoaded).status()), Reason::kMemoryFull);
  DeletePoints most;
  for (uint64_t id = 10; id < next_id_; ++id) most.ids.emplace_back(id);
  ASSERT_TRUE(Write(most).ok());
  ASSERT_TRUE(SearchUntilLoaded());
  ExpectEqualToModel();
}

TEST_F(UnloadingTest, AfterACrashAShardThatDoesNotFitOpensOnlyItsStore) {
  PinGraphs();
  options_.large_index_bytes = 1;
  Open();
  Fill();
  MakeDurable();
  LeaveFree(1'000);
  Open();
  EXPECT_EQ(residency(), Residency::kStoreOpen);
  EXPECT_FALSE(shard_->usage().is_warm);
  EXPECT_EQ(ReasonOf(Search()), Reason::kUnavailable);
  EXPECT_EQ(Write(DeletePoints{{PointId(1)}}).value(), 1u);
  used_bytes_ = 0;
  ASSERT_TRUE(SearchUntilLoaded());
  ExpectEqualToModel();
}

TEST_F(UnloadingTest, AStartAndASnapshotChooseTheIndexThatFits) {
  options_.large_index_bytes = 1;
  Open();
  Fill();
  MakeDurable();
  const std::string snapshot = dir_.Join("snapshot");
  ASSERT_TRUE(shard_->SaveSnapshot(snapshot).ok());
  LeaveFree(100'000);
  Open();
  EXPECT_EQ(shard_->Stats().ivf_fields.size(), 2u);
  EXPECT_EQ(Search(), OkStatus());
  ASSERT_EQ(shard_->RestoreSnapshot(snapshot), OkStatus());
  EXPECT_EQ(shard_->Stats().ivf_fields.size(), 2u);
  EXPECT_EQ(Search(), OkStatus());
  EXPECT_TRUE(memory_.Fits(99'999)) << "memory is still reserved";
}

TEST_F(UnloadingTest, AStartWithLessMemoryEndsAlthoughAnIndexChangeIsPending) {
  options_.large_index_bytes = 1;
  PinGraphs();
  for (const int field : {0, 1}) options_.descriptor.vectors[field].index.set_m(64);
  declared_.vectors = options_.descriptor.vectors;
  Open();
  Fill();
  MakeDurable();
  for (const int field : {0, 1}) options_.descriptor.vectors[field].index.set_m(4);
  declared_.vectors = options_.descriptor.vectors;
  LeaveFree(100'000);
  Open();
  EXPECT_EQ(Search(), OkStatus());
}

TEST_F(UnloadingTest, AGraphThatIsBeingReplacedServesAndGrowsOnlyWithItsReplacement) {
  declared_.vectors = options_.descriptor.vectors;
  Open();
  Fill();
  used_bytes_ = memory_.high_watermark_bytes();
  std::atomic<bool> is_paused = true;
  scheduler_->Submit(Scheduler::Priority::kHigh, [&] { is_paused.wait(true); });
  ASSERT_EQ(shard_->SetIndexSize(IndexSize::kSmallest), OkStatus());
  const UpsertPoints write{{{PointId(1), {{"", {1}}}, ""}}};
  EXPECT_EQ(shard_->CheckWritable(write), OkStatus());
  Fill(10);
  EXPECT_EQ(ReasonOf(shard_->CheckWritable(write)), Reason::kUnavailable);
  EXPECT_EQ(shard_->CheckWritable(DeletePoints{{PointId(1)}}), OkStatus());
  EXPECT_EQ(Search(), OkStatus());
  EXPECT_TRUE(shard_->Stats().ivf_fields.empty());
  is_paused = false;
  is_paused.notify_all();
  ASSERT_TRUE(Eventually([&] { return shard_->Stats().ivf_fields.size() == 2; }));
  EXPECT_EQ(shard_->CheckWritable(write), OkStatus());
}

TEST_F(UnloadingTest, StaysLoadedForAnExportButNotForAQuery) {
  const auto pin = [&](ViewLease lease) {
    return shard_->Read([](ShardReader&) { return OkStatus(); }, {}, lease);
  };
  OpenFillAndUnload();
  ASSERT_TRUE(pin(ViewLease::kShort).ok());
  Unload();
  ASSERT_TRUE(Search().ok());
  ASSERT_TRUE(pin(ViewLease::kLong).ok());
  ASSERT_TRUE(Eventually([&] { return shard_->usage().is_warm; }));
  EXPECT_FALSE(shard_->Unload().value());
  ASSERT_TRUE(shard_->Close().ok());
  EXPECT_EQ(residency(), Residency::kUnloaded);
}

TEST_F(UnloadingTest, AutomaticIndexesKeepTheirTenantAndTheirLastUse) {
  runtime_ = &manual_runtime_;
  const auto indexes = [&]() -> IndexSet& { return (*shard_->Load(Residency::kLoaded))->indexes; };
  const auto request = [&](int number, std::string_view tenant) {
    return indexes().Request(ValuesIndex(*PayloadPath::Parse("f" + std::to_string(number))),
                             tenant);
  };
  Open();
  Fill();
  for (int number = 0; number < 8; ++number) ASSERT_NE(request(number, "greedy"), nullptr);
  shard_->Tick();
  Unload();
  manual_runtime_.Advance(std::chrono::days(10));
  EXPECT_EQ(request(8, "greedy"), nullptr);
  const size_t count = indexes().members()->size();
  request(0, "greedy")->was_used = true;
  shard_->Tick();
  Unload();
  manual_runtime_.Advance(std::chrono::days(10));
  indexes().DropUnusedIndexes();
  EXPECT_EQ(indexes().members()->size(), count - 7);
}

TEST_F(UnloadingTest, PayloadEditsKeepTheCheckpoint) {
  OpenFillAndUnload();
  const auto checkpoints = FilesIn(StateDir(), ".vectors");
  SetPayload edit;
  edit.payload = R"({"seen":1})";
  for (uint64_t id = 0; id < 30; ++id) edit.ids.emplace_back(id);
  ASSERT_TRUE(Search().ok());
  ASSERT_EQ(Write(edit).value(), 30u);
  Unload();
  EXPECT_EQ(FilesIn(StateDir(), ".vectors"), checkpoints);
  ExpectEqualToModel();
}

TEST_F(UnloadingTest, OnlyALargeShardThatWasInUseIsLoadedAtTheNextStart) {
  for (const bool is_large : {false, true}) {
    options_.large_index_bytes = is_large ? 1 : UINT64_MAX;
    Open();
    Fill(10);
    ASSERT_TRUE(SearchUntilLoaded());
    ASSERT_TRUE(Eventually([&] { return shard_->usage().is_warm; }));
    IndexAllVectors();
    ASSERT_TRUE(shard_->Close().ok());
    Open();
    EXPECT_EQ(residency(), is_large ? Residency::kLoaded : Residency::kUnloaded);
  }
}

TEST_F(UnloadingTest, LosesNothingWhileItIsWrittenSearchedAndUnloadedAtOnce) {
  Open();
  std::atomic<bool> is_done{false};
  std::atomic<int> unload_count{0};
  std::thread unloader([&] {
    while (!is_done) {
      shard_->DoIndexWork(1024);
      unload_count += shard_->Unload().value() ? 1 : 0;
      EXPECT_TRUE(Search().ok());
    }
  });
  while (unload_count < 10) {
    Write(RandomWrite(&random_)).IgnoreError();
    ApplyEntry("");
    // Pauses of all lengths let a write arrive at every step of an unloading.
    SystemRuntime().SleepFor(std::chrono::microseconds(1 << random_.Below(18)));
  }
  is_done = true;
  unloader.join();
  ExpectEqualToModel();
  LosePower();
  Start();
  ExpectEqualToModel();
}

}  // namespace
}  // namespace vectron::shard
