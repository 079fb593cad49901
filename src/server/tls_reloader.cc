#include "server/tls_reloader.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <chrono>
#include <optional>
#include <utility>

#include "base/atomic_file.h"
#include "base/logging.h"
#include "net/x509.h"

namespace vectron::server {
namespace {

constexpr std::chrono::milliseconds kTlsPollPeriod{500};

StatusOr<std::string> ReadPemFile(const std::string& path) {
  const StatusOr<std::optional<std::string>> content = ReadWholeFile(path);
  if (!content.ok()) return InvalidArgument(std::string(content.status().message()));
  if (!content->has_value()) return InvalidArgument(fmt::format("{} does not exist", path));
  return **content;
}

std::string FormatUtc(int64_t unix_seconds) {
  return fmt::format("{:%Y-%m-%d %H:%M:%S} UTC", fmt::gmtime(unix_seconds));
}

}  // namespace

TlsReloader::TlsReloader(TlsFiles files, const Clock* clock, MetricsRegistry* metrics)
    : files_(std::move(files)),
      clock_(clock),
      expiry_gauge_(prometheus::BuildGauge()
                        .Name("vectron_tls_certificate_expiry_timestamp_seconds")
                        .Help("Unix time at which a certificate in use expires")
                        .Register(*metrics)),
      reload_failed_gauge_(prometheus::BuildGauge()
                               .Name("vectron_tls_reload_failed")
                               .Help("1 while changed certificate files are unusable")
                               .Register(*metrics)) {}

StatusOr<std::unique_ptr<TlsReloader>> TlsReloader::Open(const TlsFiles& files, const Clock* clock,
                                                         MetricsRegistry* metrics) {
  std::unique_ptr<TlsReloader> reloader(new TlsReloader(files, clock, metrics));
  if (files.is_set()) VECTRON_RETURN_IF_ERROR(reloader->Load());
  return reloader;
}

void TlsReloader::Poll() {
  if (context_ == nullptr || clock_->Now() < next_poll_) return;
  next_poll_ = clock_->Now() + kTlsPollPeriod;
  const Status result = Load();
  if (!result.ok() && result != last_result_) {
    VECTRON_LOG_WARN("keeping the previous {} certificate: {}", label(),
                     std::string(result.message()));
  }
  last_result_ = result;
}

Status TlsReloader::Load() {
  const Status result = [this]() -> Status {
    net::TlsCredentials next;
    VECTRON_ASSIGN_OR_RETURN(next.certificate_chain, ReadPemFile(files_.certificate));
    VECTRON_ASSIGN_OR_RETURN(next.private_key, ReadPemFile(files_.key));
    if (is_internode()) {
      VECTRON_ASSIGN_OR_RETURN(next.trusted_roots, ReadPemFile(files_.ca_certificate));
      next.requires_client_certificate = true;
      next.peer_name = net::kNodeCertificateName;
    }
    if (context_ != nullptr && next == installed_) return OkStatus();
    const Status status = Install(next);
    if (status.ok()) return status;
    return Annotate(status, fmt::format("{}, {}{}{}", files_.certificate, files_.key,
                                        is_internode() ? ", " : "", files_.ca_certificate));
  }();
  reload_failed_gauge_.Add({{"certificate", label()}}).Set(result.ok() ? 0 : 1);
  return result;
}

Status TlsReloader::Install(const net::TlsCredentials& credentials) {
  const int64_t now = clock_->WallTimeMs() / 1000;
  VECTRON_ASSIGN_OR_RETURN(const net::Validity validity,
                           net::ValidityOf(credentials.certificate_chain));
  if (now < validity.not_before || now >= validity.not_after) {
    const std::string problem =
        now < validity.not_before
            ? "the certificate is not valid before " + FormatUtc(validity.not_before)
            : "the certificate expired on " + FormatUtc(validity.not_after);
    // Reject the certificate, with one exception: at startup, accept it with a warning if it is for
    // the client-facing ports. Refusing to start would also make this node's replicas unavailable.
    if (context_ != nullptr || is_internode()) return InvalidArgument(problem);
    VECTRON_LOG_WARN("{}: {}, so clients will reject it", files_.certificate, problem);
  }
  std::optional<net::Validity> root;
  if (is_internode()) {
    VECTRON_ASSIGN_OR_RETURN(root, net::VerifyOwnCertificate(credentials, now));
  }
  if (context_ == nullptr) {
    VECTRON_ASSIGN_OR_RETURN(context_, net::TlsContext::Make(credentials));
  } else {
    VECTRON_RETURN_IF_ERROR(context_->Reload(credentials));
  }
  installed_ = credentials;
  expiry_gauge_.Add({{"certificate", label()}}).Set(static_cast<double>(validity.not_after));
  if (root.has_value()) {
    expiry_gauge_.Add({{"certificate", "node_ca"}}).Set(static_cast<double>(root->not_after));
  }
  VECTRON_LOG_INFO("loaded the {} certificate {}, valid until {}", label(), files_.certificate,
                   FormatUtc(validity.not_after));
  return OkStatus();
}

}  // namespace vectron::server
