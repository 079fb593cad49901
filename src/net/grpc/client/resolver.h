#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "net/dns.h"

namespace vectron::net {

// Provides candidate IP addresses for host names without blocking. It combines addresses learned
// from peers with the last successful DNS response, which is served stale while DNS fails (RFC
// 8767). Any candidate may be wrong, so callers must verify which server they reached. Thread-safe.
// Must be owned by a shared_ptr.
class Resolver : public std::enable_shared_from_this<Resolver> {
 public:
  using LookUp = std::function<StatusOr<std::vector<std::string>>(const std::string& host)>;
  using HostIps = std::vector<std::pair<std::string, std::string>>;

  struct Candidates {
    std::vector<std::string> ips;  // Best first. May contain duplicates.
    bool is_lookup_pending = false;
    Status lookup_status;  // Result of the last completed lookup.
  };
  enum class Source {
    kObserved,  // Seen on a connection with that host.
    kReported,  // Reported by another node.
  };

  // `look_up` may block and may outlive the resolver.
  explicit Resolver(LookUp look_up = LookUpHost) : look_up_(std::move(look_up)) {}

  // Starts a DNS lookup unless one is pending or has just finished. Each host gets its own thread,
  // so a slow name does not delay the others.
  void Refresh(Runtime* runtime, const std::string& host);
  Candidates Find(const std::string& host) const;

  // Records `ip` as an address of `host`. One address is kept per host and source, so this replaces
  // the previous one. Ignores malformed input.
  void RecordIp(const std::string& host, const std::string& ip, Source source);
  // Returns the kObserved addresses, sorted by host.
  HostIps ObservedIps() const;

 private:
  struct Entry {
    std::string observed_ip;
    std::string reported_ip;
    Candidates dns;
    TimePoint next_lookup;
  };

  void OnLookup(const std::string& host, TimePoint now, StatusOr<std::vector<std::string>> ips);

  const LookUp look_up_;
  mutable Mutex mutex_;
  std::map<std::string, Entry> hosts_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::net
