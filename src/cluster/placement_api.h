#pragma once

#include <algorithm>
#include <chrono>
#include <compare>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

#include "base/callback.h"
#include "base/clock.h"
#include "base/ids.h"
#include "base/json_object.h"
#include "base/memory_levels.h"
#include "base/string_map.h"
#include "model/api_key.h"
#include "model/cluster_version.h"
#include "model/collection.h"
#include "model/data_ops.h"
#include "model/fence.h"
#include "model/payload/index.h"
#include "model/payload/json_writer.h"
#include "model/resharding.h"
#include "model/settings.h"
#include "model/standby.h"
#include "vectron/internal/placement.pb.h"
#include "vectron/internal/time.pb.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::cluster {

// The membership state of a replica in its Raft group. The placement driver sets the desired state.
// The group's leader applies it and reports its progress in ReplicaReport::conf_version.
enum class ReplicaState : uint8_t {
  kMember = 1,   // A voter, as of the last report to the placement driver.
  kJoining = 2,  // To be added by the leader once the replica exists.
  kLeaving = 3,  // To be removed. Keeps serving until then.
};

struct ShardReplica {
  ReplicaId replica;
  NodeId node;
  ReplicaState state = ReplicaState::kMember;
  // Unsafe recovery (RecoverShard) creates a new replica as the shard's only member, from the data
  // of a surviving replica on the same node. This is the surviving replica's id, or 0 if this
  // replica was not created by unsafe recovery.
  ReplicaId recovered_from = {};

  bool operator==(const ShardReplica&) const = default;
};

struct ShardInfo {
  ShardId id;
  CollectionId collection;
  HashRange range;
  // `epoch.conf_version` identifies the desired membership, which is `replicas` without the leaving
  // ones.
  Epoch epoch;
  std::vector<ShardReplica> replicas;
  // The fence is a minimum ClusterMap version. The shard rejects a request that was routed with an
  // older map, because that map has outdated collection metadata. The shard's leader commits the
  // fence to the Raft log. All shards of a collection have the same fence.
  Fence fence = {};
  // Raft learners. One is kJoining until it has caught up, and then kMember. None is kLeaving.
  std::vector<ShardReplica> read_replicas = {};
  // The log starts after this index. It is nonzero if a resharding has created the shard, or the
  // shard has a `seed_id`.
  LogIndex start_index = {};
  // Nonzero while the shard belongs to the staging collection of a clone. Its first replicas then
  // start from the files that the transfer with this id has prepared (see CloneCollection).
  uint64_t seed_id = 0;

  // The copies of a shard are `replicas`, followed by `read_replicas`.
  size_t copy_count() const { return replicas.size() + read_replicas.size(); }
  const ShardReplica& copy(size_t i) const {
    return i < replicas.size() ? replicas[i] : read_replicas[i - replicas.size()];
  }
  std::vector<ShardReplica> Copies() const {
    std::vector<ShardReplica> copies = replicas;
    copies.insert(copies.end(), read_replicas.begin(), read_replicas.end());
    return copies;
  }

  bool operator==(const ShardInfo&) const = default;
};

// A split or a merge in progress. See model/resharding.h.
struct Resharding {
  std::vector<ShardId> sources;    // Adjacent elements of CollectionInfo::shards.
  std::vector<ShardInfo> targets;  // Sorted by range. They cover the same hashes as the sources.
  bool is_switching = false;

  bool HasSource(ShardId shard) const { return std::ranges::contains(sources, shard); }
  // Ids are allocated in order.
  bool HasTarget(ShardId shard) const {
    return targets.front().id <= shard && shard <= targets.back().id;
  }

  bool operator==(const Resharding&) const = default;
};

// Collection attributes that do not affect shards.
struct CollectionAttributes {
  std::string metadata;  // User-defined: a JSON object or an empty string.
  model::StrictMode strict_mode = {};
  model::DeclaredSettings declared = {};
  model::Policies policies = {};

  bool operator==(const CollectionAttributes&) const = default;
};

