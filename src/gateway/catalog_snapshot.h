#pragma once

#include <absl/container/inlined_vector.h>

#include <memory>
#include <optional>
#include <string>

#include "base/mutex.h"
#include "gateway/routing.h"

namespace vectron::gateway {

// Returns how the collection's pending change affects requests for `name`, which is its name or an
// alias: kNone, kSettings, or kAll if the name may stop referring to the collection.
FenceScope PendingChangeScope(const cluster::CollectionInfo& collection, const std::string& name);

// The single version of the metadata that all stages of a client request use (docs/adr/0048).
//
// It starts as the gateway's cached cluster map, which may be outdated. A collection name or alias
// is *confirmed* once its metadata is known to have been current at some time during the request.
// This is the case if the map was read from the placement driver, or if a shard accepted a request
// for the name, because a shard rejects map versions below its fence (model/fence.h). A response
// may depend only on confirmed names.
//
// Thread-safe.
class CatalogSnapshot {
 public:
  // When the snapshot becomes pinned, after which a stage may not replace an outdated map.
  enum class Pin {
    kNever,                   // A single operation, which can restart itself.
    kAfterFirstConfirmation,  // A sequence of writes. Only the first write can restart.
    kAlways,                  // A multi-stage read. Its owner restarts all stages.
  };

  struct Resolution {
    CollectionView collection;
    CatalogStamp stamp;  // Sent with each shard request.
    bool is_confirmed = false;
    // True if the name is confirmed or the shards' fences can confirm it, so requests may be sent.
    bool is_usable = false;
    // True if the map is usable only because the placement driver is down. Newer settings may be
    // committed but not yet acknowledged. Points may be read and written, but the settings must not
    // be returned to the client.
    bool is_provisional = false;
  };

  // If `cached` has no map, the first call to Resolve takes the map from the routing table.
  explicit CatalogSnapshot(Pin pin, CachedMap cached = {})
      : pin_(pin), cached_(std::move(cached)) {}

  // `name` is a collection's name or an alias.
  Resolution Resolve(const std::string& name, const RoutingTable& routing);
  // Records that a shard admitted a request for `name`.
  void Confirm(const std::string& name);
  // Records that the map is outdated or that only the placement driver can confirm it.
  void Invalidate();
  // Installs a map that was read from the placement driver during the request, which confirms every
  // name. Returns true if work based on the previous map must be repeated.
  bool SetCurrentMap(cluster::ClusterMapPtr map);
  // Installs another cached map, which shards must confirm. Earlier work must be repeated.
  void SetCachedMap(CachedMap cached);
  // Calls SetCachedMap and returns true if `cached` supersedes the snapshot and is usable for
  // `name`.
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
inline void EnsureSnapshot(CatalogSnapshot::Pin pin, std::shared_ptr<CatalogSnapshot>* snapshot) {
  if (*snapshot == nullptr) *snapshot = std::make_shared<CatalogSnapshot>(pin);
}

}  // namespace vectron::gateway
