#include "net/x509.h"

#include <absl/strings/ascii.h>
#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <ctime>
#include <limits>
#include <memory>
#include <utility>

#include "net/dns.h"

namespace vectron::net {
namespace {

using X509Ptr = std::shared_ptr<X509>;
using X509KeyPtr = std::shared_ptr<EVP_PKEY>;
using X509Extensions = std::vector<std::pair<int, std::string>>;

constexpr size_t kCommonNameBytesMax = 64;

// Returns the reason for the last OpenSSL failure on this thread, and clears the error queue.
std::string TakeOpenSslError() {
  const char* const reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  return reason == nullptr ? "unknown error" : reason;
}

std::shared_ptr<BIO> PemReader(std::string_view pem) {
  return {BIO_new_mem_buf(pem.empty() ? "" : pem.data(), static_cast<int>(pem.size())), BIO_free};
}

// Keeps OpenSSL from prompting on the terminal.
int NoPemPassword(char*, int, int, void*) { return -1; }

// Returns an empty string on failure.
template <typename Write>
std::string WritePem(Write write) {
  const std::shared_ptr<BIO> out(BIO_new(BIO_s_mem()), BIO_free);
  if (out == nullptr || write(out.get()) != 1) return "";
  char* bytes = nullptr;
  const auto size = static_cast<size_t>(BIO_get_mem_data(out.get(), &bytes));
  return {bytes, size};
}

StatusOr<std::vector<X509Ptr>> ParseCertificates(std::string_view pem) {
  ERR_clear_error();
  const std::shared_ptr<BIO> in = PemReader(pem);
  std::vector<X509Ptr> certificates;
  while (X509* const next = PEM_read_bio_X509(in.get(), nullptr, NoPemPassword, nullptr)) {
    certificates.emplace_back(next, X509_free);
  }
  const bool is_at_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
  const std::string error = TakeOpenSslError();
  if (!is_at_end) return InvalidArgument("malformed PEM certificate: " + error);
  if (certificates.empty()) return InvalidArgument("no PEM certificate found");
  return certificates;
}

int64_t UnixSecondsOf(const ASN1_TIME* time) {
  std::tm parts{};
  return ASN1_TIME_to_tm(time, &parts) == 1 ? timegm(&parts) : 0;
}

Validity CertificateValidity(const X509* certificate) {
  return {UnixSecondsOf(X509_get0_notBefore(certificate)),
          UnixSecondsOf(X509_get0_notAfter(certificate))};
}

bool IsCertificateDnsName(std::string_view name) {
  if (name.starts_with("*.")) name.remove_prefix(2);
  const auto is_allowed = [](unsigned char c) {
    return absl::ascii_isalnum(c) || c == '-' || c == '_' || c == '.';
  };
  return !name.empty() && name.size() <= 253 && name.front() != '.' && !name.contains("..") &&
         std::all_of(name.begin(), name.end(), is_allowed);
}

// Creates a key and a certificate for it. Without an issuer, the certificate is self-signed.
StatusOr<CertificateAndKey> CreateKeyAndCertificate(const std::string& common_name,
                                                    Validity validity,
                                                    const X509Extensions& extensions, X509* issuer,
                                                    EVP_PKEY* issuer_key) {
  const X509KeyPtr key(EVP_EC_gen("P-256"), EVP_PKEY_free);
  const X509Ptr certificate(X509_new(), X509_free);
  const std::shared_ptr<BIGNUM> serial(BN_new(), BN_free);
  const auto failed = [] { return Internal("cannot create a certificate: " + TakeOpenSslError()); };
  if (key == nullptr || certificate == nullptr || serial == nullptr) return failed();
  X509* const x = certificate.get();
  if (issuer == nullptr) {
    issuer = x;
    issuer_key = key.get();
  }
  const auto* const name = reinterpret_cast<const unsigned char*>(common_name.c_str());
  bool ok = X509_set_version(x, X509_VERSION_3) == 1 &&
            BN_rand(serial.get(), 127, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
            BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(x)) != nullptr &&
            ASN1_TIME_set(X509_getm_notBefore(x), validity.not_before) != nullptr &&
            ASN1_TIME_set(X509_getm_notAfter(x), validity.not_after) != nullptr &&
            X509_set_pubkey(x, key.get()) == 1 &&
            X509_NAME_add_entry_by_txt(X509_get_subject_name(x), "CN", MBSTRING_ASC, name, -1, -1,
                                       0) == 1 &&
            X509_set_issuer_name(x, X509_get_subject_name(issuer)) == 1;
  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer, x, nullptr, nullptr, 0);
  for (const auto& [id, value] : extensions) {
    const std::shared_ptr<X509_EXTENSION> extension(
        X509V3_EXT_conf_nid(nullptr, &context, id, value.c_str()), X509_EXTENSION_free);
    ok = ok && extension != nullptr && X509_add_ext(x, extension.get(), -1) == 1;
  }
  // A null digest selects the default for the issuer's key type.
  if (!ok || X509_sign(x, issuer_key, nullptr) <= 0) return failed();
  CertificateAndKey pair{
      WritePem([&](BIO* out) { return PEM_write_bio_X509(out, x); }), WritePem([&](BIO* out) {
        return PEM_write_bio_PrivateKey(out, key.get(), nullptr, nullptr, 0, nullptr, nullptr);
      })};
  if (pair.certificate.empty() || pair.private_key.empty()) return failed();
  return pair;
}

}  // namespace

