#pragma once

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/util/message_differencer.h>

#include <boost/pfr/core.hpp>
#include <concepts>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "base/random.h"
#include "cluster/placement_api.h"
#include "cluster/worker_api.h"
#include "consensus/transport.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::testing {

template <typename T>
concept StringKeyedMap = std::same_as<typename T::key_type, std::string>;

// Fills any plain value with random data. Structs are traversed by reflection, so new structs and
// fields are covered automatically. The function Same() below compares two such values.
class RandomFiller {
 public:
  explicit RandomFiller(uint64_t seed) : random_(seed), has_tenants_(seed % 4 == 3) {}

  void Fill(bool* value) { *value = random_.Below(2) == 1; }
  void Fill(float* value) { *value = static_cast<float>(random_.Uniform()) - 0.5f; }
  void Fill(double* value) { *value = random_.Uniform() - 0.5; }
  void Fill(std::string* value) {
    value->resize(random_.Below(2) == 0 ? random_.Below(4) : random_.Below(300));
    for (char& c : *value) c = static_cast<char>(random_.Next());
  }
  void Fill(PointId* id) {
    *id = random_.Below(2) == 0 ? PointId(RandomNumber())
                                : PointId(std::string(1 + random_.Below(kPointIdBytesMax), 'i'));
    if (has_tenants_) *id = id->WithTenant(RandomTenant());
  }
  template <typename Tag, typename Rep>
  void Fill(StrongId<Tag, Rep>* id) {
    *id = StrongId<Tag, Rep>(static_cast<Rep>(RandomNumber()));
  }
  void Fill(Metric* value) { *value = kMetrics[random_.Below(std::size(kMetrics))]; }
  void Fill(Quantization* value) { FillEnum(value, 1, 5); }
  void Fill(CalendarUnit* value) { FillEnum(value, 0, 6); }
  void Fill(Consistency* value) { FillEnum(value, 0, 2); }
  void Fill(ViewLease* value) { FillEnum(value, 0, 2); }
  void Fill(cluster::ReplicaState* value) { FillEnum(value, 1, 3); }
  void Fill(FenceScope* value) { FillEnum(value, 0, 4); }
  void Fill(cluster::NodeState* value) { FillEnum(value, 1, 3); }
  void Fill(PayloadType* value) { FillEnum(value, 1, 8); }
  void Fill(Tokenizer* value) { FillEnum(value, 1, 6); }
  void Fill(MemoryPlacement* value) { FillEnum(value, 1, 3); }
  void Fill(Datatype* value) { FillEnum(value, 0, 2); }
  void Fill(VectorKind* value) { FillEnum(value, 1, 3); }
  void Fill(UpdateMode* value) { FillEnum(value, 1, 3); }
  void Fill(Access* value) { FillEnum(value, 0, 3); }
  void Fill(cluster::FileTransferRequest::Step* value) { FillEnum(value, 1, 12); }
  void Fill(ChangeIdSet::Kind* value) { FillEnum(value, 1, 5); }
  void Fill(ExampleScoring::Kind* value) { FillEnum(value, 1, 5); }

