#include "cluster/peer/schema_data.h"
#include "cluster/peer/wire_value.h"
#include "cluster/placement_api.h"

// Wire schemas for the types in placement_api.h. New fields and new ClusterChange alternatives must
// be appended at the end.

namespace vectron::cluster {
namespace wire {

template <>
struct EnumRange<Metric> {
  static constexpr Metric kFirst = Metric::kL2;
  static constexpr Metric kLast = Metric::kManhattan;
};
template <>
struct EnumRange<Quantization> {
  static constexpr Quantization kFirst = Quantization::kNone;
  static constexpr Quantization kLast = Quantization::kSq8;
};
template <>
struct EnumRange<VectorKind> {
  static constexpr VectorKind kFirst = VectorKind::kDense;
  static constexpr VectorKind kLast = VectorKind::kMulti;
};
template <>
struct EnumRange<ReplicaState> {
  static constexpr ReplicaState kFirst = ReplicaState::kMember;
  static constexpr ReplicaState kLast = ReplicaState::kLeaving;
};
template <>
struct EnumRange<FenceScope> {
  static constexpr FenceScope kFirst = FenceScope::kNone;
  static constexpr FenceScope kLast = FenceScope::kAliasesAndSettings;
};
template <>
struct EnumRange<NodeState> {
  static constexpr NodeState kFirst = NodeState::kUp;
  static constexpr NodeState kLast = NodeState::kRemoved;
};
template <>
struct EnumRange<PayloadType> {
  static constexpr PayloadType kFirst = PayloadType::kKeyword;
  static constexpr PayloadType kLast = PayloadType::kUuid;
};
template <>
struct EnumRange<Tokenizer> {
  static constexpr Tokenizer kFirst = Tokenizer::kWord;
  static constexpr Tokenizer kLast = Tokenizer::kMultilingual;
};
template <>
struct EnumRange<MemoryPlacement> {
  static constexpr MemoryPlacement kFirst = MemoryPlacement::kCold;
  static constexpr MemoryPlacement kLast = MemoryPlacement::kPinned;
};

// Collections ------------------------------------------------------------------

template <>
struct Schema<HnswConfig> {
  using C = HnswConfig;
  static constexpr auto kFields = FieldsOf<C>(&C::m, &C::ef_construction, &C::ef_search);
};

template <>
struct Schema<VectorConfig> {
  using C = VectorConfig;
  static constexpr auto kFields = FieldsOf<C>(&C::name, &C::dimension, &C::metric, &C::quantization,
                                              &C::hnsw, &C::kind, &C::idf_weighting, &C::on_disk);
};

template <>
struct Schema<CollectionConfig> {
  using C = CollectionConfig;
  static constexpr auto kFields =
      FieldsOf<C>(&C::name, &C::vectors, &C::shard_count, &C::replication_factor);
};

template <>
struct Schema<TextAnalysis> {
  using T = TextAnalysis;
  static constexpr auto kFields = FieldsOf<T>(&T::tokenizer, &T::min_token_len, &T::max_token_len,
                                              &T::lowercase, &T::ascii_folding, &T::phrase_matching,
                                              &T::stopword_languages, &T::stopwords, &T::stemmer);
};

template <>
struct Schema<PayloadIndex> {
  using I = PayloadIndex;
  static constexpr auto kFields =
      FieldsOf<I>(&I::type, &I::prefix, &I::lookup, &I::range, &I::text, &I::is_tenant,
                  &I::is_principal, &I::enable_hnsw, &I::on_disk, &I::memory);
};

template <>
struct Schema<HashRange> {
  static constexpr auto kFields = FieldsOf<HashRange>(&HashRange::first, &HashRange::last);
};

template <>
struct Schema<ShardReplica> {
  using R = ShardReplica;
  static constexpr auto kFields = FieldsOf<R>(&R::replica, &R::node, &R::state, &R::successor_of);
};

template <>
struct Schema<Fence> {
  static constexpr auto kFields = FieldsOf<Fence>(&Fence::by_name, &Fence::by_alias);
};

template <>
struct Schema<ShardInfo> {
  using I = ShardInfo;
  static constexpr auto kFields =
      FieldsOf<I>(&I::id, &I::collection, &I::range, &I::epoch, &I::replicas, &I::fence);
};

template <>
struct Schema<CollectionAttributes> {
  static constexpr auto kFields = FieldsOf<CollectionAttributes>(
      &CollectionAttributes::metadata, &CollectionAttributes::strict_mode);
};

template <>
struct Schema<CollectionInfo> {
  using I = CollectionInfo;
  static constexpr auto kFields =
      FieldsOf<I>(&I::id, &I::config, &I::shards, &I::created_at_ms, &I::payload_schema,
                  &I::attributes, &I::aliases, &I::changing);
};

// Cluster ----------------------------------------------------------------------

template <>
struct Schema<NodeAddresses> {
  using A = NodeAddresses;
  static constexpr auto kFields = FieldsOf<A>(&A::internal, &A::http, &A::grpc);
};

template <>
struct Schema<NodeInfo> {
  using I = NodeInfo;
  static constexpr auto kFields =
      FieldsOf<I>(&I::node, &I::store, &I::addresses, &I::roles, &I::state, &I::labels);
};

template <>
struct Schema<PlacementGroup> {
  static constexpr auto kFields =
      FieldsOf<PlacementGroup>(&PlacementGroup::conf_version, &PlacementGroup::replicas);
};

template <>
struct Schema<Tombstone> {
  using T = Tombstone;
  static constexpr auto kFields = FieldsOf<T>(&T::group, &T::replica, &T::node);
};

template <>
struct Schema<ClusterMap> {
  using M = ClusterMap;
  static constexpr auto kFields = FieldsOf<M>(&M::version, &M::cluster_id, &M::collections,
                                              &M::nodes, &M::placement, &M::tombstones);
};

template <>
struct Schema<ReplicaReport> {
  using R = ReplicaReport;
  static constexpr auto kFields =
      FieldsOf<R>(&R::shard, &R::replica, &R::is_leader, &R::term, &R::conf_version, &R::stats,
                  &R::failure, &R::fence_version);
};

template <>
struct Schema<HeartbeatRequest> {
  using R = HeartbeatRequest;
  static constexpr auto kFields =
      FieldsOf<R>(&R::node, &R::map_version, &R::replicas, &R::destroyed, &R::has_resource_alarm);
};

template <>
struct Schema<LeaderTransfer> {
  using T = LeaderTransfer;
  static constexpr auto kFields = FieldsOf<T>(&T::shard, &T::term, &T::to);
};

template <>
struct Schema<HeartbeatResponse> {
  using R = HeartbeatResponse;
  static constexpr auto kFields = FieldsOf<R>(&R::map_version, &R::transfers);
};

template <>
struct Schema<StoreGeneration> {
  using G = StoreGeneration;
  static constexpr auto kFields = FieldsOf<G>(&G::number, &G::mark, &G::previous_mark);
};

template <>
struct Schema<RegisterRequest> {
  using R = RegisterRequest;
  static constexpr auto kFields = FieldsOf<R>(&R::store, &R::node, &R::cluster_id, &R::addresses,
                                              &R::roles, &R::labels, &R::generation);
};

template <>
struct Schema<RegisterResponse> {
  using R = RegisterResponse;
  static constexpr auto kFields = FieldsOf<R>(&R::node, &R::cluster_id);
};

template <>
struct Schema<ClusterStatus::Node> {
  using N = ClusterStatus::Node;
  static constexpr auto kFields =
      FieldsOf<N>(&N::info, &N::alive, &N::last_heartbeat_ms_ago, &N::replicas);
};

template <>
struct Schema<ClusterStatus::Replica> {
  using R = ClusterStatus::Replica;
  static constexpr auto kFields = FieldsOf<R>(&R::info, &R::live, &R::applied, &R::lag,
                                              &R::store_bytes, &R::failure, &R::point_count);
};

template <>
struct Schema<ClusterStatus::Group> {
  using G = ClusterStatus::Group;
  static constexpr auto kFields =
      FieldsOf<G>(&G::collection, &G::group, &G::epoch, &G::replica_count, &G::leader, &G::term,
                  &G::replicas, &G::blocked_reason, &G::range);
};

template <>
struct Schema<ClusterStatus> {
  using S = ClusterStatus;
  static constexpr auto kFields = FieldsOf<S>(&S::cluster_id, &S::map_version, &S::placement_leader,
                                              &S::nodes, &S::groups, &S::placement_error);
};

// Changes ------------------------------------------------------------------------

template <>
struct Schema<SetReplicationFactor> {
  using C = SetReplicationFactor;
  static constexpr auto kFields = FieldsOf<C>(&C::collection, &C::replication_factor);
};

template <>
struct Schema<MoveReplica> {
  using C = MoveReplica;
  static constexpr auto kFields = FieldsOf<C>(&C::shard, &C::from, &C::to);
};

template <>
struct Schema<TransferLeadership> {
  using C = TransferLeadership;
  static constexpr auto kFields = FieldsOf<C>(&C::shard, &C::to);
};

template <>
struct Schema<SetPayloadIndex> {
  using C = SetPayloadIndex;
  static constexpr auto kFields = FieldsOf<C>(&C::collection, &C::field, &C::index);
};

template <>
struct Schema<RecoverShard> {
  using C = RecoverShard;
  static constexpr auto kFields = FieldsOf<C>(&C::shard, &C::accept_data_loss);
};

template <>
struct Schema<CollectionSettings> {
  using C = CollectionSettings;
  static constexpr auto kFields = FieldsOf<C>(&C::config, &C::attributes);
};

template <>
struct Schema<ChangeSettings> {
  static constexpr auto kFields =
      FieldsOf<ChangeSettings>(&ChangeSettings::from, &ChangeSettings::to);
};

template <>
struct Schema<ForceDropCollection> {
  static constexpr auto kFields = FieldsOf<ForceDropCollection>(&ForceDropCollection::name);
};

template <>
struct Schema<AliasChange> {
  using C = AliasChange;
  static constexpr auto kFields = FieldsOf<C>(&C::alias, &C::collection, &C::rename_from);
};

template <>
struct Schema<ChangeAliases> {
  static constexpr auto kFields = FieldsOf<ChangeAliases>(&ChangeAliases::changes);
};

template <>
struct Schema<ForceChangeAliases> {
  static constexpr auto kFields = FieldsOf<ForceChangeAliases>(&ForceChangeAliases::changes);
};

// Schema for the changes whose only field is a node id.
template <typename Change>
requires requires(Change change) {
  { change.node } -> std::same_as<NodeId&>;
  requires sizeof(Change) == sizeof(NodeId);
}
struct Schema<Change> {
  static constexpr auto kFields = FieldsOf<Change>(&Change::node);
};

}  // namespace wire

VECTRON_DEFINE_CODEC(EmptyRequest);
VECTRON_DEFINE_CODEC(CollectionSettings);
VECTRON_DEFINE_CODEC(CollectionInfo);
VECTRON_DEFINE_CODEC(ClusterMapPtr);
VECTRON_DEFINE_CODEC(ClusterChange);
VECTRON_DEFINE_CODEC(RegisterRequest);
VECTRON_DEFINE_CODEC(RegisterResponse);
VECTRON_DEFINE_CODEC(HeartbeatRequest);
VECTRON_DEFINE_CODEC(HeartbeatResponse);
VECTRON_DEFINE_CODEC(ClusterStatus);
VECTRON_DEFINE_CODEC(std::string);
VECTRON_DEFINE_CODEC(uint64_t);
VECTRON_DEFINE_CODEC(bool);

}  // namespace vectron::cluster
