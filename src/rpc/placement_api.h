#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "common/callback.h"
#include "common/clock.h"
#include "common/collection.h"
#include "common/data_ops.h"
#include "common/fence.h"
#include "common/ids.h"
#include "common/payload/index.h"
#include "common/string_map.h"

namespace vectron::rpc {

// What a replica is to its group. Placement says what shall be; the group's leader makes it so
// and tells how far it is (ReplicaReport::conf_version).
enum class ReplicaState : uint8_t {
  kMember = 1,   // votes, or did when placement last heard
  kJoining = 2,  // to become a member: the leader adds it once it exists
  kLeaving = 3,  // to be removed; serves until it is
};

struct ShardReplica {
  ReplicaId replica;
  NodeId node;
  ReplicaState state = ReplicaState::kMember;
  // What is on the node of this older replica is the new one's, which began as the only member
  // (RecoverShard); 0: of none.
  ReplicaId successor_of = {};

  bool operator==(const ShardReplica&) const = default;
};

struct ShardInfo {
  ShardId id;
  CollectionId collection;
  HashRange range;
  // conf_version names the membership that `replicas` ask for: all but those that leave.
  Epoch epoch;
  std::vector<ShardReplica> replicas;
  // The shard's leader commits it to the log. The same for all shards of a collection.
  Fence fence = {};

  bool operator==(const ShardInfo&) const = default;
};

inline constexpr size_t kCollectionNotesBytesMax = 64 << 10;  // each: every gateway holds them

// What is said of a collection besides, and does not concern its shards: JSON objects, or "".
struct CollectionNotes {
  std::string metadata;     // the user's own
  std::string strict_mode;  // limits on what requests may ask for: gateway/strict_mode.h

  bool operator==(const CollectionNotes&) const = default;
};

struct CollectionInfo {
  CollectionId id;
  CollectionConfig config;
  std::vector<ShardInfo> shards;  // by range; together the whole hash space
  int64_t created_at_ms = 0;      // wall time
  PayloadSchema payload_schema;
  CollectionNotes notes;
  std::vector<std::string> aliases = {};  // other names that it is found by, in order
  // A change is being prepared: requests in this scope must not be resolved from a cached map.
  FenceScope changing = FenceScope::kNone;

  uint64_t fence_version() const { return shards.front().fence.version(); }

  bool operator==(const CollectionInfo&) const = default;
};

enum class NodeState : uint8_t { kUp = 1, kDraining = 2, kRemoved = 3 };

// What a process does.
struct Roles {
  bool placement = true;
  bool worker = true;
  bool gateway = true;

  bool operator==(const Roles&) const = default;
};

inline constexpr size_t kAddressBytesMax = 300;  // of each of a node's
// Where a process listens, each HOST:PORT as others reach it; empty where it does not.
struct NodeAddresses {
  std::string internal;
  std::string http;
  std::string grpc;

  bool operator==(const NodeAddresses&) const = default;
};

using Labels = std::vector<std::pair<std::string, std::string>>;

// A process of the cluster, which is a data directory: an emptied one is another node.
struct NodeInfo {
  NodeId node;
  StoreId store;
  NodeAddresses addresses;
  Roles roles;
  NodeState state = NodeState::kUp;
  Labels labels;

  bool operator==(const NodeInfo&) const = default;
};

// The members of placement's own group, kept as those of a shard are.
struct PlacementGroup {
  uint64_t conf_version = 1;
  std::vector<ShardReplica> replicas;

  bool operator==(const PlacementGroup&) const = default;
};

// A replica that is gone for good. Its node destroys what it has of it; nothing is destroyed
// for being absent from a map.
struct Tombstone {
  GroupId group;
  ReplicaId replica;
  NodeId node;