  template <typename T>
  void Fill(std::optional<T>* value) {
    if (random_.Below(2) == 0) Fill(&value->emplace(T{}));
  }
  template <typename First, typename Second>
  void Fill(std::pair<First, Second>* value) {
    Fill(&value->first);
    Fill(&value->second);
  }
  template <typename T>
  void Fill(std::vector<T>* values) {
    values->resize(random_.Below(7));
    for (T& value : *values) Fill(&value);
  }
  template <typename... Ts>
  void Fill(std::variant<Ts...>* value) {
    const size_t chosen_index = random_.Below(sizeof...(Ts));
    size_t index = 0;
    const auto choose = [&](auto alternative) {
      if (index++ != chosen_index) return;
      Fill(&alternative);
      *value = std::move(alternative);
    };
    (choose(Ts()), ...);
  }
  template <typename T>
  void Fill(std::shared_ptr<const T>* value) {
    auto created = std::make_shared<T>();
    Fill(created.get());
    *value = std::move(created);
  }
  template <StringKeyedMap Map>
  void Fill(Map* values) {
    for (size_t i = random_.Below(4); i > 0; --i) Fill(&(*values)["key " + std::to_string(i)]);
  }
  void Fill(cluster::SharedQueries* queries) {
    std::vector<SearchQuery> created;
    Fill(&created);
    *queries = std::move(created);
  }
  void Fill(PayloadPath* path) {
    const char* const kPaths[] = {"a", "a.b[]", "\"first name\"[3].c"};
    *path = *PayloadPath::Parse(kPaths[random_.Below(std::size(kPaths))]);
  }
  void Fill(TextSource* source) {
    if (random_.Below(2) == 0) *source = *TextSource::Make({"a", "b"}, "{a}: {b}");
  }
  // Produces a point that is unchanged by an EncodeWriteOp round trip: only its first vector may be
  // unnamed, and `vector_count`, which is not encoded, is 0.
  void Fill(Point* point) {
    FillFields(point);
    for (NamedVector& vector : point->vectors) {
      vector.name += 'v';
      vector.vector_count = 0;
    }
    if (random_.Below(2) == 0) Fill(&point->vectors.emplace(point->vectors.begin())->values);
  }
  void Fill(FilterRef* filter) {
    if (random_.Below(2) == 0) *filter = HasIdFilter({PointId(RandomNumber())});
  }
  void Fill(model::SearchParams* params) {
    params->set_ef(static_cast<uint32_t>(RandomNumber()));
    if (random_.Below(2) == 0) params->set_score_threshold(0);
  }
  void Fill(model::IndexSettings* settings) {
    settings->set_m(static_cast<uint32_t>(RandomNumber()));
    settings->set_ef_construct(static_cast<uint32_t>(RandomNumber()));
    settings->set_ef_search(static_cast<uint32_t>(RandomNumber()));
  }
  void Fill(model::StrictMode* mode) { mode->set_max_query_limit(RandomNumber()); }
  void Fill(model::DeclaredSettings* settings) {
    (*settings->mutable_fields())["field"].mutable_hnsw_config()->set_m(RandomNumber());
  }
  void Fill(v1::ChangeClusterRequest* request) {
    request->mutable_drain_node()->set_node_id(RandomNumber());
  }
  // The following types have invariants that their protobuf encoding relies on.
  void Fill(VersionRange* versions) {
    versions->min = static_cast<ClusterVersion>(1 + random_.Below(9));
    versions->max = static_cast<ClusterVersion>(versions->min + random_.Below(9));
  }
  void Fill(KeyState* state) { FillEnum(state, 0, 3); }
  void Fill(DeleteTenant* op) { op->tenant = RandomTenant(); }
  void Fill(WriteStep* step) {
    if (random_.Below(2) == 0) {
      Fill(&step->op.emplace<UpsertPoints>());
    } else {
      Fill(&step->op.emplace<DeletePoints>());
    }
    Fill(&step->filter);
    if (random_.Below(2) == 0) step->tenants = {RandomTenant()};
  }
  void Fill(cluster::HeartbeatResponse* response) {
    FillFields(response);
    if (response->time.has_value()) response->time->latest_ms |= 1;
  }
  void Fill(PayloadIndex* index) {
    FillFields(index);
    if (index->type != PayloadType::kText) index->text = {};
  }
  void Fill(cluster::CollectionInfo* info) {
    FillFields(info);
    if (info->shards.empty()) Fill(&info->shards.emplace_back());
    for (cluster::ShardInfo& shard : info->shards) shard.collection = info->id;
    if (!info->resharding.has_value()) return;
    info->resharding->sources = {info->shards.back().id};
    auto& targets = info->resharding->targets;
    if (targets.empty()) Fill(&targets.emplace_back());
    for (cluster::ShardInfo& target : targets) target.collection = info->id;
  }
  void Fill(cluster::ClusterMap* map) {
    FillFields(map);
    for (auto& [name, info] : map->collections) info.config.name = name;
    for (auto& [hash, key] : map->api_keys) key.secret_hash = hash;
  }
  // The following overloads keep the default values of fields that are not serialized.
  void Fill(consensus::GroupMessage* message) {
    FillFields(message);
    message->is_high_priority = false;
  }
  void Fill(cluster::ChangeSettings* change) {
    FillFields(change);
    change->is_forced = false;
  }
  void Fill(UpsertPoints* op) {
    FillFields(op);
    op->omits_vectors = false;
  }
  void Fill(Deadline*) {}
  void Fill(TextInputPtr*) {}
  void Fill(const std::atomic<bool>**) {}
  void Fill(cluster::ReadOptions* read) {
    FillFields(read);
    read->must_offload = read->is_thread_busy = false;
    read->tenant = random_.Below(2) == 0 ? "" : RandomTenant();
  }

