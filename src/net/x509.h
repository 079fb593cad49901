#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "net/tls_context.h"

// Creates and inspects X.509 certificates (RFC 5280). Certificates and keys are PEM text. Bad input
// returns INVALID_ARGUMENT.

namespace vectron::net {

// A certificate with this DNS name identifies a cluster node. No public CA issues certificates for
// ".internal" names.
inline constexpr char kNodeCertificateName[] = "node.vectron.internal";

struct CertificateAndKey {
  std::string certificate;
  std::string private_key;
};

// In seconds since the Unix epoch.
struct Validity {
  int64_t not_before = 0;
  int64_t not_after = 0;
};

// Creates a self-signed certificate authority with a new ECDSA P-256 key.
StatusOr<CertificateAndKey> CreateCertificateAuthority(Validity validity);

// Issues a certificate for TLS servers and clients with a new ECDSA P-256 key. `names` are DNS
// names or IP addresses. `authority.certificate` may be a bundle, in which case the issuer is the
// CA certificate that matches `authority.private_key`. Fails if the issuer expires before
// `validity.not_after`.
StatusOr<CertificateAndKey> IssueCertificate(const CertificateAndKey& authority,
                                             const std::vector<std::string>& names,
                                             Validity validity);

// Returns the period in which all certificates of `chain` are valid.
StatusOr<Validity> ValidityOf(std::string_view chain);

// Verifies the certificate in `credentials` as a peer would: against the trusted roots and the peer
// name in the same `credentials`, at time `now`. The certificate must be valid for both server and
// client use. Returns the validity period of the root CA certificate of its chain.
StatusOr<Validity> VerifyOwnCertificate(const TlsCredentials& credentials, int64_t now);

}  // namespace vectron::net