  auto operator<=>(const Tombstone&) const = default;
};

// All metadata that routing needs: an immutable value, replaced as a whole. The
// version grows with every change.
struct ClusterMap {
  uint64_t version = 0;
  std::string cluster_id;
  StringMap<CollectionInfo> collections;  // by name
  std::vector<NodeInfo> nodes;            // by node id
  PlacementGroup placement;
  std::vector<Tombstone> tombstones;  // until their nodes say that they are done
};
using ClusterMapPtr = std::shared_ptr<const ClusterMap>;

// What a worker tells about one of its replicas.
struct ReplicaReport {
  ShardId shard;
  ReplicaId replica;
  bool is_leader = false;
  Term term;
  // Of a leader: the membership that its group has reached (Epoch::conf_version).
  uint64_t conf_version = 0;
  ShardStats stats;
  std::string failure = {};    // why it cannot serve (the rest is then empty); empty: it does
  uint64_t fence_version = 0;  // of the last fence that it applied
};

struct HeartbeatRequest {
  NodeId node;
  // The map that `replicas` reflects: replicas that it has tombstones of no longer answer
  // requests.
  uint64_t map_version = 0;
  std::vector<ReplicaReport> replicas;
  // Tombstones of that map of which nothing is left here.
  std::vector<Tombstone> destroyed = {};
  bool has_disk_trouble = false;  // the disk is full or hangs, or the memory is full
};

// Asks the leader of a shard to hand over. Of no use, and no harm, in another term.
struct LeaderTransfer {
  ShardId shard;
  Term term;
  ReplicaId to;

  bool operator==(const LeaderTransfer&) const = default;
};

struct HeartbeatResponse {
  uint64_t map_version = 0;  // a worker with an older map fetches it
  std::vector<LeaderTransfer> transfers = {};
};

// At which of its states a data directory is: counted on before anybody hears of it, at every start
// and now and then in between. Placement keeps the newest that it was told, so that a directory
// which was replaced by an older copy of itself is told from one that went through a crash.
struct StoreGeneration {
  uint64_t number = 0;         // 0: has never been counted
  uint64_t mark = 0;           // random: who counts on from a copy gets the same number
  uint64_t previous_mark = 0;  // of the number before

  bool operator==(const StoreGeneration&) const = default;
};

struct RegisterRequest {
  StoreId store;  // of the data directory: asked again, it gets the same node
  // What the data directory remembers; 0 and empty at the first start. A node of another
  // cluster is refused.
  NodeId node;
  std::string cluster_id;
  NodeAddresses addresses;
  Roles roles;
  Labels labels;
  StoreGeneration generation = {};
};

struct RegisterResponse {
  NodeId node;
  std::string cluster_id;
};

struct ClusterStatus {
  std::string cluster_id;
  uint64_t map_version = 0;
  std::optional<NodeId> placement_leader;
  struct Node {
    NodeInfo info;
    bool alive = false;
    std::optional<int64_t> last_heartbeat_ms_ago;
    std::vector<ReplicaReport> replicas;
  };
  std::vector<Node> nodes;

  // Who has a group, and how far each is: a change is under way while not all are members.
  struct Replica {
    ShardReplica info;
    bool live = false;  // its node is alive, and it serves as far as is known
    LogIndex applied;   // 0: not known
    uint64_t lag = 0;   // entries that the leader has applied and it has not
    uint64_t store_bytes = 0;
    std::string failure;  // why it cannot serve
    uint64_t point_count = 0;
  };
  struct Group {
    std::string collection;  // empty: placement's own
    GroupId group;
    Epoch epoch;
    uint32_t replica_count = 0;    // that it shall have
    std::optional<NodeId> leader;  // none is known
    Term term;
    std::vector<Replica> replicas;
    std::string waits_for;  // why it is not as it shall be, if it takes more than time
    HashRange range;        // of a shard
  };
  std::vector<Group> groups;  // placement's first, then by collection and range
  // Why placement does not answer; the rest is then what the process that was asked knows by
  // itself. Empty: it is placement's answer.
  std::string placement_trouble = {};
};

// Wishes for an index over the field's payloads in place of any that is there, or, without one, for
// none. `field` is as PayloadPath::ToString gives it. COLLECTION_NOT_FOUND, LIMIT_EXCEEDED.
struct SetPayloadIndex {
  std::string collection;
  std::string field;
  std::optional<PayloadIndex> index;

  bool operator==(const SetPayloadIndex&) const = default;
};

struct CollectionSettings {
  CollectionConfig config;
  CollectionNotes notes = {};

  bool operator==(const CollectionSettings&) const = default;
};

// Gives a collection other settings: of its config, those that shards are not made with.
// INVALID_ARGUMENT for others; STALE_EPOCH if they are not `from` any more.
struct ChangeSettings {
  CollectionSettings from;
  CollectionSettings to;

