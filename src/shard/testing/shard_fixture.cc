#include "shard/testing/shard_fixture.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <fstream>
#include <optional>
#include <set>
#include <utility>
#include <variant>

#include "base/mutex.h"
#include "base/runtime.h"
#include "base/testing/eventually.h"
#include "model/payload/edit.h"
#include "model/payload/filter.h"
#include "model/testing/json_filter.h"
#include "shard/apply/command.h"
#include "shard/maintenance/verification.h"
#include "shard/read/shard_reader.h"

namespace vectron::shard {
namespace {

struct ModelIdSets final : IdSetLookup {
  explicit ModelIdSets(const Model::IdSets& model_sets) : sets(model_sets) {}
  StatusOr<bool> Has(const std::string& set, const PointId& id) const override {
    const auto found = sets.find(set);
    if (found == sets.end()) return IdSetNotFound(set);
    return found->second.contains(id);
  }
  const Model::IdSets& sets;
};

struct ModelWriter {
  std::map<PointId, Model::StoredPoint>* points;
  Model::IdSets* id_sets;
  uint64_t version;

  template <typename Change>
  StatusOr<uint64_t> ChangePayloads(const std::vector<PointId>& ids, const Change& change) const {
    for (const PointId& id : ids) {
      if (!points->contains(id)) return MakeError(Reason::kPointNotFound, id.ToString());
    }
    std::map<PointId, bool> seen;
    for (const PointId& id : ids) {
      if (!seen.try_emplace(id).second) continue;
      Model::StoredPoint& stored = points->at(id);
      stored.point.payload = change(stored.point.payload);
      stored.version = version;
    }
    return seen.size();
  }

  // Returns true if the stored point matches the condition.
  bool Passes(const PointId& id, const FilterRef& condition) const {
    const Point& point = points->at(id).point;
    FilterInput filter_input{&id, point.payload, {}};
    for (const NamedVector& vector : point.vectors)
      filter_input.vector_names.push_back(vector.name);
    const ModelIdSets model_sets(*id_sets);
    filter_input.id_sets = &model_sets;
    // A write whose condition cannot be evaluated changes nothing.
    return Matches(*CompileFilter(condition), filter_input).value_or(false);
  }

