#pragma once

#include <absl/functional/function_ref.h>

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "index/common/index_file.h"
#include "index/common/number_set.h"
#include "index/common/vector_source.h"
#include "index/ivf/ivf_codes.h"

namespace vectron::index {

inline constexpr size_t kIvfListSizeMax = 192;

// What all versions of one IVF index share. Constant.
struct IvfContext {
  IvfSpace space;
  size_t list_size_max = kIvfListSizeMax;      // At least 8.
  std::shared_ptr<PageCache> cache = nullptr;  // For the codes of the lists. May be null.
};

using IvfNodeId = uint32_t;

// A vector in a list, or a node in a group.
class IvfMember {
 public:
  static constexpr Number kNumberMax = (Number{1} << 47) - 1;

  IvfMember() = default;
  explicit IvfMember(Number number, bool is_spilled = false)
      : parts_{static_cast<uint16_t>(number << 1 | (is_spilled ? 1 : 0)),
               static_cast<uint16_t>(number >> 15), static_cast<uint16_t>(number >> 31)} {}

  Number number() const {
    return Number{parts_[0]} >> 1 | Number{parts_[1]} << 15 | Number{parts_[2]} << 31;
  }
  IvfNodeId node() const { return static_cast<IvfNodeId>(number()); }
  // Whether this is the second of a vector's two lists.
  bool is_spilled() const { return (parts_[0] & 1) != 0; }

 private:
  std::array<uint16_t, 3> parts_{};  // Members take a third of the index's memory.
};

// A file of chunks (ivf_files.h). Thread-safe.
struct IvfFile {
  IndexFilePtr file;
  uint64_t code_bytes = 0;  // Of all its chunks, whether they are still in use or not.
  uint64_t size_bytes = 0;
  uint64_t member_list_bytes = 0;  // Of the lists that IvfNode::member_file refers to, likewise.
  const uint64_t cache_owner = PageCache::NewOwner();
  mutable std::atomic<bool> is_damaged{false};
};
using IvfFilePtr = std::shared_ptr<const IvfFile>;

// The codes of some consecutive members of a node.
struct IvfChunk {
  size_t count = 0;
  PagePtr codes = nullptr;    // Null if they are only in the file.
  IvfFilePtr file = nullptr;  // Null if they are unsaved. Only a node's last chunk can be.
  uint64_t offset = 0;
  uint64_t checksum = 0;
};

struct IvfNode {
  uint32_t level = 0;  // 0 for a list.
  float radius = 0;    // About the distance of the farthest row below it from its centroid.
  // The centroid is the mean of the *original* members, which the node had when it was created.
  // The first `original_count` members are original ones, and the others have been removed.
  uint32_t original_count = 0;
  uint32_t lost_original_count = 0;
  std::shared_ptr<const Centroid> centroid;
  std::vector<IvfMember> members;
  std::vector<IvfChunk> chunks;  // A group has one, which stays in memory.
  // When saved members get new numbers, their codes stay where they are, and a later file lists
  // the members again. These are that file, if there is one, and the length of its list.
  IvfFilePtr member_file;
  uint32_t member_file_count = 0;
  bool has_unsaved_numbers = false;
};

// An inverted file (IVF) index. Each vector is a member of two *lists*, which have its code. Lists
// are the leaves of a tree whose other nodes are *groups*. A group is a list of the centroids of
// the nodes below it, so a search finds the nearest lists as it finds the nearest vectors.
//
// Memory holds all but the codes of the lists, which are in files (ivf_files.h). IvfWriter changes
// a tree, and SearchIvf searches one. See ADR 96.
//
// Not thread-safe, except for concurrent reads. A Snapshot shares all nodes that do not change.
class IvfTree {
 public:
  // Sums over the nodes.
  struct Totals {
    uint64_t list_count = 0;
    uint64_t vector_count = 0;  // Members of lists that are not spilled. Some may be dead.
    uint64_t chunk_count = 0;   // Of lists.
    uint64_t memory_bytes = 0;
    uint64_t unsaved_bytes = 0;  // Of lists.
  };
  // How near a node is to a probe.
  struct Match {
    double key = 0;  // Smaller is nearer.
    IvfNodeId id = 0;
    double product = 0;  // See Probe::ProductWith.

    bool operator<(const Match& other) const {
      return std::pair(key, id) < std::pair(other.key, other.id);
    }
  };
  // Some of the lists.
  struct ListSet {
    std::vector<uint8_t> has;  // 1 or 0, by id.
    size_t count = 0;
  };
  enum class Purpose : uint8_t { kInsertion, kSearch };

  // The root is an empty list.
  explicit IvfTree(std::shared_ptr<const IvfContext> context);
  IvfTree(IvfTree&&) = default;
  IvfTree& operator=(IvfTree&&) = default;
  std::shared_ptr<const IvfTree> Snapshot();

  const IvfContext& context() const { return *context_; }
  const IvfSpace& space() const { return context_->space; }
  const Totals& totals() const { return totals_; }
  IvfNodeId root() const { return root_; }
  // Each snapshot has a higher version than the one before.
  uint64_t version() const { return version_; }
  // Returns the ids that may have another node, or none, than in the snapshot of that version.
  std::vector<IvfNodeId> ChangedSince(uint64_t version) const;
  IvfNodeId id_end() const { return static_cast<IvfNodeId>(pages_.size() * kPageSize); }
  // Returns null if the id is free.
  const IvfNode* Find(IvfNodeId id) const {
    return id < id_end() ? pages_[id / kPageSize]->nodes[id % kPageSize].get() : nullptr;
  }
  const IvfNode& node(IvfNodeId id) const { return *Find(id); }

  // Returns about the `count` nearest nodes of a level that the tree has, nearest first. There are
  // fewer only if the level has no more. For level 0, `among` may restrict the result.
  std::vector<Match> Nearest(Probe& probe, Purpose purpose, uint32_t level, size_t count,
                             const ListSet* among = nullptr) const;
  Match Compare(const Probe& probe, Purpose purpose, IvfNodeId id) const;

  // These leave the links between nodes to the caller.
  void set_root(IvfNodeId id) { root_ = id; }
  void Put(IvfNodeId id, std::shared_ptr<const IvfNode> node);  // Null frees the id.
  void Change(IvfNodeId id, absl::FunctionRef<void(IvfNode&)> change);

 private:
  static constexpr size_t kPageSize = 64;
  struct Page {
    uint64_t version = 0;  // No snapshot has the page while this is the tree's.
    std::array<std::shared_ptr<const IvfNode>, kPageSize> nodes;
    std::array<uint64_t, kPageSize> versions{};  // Of the tree when each node was put.
  };

  IvfTree(const IvfTree&) = default;
  void Count(const IvfNode& node, int sign);
  bool SeeksProducts(Purpose purpose) const;
  // Returns the `count` nearest members of `groups`.
  std::vector<Match> Descend(Probe& probe, Purpose purpose, std::span<const Match> groups,
                             size_t count, const ListSet* among) const;

  std::shared_ptr<const IvfContext> context_;
  std::vector<std::shared_ptr<Page>> pages_;
  uint64_t version_ = 0;
  IvfNodeId root_ = 0;
  Totals totals_;
};

// Returns a node without members whose centroid is the origin.
IvfNode EmptyIvfNode(const IvfSpace& space, uint32_t level);

// Reads the vectors of `members` into `rows`, and returns which of them exist.
StatusOr<std::vector<bool>> ReadRows(const IvfSpace& space, const VectorSource& source,
                                     std::span<const IvfMember> members, std::vector<float>* rows);

}  // namespace vectron::index
