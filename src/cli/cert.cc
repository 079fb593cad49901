#include "cli/cert.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/atomic_file.h"
#include "base/runtime.h"
#include "cli/exit_codes.h"
#include "net/x509.h"

namespace vectron::cli {
namespace {

constexpr int kCaValidityDays = 3'650;
// Certificates are backdated, so that a machine whose clock is behind accepts them at once.
constexpr int64_t kClockSkewSeconds = 3'600;

struct CertOptions {
  std::string dir = "certs";
  std::vector<std::string> hosts;
  std::vector<std::string> extra_names;
  int days = 365;
  bool renew = false;
};

// Writes STEM.key and STEM.crt. Replacing them one after the other is safe, because a running
// server reloads them only when the key matches the certificate.
Status WriteCertificateAndKey(const std::string& stem, const net::CertificateAndKey& pair) {
  VECTRON_RETURN_IF_ERROR(
      WriteFileAtomically(stem + ".key", pair.private_key, FileAccess::kOwnerOnly));
  return WriteFileAtomically(stem + ".crt", pair.certificate);
}

// Returns nullopt if the CA's files do not exist yet.
StatusOr<std::optional<net::CertificateAndKey>> ReadAuthority(const std::string& stem) {
  VECTRON_ASSIGN_OR_RETURN(const auto certificate, ReadWholeFile(stem + ".crt"));
  VECTRON_ASSIGN_OR_RETURN(const auto key, ReadWholeFile(stem + ".key"));
  if (certificate.has_value() != key.has_value()) {
    return InvalidArgument(fmt::format(
        "{0}.crt and {0}.key must both exist to use the CA, or both be absent to create one",
        stem));
  }
  if (!key.has_value()) return std::optional<net::CertificateAndKey>();
  return std::optional<net::CertificateAndKey>({*certificate, *key});
}

std::vector<std::string> CertificateNames(const std::string& host, const CertOptions& options) {
  std::vector<std::string> names = {host};
  std::vector<std::string> others = options.extra_names;
  others.insert(others.end(), {"localhost", "127.0.0.1", "::1", net::kNodeCertificateName});
  for (const std::string& name : others) {
    if (!std::ranges::contains(names, name)) names.push_back(name);
  }
  return names;
}

Status RunCert(const CertOptions& options) {
  const int64_t now = SystemRuntime().WallTimeMs() / 1000;
  const auto valid_for = [now](int64_t days) {
    return net::Validity{now - kClockSkewSeconds, now + days * 86'400};
  };
  const auto stem = [&](const std::string& name) { return options.dir + "/" + name; };
  VECTRON_ASSIGN_OR_RETURN(std::optional<net::CertificateAndKey> authority,
                           ReadAuthority(stem("ca")));
  const bool is_new_authority = !authority.has_value();
  if (is_new_authority) {
    if (options.renew) return InvalidArgument("--renew needs the existing CA in " + options.dir);
    VECTRON_ASSIGN_OR_RETURN(authority,
                             net::CreateCertificateAuthority(valid_for(kCaValidityDays)));
  }

  // Issue all certificates before writing any, so that an invalid argument changes no file.
  std::vector<net::CertificateAndKey> issued;
  for (const std::string& host : options.hosts) {
    if (host == "ca") return InvalidArgument("the name 'ca' is reserved for the CA's files");
    VECTRON_ASSIGN_OR_RETURN(issued.emplace_back(),
                             net::IssueCertificate(*authority, CertificateNames(host, options),
                                                   valid_for(options.days)));
    std::error_code ignored;
    if (!options.renew && std::filesystem::exists(stem(host) + ".crt", ignored)) {
      return InvalidArgument(fmt::format("{}.crt exists: pass --renew to replace it", stem(host)));
    }
  }

  VECTRON_RETURN_IF_ERROR(MakeDirectories(options.dir));
  if (is_new_authority) {
    VECTRON_RETURN_IF_ERROR(WriteCertificateAndKey(stem("ca"), *authority));
    fmt::print("Created the CA {0}.crt. Keep {0}.key secret; do not copy it to the nodes.\n",
               stem("ca"));
  }
  for (size_t i = 0; i < issued.size(); ++i) {
    const std::string& host = options.hosts[i];
    VECTRON_RETURN_IF_ERROR(WriteCertificateAndKey(stem(host), issued[i]));
    fmt::print("Wrote {0}.crt and {0}.key, valid for {1} days for {2}.\n", stem(host), options.days,
               fmt::join(CertificateNames(host, options), ", "));
  }
  return OkStatus();
}

}  // namespace

void AddCertCommand(CLI::App* app, int* exit_code) {
  CLI::App* cert = app->add_subcommand("cert", "Create a CA and node certificates");
  auto options = std::make_shared<CertOptions>();
  cert->add_option("hosts", options->hosts, "DNS name or IP address of each node")
      ->type_name("HOST")
      ->required();
  cert->add_option("--dir", options->dir,
                   "directory for the files; its ca.crt and ca.key are created if they are absent")
      ->type_name("DIR")
      ->capture_default_str();
  cert->add_option("--san", options->extra_names,
                   "additional name or address for every certificate, such as a load balancer's; "
                   "may be repeated")
      ->type_name("NAME")
      ->allow_extra_args(false);
  cert->add_option("--days", options->days, "lifetime of the node certificates")
      ->check(CLI::Range(1, kCaValidityDays))
      ->capture_default_str();
  cert->add_flag("--renew", options->renew, "replace existing node certificates and their keys");
  cert->footer(
      "Writes HOST.crt and HOST.key for each host. Use them for both --tls-cert and --node-cert.\n"
      "Clients need only ca.crt. Anyone who has a node's key can join the cluster.");
  cert->callback([options, exit_code] {
    const Status status = RunCert(*options);
    *exit_code = status.ok() ? kExitOk : ReportError(status);
  });
}

}  // namespace vectron::cli