// Fails with INVALID_ARGUMENT or LIMIT_EXCEEDED, and names the invalid attribute.
inline Status ValidateAttributes(const CollectionAttributes& attributes) {
  if (!attributes.metadata.empty()) {
    const JsonLimits limits{.bytes_max = kCollectionAttributesBytesMax};
    VECTRON_RETURN_IF_ERROR(Annotate(ValidateJsonObject(attributes.metadata, limits), "metadata"));
  }
  VECTRON_RETURN_IF_ERROR(ValidateStrictMode(attributes.strict_mode));
  VECTRON_RETURN_IF_ERROR(ValidatePolicies(attributes.policies));
  return ValidateDeclaredSettings(attributes.declared);
}

struct CollectionInfo {
  CollectionId id;
  CollectionConfig config;
  std::vector<ShardInfo> shards;  // Sorted by range. Together they cover the hash space.
  int64_t created_at_ms = 0;      // Wall-clock time.
  PayloadSchema payload_schema;
  CollectionAttributes attributes;
  std::vector<std::string> aliases = {};  // Alternative names, sorted.
  // Which of the collection's metadata (such as its aliases or settings) a pending change will
  // modify, or kNone if no change is pending. If this value comes from a cached cluster map, the
  // change may already have been committed.
  FenceScope pending_change_scope = FenceScope::kNone;
  std::optional<Resharding> resharding = {};
  uint32_t requested_shard_count = 0;  // What an operator has asked for, until it is reached.

  uint64_t fence_version() const { return shards.front().fence.version(); }
  bool is_mirror() const { return IsMirror(attributes.policies); }
  bool IsSource(ShardId shard) const { return resharding && resharding->HasSource(shard); }
  bool IsTarget(ShardId shard) const { return resharding && resharding->HasTarget(shard); }

  // Returns `shards`, followed by the targets of the resharding.
  std::vector<const ShardInfo*> AllShards() const {
    std::vector<const ShardInfo*> all;
    for (const ShardInfo& shard : shards) all.push_back(&shard);
    if (!resharding.has_value()) return all;
    for (const ShardInfo& target : resharding->targets) all.push_back(&target);
    return all;
  }
  // Searches AllShards. Returns null if there is no such shard.
  const ShardInfo* FindShard(ShardId id) const {
    for (const ShardInfo* shard : AllShards()) {
      if (shard->id == id) return shard;
    }
    return nullptr;
  }
  // Ends the resharding, which must exist: its targets take the place of its sources.
  void ReplaceSourcesWithTargets() {
    const auto first = std::find_if(shards.begin(), shards.end(),
                                    [&](const ShardInfo& shard) { return IsSource(shard.id); });
    shards.insert(shards.erase(first, first + std::ssize(resharding->sources)),
                  resharding->targets.begin(), resharding->targets.end());
    resharding.reset();
  }

  bool operator==(const CollectionInfo&) const = default;
};

// A collection that was dropped, but can still be undeleted (ADR 107). Its replicas are closed, and
// nothing else in the cluster takes notice of it.
struct DroppedCollection {
  struct Record {
    int64_t dropped_at_ms = 0;  // By the clock that expiry uses.
    uint64_t point_count = 0;
    uint64_t size_bytes = 0;  // On disk, of one replica of each shard.

    bool operator==(const Record&) const = default;
  };
  CollectionInfo collection;
  Record record;

  bool operator==(const DroppedCollection&) const = default;
};

enum class NodeState : uint8_t { kUp = 1, kDraining = 2, kRemoved = 3 };

// The roles that a node runs.
struct Roles {
  bool placement = true;
  bool worker = true;
  bool gateway = true;

  bool operator==(const Roles&) const = default;
};

inline constexpr size_t kAddressBytesMax = 300;  // Limit for each address of a node.
// A node's advertised addresses, each HOST:PORT. Empty for an interface that it does not serve.
struct NodeAddresses {
  std::string internal;
  std::string http;
  std::string grpc;

  bool operator==(const NodeAddresses&) const = default;
};

using Labels = std::vector<std::pair<std::string, std::string>>;

