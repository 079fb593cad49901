#pragma once

#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <memory>
#include <string>

#include "base/check.h"
#include "net/tls_context.h"

namespace vectron::testing {

// A certificate authority with a fresh key, for tests.
class CertificateAuthority {
 public:
  CertificateAuthority() : root_(Sign(key_.get(), nullptr, NID_basic_constraints, "CA:TRUE")) {}

  // Returns credentials that trust this authority and have no certificate of their own.
  net::TlsCredentials TrustOnlyCredentials() const { return {.trusted_roots = ToPem(root_.get())}; }
  // Returns credentials that trust this authority and have a new certificate for `names`, such as
  // "DNS:localhost,IP:127.0.0.1".
  net::TlsCredentials Issue(const std::string& names) const {
    const Key key = NewKey();
    net::TlsCredentials credentials = TrustOnlyCredentials();
    credentials.certificate_chain =
        ToPem(Sign(key.get(), root_.get(), NID_subject_alt_name, names).get());
    credentials.private_key = WritePemText([&](BIO* out) {
      return PEM_write_bio_PrivateKey(out, key.get(), nullptr, nullptr, 0, nullptr, nullptr);
    });
    return credentials;
  }

 private:
  using Key = std::shared_ptr<EVP_PKEY>;
  using Certificate = std::shared_ptr<X509>;

  static Key NewKey() { return {EVP_EC_gen("P-256"), EVP_PKEY_free}; }

  // If `issuer` is null, creates the self-signed root certificate.
  Certificate Sign(EVP_PKEY* subject, X509* issuer, int extension_id,
                   const std::string& value) const {
    Certificate certificate(X509_new(), X509_free);
    X509* const x = certificate.get();
    X509_set_version(x, X509_VERSION_3);
    X509_gmtime_adj(X509_getm_notBefore(x), -3'600);
    X509_gmtime_adj(X509_getm_notAfter(x), 3'600);
    X509_set_pubkey(x, subject);
    const auto* name = reinterpret_cast<const unsigned char*>(issuer == nullptr ? "root" : "leaf");
    X509_NAME_add_entry_by_txt(X509_get_subject_name(x), "O", MBSTRING_ASC, name, -1, -1, 0);
    X509_set_issuer_name(x, X509_get_subject_name(issuer == nullptr ? x : issuer));
    X509_EXTENSION* extension = X509V3_EXT_conf_nid(nullptr, nullptr, extension_id, value.c_str());
    VECTRON_CHECK(extension != nullptr && X509_add_ext(x, extension, -1) == 1);
    X509_EXTENSION_free(extension);
    VECTRON_CHECK(X509_sign(x, key_.get(), EVP_sha256()) > 0);
    return certificate;
  }

  template <typename Write>
  static std::string WritePemText(Write write) {
    const std::shared_ptr<BIO> out(BIO_new(BIO_s_mem()), BIO_free);
    VECTRON_CHECK(write(out.get()) == 1);
    char* bytes = nullptr;
    const auto size = static_cast<size_t>(BIO_get_mem_data(out.get(), &bytes));
    return {bytes, size};
  }
  static std::string ToPem(X509* certificate) {
    return WritePemText([&](BIO* out) { return PEM_write_bio_X509(out, certificate); });
  }

  const Key key_ = NewKey();
  const Certificate root_;
};

}  // namespace vectron::testing