  bool operator==(const ChangeSettings&) const = default;
};

// Another name of a collection: given to `collection`, or, if that is empty, to the one that has
// the alias `instead_of`, which is gone then; if both are empty, taken from whoever has it.
struct AliasChange {
  std::string alias;
  std::string collection;
  std::string instead_of = {};

  bool operator==(const AliasChange&) const = default;
};
inline constexpr size_t kAliasesMax = 256;  // of a collection, and changed at once

// One after the other, seen all at once or, if one is wrong, not at all. COLLECTION_NOT_FOUND;
// COLLECTION_EXISTS where an alias is a collection's name; INVALID_ARGUMENT; LIMIT_EXCEEDED.
struct ChangeAliases {
  std::vector<AliasChange> changes;

  bool operator==(const ChangeAliases&) const = default;
};

// What operators may ask for. Each is done once it is in the catalogue: how far the cluster is with
// it, ClusterStatus tells.
struct SetReplicationFactor {
  std::string collection;
  uint32_t replication_factor = 1;
};
struct MoveReplica {
  ShardId shard;
  NodeId from;
  NodeId to;
};
struct TransferLeadership {
  ShardId shard;
  NodeId to;
};
struct DrainNode {
  NodeId node;
};
struct UndrainNode {
  NodeId node;
};
// For good: its store never comes back into the cluster.
struct RemoveNode {
  NodeId node;
};
// For a shard that lost its majority for good: what one replica has left is all from now on. Writes
// that only the others had are lost, and so is what they have when they come back.
struct RecoverShard {
  ShardId shard;
  bool accepts_loss = false;  // without it the answer says what may be lost
};
struct AddPlacementMember {
  NodeId node;
};
struct RemovePlacementMember {
  NodeId node;
};
// Drops a collection even if a shard cannot commit the fence. Replicas that are cut off rather than
// lost keep serving gateways on their side until they reach placement. COLLECTION_NOT_FOUND.
struct ForceDropCollection {
  std::string name;
};
using ClusterChange =
    std::variant<SetReplicationFactor, MoveReplica, TransferLeadership, DrainNode, UndrainNode,
                 RemoveNode, AddPlacementMember, RemovePlacementMember, SetPayloadIndex,
                 RecoverShard, ChangeSettings, ChangeAliases, ForceDropCollection>;

// What the placement driver offers to workers and gateways; implemented by
// placement::Placement in the same process and by a gRPC stub for another one.
// Thread-safe. Errors: NOT_LEADER (with hint), UNAVAILABLE, DEADLINE_EXCEEDED;
// for changes OUTCOME_UNKNOWN.
class PlacementApi {
 public:
  virtual ~PlacementApi() = default;

  // Answers when every shard of the new collection has a leader. COLLECTION_EXISTS
  // (its message says whether with the same settings); INVALID_ARGUMENT.
  virtual void CreateCollection(CollectionSettings settings, Deadline deadline,
                                Callback<CollectionInfo> done) = 0;
  // False if there was none of that name. Like every change that invalidates cached metadata, it
  // needs a quorum in each shard of the collection: FenceFailed otherwise.
  virtual void DropCollection(std::string name, Deadline deadline, Callback<bool> done) = 0;

  // Linearizable: shows every change answered before the call.
  virtual void GetMap(Deadline deadline, Callback<ClusterMapPtr> done) = 0;
  // Answers once the map is newer than `known_version`, or at `deadline` with
  // whatever map there is.
  virtual void WatchMap(uint64_t known_version, Deadline deadline,
                        Callback<ClusterMapPtr> done) = 0;

  // The version of the first map that shows it. INVALID_ARGUMENT for what would lose data or a
  // majority, saying so.
  virtual void ChangeCluster(ClusterChange change, Deadline deadline, Callback<uint64_t> done) = 0;

  virtual void Register(RegisterRequest request, Deadline deadline,
                        Callback<RegisterResponse> done) = 0;
  virtual void Heartbeat(HeartbeatRequest request, Callback<HeartbeatResponse> done) = 0;

  virtual void GetStatus(Deadline deadline, Callback<ClusterStatus> done) = 0;
};

}  // namespace vectron::rpc