// A cluster node. Its identity is tied to its data directory, so a process restarted with an empty
// directory is a new node.
struct NodeInfo {
  NodeId node;
  StoreId store;  // Identifies the data directory.
  NodeAddresses addresses;
  Roles roles;
  NodeState state = NodeState::kUp;
  Labels labels;
  VersionRange versions = {};  // The cluster versions it supports, as of its last registration.

  bool operator==(const NodeInfo&) const = default;
};

// The membership of the placement driver's own Raft group, managed like that of a shard.
struct PlacementGroup {
  uint64_t conf_version = 1;
  std::vector<ShardReplica> replicas;

  bool operator==(const PlacementGroup&) const = default;
};

// Marks a replica as permanently removed, so that its node deletes the replica's data. A node never
// deletes data merely because a replica is missing from the map.
struct Tombstone {
  GroupId group;
  ReplicaId replica;
  NodeId node;
  // Set by an unsafe recovery, after which the replica may have writes that no other copy has. The
  // node quarantines its files, unless this collection has been dropped. Not part of the identity.
  CollectionId kept_for = {};

  auto operator<=>(const Tombstone& other) const {
    return std::tie(group, replica, node) <=> std::tie(other.group, other.replica, other.node);
  }
  bool operator==(const Tombstone& other) const { return std::is_eq(*this <=> other); }
};

// The cluster's role (model/standby.h). The default is a primary.
struct StandbyState {
  using Message = internal::placement::Standby;
  Message message;

  bool is_standby() const { return message.stage() != Message::PRIMARY; }
  bool operator==(const StandbyState& other) const {
    return message.SerializeAsString() == other.message.SerializeAsString();
  }
};

// All metadata needed for routing. A map is immutable and is replaced as a whole. Every change
// increases `version`.
struct ClusterMap {
  uint64_t version = 0;
  std::string cluster_id;
  StringMap<CollectionInfo> collections;  // Keyed by name.
  std::vector<NodeInfo> nodes;            // Sorted by node id.
  PlacementGroup placement;
  std::vector<Tombstone> tombstones;  // Kept until their nodes confirm the deletion.
  ClusterVersion cluster_version = kClusterVersionMin;  // Decides which features are enabled.
  StringMap<ApiKey> api_keys = {};                      // Keyed by ApiKey::secret_hash.
  std::vector<DroppedCollection> dropped = {};          // In the order of their drops.
  StandbyState standby = {};

  // Returns the collection with this id, or null if it was dropped. `name` is a name that it had.
  const CollectionInfo* FindSame(const std::string& name, CollectionId id) const {
    const auto found = collections.find(name);
    if (found != collections.end() && found->second.id == id) return &found->second;
    for (const auto& entry : collections) {
      if (entry.second.id == id) return &entry.second;
    }
    return nullptr;
  }
};
using ClusterMapPtr = std::shared_ptr<const ClusterMap>;

// What the leader of a resharding's source knows about its feeds.
struct FeedReport {
  ShardId first_target;  // Identifies the resharding. 0 if there are no feeds.
  bool has_caught_up = false;
  bool is_broken = false;      // The feeds cannot continue, so the resharding must start again.
  uint64_t scanned_count = 0;  // Points of the source that all feeds have passed.
  std::string error = {};      // Of the last attempt to send a batch, if it failed.
};

// A hash of a replica's points and id sets after it has applied entry `index`.
struct ReplicaHash {
  LogIndex index;
  uint64_t value = 0;
};

