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
// It compares contents, so it detects any kind of file replacement, including the symbolic link
// swap of a Kubernetes Secret. If the new files are incomplete, mismatched or outside their
// validity period, it keeps the previous credentials. Not thread-safe, but the TlsContext is.
class TlsReloader {
 public:
  // With `files.ca_certificate`, the context is for mutual TLS between nodes, and otherwise for the
  // client ports. Returns INVALID_ARGUMENT, naming the files, if they cannot be used. `clock` and
  // `metrics` must outlive the result.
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
