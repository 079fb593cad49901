#include "net/grpc/client/resolver.h"

#include <system_error>

namespace vectron::net {
namespace {

// The minimum time between two DNS lookups of the same host.
constexpr std::chrono::milliseconds kLookupInterval{250};
constexpr size_t kRecordedHostsMax = 4'096;
constexpr size_t kHostBytesMax = 255;

}  // namespace

void Resolver::Refresh(Runtime* runtime, const std::string& host) {
  if (IsIpAddress(host)) return;
  MutexLock lock(mutex_);
  Entry& entry = hosts_[host];
  if (entry.dns.is_lookup_pending || runtime->Now() < entry.next_lookup) return;
  const auto lookup = [weak = weak_from_this(), look_up = look_up_, runtime, host] {
    auto ips = look_up(host);
    if (const auto self = weak.lock()) self->OnLookup(host, runtime->Now(), std::move(ips));
  };
  try {
    runtime->StartThread("dns", ThreadPriority::kNormal, lookup).Detach();
    entry.dns.is_lookup_pending = true;
  } catch (const std::system_error&) {
    // No thread is available. The next connection attempt tries again.
  }
}

void Resolver::OnLookup(const std::string& host, TimePoint now,
                        StatusOr<std::vector<std::string>> ips) {
  MutexLock lock(mutex_);
  Entry& entry = hosts_[host];
  entry.next_lookup = now + kLookupInterval;
  entry.dns.is_lookup_pending = false;
  entry.dns.lookup_status = ips.status();
  if (ips.ok()) entry.dns.ips = *std::move(ips);
}

Resolver::Candidates Resolver::Find(const std::string& host) const {
  if (IsIpAddress(host)) return {.ips = {host}};
  MutexLock lock(mutex_);
  const auto found = hosts_.find(host);
  if (found == hosts_.end()) return {};
  Candidates candidates = found->second.dns;
  // In order of preference: the IP seen on a connection with the host, the IPs from DNS, and the IP
  // that another node reported for the host.
  candidates.ips.insert(candidates.ips.begin(), found->second.observed_ip);
  candidates.ips.push_back(found->second.reported_ip);
  std::erase(candidates.ips, "");
  return candidates;
}

void Resolver::RecordIp(const std::string& host, const std::string& ip, Source source) {
  if (host.size() > kHostBytesMax || ip.size() > kHostBytesMax) return;
  if (IsIpAddress(host) || !IsIpAddress(ip)) return;
  MutexLock lock(mutex_);
  if (hosts_.size() >= kRecordedHostsMax && !hosts_.contains(host)) return;
  Entry& entry = hosts_[host];
  (source == Source::kObserved ? entry.observed_ip : entry.reported_ip) = ip;
}

Resolver::HostIps Resolver::ObservedIps() const {
  HostIps observed;
  MutexLock lock(mutex_);
  for (const auto& [host, entry] : hosts_) {
    if (!entry.observed_ip.empty()) observed.emplace_back(host, entry.observed_ip);
  }
  return observed;
}

}  // namespace vectron::net
