#include "server/membership/address_file.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <fstream>
#include <iomanip>
#include <sstream>

#include "base/atomic_file.h"

namespace vectron::server {
namespace {

constexpr std::string_view kAddressesMagic = "VTRNADDR";
constexpr uint32_t kAddressesFormat = 1;

std::string AddressesPath(const std::string& dir) { return dir + "/addresses"; }

// Identifies the context in which host names were resolved. Changes when the directory is copied
// (FORMAT is written once, so it keeps its inode) or when a volume snapshot is mounted under
// different DNS search domains.
std::string NamingScope(const std::string& dir) {
  struct stat format {};
  stat((dir + "/FORMAT").c_str(), &format);
  std::string scope = std::to_string(format.st_ino);
  std::ifstream config("/etc/resolv.conf");
  for (std::string line; std::getline(config, line);) {
    if (line.starts_with("search")) scope += " " + line;
  }
  return scope;
}

}  // namespace

StatusOr<SavedAddresses> LoadAddresses(const std::string& dir) {
  const std::string path = AddressesPath(dir);
  SavedAddresses saved;
  VECTRON_ASSIGN_OR_RETURN(const auto file, ReadWholeFile(path));
  if (!file.has_value()) return saved;
  VECTRON_ASSIGN_OR_RETURN(const auto text,
                           UnwrapChecked(kAddressesMagic, kAddressesFormat, *file, path));
  std::istringstream in{std::string(text)};
  std::string scope;
  std::getline(in, scope);
  for (std::string kind; in >> kind;) {
    if (kind == "ip") {
      auto& [host, ip] = saved.ips.emplace_back();
      in >> std::quoted(host) >> std::quoted(ip);
    } else if (uint64_t node = 0; kind == "retired" && in >> node) {
      in >> std::quoted(saved.retired[NodeId(node)]);
    } else {
      in.setstate(std::ios::failbit);
    }
    if (!in) return Corruption(fmt::format("{}: '{}' is malformed", path, kind));
  }
  if (scope != NamingScope(dir)) saved.ips.clear();
  return saved;
}

Status SaveAddresses(const std::string& dir, const SavedAddresses& addresses) {
  std::ostringstream out;
  out << NamingScope(dir) << '\n';
  for (const auto& [host, ip] : addresses.ips) {
    out << "ip " << std::quoted(host) << ' ' << std::quoted(ip) << '\n';
  }
  for (const auto& [node, address] : addresses.retired) {
    out << "retired " << node.value() << ' ' << std::quoted(address) << '\n';
  }
  return WriteFileAtomically(AddressesPath(dir),
                             WrapWithChecksum(kAddressesMagic, kAddressesFormat, out.str()));
}

cluster::PeerDirectory::NodeAddressMap AddressesToRetire(const Identity& identity,
                                                         const std::string& own_address,
                                                         const std::vector<std::string>& seeds) {
  if (seeds.empty()) return {};
  cluster::PeerDirectory::NodeAddressMap retired;
  bool has_moved = false;
  for (const Peer& peer : identity.known_nodes()) {
    if (std::find(seeds.begin(), seeds.end(), peer.address) != seeds.end()) return {};
    if (peer.node == identity.node) {
      has_moved = peer.address != own_address;
    } else {
      retired[peer.node] = peer.address;
    }
  }
  if (!has_moved) return {};
  return retired;
}

}  // namespace vectron::server