// The status of one replica, as reported by its worker.
struct ReplicaReport {
  ShardId shard;
  ReplicaId replica;
  bool is_leader = false;
  Term term;
  // Set by a leader: the membership version that its group has reached (Epoch::conf_version).
  uint64_t conf_version = 0;
  ShardStats stats;
  // Why the replica cannot serve, or empty if it is healthy. If set, the other status fields are
  // empty.
  std::string failure = {};
  uint64_t fence_version = 0;  // Version of the last applied fence.
  bool is_warm = false;        // It has applied the entry that added it, and built its indexes.
  bool is_filled = false;      // It was the target of a resharding, and has flushed all its feeds.
  bool is_sealed = false;
  FeedReport feed = {};
  // Ascending hashes that each stand for an equal part of the data. Only for a multi-tenant
  // collection, whose data is not spread evenly over the hashes. Empty until they are known.
  std::vector<uint64_t> hash_quantiles = {};
  uint64_t unreadable_time_count = 0;    // See shard::ExpiryScan. Set by a leader.
  std::vector<ReplicaHash> hashes = {};  // At different indexes. See worker::HashReporter.
  bool has_failed_verification = false;  // Its stored data does not match its own hash.
};

using TimeRecord = internal::TimeRecord;
// The longest time with all machines off after which expiry resumes without an operator.
inline constexpr std::chrono::days kDowntimeMax{45};

// Returns what the trusted time was `age_ms` before it was `now_ms`. Corrections of a slow clock do
// not count as time that has passed.
inline int64_t TrustedTimeBefore(const TimeRecord& record, int64_t now_ms, int64_t age_ms) {
  int64_t time_ms = now_ms - age_ms;
  for (auto step = record.steps().rbegin(); step != record.steps().rend(); ++step) {
    if (time_ms < step->to_ms()) time_ms -= step->size_ms();
  }
  return time_ms;
}

// What a node has for data. All zero if it is unknown.
struct NodeResources {
  uint64_t memory_capacity_bytes = 0;  // The usage at which the node rejects writes.
  uint64_t memory_used_bytes = 0;      // By the whole process.
  uint64_t disk_free_bytes = 0;        // Beyond the reserve.
  // The part of `memory_used_bytes` that unloading idle shards and smaller indexes would free.
  uint64_t memory_reclaimable_bytes = 0;

  uint64_t memory_required_bytes() const {
    return memory_used_bytes - std::min(memory_used_bytes, memory_reclaimable_bytes);
  }
  // Copying replicas may fill a node up to this level. The rest is for the writes of clients.
  uint64_t memory_soft_limit_bytes() const { return SoftLimitOf(memory_capacity_bytes); }
  bool is_short_of_memory() const {
    return memory_capacity_bytes > 0 && memory_required_bytes() >= memory_soft_limit_bytes();
  }
};

struct HeartbeatRequest {
  NodeId node;
  // The version of the cluster map that this node has applied. The node has stopped serving the
  // replicas that have a tombstone in that map.
  uint64_t map_version = 0;
  std::vector<ReplicaReport> replicas;
  // The tombstones in that map for which this node has finished deleting the replica's data.
  std::vector<Tombstone> destroyed = {};
  bool has_resource_alarm = false;  // The disk is full or stalled, or the memory limit is reached.
  VersionRange versions = {};
  NodeResources resources = {};
  int64_t wall_time_ms = 0;  // By the node's own clock.
  std::optional<TimeRecord> time_record = {};
  uint64_t saved_time_revision = 0;  // Of the TimeRecord that is on the node's disk.
};

// Asks a shard's leader to transfer leadership. Ignored unless the current Raft term is `term`.
struct LeaderTransfer {
  ShardId shard;
  Term term;
  ReplicaId to;

  bool operator==(const LeaderTransfer&) const = default;
};

// Bounds on the current time in milliseconds since the Unix epoch, which hold even if one node's
// clock is wrong.
struct TimeBounds {
  int64_t earliest_ms = 0;
  int64_t latest_ms = 0;
};

// A replica whose data at `index` is not what a majority has. It must stop serving.
struct DivergedReplica {
  ShardId shard;
  ReplicaId replica;
  LogIndex index;
};

struct HeartbeatResponse {
  uint64_t map_version = 0;  // A worker with an older map fetches the new one.
  std::vector<LeaderTransfer> transfers = {};
  std::optional<TimeBounds> time = {};  // Absent until enough nodes have sent their time.
  std::optional<TimeRecord> time_record = {};
  std::vector<DivergedReplica> diverged = {};
  // The node's shards that are being searched, on any replica.
  std::vector<ShardId> searched_shards = {};
};