  template <typename T>
  void Fill(T* value) {
    if constexpr (std::is_integral_v<T>) {
      *value = static_cast<T>(RandomNumber());
    } else if constexpr (std::derived_from<T, google::protobuf::Message>) {
      FillMessage(value);
    } else {
      static_assert(!std::is_enum_v<T>, "add a Fill overload for this enum");
      FillFields(value);
    }
  }

 private:
  // A message is not converted, so its singular numbers and byte strings are enough.
  void FillMessage(google::protobuf::Message* message) {
    using Field = google::protobuf::FieldDescriptor;
    for (int i = 0; i < message->GetDescriptor()->field_count(); ++i) {
      const Field* field = message->GetDescriptor()->field(i);
      if (field->is_repeated()) continue;
      if (field->cpp_type() == Field::CPPTYPE_UINT64) {
        message->GetReflection()->SetUInt64(message, field, RandomNumber());
      } else if (field->type() == Field::TYPE_BYTES) {
        std::string bytes;
        Fill(&bytes);
        message->GetReflection()->SetString(message, field, std::move(bytes));
      }
    }
  }
  template <typename T>
  void FillFields(T* value) {
    boost::pfr::for_each_field(*value, [this](auto& field) { this->Fill(&field); });
  }
  template <typename T>
  void FillEnum(T* value, uint64_t first, uint64_t last) {
    *value = static_cast<T>(first + random_.Below(last - first + 1));
  }
  // Returns a number with a random bit length.
  uint64_t RandomNumber() { return random_.Next() >> random_.Below(64); }
  std::string RandomTenant() { return "tenant " + std::to_string(RandomNumber()); }

  Random random_;
  const bool has_tenants_;  // The ids of one collection all have a tenant, or none has.
};

template <typename T>
T RandomValue(uint64_t seed) {
  T value{};
  RandomFiller(seed).Fill(&value);
  return value;
}

template <typename T>
bool Same(const T& a, const T& b);
template <typename T>
bool Same(const std::optional<T>& a, const std::optional<T>& b) {
  return a.has_value() == b.has_value() && (!a.has_value() || Same(*a, *b));
}
template <typename T>
bool Same(const std::vector<T>& a, const std::vector<T>& b) {
  if (a.size() != b.size()) return false;
  for (size_t i = 0; i < a.size(); ++i) {
    if (!Same(a[i], b[i])) return false;
  }
  return true;
}
template <typename... Ts>
bool Same(const std::variant<Ts...>& a, const std::variant<Ts...>& b) {
  return a.index() == b.index() && std::visit(
                                       [&b](const auto& value) {
                                         using T = std::decay_t<decltype(value)>;
                                         return Same(value, std::get<T>(b));
                                       },
                                       a);
}
template <typename T>
bool Same(const std::shared_ptr<const T>& a, const std::shared_ptr<const T>& b) {
  return Same(*a, *b);
}
inline bool Same(const model::SearchParams& a, const model::SearchParams& b) {
  return a.SerializeAsString() == b.SerializeAsString();
}
inline bool Same(const cluster::SharedQueries& a, const cluster::SharedQueries& b) {
  return Same(a.all(), b.all());
}

template <typename T>
bool Same(const T& a, const T& b) {
  if constexpr (std::equality_comparable<T>) {
    return a == b;
  } else if constexpr (std::derived_from<T, google::protobuf::Message>) {
    return google::protobuf::util::MessageDifferencer::Equals(a, b);
  } else {
    bool is_same = true;
    boost::pfr::for_each_field(a, [&](const auto& field, auto i) {
      is_same = is_same && Same(field, boost::pfr::get<i.value>(b));
    });
    return is_same;
  }
}

}  // namespace vectron::testing
