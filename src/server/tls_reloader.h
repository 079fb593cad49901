#pragma once

#include <memory>
#include <string>

#include "base/clock.h"
#include "base/error.h"
#include "base/metrics.h"
#include "net/tls_context.h"
#include "server/config.h"

namespace vectron::server {

// Keeps a TlsContext in sync with its PEM files, and exports the certificates' expiry as metrics.
// It detects changes by comparing file contents, so it notices any kind of replacement, including
// the symbolic link swap that updates a Kubernetes Secret. It keeps the previous credentials if a
// new file is incomplete, the key does not match the certificate, or the certificate is expired or
// not yet valid.
//
// TlsReloader is not thread-safe. The TlsContext is thread-safe.
class TlsReloader {
 public:
  // If `files.ca_certificate` is set, the context is for mutual TLS between nodes. Otherwise it is
  // for the ports that clients connect to. If the files cannot be used, returns INVALID_ARGUMENT
  // with their paths in the message. `clock` and `metrics` must outlive the TlsReloader.
  static StatusOr<std::unique_ptr<TlsReloader>> Open(const TlsFiles& files, const Clock* clock,
                                                     MetricsRegistry* metrics);

  // Null if no files are configured.
  const std::shared_ptr<net::TlsContext>& context() const { return context_; }

  // Reloads the files if they have changed. Reads them at most twice per second.
  void Poll();

 private:
  TlsReloader(TlsFiles files, const Clock* clock, MetricsRegistry* metrics);

  Status Load();
  Status Install(const net::TlsCredentials& credentials);
  bool is_internode() const { return !files_.ca_certificate.empty(); }
  std::string label() const { return is_internode() ? "node" : "client"; }

  const TlsFiles files_;
  const Clock* const clock_;
  prometheus::Family<prometheus::Gauge>& expiry_gauge_;
  prometheus::Family<prometheus::Gauge>& reload_failed_gauge_;
  std::shared_ptr<net::TlsContext> context_;
  net::TlsCredentials installed_;
  Status last_result_;
  TimePoint next_poll_;
};

}  // namespace vectron::server
