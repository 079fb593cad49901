#include "server/membership/identity.h"

#include <fmt/format.h>

#include <filesystem>
#include <sstream>
#include <system_error>

#include "server/membership/mirrored_file.h"

namespace vectron::server {
namespace {

constexpr std::string_view kMagic = "VTRNNODE";
constexpr uint32_t kFormat = 1;

MirroredFile IdentityFile(const std::string& dir) { return {dir, "identity", kMagic, kFormat}; }

// One line per entry: a keyword followed by its values.
std::string Encode(const Identity& identity) {
  std::string text = fmt::format("store {:x}\n", identity.store.value());
  if (identity.node != NodeId()) text += fmt::format("node {}\n", identity.node.value());
  if (!identity.cluster_id.empty()) text += fmt::format("cluster {}\n", identity.cluster_id);
  if (!identity.address.empty()) text += fmt::format("address {}\n", identity.address);
  const auto add = [&](std::string_view keyword, const std::vector<Peer>& peers) {
    for (const Peer& peer : peers) {
      text += fmt::format("{} {} {:x} {}\n", keyword, peer.node.value(), peer.store.value(),
                          peer.address);
    }
  };
  add("initial-member", identity.initial_members);
  for (const Peer& initial_member : identity.initial_members) {
    if (initial_member.roles == cluster::Roles()) continue;
    text += fmt::format("roles {} {} {} {}\n", initial_member.node.value(),
                        int{initial_member.roles.placement}, int{initial_member.roles.worker},
                        int{initial_member.roles.gateway});
  }
  if (identity.is_bootstrapped) text += "bootstrapped\n";
  if (identity.placement_replica != ReplicaId()) {
    text += fmt::format("placement {}\n", identity.placement_replica.value());
  }
  if (identity.cluster_version != 0) {
    text += fmt::format("cluster-version {}\n", identity.cluster_version);
  }
  add("last-seen", identity.last_seen_nodes);
  return text;
}

StatusOr<Identity> Decode(std::string_view text, const std::string& path) {
  Identity identity;
  std::istringstream lines{std::string(text)};
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words(line);
    std::string keyword;
    words >> keyword;
    uint64_t node = 0;
    uint64_t store = 0;
    if (keyword == "store") {
      words >> std::hex >> store >> std::dec;
      identity.store = StoreId(store);
    } else if (keyword == "node") {
      words >> node;
      identity.node = NodeId(node);
    } else if (keyword == "cluster") {
      words >> identity.cluster_id;
    } else if (keyword == "address") {
      words >> identity.address;
    } else if (keyword == "initial-member" || keyword == "last-seen") {
      Peer& peer =
          (keyword == "initial-member" ? identity.initial_members : identity.last_seen_nodes)
              .emplace_back();
      words >> node >> std::hex >> store >> std::dec;
      // A standalone node without an internal listener has no address.
      if (words && !(words >> peer.address)) words.clear();
      peer.node = NodeId(node);
      peer.store = StoreId(store);
    } else if (keyword == "roles") {
      cluster::Roles roles;
      words >> node >> roles.placement >> roles.worker >> roles.gateway;
      for (Peer& initial_member : identity.initial_members) {
        if (initial_member.node == NodeId(node)) initial_member.roles = roles;
      }
    } else if (keyword == "cluster-version") {
      words >> identity.cluster_version;
    } else if (keyword == "bootstrapped") {
      identity.is_bootstrapped = true;
    } else if (keyword == "placement") {
      words >> node;
      identity.placement_replica = ReplicaId(node);
    } else {
      words.setstate(std::ios::failbit);
    }
    if (!words) return Corruption(fmt::format("{}: '{}' is malformed", path, keyword));
  }
  if (identity.store == StoreId()) return Corruption(fmt::format("{} has no store id", path));
  return identity;
}

}  // namespace

std::string OriginalClusterId(std::string_view cluster_id) {
  return std::string(cluster_id.substr(0, cluster_id.find('/')));
}

std::string ClusterIdOfCopy(std::string_view cluster_id, std::string_view name) {
  return name.empty() ? OriginalClusterId(cluster_id)
                      : fmt::format("{}/{}", OriginalClusterId(cluster_id), name);
}

bool HasIdentity(const std::string& dir) { return IdentityFile(dir).Exists(); }

StatusOr<Identity> LoadIdentity(const std::string& dir) {
  const MirroredFile file = IdentityFile(dir);
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> text, file.Read());
  return text.has_value() ? Decode(*text, file.path()) : Corruption("it is missing");
}

StatusOr<Identity> LoadOrCreateIdentity(const std::string& dir, Runtime* runtime) {
  const MirroredFile file = IdentityFile(dir);
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> text, file.Read());
  if (text.has_value()) return Decode(*text, file.path());
  // With a new identity, this node would displace its old self from the cluster.
  if (std::error_code error; std::filesystem::exists(dir + "/raft", error)) {
    return Corruption(
        fmt::format("{} and its copy are missing, but {}/raft exists", file.path(), dir));
  }
  Identity identity;
  identity.store = StoreId(runtime->NewSeed() | 1);  // never 0, which is reserved for "no store"
  VECTRON_RETURN_IF_ERROR(SaveIdentity(dir, identity));
  return identity;
}

Status SaveIdentity(const std::string& dir, const Identity& identity) {
  return IdentityFile(dir).Write(Encode(identity));
}

std::vector<cluster::NodeInfo> NodesOf(const std::vector<Peer>& peers) {
  std::vector<cluster::NodeInfo> nodes;
  for (const Peer& peer : peers) {
    cluster::NodeInfo& info = nodes.emplace_back();
    info.node = peer.node;
    info.store = peer.store;
    info.addresses.internal = peer.address;
    info.roles = peer.roles;
  }
  return nodes;
}

}  // namespace vectron::server