  StatusOr<uint64_t> operator()(const UpsertPoints& op) const {
    std::map<PointId, const Point*> updates_by_id;
    for (const Point& point : op.points) updates_by_id[point.id] = &point;
    uint64_t count = 0;
    for (const auto& [id, point] : updates_by_id) {
      const bool exists = points->contains(id);
      if (op.mode == (exists ? UpdateMode::kInsertOnly : UpdateMode::kUpdateOnly)) continue;
      if (exists && !Passes(id, op.condition)) continue;
      (*points)[id] = {*point, version};
      ++count;
    }
    return count;
  }
  StatusOr<uint64_t> operator()(const UpdateVectors& op) const {
    std::map<PointId, std::vector<NamedVector>> updates_by_id;
    for (const Point& point : op.points) {
      if (!points->contains(point.id)) return MakeError(Reason::kPointNotFound, "missing");
      for (const NamedVector& vector : point.vectors) updates_by_id[point.id].push_back(vector);
    }
    uint64_t count = 0;
    for (const auto& [id, vectors] : updates_by_id) {
      if (!Passes(id, op.condition)) continue;
      Model::StoredPoint& stored = points->at(id);
      for (const NamedVector& vector : vectors) {
        RemoveNamedVector(vector.name, &stored.point);
        stored.point.vectors.push_back(vector);
      }
      stored.version = version;
      ++count;
    }
    return count;
  }
  StatusOr<uint64_t> operator()(const DeleteVectors& op) const {
    const std::set<PointId> ids(op.ids.begin(), op.ids.end());
    for (const PointId& id : ids) {
      if (!points->contains(id)) return MakeError(Reason::kPointNotFound, "missing");
    }
    for (const PointId& id : ids) {
      for (const std::string& name : op.names) RemoveNamedVector(name, &points->at(id).point);
      points->at(id).version = version;
    }
    return ids.size();
  }
  static void RemoveNamedVector(const std::string& name, Point* point) {
    std::erase_if(point->vectors, [&](const auto& vector) { return vector.name == name; });
  }
  StatusOr<uint64_t> operator()(const DeletePoints& op) const {
    uint64_t count = 0;
    for (const PointId& id : op.ids) count += points->erase(id);
    return count;
  }
  StatusOr<uint64_t> operator()(const SetPayload& op) const {
    return ChangePayloads(op.ids, [&](const std::string& old) {
      return *MergeIntoPayload(old, op.at, op.payload, 1 << 20);
    });
  }
  StatusOr<uint64_t> operator()(const OverwritePayload& op) const {
    return ChangePayloads(op.ids, [&](const std::string&) { return op.payload; });
  }
  StatusOr<uint64_t> operator()(const DeletePayloadKeys& op) const {
    return ChangePayloads(op.ids, [&](const std::string& old) {
      if (old.empty()) return old;
      const std::string rest = *RemoveJsonKeys(old, op.keys);
      return op.paths.empty() ? rest : *RemoveFromPayload(rest, op.paths);
    });
  }
  StatusOr<uint64_t> operator()(const ClearPayload& op) const {
    return ChangePayloads(op.ids, [](const std::string&) { return std::string(); });
  }
  // The cluster simulation has the model of these two.
  StatusOr<uint64_t> operator()(const DeleteTenant&) const { return InvalidArgument("no model"); }
  StatusOr<uint64_t> operator()(const AtomicBatch&) const { return InvalidArgument("no model"); }
  StatusOr<uint64_t> operator()(const ChangeIdSet& op) const {
    using Kind = ChangeIdSet::Kind;
    if (op.kind == Kind::kDelete) return id_sets->erase(op.name);
    if (op.kind == Kind::kRename) {
      const auto source = id_sets->extract(op.source);
      if (source.empty()) return IdSetNotFound(op.source);
      (*id_sets)[op.name] = source.mapped();
      return source.mapped().size();
    }
    const std::set<PointId> ids(op.ids.begin(), op.ids.end());
    if (op.kind == Kind::kReplace) {
      (*id_sets)[op.name] = ids;
      return ids.size();
    }
    if (!id_sets->contains(op.name)) return IdSetNotFound(op.name);
    uint64_t count = 0;
    for (const PointId& id : ids) {
      std::set<PointId>& set = id_sets->at(op.name);
      count += op.kind == Kind::kAdd ? (set.insert(id).second ? 1 : 0) : set.erase(id);
    }
    return count;
  }
};

std::vector<NamedVector> Sorted(std::vector<NamedVector> vectors) {
  std::sort(vectors.begin(), vectors.end(),
            [](const auto& a, const auto& b) { return a.name < b.name; });
  return vectors;
}

// Returns nullopt if the sparse vectors have no index in common.
std::optional<double> InnerProduct(const NamedVector& a, const QueryVector& b) {
  std::optional<double> sum;
  for (size_t i = 0; i < a.indices.size(); ++i) {
    for (size_t j = 0; j < b.indices.size(); ++j) {
      if (a.indices[i] != b.indices[j]) continue;
      sum = sum.value_or(0) + double{a.values[i]} * double{b.values[j]};
    }
  }
  return sum;
}

float SquaredL2(const std::vector<float>& a, const std::vector<float>& b) {
  float sum = 0;
  for (size_t i = 0; i < a.size(); ++i) sum += (a[i] - b[i]) * (a[i] - b[i]);
  return sum;
}

PointId RandomPointId(Random* random) {
  const uint64_t number = random->Below(60);
  return number < 40 ? PointId(number) : PointId("id-" + std::to_string(number));
}

std::vector<PointId> RandomPointIds(Random* random) {
  std::vector<PointId> ids;
  for (uint64_t i = 0; i <= random->Below(5); ++i) ids.push_back(RandomPointId(random));
  return ids;
}

FilterRef RandomCondition(Random* random) {
  return random->Below(2) == 0 ? FilterRef()
                               : JsonFilter(R"({"must":{"key":"n","range":{"lt":500}}})");
}

}  // namespace

StatusOr<uint64_t> Model::Apply(LogIndex index, const WriteOp& op) {
  return std::visit(ModelWriter{&points_, &id_sets_, index.value()}, op);
}

ShardFixture::ShardFixture() {
  storage::SharedResources::Options resources;
  resources.env = disk_.env();
  resources_ = std::make_shared<storage::SharedResources>(resources);
  options_.shard = ShardId(17);
  options_.dir = dir_.Join("shard");
  options_.descriptor.vectors.resize(3);
  options_.descriptor.vectors[0].dimension = 8;
  options_.descriptor.vectors[1].name = "small";
  options_.descriptor.vectors[1].dimension = 3;
  options_.descriptor.vectors[1].metric = Metric::kCosine;
  options_.descriptor.vectors[2] = {
      .name = "words", .metric = Metric::kDot, .kind = VectorKind::kSparse};
  options_.checkpoint_changed_min = 1;
  options_.checkpoint_changed_fraction = 0;
  // Checkpoints must not wait for vectors to be indexed, because a test may never index them.
  options_.checkpoint_wait_max = std::chrono::milliseconds(0);
}

ShardFixture::~ShardFixture() {
  shard_.reset();
  scheduler_->Stop();
}

ShardEnvironment ShardFixture::Environment() {
  return {.runtime = &SystemRuntime(),
          .resources = resources_,
          .scheduler = scheduler_,
          .pages = pages_};
}

Status ShardFixture::TryStart() {
  StatusOr<std::shared_ptr<Shard>> opened = Shard::Open(options_, Environment());
  if (!opened.ok()) return opened.status();
  shard_ = *std::move(opened);
  return OkStatus();
}

void ShardFixture::Start() {
  const Status opened = TryStart();
  ASSERT_TRUE(opened.ok()) << opened;
  Replay();
}

void ShardFixture::Replay() {
  // Apply a few entries at a time, as the Raft layer does.
  while (shard_->AppliedIndex() < last()) {
    const uint64_t first = shard_->AppliedIndex().value() + 1;
    const auto applied = ApplyLog(first, std::min<uint64_t>(first + 6, last().value()));
    ASSERT_TRUE(applied.ok()) << applied.status();
  }
  EXPECT_TRUE(shard_->applied().descriptor != nullptr);
}

void ShardFixture::Restart() {
  ASSERT_EQ(shard_->Close(), OkStatus());
  Kill();
  Start();
}

void ShardFixture::Declare(const DeclaredIndexes& declared) {
  shard_->Declare(declared);
  ASSERT_TRUE(Eventually([&] {
    if (!shard_->usage().is_warm) shard_->Tick();
    // An index has caught up shortly before it is published in a view.
    return shard_->usage().is_warm && shard_->Stats().unindexed_payload_count == 0;
  }));
}

void ShardFixture::LosePower() {
  disk_.CutPower();
  shard_.reset();
  disk_.RestorePower();
}

StatusOr<std::vector<consensus::ApplyResult>> ShardFixture::ApplyLog(uint64_t first,
                                                                     uint64_t last) {
  std::vector<consensus::CommittedEntry> entries;
  for (uint64_t index = first; index <= last; ++index) {
    const LoggedEntry& entry = log_[index - 1];
    entries.push_back({LogIndex(index), Term(1), entry.session, entry.command});
  }
  return shard_->Apply(entries);
}

StatusOr<uint64_t> ShardFixture::Write(const WriteOp& op, const WriteSession& session) {
  log_.push_back({session, EncodeCommand(op)});
  model_.Apply(last(), op).status().IgnoreError();
  auto applied = ApplyLog(last().value(), last().value());
  if (!applied.ok()) return applied.status();
  if (!applied->front().ok()) return applied->front().status();
  return DecodeWriteResult(*applied->front());
}

std::vector<StatusOr<uint64_t>> ShardFixture::WriteInOneBatch(const std::vector<WriteOp>& ops) {
  const uint64_t first = last().value() + 1;
  for (const WriteOp& op : ops) {
    log_.push_back({{}, EncodeCommand(op)});
    model_.Apply(last(), op).status().IgnoreError();
  }
  std::vector<StatusOr<uint64_t>> outcomes;
  const auto applied = ApplyLog(first, last().value());
  EXPECT_TRUE(applied.ok()) << applied.status();
  if (!applied.ok()) return outcomes;
  for (const consensus::ApplyResult& result : *applied) {
    if (result.ok()) {
      outcomes.push_back(DecodeWriteResult(*result));
    } else {
      outcomes.push_back(result.status());
    }
  }
  return outcomes;
}

void ShardFixture::AwaitSteps(Scheduler::Priority priority) {
  const auto is_done = std::make_shared<std::atomic<bool>>(false);
  scheduler_->Submit(priority, [is_done] { *is_done = true; });
  ASSERT_TRUE(Eventually([&] { return is_done->load(); }));
}

void ShardFixture::MakeDurable() {
  const LogIndex applied = shard_->AppliedIndex();
  Mutex mutex;
  CondVar never_notified;
  MutexLock lock(mutex);
  for (int i = 0; i < 2000 && shard_->DurableIndex() < applied; ++i) {
    // A request during a flush queues another, which would flush the test's next writes.
    if (i % 400 == 0) shard_->RequestFlush();
    never_notified.WaitFor(mutex, std::chrono::milliseconds(5));
  }
  ASSERT_GE(shard_->DurableIndex(), applied);
}

void ShardFixture::IndexAllVectors() {
  while (shard_->Stats().unindexed_vector_count > 0) shard_->DoIndexWork(64);
}

std::vector<Record> ShardFixture::ScrollAll(const Shard& shard) const {
  std::vector<Record> records;
  ScrollQuery query;
  query.limit = 7;
  while (true) {
    StatusOr<ScrollPage> page = ScrollIn(shard, query, kSelectAll);
    EXPECT_TRUE(page.ok()) << page.status();
    if (!page.ok()) return records;
    for (Record& record : page->records) records.push_back(std::move(record));
    if (!page->next.has_value()) return records;
    query.from = page->next;
  }
}

void ShardFixture::ExpectEqualToModel(const Shard& shard) const {
  const std::vector<Record> records = ScrollAll(shard);
  ASSERT_EQ(records.size(), model_.points().size());
  EXPECT_EQ(shard.Stats().point_count, model_.points().size());
  auto expected = model_.points().begin();
  for (const Record& record : records) {
    ASSERT_EQ(record.id, expected->first);
    EXPECT_EQ(record.version, expected->second.version) << record.id.ToString();
    EXPECT_EQ(record.payload, expected->second.point.payload) << record.id.ToString();
    EXPECT_EQ(Sorted(record.vectors), Sorted(expected->second.point.vectors))
        << record.id.ToString();
    ++expected;
  }
  EXPECT_EQ(VerifyContents(*shard.loaded_state(), [] { return OkStatus(); }), OkStatus());

  // Check the index: an exact search must find the same points at the right distances.
  SearchQuery query;
  query.params.set_exact(true);
  query.k = static_cast<uint32_t>(model_.points().size()) + 10;
  query.vector.assign(options_.descriptor.vectors[0].dimension, 0.25f);
  const auto found = SearchIn(shard, query, {});
  ASSERT_TRUE(found.ok()) << found.status();
  std::map<PointId, float> distances;
  for (const auto& [id, stored] : model_.points()) {
    for (const NamedVector& vector : stored.point.vectors) {
      if (vector.name.empty()) distances[id] = SquaredL2(vector.values, query.vector);
    }
  }
  ASSERT_EQ(found->size(), distances.size());
  for (const ScoredRecord& hit : *found) {
    ASSERT_TRUE(distances.contains(hit.record.id)) << hit.record.id.ToString();
    EXPECT_NEAR(hit.score, std::sqrt(distances[hit.record.id]), 1e-4 * (1 + hit.score));
    distances.erase(hit.record.id);
  }
  ExpectSparseEqualToModel(shard);
  ExpectIdSetsEqualToModel(shard);
}

void ShardFixture::ExpectIdSetsEqualToModel(const Shard& shard) const {
  const auto aggregation = AggregateIn(shard, {IdSetAggregation{}});
  ASSERT_TRUE(aggregation.ok()) << aggregation.status();
  ASSERT_EQ(aggregation->counts.size(), model_.id_sets().size());
  auto count_it = aggregation->counts.begin();
  for (const auto& [name, ids] : model_.id_sets()) {
    EXPECT_EQ(std::get<std::string>(count_it->first), name);
    EXPECT_EQ((count_it++)->second, ids.size()) << name;
    ScrollQuery query{.limit = 7, .id_set = name};
    std::set<PointId> found;
    do {
      const auto page = ScrollIn(shard, query, {});
      ASSERT_TRUE(page.ok()) << page.status();
      for (const Record& record : page->records) found.insert(record.id);
      query.from = page->next;
    } while (query.from.has_value());
    EXPECT_EQ(found, ids) << name;
  }
}

void ShardFixture::ExpectSparseEqualToModel(const Shard& shard) const {
  const QueryVector query_vector{{1, -0.5f, 2, 0.25f}, {0, 3, 6, 4'000'000'000}};
  std::map<PointId, double> products;
  uint64_t with_vector = 0;
  for (const auto& [id, stored] : model_.points()) {
    for (const NamedVector& vector : stored.point.vectors) {
      if (vector.name != "words") continue;
      ++with_vector;
      const std::optional<double> product = InnerProduct(vector, query_vector);
      if (product.has_value()) products[id] = *product;
    }
  }
  SearchQuery query;
  query.vector_name = "words";
  query.vector = query_vector.values;
  query.indices = query_vector.indices;
  query.k = static_cast<uint32_t>(model_.points().size()) + 10;
  const auto found = SearchIn(shard, query, {});
  ASSERT_TRUE(found.ok()) << found.status();
  std::map<PointId, double> scores;
  for (const ScoredRecord& hit : *found) scores[hit.record.id] = hit.score;
  EXPECT_EQ(found->size(), products.size());
  ASSERT_EQ(scores.size(), products.size());
  for (const auto& [id, product] : products) {
    ASSERT_TRUE(scores.contains(id)) << id.ToString();
    EXPECT_NEAR(scores[id], product, 1e-5) << id.ToString();
  }
  const auto aggregation = AggregateIn(shard, {SparseIndexAggregation{"words", {}}});
  ASSERT_TRUE(aggregation.ok()) << aggregation.status();
  EXPECT_EQ(aggregation->point_count, with_vector);
}

Point ShardFixture::MakePoint(PointId id, Random* random) const {
  Point point;
  point.id = std::move(id);
  const auto vector = [&](const VectorConfig& config) {
    NamedVector named_vector{config.name, {}};
    for (uint32_t i = 0; i < config.dimension; ++i) {
      named_vector.values.push_back(static_cast<float>(random->Uniform()) + 0.01f);
    }
    return named_vector;
  };
  if (random->Below(10) != 0) point.vectors.push_back(vector(options_.descriptor.vectors[0]));
  if (random->Below(3) == 0) point.vectors.push_back(vector(options_.descriptor.vectors[1]));
  if (random->Below(2) == 0) {
    NamedVector words{options_.descriptor.vectors[2].name, {}};
    for (uint32_t index = 0; index < 8; ++index) {
      if (random->Below(3) != 0) continue;
      words.indices.push_back(index < 7 ? index : 4'000'000'000);
      words.values.push_back(static_cast<float>(random->Uniform()) - 0.3f);
    }
    point.vectors.push_back(std::move(words));
  }
  if (random->Below(2) == 0) {
    point.payload = "{\"n\":" + std::to_string(random->Below(1000)) + ", \"s\" : \"x\"}";
  }
  return point;
}

WriteOp ShardFixture::RandomWrite(Random* random) const {
  switch (random->Below(11)) {
    case 8:
      return DeleteVectors{RandomPointIds(random), {random->Below(2) == 0 ? "" : "small"}};
    case 9: {
      UpdateVectors op{{}, RandomCondition(random)};
      for (const PointId& id : RandomPointIds(random)) {
        Point point = MakePoint(id, random);
        if (point.vectors.empty()) continue;
        op.points.push_back({id, std::move(point.vectors), ""});
      }
      return op;
    }
    case 10: {
      UpsertPoints op{{}, static_cast<UpdateMode>(1 + random->Below(3)), RandomCondition(random)};
      for (const PointId& id : RandomPointIds(random)) op.points.push_back(MakePoint(id, random));
      return op;
    }
    case 0:
      return DeletePoints{RandomPointIds(random)};
    case 1:
      return SetPayload{RandomPointIds(random), "{\"k\":" + std::to_string(random->Below(9)) + "}"};
    case 2:
      return OverwritePayload{RandomPointIds(random), "{\"o\":[]}"};
    case 3:
      return random->Below(2) == 0 ? WriteOp(ClearPayload{RandomPointIds(random)})
                                   : WriteOp(DeletePayloadKeys{RandomPointIds(random), {"n", "k"}});
    default: {
      UpsertPoints op;
      for (const PointId& id : RandomPointIds(random)) op.points.push_back(MakePoint(id, random));
      return op;
    }
  }
}

std::vector<std::filesystem::path> ShardFixture::FilesIn(const std::string& dir,
                                                         std::string_view suffix) {
  std::vector<std::filesystem::path> files;
  std::error_code is_missing;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(dir, is_missing)) {
    if (entry.is_regular_file() && entry.path().string().ends_with(suffix))
      files.push_back(entry.path());
  }
  std::sort(files.begin(), files.end());
  return files;
}

void ShardFixture::FlipByte(const std::filesystem::path& path, size_t offset) {
  // Modify a copy, because the file may have other hard links.
  std::filesystem::copy_file(path, path.string() + ".copy");
  std::filesystem::rename(path.string() + ".copy", path);
  std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
  file.seekg(static_cast<std::streamoff>(offset));
  const char byte = static_cast<char>(file.get());
  file.seekp(static_cast<std::streamoff>(offset));
  file.put(static_cast<char>(byte ^ 0x40));
  ASSERT_TRUE(file.good()) << path;
}

std::string ShardFixture::StateDir() const {
  std::string found;
  for (const auto& entry : std::filesystem::directory_iterator(options_.dir)) {
    if (entry.is_directory()) found = entry.path().string();
  }
  return found;
}

StatusOr<std::vector<ScoredRecord>> SearchIn(const Shard& shard, const SearchQuery& query,
                                             const Select& select, const ReadLimits& limits,
                                             SearchExplanation* explanation) {
  return ReadOnce(shard, [&](ShardReader& reader) {
    if (explanation != nullptr) *explanation = {};
    return reader.Search(query, select, limits, explanation);
  });
}

StatusOr<std::vector<Record>> GetFrom(const Shard& shard, std::span<const PointId> ids,
                                      const Select& select, const ReadLimits& limits) {
  return ReadOnce(shard, [&](ShardReader& reader) { return reader.Get(ids, select, limits); });
}

StatusOr<ScrollPage> ScrollIn(const Shard& shard, const ScrollQuery& query, const Select& select,
                              const ReadLimits& limits) {
  return ReadOnce(shard, [&](ShardReader& reader) { return reader.Scroll(query, select, limits); });
}

StatusOr<uint64_t> CountIn(const Shard& shard, const FilterRef& filter, std::string_view tenant) {
  return ReadOnce(shard, [&](ShardReader& reader) { return reader.Count(filter, tenant); });
}

StatusOr<AggregationResult> AggregateIn(const Shard& shard, const AggregationQuery& query,
                                        const ReadLimits& limits) {
  return ReadOnce(shard, [&](ShardReader& reader) { return reader.Aggregate(query, limits); });
}

}  // namespace vectron::shard