// The version of a data directory. The node advances it at every start and periodically, and
// persists it before reporting it. The placement driver keeps the newest reported generation. A
// crash never rolls the generation back. So if a node reports an older generation than before, its
// directory was restored from an old copy.
struct StoreGeneration {
  uint64_t number = 0;  // 0 if never advanced.
  // A random nonce that distinguishes this directory from a copy that reached the same `number`.
  uint64_t nonce = 0;
  uint64_t previous_nonce = 0;  // The nonce of generation `number` - 1.

  bool operator==(const StoreGeneration&) const = default;
};

struct RegisterRequest {
  StoreId store;  // Identifies the data directory. Registering it again returns the same node id.
  // The identity stored in the data directory, or 0 and empty on first start. A node from a
  // different cluster is rejected.
  NodeId node;
  std::string cluster_id;
  NodeAddresses addresses;
  Roles roles;
  Labels labels;
  StoreGeneration generation = {};
  VersionRange versions = {};  // A node that does not support the cluster version is rejected.

  // Returns this request's fields as a NodeInfo.
  NodeInfo Node() const {
    return {node, store, addresses, roles, NodeState::kUp, labels, versions};
  }
};

struct RegisterResponse {
  NodeId node;
  std::string cluster_id;
};

// The status has the form of the public API from the placement driver to the client. Its enums are
// open: a newer node may send a value that this release does not know.
using ClusterStatus = v1::ClusterStatusResponse;

inline bool IsPlacementGroup(const v1::GroupStatus& group) { return group.shard_id() == 0; }

inline bool HasRole(const v1::WorkerStatus& node, v1::Role role) {
  return std::ranges::contains(node.roles(), role);
}

inline void FillStats(const ShardStats& stats, v1::Stats* out) {
  out->set_point_count(stats.point_count);
  out->set_indexed_vector_count(stats.indexed_vector_count);
  out->set_unindexed_vector_count(stats.unindexed_vector_count);
  out->set_unindexed_payload_count(stats.unindexed_payload_count);
  out->set_index_bytes(stats.index_bytes);
  out->set_store_bytes(stats.store_bytes);
  for (const std::string& name : stats.ivf_fields) {
    const auto& listed = out->ivf_fields();
    if (!std::ranges::contains(listed, name)) out->add_ivf_fields(name);
  }
  for (const FieldCodes& codes : stats.codes) {
    v1::Stats::Codes* const added = out->add_codes();
    added->set_field(codes.field);
    added->set_bits(codes.bits);
    added->set_reason(codes.reason);
  }
}

// Writes the members "reshardings" and "advice", for the REST API and the command line alike.
inline void WriteReshardingsAndAdvice(const ClusterStatus& status, JsonWriter* json) {
  json->Key("reshardings").Begin('[');
  for (const v1::ReshardingStatus& resharding : status.reshardings()) {
    json->Begin('{').Key("collection").Value(resharding.collection());
    json->Key("stage").Value(resharding.stage() == v1::ReshardingStatus::STAGE_WAITING ? "waiting"
                             : resharding.stage() == v1::ReshardingStatus::STAGE_COPYING
                                 ? "copying"
                                 : "switching");
    json->Key("source_shard_ids").Begin('[');
    for (const uint64_t shard : resharding.source_shard_ids()) json->Value(shard);
    json->End(']').Key("target_shard_ids").Begin('[');
    for (const uint64_t shard : resharding.target_shard_ids()) json->Value(shard);
    json->End(']').Key("point_count").Value(resharding.point_count());
    json->Key("copied_point_count").Value(resharding.copied_point_count());
    if (resharding.requested_shard_count() != 0)
      json->Key("requested_shard_count").Value(resharding.requested_shard_count());
    if (!resharding.blocked_reason().empty())
      json->Key("blocked_reason").Value(resharding.blocked_reason());
    json->End('}');
  }
  json->End(']').Key("advice").Begin('[');
  for (const std::string& advice : status.advice()) json->Value(advice);
  json->End(']');
}

