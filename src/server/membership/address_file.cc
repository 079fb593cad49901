#include "server/membership/address_file.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <fstream>
#include <iomanip>
#include <sstream>
#include <utility>

#include "base/atomic_file.h"
#include "base/logging.h"

namespace vectron::server {
namespace {

constexpr std::string_view kAddressesMagic = "VTRNADDR";
constexpr uint32_t kAddressesFormat = 1;

std::string AddressesPath(const std::string& dir) { return dir + "/addresses"; }

// Returns a string that identifies the environment in which host names are resolved. It is saved
// with the IP addresses, and they are ignored if it has changed, because the same names may then
// refer to other machines. It has two parts:
// - The inode number of the data directory's FORMAT file, which changes if the directory is copied.
// - The DNS search domains, which may change if a volume snapshot is mounted elsewhere.
std::string DnsScope(const std::string& dir) {
  struct stat format{};
  stat((dir + "/FORMAT").c_str(), &format);
  std::string scope = std::to_string(format.st_ino);
  std::ifstream config("/etc/resolv.conf");
  for (std::string line; std::getline(config, line);) {
    if (line.starts_with("search")) scope += " " + line;
  }
  return scope;
}

StatusOr<net::Resolver::HostIps> ReadAddresses(const std::string& dir) {
  const std::string path = AddressesPath(dir);
  net::Resolver::HostIps ips;
  VECTRON_ASSIGN_OR_RETURN(const auto file, ReadWholeFile(path));
  if (!file.has_value()) return ips;
  VECTRON_ASSIGN_OR_RETURN(const auto text,
                           VerifyChecksumAndUnwrap(kAddressesMagic, kAddressesFormat, *file, path));
  std::istringstream in{std::string(text)};
  std::string scope;
  std::getline(in, scope);
  if (scope != DnsScope(dir)) return ips;
  for (std::string kind; in >> kind;) {
    auto& [host, ip] = ips.emplace_back();
    in >> std::quoted(host) >> std::quoted(ip);
    if (!in || kind != "ip") return Corruption(fmt::format("{}: '{}' is malformed", path, kind));
  }
  return ips;
}

}  // namespace

net::Resolver::HostIps LoadAddresses(const std::string& dir) {
  StatusOr<net::Resolver::HostIps> ips = ReadAddresses(dir);
  if (ips.ok()) return *std::move(ips);
  VECTRON_LOG_WARN("ignoring the saved IP addresses of the peers: {}", ips.status().ToString());
  return {};
}

Status SaveAddresses(const std::string& dir, const net::Resolver::HostIps& ips) {
  std::ostringstream out;
  out << DnsScope(dir) << '\n';
  for (const auto& [host, ip] : ips) {
    out << "ip " << std::quoted(host) << ' ' << std::quoted(ip) << '\n';
  }
  return WriteFileAtomically(AddressesPath(dir),
                             WrapWithChecksum(kAddressesMagic, kAddressesFormat, out.str()));
}

}  // namespace vectron::server