StatusOr<CertificateAndKey> CreateCertificateAuthority(Validity validity) {
  // A unique name distinguishes the old CA from the new one during a rotation.
  uint32_t suffix = 0;
  if (RAND_bytes(reinterpret_cast<unsigned char*>(&suffix), sizeof(suffix)) != 1) {
    return Internal("cannot generate random bytes: " + TakeOpenSslError());
  }
  return CreateKeyAndCertificate(fmt::format("Vectron CA {:08x}", suffix), validity,
                                 {{NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
                                  {NID_key_usage, "critical,keyCertSign,cRLSign"},
                                  {NID_subject_key_identifier, "hash"}},
                                 nullptr, nullptr);
}

StatusOr<CertificateAndKey> IssueCertificate(const CertificateAndKey& authority,
                                             const std::vector<std::string>& names,
                                             Validity validity) {
  if (names.empty()) return InvalidArgument("a certificate needs at least one name");
  std::string subject_alt_names;
  for (const std::string& name : names) {
    const bool is_ip = IsIpAddress(name);
    if (!is_ip && !IsCertificateDnsName(name)) {
      return InvalidArgument(fmt::format("'{}' is not a DNS name or an IP address", name));
    }
    subject_alt_names +=
        fmt::format("{}{}:{}", subject_alt_names.empty() ? "" : ",", is_ip ? "IP" : "DNS", name);
  }
  VECTRON_ASSIGN_OR_RETURN(const std::vector<X509Ptr> bundle,
                           ParseCertificates(authority.certificate));
  const X509KeyPtr key(PEM_read_bio_PrivateKey(PemReader(authority.private_key).get(), nullptr,
                                               NoPemPassword, nullptr),
                       EVP_PKEY_free);
  if (key == nullptr) {
    return InvalidArgument("the CA's key is not an unencrypted PEM key: " + TakeOpenSslError());
  }
  const auto issuer = std::find_if(bundle.begin(), bundle.end(), [&](const X509Ptr& candidate) {
    return X509_check_ca(candidate.get()) != 0 &&
           X509_check_private_key(candidate.get(), key.get()) == 1;
  });
  ERR_clear_error();
  if (issuer == bundle.end()) return InvalidArgument("the CA's key matches no CA certificate");
  if (CertificateValidity(issuer->get()).not_after < validity.not_after) {
    return InvalidArgument(
        "the certificate would outlive its CA: shorten its validity period, or use a new CA");
  }
  return CreateKeyAndCertificate(names.front().substr(0, kCommonNameBytesMax), validity,
                                 {{NID_basic_constraints, "critical,CA:FALSE"},
                                  {NID_key_usage, "critical,digitalSignature"},
                                  {NID_ext_key_usage, "serverAuth,clientAuth"},
                                  {NID_subject_key_identifier, "hash"},
                                  {NID_authority_key_identifier, "keyid,issuer"},
                                  {NID_subject_alt_name, subject_alt_names}},
                                 issuer->get(), key.get());
}

StatusOr<Validity> ValidityOf(std::string_view chain) {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<X509Ptr> certificates, ParseCertificates(chain));
  Validity overlap{0, std::numeric_limits<int64_t>::max()};
  for (const X509Ptr& certificate : certificates) {
    const Validity period = CertificateValidity(certificate.get());
    overlap = {std::max(overlap.not_before, period.not_before),
               std::min(overlap.not_after, period.not_after)};
  }
  return overlap;
}

StatusOr<Validity> VerifyOwnCertificate(const TlsCredentials& credentials, int64_t now) {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<X509Ptr> chain,
                           ParseCertificates(credentials.certificate_chain));
  const StatusOr<std::vector<X509Ptr>> roots = ParseCertificates(credentials.trusted_roots);
  if (!roots.ok()) return Annotate(roots.status(), "CA bundle");
  const std::string& name = credentials.peer_name;
  if (!name.empty() &&
      X509_check_host(chain.front().get(), name.data(), name.size(),
                      X509_CHECK_FLAG_NO_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT,
                      nullptr) != 1) {
    return InvalidArgument(fmt::format("the certificate lacks the DNS name {}", name));
  }
  const std::shared_ptr<X509_STORE> store(X509_STORE_new(), X509_STORE_free);
  const std::shared_ptr<STACK_OF(X509)> untrusted(
      sk_X509_new_null(), [](STACK_OF(X509) * stack) { sk_X509_free(stack); });
  for (const X509Ptr& root : *roots) X509_STORE_add_cert(store.get(), root.get());
  for (const X509Ptr& certificate : chain) sk_X509_push(untrusted.get(), certificate.get());
  Validity root_validity;
  for (const int purpose : {X509_PURPOSE_SSL_SERVER, X509_PURPOSE_SSL_CLIENT}) {
    const std::shared_ptr<X509_STORE_CTX> check(X509_STORE_CTX_new(), X509_STORE_CTX_free);
    if (check == nullptr ||
        X509_STORE_CTX_init(check.get(), store.get(), chain.front().get(), untrusted.get()) != 1) {
      return Internal("cannot verify a certificate: " + TakeOpenSslError());
    }
    X509_STORE_CTX_set_purpose(check.get(), purpose);
    X509_STORE_CTX_set_time(check.get(), 0, now);
    if (X509_verify_cert(check.get()) != 1) {
      ERR_clear_error();
      return InvalidArgument(
          fmt::format("other nodes would reject the certificate: {}",
                      X509_verify_cert_error_string(X509_STORE_CTX_get_error(check.get()))));
    }
    STACK_OF(X509)* const verified = X509_STORE_CTX_get0_chain(check.get());
    root_validity = CertificateValidity(sk_X509_value(verified, sk_X509_num(verified) - 1));
  }
  return root_validity;
}

}  // namespace vectron::net
