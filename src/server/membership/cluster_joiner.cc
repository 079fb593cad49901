#include "server/membership/cluster_joiner.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "base/mutex.h"
#include "base/runtime.h"
#include "server/version.h"
#include "vectron/peer/placement.pb.h"

namespace vectron::server {
namespace {

// A hello is the RPC that fetches another node's identity and bootstrap state.
constexpr std::chrono::milliseconds kHelloPeriod{100};
// Longer than the connect timeout, so that an unreachable node is reported with a connection error,
// which is more informative than a deadline error.
constexpr std::chrono::milliseconds kHelloTimeout{1500};
constexpr std::chrono::seconds kRegisterTimeout{5};

cluster::Roles RolesOf(const peer::Roles& in) {
  return {in.placement(), in.worker(), in.gateway()};
}

void FillRoles(const cluster::Roles& roles, peer::Roles* out) {
  out->set_placement(roles.placement);
  out->set_worker(roles.worker);
  out->set_gateway(roles.gateway);
}

BootstrapState BootstrapStateOf(const std::string& address, const cluster::ProcessHello& hello) {
  BootstrapState state;
  state.address = address;
  state.store = StoreId(hello.store());
  state.configured_peers.assign(hello.initial_members().begin(), hello.initial_members().end());
  state.has_cluster = hello.node() != 0;
  state.roles = RolesOf(hello.roles());
  if (hello.initial_member_stores_size() != hello.initial_members_size()) return state;
  for (int i = 0; i < hello.initial_members_size(); ++i) {
    state.voted_for.push_back({NodeId(state.voted_for.size() + 1),
                               StoreId(hello.initial_member_stores(i)), hello.initial_members(i)});
    if (i < hello.initial_member_roles_size())
      state.voted_for.back().roles = RolesOf(hello.initial_member_roles(i));
  }
  return state;
}

}  // namespace

struct ClusterJoiner::Responses {
  Mutex mutex;
  // The latest hello from each probed address; nullopt while the address does not respond.
  std::map<std::string, std::optional<cluster::ProcessHello>> hellos ABSL_GUARDED_BY(mutex);
  std::map<std::string, Status> errors ABSL_GUARDED_BY(mutex);  // by address
  std::set<std::string> in_flight ABSL_GUARDED_BY(mutex);       // addresses with a pending hello
  bool is_registering ABSL_GUARDED_BY(mutex) = false;
  std::optional<StatusOr<cluster::RegisterResponse>> registered ABSL_GUARDED_BY(mutex);
};

ClusterJoiner::ClusterJoiner(Options options, const Environment& environment)
    : options_(std::move(options)),
      environment_(environment),
      responses_(std::make_shared<Responses>()) {}

Status ClusterJoiner::Poll(Identity* identity) {
  VECTRON_RETURN_IF_ERROR(CheckVersions(*identity));
  if (identity->store == StoreId()) return ConnectStatelessGateway(identity);
  if (identity->node != NodeId()) return CheckCluster(*identity);
  if (!options_.join.empty()) return Join(options_.join, identity);
  if (!cluster_id_.empty()) return Join(options_.peers, identity);
  if (!options_.peers.empty()) return Bootstrap(identity);
  identity->initial_members = {{NodeId(1), identity->store, options_.self.addresses.internal}};
  return FinishBootstrap(identity);
}

Status ClusterJoiner::Save(const Identity& identity) {
  // Save the identity before other nodes can fetch it. It includes this node's vote for the list of
  // initial members, which must survive a crash.
  VECTRON_RETURN_IF_ERROR(SaveIdentity(options_.dir, identity));
  if (environment_.hello != nullptr) {
    environment_.hello->Set(
        MakeProcessHello(identity, options_.peers, options_.self.roles, options_.self.versions));
  }
  return OkStatus();
}

void ClusterJoiner::SendHellos(const std::vector<std::string>& addresses,
                               const cluster::ExpectedPeer& expected) {
  const TimePoint now = environment_.clock->Now();
  if (now < next_hello_) return;
  next_hello_ = now + kHelloPeriod;
  for (const std::string& address : addresses) {
    if (address == options_.self.addresses.internal) continue;
    {
      MutexLock lock(responses_->mutex);
      responses_->hellos.try_emplace(address);
      // Each hello needs a new connection. Sending more hellos to a slow peer would queue TLS
      // handshakes on it faster than it completes them, until every hello times out.
      if (!responses_->in_flight.insert(address).second) continue;
    }
    cluster::FetchHello(
        environment_.channels, address, now + kHelloTimeout,
        [responses = responses_, address](StatusOr<cluster::ProcessHello> hello) {
          MutexLock lock(responses->mutex);
          responses->in_flight.erase(address);
          responses->errors[address] = hello.status();
          std::optional<cluster::ProcessHello>& response = responses->hellos[address];
          response = hello.ok() ? std::optional(*std::move(hello)) : std::nullopt;
        },
        expected);
  }
}

Status ClusterJoiner::CheckCluster(const Identity& identity) {
  std::vector<std::string> addresses = options_.join.empty() ? options_.peers : options_.join;
  // Also probe this node's previous address. If another process with the same identity responds
  // there, one of the two data directories is a copy of the other.
  for (const Peer& peer : identity.last_seen_nodes) {
    if (peer.node == identity.node) addresses.push_back(peer.address);
  }
  if (environment_.channels == nullptr) return OkStatus();
  if (next_hello_ == TimePoint()) SendHellos(addresses, {});
  MutexLock lock(responses_->mutex);
  for (const auto& [address, hello] : responses_->hellos) {
    if (hello.has_value()) VECTRON_RETURN_IF_ERROR(CheckPeer(address, *hello, identity));
  }
  // The check passes once every hello has completed or failed, even if no node responded.
  if (responses_->in_flight.empty()) return OkStatus();
  return MakeError(Reason::kUnavailable, "checking that the peers belong to the same cluster");
}

Status ClusterJoiner::CheckVersions(const Identity& identity) const {
  MutexLock lock(responses_->mutex);
  for (const auto& [address, hello] : responses_->hellos) {
    if (!hello.has_value()) continue;
    if (identity.node != NodeId() && hello->cluster_id() != identity.cluster_id) continue;
    const VersionRange& local_versions = options_.self.versions;
    VECTRON_RETURN_IF_ERROR(CheckVersionRangesOverlap(
        fmt::format("the node at {} (vectron {})", address, hello->version()),
        {hello->versions().min(), hello->versions().max()},
        fmt::format("this node (vectron {})", Version()), local_versions));
    VECTRON_RETURN_IF_ERROR(
        CheckClusterVersionSupported("this node", local_versions, hello->cluster_version()));
  }
  return OkStatus();
}

Status ClusterJoiner::CheckPeer(const std::string& address, const cluster::ProcessHello& hello,
                                const Identity& identity) const {
  if (StoreId(hello.store()) == identity.store && hello.cluster_id() == identity.cluster_id &&
      hello.instance() != ProcessInstanceId()) {
    return InvalidArgument(fmt::format(
        "{} duplicates the data directory of the node running at {}: both are node {} of cluster "
        "{}. Stop the other process, or start this one with --copy-name or an empty data directory",
        options_.dir, address, identity.node.value(), identity.cluster_id));
  }
  // If this node's cluster has other members, a node of another cluster may simply have taken over
  // a peer's address, so that peer is treated as unreachable. A cluster id mismatch is a certain
  // misconfiguration only if this node is standalone and is configured to join the other cluster.
  if (identity.initial_members.size() != 1 || identity.known_nodes().size() > 1) return OkStatus();
  const bool is_configured = std::ranges::contains(options_.peers, address) ||
                             std::ranges::contains(options_.join, address);
  if (!is_configured || hello.cluster_id().empty() || hello.cluster_id() == identity.cluster_id) {
    return OkStatus();
  }
  return InvalidArgument(
      fmt::format("{} belongs to cluster {}, but the node at {} belongs to cluster {}: use an "
                  "empty data directory to join that cluster, or omit --join and --peers",
                  options_.dir, identity.cluster_id, address, hello.cluster_id()));
}

std::vector<Peer> ClusterJoiner::FindPeers(const Identity& identity) {
  if (environment_.channels == nullptr) return {};
  std::set<std::string> addresses(options_.peers.begin(), options_.peers.end());
  addresses.insert(options_.join.begin(), options_.join.end());
  // A peer that moved may have taken over the previous address of another peer.
  for (const Peer& peer : identity.last_seen_nodes) addresses.insert(peer.address);
  SendHellos({addresses.begin(), addresses.end()}, {.must_be_member = true});
  std::vector<Peer> peers;
  MutexLock lock(responses_->mutex);
  for (const std::string& address : addresses) {
    const std::optional<cluster::ProcessHello>& hello = responses_->hellos[address];
    const bool is_cluster_peer = hello.has_value() && hello->cluster_id() == identity.cluster_id &&
                                 hello->node() != 0 && NodeId(hello->node()) != identity.node;
    // Use the address that the peer advertises. The address that was dialed may be an alias, or may
    // have resolved to this peer only because of a stale DNS record.
    if (!is_cluster_peer || hello->address().empty()) continue;
    peers.push_back({NodeId(hello->node()), StoreId(hello->store()), hello->address()});
  }
  return peers;
}

Status ClusterJoiner::Bootstrap(Identity* identity) {
  SendHellos(options_.peers, {.must_advertise_address = true});
  std::map<std::string, std::optional<BootstrapState>> others;
  {
    MutexLock lock(responses_->mutex);
    for (const auto& [address, hello] : responses_->hellos) {
      others[address] =
          hello.has_value() ? std::optional(BootstrapStateOf(address, *hello)) : std::nullopt;
    }
  }
  const BootstrapState self{options_.self.addresses.internal, identity->store, options_.peers,
                            identity->initial_members,        false,           options_.self.roles};
  const BootstrapStep step = NextBootstrapStep(self, others);
  if (const auto* vote = std::get_if<BootstrapVote>(&step)) {
    identity->initial_members = vote->initial_members;
    VECTRON_RETURN_IF_ERROR(Save(*identity));
    return MakeError(Reason::kUnavailable,
                     "waiting for the other initial members to agree on the new cluster");
  }
  if (std::holds_alternative<StartCluster>(step)) return FinishBootstrap(identity);
  if (const auto* join = std::get_if<vectron::server::Join>(&step)) {
    return Join({join->address}, identity);
  }
  return WaitingStatus(std::get<Wait>(step).reason);
}

Status ClusterJoiner::FinishBootstrap(Identity* identity) {
  for (const Peer& initial_member : identity->initial_members) {
    if (initial_member.store == identity->store) identity->node = initial_member.node;
  }
  identity->cluster_id =
      ClusterIdOfCopy(ClusterIdOf(identity->initial_members), options_.copy_name);
  return Save(*identity);
}

Status ClusterJoiner::Join(const std::vector<std::string>& addresses, Identity* identity) {
  SendHellos(addresses, {.must_advertise_address = options_.join.empty(), .must_be_member = true});
  std::optional<StatusOr<cluster::RegisterResponse>> registered;
  {
    MutexLock lock(responses_->mutex);
    registered.swap(responses_->registered);
    if (!registered.has_value() && responses_->is_registering) {
      return MakeError(Reason::kUnavailable, "registering with the cluster");
    }
    responses_->is_registering = false;
  }
  if (!registered.has_value()) {
    VECTRON_RETURN_IF_ERROR(FindCluster(addresses));
    Register(identity->store);
    return MakeError(Reason::kUnavailable, "registering with the cluster");
  }
  if (ReasonOf(registered->status()) == Reason::kInvalidArgument) return registered->status();
  if (!registered->ok()) {
    return MakeError(Reason::kUnavailable,
                     fmt::format("failed to register with the cluster: {}",
                                 std::string(registered->status().message())));
  }
  identity->node = (*registered)->node;
  identity->cluster_id = cluster_id_;
  identity->initial_members.clear();
  return Save(*identity);
}

Status ClusterJoiner::ConnectStatelessGateway(Identity* identity) {
  SendHellos(options_.join, {.must_be_member = true});
  VECTRON_RETURN_IF_ERROR(FindCluster(options_.join));
  identity->cluster_id = cluster_id_;
  return OkStatus();
}

Status ClusterJoiner::FindCluster(const std::vector<std::string>& addresses) {
  const std::string& name = options_.copy_name;
  std::map<std::string, std::vector<cluster::ProcessHello>> clusters;
  // Counts the seeds (probed addresses) that responded as cluster members, plus those whose first
  // hello is still in flight.
  size_t seed_count = 0;
  {
    MutexLock lock(responses_->mutex);
    for (const auto& [address, hello] : responses_->hellos) {
      const bool is_member =
          hello.has_value() && hello->node() != 0 &&
          (name.empty() || hello->cluster_id() == ClusterIdOfCopy(hello->cluster_id(), name));
      if (is_member) clusters[hello->cluster_id()].push_back(*hello);
      seed_count += is_member || !responses_->errors.contains(address) ? 1 : 0;
    }
  }
  for (const auto& [cluster_id, members] : clusters) {
    // Require a majority, because a node of another cluster may have taken over a seed's address.
    if (cluster_id_.empty() && 2 * members.size() > seed_count) cluster_id_ = cluster_id;
    if (cluster_id != cluster_id_) continue;
    // Allow calls only to nodes of this cluster before adding the placement driver's addresses. If
    // the cluster was started from copies of another cluster's data directories, some of those
    // addresses may still belong to the original cluster.
    environment_.channels->SetClusterId(cluster_id_);
    for (const cluster::ProcessHello& member : members) {
      const auto& seeds = member.placement_addresses();
      environment_.placement->AddSeedAddresses({seeds.begin(), seeds.end()});
    }
    return OkStatus();
  }
  return WaitingStatus(fmt::format(
      "{} at {}{}", clusters.size() > 1 ? "found more than one cluster" : "cannot reach a cluster",
      fmt::join(addresses, ", "), name.empty() ? "" : " with the copy name " + name));
}

Status ClusterJoiner::WaitingStatus(std::string reason) const {
  MutexLock lock(responses_->mutex);
  for (const auto& [address, error] : responses_->errors) {
    if (!error.ok()) reason += fmt::format("; {}", std::string(error.message()));
  }
  return MakeError(Reason::kUnavailable, reason);
}

void ClusterJoiner::Register(StoreId store) {
  {
    MutexLock lock(responses_->mutex);
    responses_->is_registering = true;
  }
  cluster::RegisterRequest request;
  request.store = store;
  request.addresses = options_.self.addresses;
  request.roles = options_.self.roles;
  request.labels = options_.self.labels;
  request.versions = options_.self.versions;
  environment_.placement->Register(std::move(request), environment_.clock->Now() + kRegisterTimeout,
                                   [responses = responses_](auto response) {
                                     MutexLock lock(responses->mutex);
                                     responses->registered = std::move(response);
                                   });
}

cluster::ProcessHello MakeProcessHello(const Identity& identity,
                                       const std::vector<std::string>& peers,
                                       const cluster::Roles& roles, const VersionRange& versions) {
  cluster::ProcessHello hello;
  hello.set_instance(ProcessInstanceId());
  hello.mutable_versions()->set_min(versions.min);
  hello.mutable_versions()->set_max(versions.max);
  hello.set_cluster_version(identity.cluster_version);
  FillRoles(roles, hello.mutable_roles());
  hello.set_store(identity.store.value());
  hello.set_version(std::string(Version()));
  hello.set_node(identity.node.value());
  hello.set_cluster_id(identity.cluster_id);
  if (identity.initial_members.empty())
    hello.mutable_initial_members()->Add(peers.begin(), peers.end());
  for (const Peer& initial_member : identity.initial_members) {
    hello.add_initial_members(initial_member.address);
    hello.add_initial_member_stores(initial_member.store.value());
    FillRoles(initial_member.roles, hello.add_initial_member_roles());
  }
  return hello;
}

}  // namespace vectron::server
