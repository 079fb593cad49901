#pragma once

#include <memory>
#include <string>

#include "base/error.h"
#include "base/mutex.h"

struct ssl_st;
namespace boost::asio::ssl {
class context;
}

namespace vectron::net {

// Certificates and keys, as PEM text.
struct TlsCredentials {
  // This side's certificate, followed by any intermediates. Optional for a client.
  std::string certificate_chain;
  std::string private_key;  // Must not be encrypted.
  // The CA certificates that may sign the other side's certificate. If empty, the system trust
  // store is used.
  std::string trusted_roots;
  // If true, a server rejects clients that have no certificate signed by one of `trusted_roots`.
  // Requires a non-empty `trusted_roots`.
  bool requires_client_certificate = false;
  // If set, the other side's certificate must list exactly this DNS name. Both servers and clients
  // check it. A client verifies this name instead of the host name that it connects to.
  std::string peer_name;

  bool operator==(const TlsCredentials&) const = default;
};

// The TLS configuration of servers, clients or both. It allows TLS 1.2 and later, with forward
// secrecy and authenticated encryption. Sessions are not resumed, so every connection is verified
// against the current credentials. Thread-safe.
class TlsContext {
 public:
  // Returns INVALID_ARGUMENT if a certificate or the key cannot be parsed, or if the key does not
  // match the certificate.
  static StatusOr<std::shared_ptr<TlsContext>> Make(const TlsCredentials& credentials);

  // Replaces the credentials for new connections. Returns the same errors as Make, and changes
  // nothing on error.
  Status Reload(const TlsCredentials& credentials);

  // Creates the OpenSSL object for one connection, or returns null on failure. The caller owns it.
  // `protocol` is an ALPN name and must be a string literal. A client passes the host that it
  // connects to as `server_name`. A server passes an empty string.
  ssl_st* NewSsl(const char* protocol, const std::string& server_name) const;

 private:
  TlsContext() = default;

  mutable Mutex mutex_;
  std::shared_ptr<boost::asio::ssl::context> current_ ABSL_GUARDED_BY(mutex_);
  std::string peer_name_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::net
