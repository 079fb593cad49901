#pragma once

#include <absl/container/inlined_vector.h>

#include <memory>
#include <optional>
#include <string>

#include "common/mutex.h"
#include "gateway/routing.h"

namespace vectron::gateway {

// The one state of the metadata that all stages of a client request see (docs/adr/0048).
//
// It starts as the gateway's cached map, which may be outdated. A name is *confirmed* once its
// resolution is known to have been current at some moment during the request: a shard's fence
// admitted it, or the map was read from placement. A response may depend only on confirmed names.
//
// Thread-safe.
class CatalogSnapshot {
 public:
  // When stages lose the right to replace an outdated map by themselves.
  enum class Pin {
    kNever,          // a single operation, which can restart
    kOnceConfirmed,  // a sequence of writes: only the first step can restart
    kAlways,         // a multi-stage read: its owner restarts all stages
  };

  struct Resolution {
    CollectionView collection;
    CatalogStamp stamp;  // to send to its shards
    bool is_confirmed = false;
    // Whether a request may be sent: it is confirmed, or the shards' fences can confirm it.
    bool is_usable = false;
  };

  // Without `map`, the first Resolve takes the cached one.
  explicit CatalogSnapshot(Pin pin, rpc::ClusterMapPtr map = nullptr)
      : pin_(pin), map_(std::move(map)) {}

  // `name` is a collection's name or an alias.
  Resolution Resolve(const std::string& name, const RoutingTable& routing);
  // A shard admitted a request for `name`.
  void Confirm(const std::string& name);
  // The map is outdated, or only placement can confirm it.
  void Invalidate();
  // Takes a map that was read from placement during the request, which confirms every name.
  // Returns whether work based on the previous map must be repeated.
  bool Replace(rpc::ClusterMapPtr map);

  bool is_pinned() const;
  bool is_invalid() const;
  // A name that was resolved but is not confirmed, if there is one.
  std::optional<std::string> FindUnconfirmed() const;

 private:
  struct Name {
    std::string text;
    bool is_admitted = false;
  };

  Name& Track(const std::string& name) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool IsConfirmed(const Name& name) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  mutable Mutex mutex_;
  Pin pin_ ABSL_GUARDED_BY(mutex_);
  rpc::ClusterMapPtr map_ ABSL_GUARDED_BY(mutex_);
  enum class State { kCached, kCurrent, kInvalid } state_ ABSL_GUARDED_BY(mutex_) = State::kCached;
  absl::InlinedVector<Name, 1> names_ ABSL_GUARDED_BY(mutex_);
};

// Creates `*snapshot` unless an enclosing request has done so.
inline void EnsureSnapshot(CatalogSnapshot::Pin pin, std::shared_ptr<CatalogSnapshot>* snapshot) {
  if (*snapshot == nullptr) *snapshot = std::make_shared<CatalogSnapshot>(pin);
}

}  // namespace vectron::gateway
