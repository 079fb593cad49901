#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <utility>

namespace vectron {

// A strongly typed integer id. Conversion is explicit in both directions. Ids of the same type can
// be compared, and hashed with std::hash or absl::Hash.
template <typename Tag, typename Rep = uint64_t>
class StrongId {
 public:
  using rep = Rep;

  constexpr StrongId() = default;
  constexpr explicit StrongId(Rep value) : value_(value) {}

  constexpr Rep value() const { return value_; }
  constexpr auto operator<=>(const StrongId&) const = default;

  template <typename H>
  friend H AbslHashValue(H h, StrongId id) {
    return H::combine(std::move(h), id.value_);
  }

 private:
  Rep value_ = 0;
};

// Identifies a node. Assigned by the placement driver and stored in the node's data directory.
// 0 means none.
using NodeId = StrongId<struct NodeIdTag>;
// Identifies a data directory. Chosen at random when the directory is created. 0 means none.
using StoreId = StrongId<struct StoreIdTag>;
// Identifies a Raft group. Group 1 is the placement driver's; a shard's group id is its ShardId.
using GroupId = StrongId<struct GroupIdTag>;
// Identifies a shard. Allocated by the placement driver and never reused. Values start at
// kFirstShardId, above the reserved group ids.
using ShardId = StrongId<struct ShardIdTag>;
// Identifies a member of a Raft group. Never reused within the group. 0 means none.
using ReplicaId = StrongId<struct ReplicaIdTag>;
// Identifies a collection. Allocated by the placement driver and never reused, so a collection that
// is dropped and recreated with the same name gets a new id.
using CollectionId = StrongId<struct CollectionIdTag>;

// See the Raft thesis, sections 3.3 and 3.5.
using Term = StrongId<struct TermTag>;
using LogIndex = StrongId<struct LogIndexTag>;

inline constexpr GroupId kPlacementGroup{1};
inline constexpr ShardId kFirstShardId{16};

constexpr GroupId GroupOf(ShardId shard) { return GroupId(shard.value()); }

constexpr LogIndex Next(LogIndex index) { return LogIndex(index.value() + 1); }

// The version of a shard's configuration. `version` increases when the hash range changes, and
// `conf_version` when the membership changes.
struct Epoch {
  uint64_t version = 0;
  uint64_t conf_version = 0;

  auto operator<=>(const Epoch&) const = default;
};

// Identifies a write so that it is applied only once. A retry after a lost response has the same
// session id and sequence number, and is deduplicated. The client has received the results of all
// writes with a sequence number below `acked_below` and will never retry them.
struct WriteSession {
  uint64_t session = 0;  // Random, one per client process. 0 means no session and no retries.
  uint64_t sequence = 0;
  uint64_t acked_below = 0;
};

}  // namespace vectron

template <typename Tag, typename Rep>
struct std::hash<vectron::StrongId<Tag, Rep>> {
  size_t operator()(vectron::StrongId<Tag, Rep> id) const { return std::hash<Rep>{}(id.value()); }
};
