#pragma once

#include <absl/container/inlined_vector.h>

#include <memory>
#include <optional>
#include <string>

#include "base/mutex.h"
#include "gateway/routing.h"

namespace vectron::gateway {

// Returns how a pending metadata change to `collection` affects requests for `name`, which is the
// collection's name or an alias. Returns kAll if `name` may stop referring to the collection,
// kSettings if only the settings may change, and kNone if such requests are unaffected.
FenceScope PendingChangeScope(const cluster::CollectionInfo& collection, const std::string& name);

// The single version of the metadata that all stages of a client request use (docs/adr/0048).
//
// It starts as the gateway's cached cluster map, which may be outdated. A collection name or alias
// is *confirmed* once its metadata is known to have been current at some time during the request.
// A response may depend only on confirmed names. There are two ways to confirm a name:
//
// - The gateway reads the map from the placement driver during the request.
// - A shard accepts a request for the name. This suffices because a shard rejects requests that
//   were routed with an outdated map, that is, one older than the shard's fence (model/fence.h).
//
// Thread-safe.
class CatalogSnapshot {
 public:
  // Says when the snapshot becomes pinned. While it is not pinned, a stage that finds the map
  // outdated may install a newer map and retry. Once it is pinned, a stage may not do so.
  enum class Pin {
    kNever,                   // A single operation, which can restart itself.
    kAfterFirstConfirmation,  // A sequence of writes. Only the first write can restart.
    kAlways,                  // A multi-stage read, which can restart only as a whole.
  };

  struct Resolution {
    CollectionView collection;
    // The version of the cluster map that resolved the name, and whether the name is an alias. It
    // is sent with each shard request, so that the shard can detect stale metadata.
    CatalogLookup catalog_lookup;
    bool is_confirmed = false;
    // True if the name is confirmed or the shards' fences can confirm it, so requests may be sent.
    bool is_usable = false;
    // True if the map shows a pending settings change, and the placement driver is down, so the
    // gateway cannot find out whether the change has committed. Points may be read and written, but
    // the settings may be outdated and must not be returned to the client.
    bool is_provisional = false;
  };

  // If `cached` has no map, the first call to Resolve takes the map from the routing table.
  explicit CatalogSnapshot(Pin pin, CachedMap cached = {})
      : pin_(pin), cached_(std::move(cached)) {}

  // `name` is a collection's name or an alias.
  Resolution Resolve(const std::string& name, const RoutingTable& routing);
  // Records that a shard accepted a request for `name`.
  void Confirm(const std::string& name);
  // Records that the map is outdated or that only the placement driver can confirm it.
  void Invalidate();
  // Installs a map that was read from the placement driver during the request, which confirms every
  // name. Returns true if work based on the previous map must be repeated.
  bool SetCurrentMap(cluster::ClusterMapPtr map);
  // Installs another cached map, which shards must confirm. Earlier work must be repeated.
  void SetCachedMap(CachedMap cached);
  // If `cached` supersedes the snapshot's map and is usable for `name`, calls SetCachedMap and
  // returns true. Otherwise changes nothing and returns false.
  bool TrySetNewerMap(const std::string& name, const CachedMap& cached);

  bool is_pinned() const;
  bool is_invalid() const;
  // Returns a name that was resolved but not confirmed, if there is one.
  std::optional<std::string> FindUnconfirmed() const;

 private:
  struct Name {
    std::string text;
    bool is_confirmed_by_shard = false;
  };

  Name& Track(const std::string& name) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool IsConfirmed(const Name& name) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  mutable Mutex mutex_;
  Pin pin_ ABSL_GUARDED_BY(mutex_);
  CachedMap cached_ ABSL_GUARDED_BY(mutex_);
  enum class State { kCached, kCurrent, kInvalid } state_ ABSL_GUARDED_BY(mutex_) = State::kCached;
  absl::InlinedVector<Name, 1> names_ ABSL_GUARDED_BY(mutex_);
};

// Creates `*snapshot` unless an enclosing request has done so.
inline void EnsureCatalogSnapshot(CatalogSnapshot::Pin pin,
                                  std::shared_ptr<CatalogSnapshot>* snapshot) {
  if (*snapshot == nullptr) *snapshot = std::make_shared<CatalogSnapshot>(pin);
}

}  // namespace vectron::gateway