inline v1::ReadReplicas ToMessage(const ReadReplicaConfig& config) {
  v1::ReadReplicas message;
  config.count == ReadReplicaConfig::kAll ? message.set_all(true) : message.set_count(config.count);
  message.set_label(config.label);
  return message;
}

inline ReadReplicaConfig FromMessage(const v1::ReadReplicas& message) {
  // A count that is too high must fail validation, and not turn into kAll.
  const uint32_t count = std::min(message.count(), ReadReplicaConfig::kAll - 1);
  return {message.all() ? ReadReplicaConfig::kAll : count, message.label()};
}

// Creates or replaces the payload index on `field`, or drops it if `index` is nullopt. `field` has
// the format of PayloadPath::ToString. Errors: COLLECTION_NOT_FOUND, LIMIT_EXCEEDED.
struct SetPayloadIndex {
  std::string collection;
  std::string field;
  std::optional<PayloadIndex> index;

  bool operator==(const SetPayloadIndex&) const = default;
};

struct CollectionSettings {
  CollectionConfig config;
  CollectionAttributes attributes = {};
  // Only for creation: the ranges of the shards, if they are not `config.shard_count` equal ones.
  std::vector<HashRange> initial_ranges = {};

  bool operator==(const CollectionSettings&) const = default;
};

// Updates a collection's settings, which includes adding and removing vector fields. Errors:
// - INVALID_ARGUMENT for a change of the shard count, or of a vector field's fixed properties such
//   as its dimension or metric (see IsSameVectorSpace).
// - STALE_EPOCH if the current settings no longer equal `from`.
struct ChangeSettings {
  CollectionSettings from;
  CollectionSettings to;
  // Confirms an expiry rule that deletes most of the collection. Only the gateway reads it.
  bool is_forced = false;

  bool operator==(const ChangeSettings&) const = default;
};

// One alias operation:
// - If `collection` is set, points `alias` at that collection.
// - Otherwise, if `rename_from` is set, renames that alias to `alias`.
// - Otherwise, deletes `alias`.
struct AliasChange {
  std::string alias;
  std::string collection;
  std::string rename_from = {};

  bool operator==(const AliasChange&) const = default;
};
inline constexpr size_t kAliasesMax = 256;  // Limit per collection and per request.

// Applies the changes in order and atomically. If one is invalid, none takes effect. Errors:
// COLLECTION_NOT_FOUND, COLLECTION_EXISTS (an alias equals a collection name), INVALID_ARGUMENT,
// LIMIT_EXCEEDED.
struct ChangeAliases {
  std::vector<AliasChange> changes;

  bool operator==(const ChangeAliases&) const = default;
};

// Drops a collection even if a shard cannot commit the new fence (see ShardInfo::fence). Replicas
// that are cut off by a network partition may keep serving the collection to the gateways on their
// side, until the partition heals. Errors: COLLECTION_NOT_FOUND.
struct ForceDropCollection {
  std::string name;
};
// Like ChangeAliases, but succeeds even if a shard cannot commit the new fence. Gateways and
// replicas that are cut off by a network partition may keep using the old aliases until the
// partition heals.
struct ForceChangeAliases {
  std::vector<AliasChange> changes;
};
// Stores a named API key. Storing the same key again has no effect. Errors: INVALID_ARGUMENT if the
// name is taken, or LIMIT_EXCEEDED.
struct CreateApiKey {
  ApiKey key;

  bool operator==(const CreateApiKey&) const = default;
};
// Deletes a named API key. Fails with INVALID_ARGUMENT if the key does not exist, so that revoking
// a misspelled name does not appear to succeed.
struct RevokeApiKey {
  std::string name;

  bool operator==(const RevokeApiKey&) const = default;
};
// Completes a restore or a clone, which has filled a temporary staging collection (IsStagingName).
// This change atomically renames that collection, sets its attributes, and adds each alias in
// `aliases` that is not already in use. Idempotent. Errors: COLLECTION_NOT_FOUND,
// COLLECTION_EXISTS, INVALID_ARGUMENT.
struct PublishCollection {
  std::string staging_name;
  CollectionId id;  // The id of the staging collection.
  std::string name;
  CollectionAttributes attributes;
  std::vector<std::string> aliases;
  bool replace = false;  // Drops an existing collection `name`, and takes over its aliases.

  bool operator==(const PublishCollection&) const = default;
};

// Creates the staging collection of a clone (ADR 108), with the source's settings and payload
// indexes. Replicas of the source must have prepared its files, the *seeds*, with
// FileTransferRequest::Step::kFinishSeed. Idempotent. Errors: COLLECTION_NOT_FOUND, UNAVAILABLE if
// the source's shards or their nodes have changed, LIMIT_EXCEEDED, TOO_MANY_SHARDS.
struct CloneCollection {
  struct Shard {
    ShardId source;
    LogIndex start_index;       // The last entry of the source's log that the seeds include.
    std::vector<NodeId> nodes;  // Those that have a seed.

    bool operator==(const Shard&) const = default;
  };
  CollectionId source;
  std::string staging_name;
  uint64_t seed_id = 0;
  std::vector<Shard> shards;  // In the order of CollectionInfo::shards.

  bool operator==(const CloneCollection&) const = default;
};

// See the message of this name in vectron/internal/placement.proto.
struct ChangeStandby {
  StandbyState standby;
  std::string drop = {};
  std::vector<CollectionInfo> collections = {};

  bool operator==(const ChangeStandby&) const = default;
};

// An admin command. A call returns once the placement driver has committed the command to its Raft
// log. The cluster then carries out the command, and ClusterStatus shows the progress.
// v1::ChangeClusterRequest has the commands that concern nodes and replicas.
using ClusterChange =
    std::variant<v1::ChangeClusterRequest, SetPayloadIndex, ChangeSettings, ChangeAliases,
                 ForceDropCollection, ForceChangeAliases, CreateApiKey, RevokeApiKey,
                 PublishCollection, CloneCollection, ChangeStandby>;

// The placement driver's interface for workers and gateways. placement::Placement implements it in
// process, and a gRPC stub implements it for remote nodes. Thread-safe.
//
// Errors: NOT_LEADER (with a leader hint), UNAVAILABLE, DEADLINE_EXCEEDED, and for changes
// OUTCOME_UNKNOWN.
class PlacementApi {
 public:
  virtual ~PlacementApi() = default;

  // Completes when every shard of the new collection has a leader. Errors: COLLECTION_EXISTS (the
  // message states whether the settings match), INVALID_ARGUMENT.
  virtual void CreateCollection(CollectionSettings settings, Deadline deadline,
                                Callback<CollectionInfo> done) = 0;
  // Returns false if the collection does not exist. Every shard of the collection must first commit
  // a new fence (see ShardInfo::fence), so the call fails with UNAVAILABLE if a shard has no
  // quorum. The same applies to every other change that invalidates cached metadata.
  virtual void DropCollection(std::string name, Deadline deadline, Callback<bool> done) = 0;

  // Linearizable. The map reflects every change acknowledged before the call.
  virtual void GetMap(Deadline deadline, Callback<ClusterMapPtr> done) = 0;
  // Long poll. Completes when the map is newer than `known_version`, or at `deadline` with the
  // current map.
  virtual void WatchMap(uint64_t known_version, Deadline deadline,
                        Callback<ClusterMapPtr> done) = 0;

  // Returns the version of the first map that contains the change. Returns INVALID_ARGUMENT, with
  // an explanation, for a change that would lose data or a quorum.
  virtual void ChangeCluster(ClusterChange change, Deadline deadline, Callback<uint64_t> done) = 0;

  virtual void Register(RegisterRequest request, Deadline deadline,
                        Callback<RegisterResponse> done) = 0;
  virtual void Heartbeat(HeartbeatRequest request, Callback<HeartbeatResponse> done) = 0;

  virtual void GetStatus(Deadline deadline, Callback<ClusterStatus> done) = 0;
};

}  // namespace vectron::cluster
