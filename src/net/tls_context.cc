#include "net/tls_context.h"

#include <fmt/format.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <boost/asio/ssl/context.hpp>
#include <string_view>
#include <utility>

#include "net/dns.h"

namespace vectron::net {
namespace {

// Returns the ex_data index under which an SSL object stores the ALPN protocol name that the server
// supports.
int AlpnExDataIndex() {
  static const int ex_data_index = SSL_get_ex_new_index(0, nullptr, nullptr, nullptr, nullptr);
  return ex_data_index;
}

// `offered` is a list of length-prefixed names (RFC 7301, section 3.1), which OpenSSL has
// validated.
int SelectProtocol(SSL* ssl, const unsigned char** selected, unsigned char* selected_bytes,
                   const unsigned char* offered, unsigned offered_bytes, void* /*argument*/) {
  const std::string_view supported =
      static_cast<const char*>(SSL_get_ex_data(ssl, AlpnExDataIndex()));
  for (unsigned at = 0; at < offered_bytes; at += 1 + offered[at]) {
    *selected = offered + at + 1;
    *selected_bytes = offered[at];
    if (supported == std::string_view(reinterpret_cast<const char*>(*selected), *selected_bytes)) {
      return SSL_TLSEXT_ERR_OK;
    }
  }
  return SSL_TLSEXT_ERR_ALERT_FATAL;
}

bool SetUpClient(SSL* ssl, std::string_view protocol, const std::string& server_name) {
  SSL_set_verify(ssl, SSL_VERIFY_PEER, nullptr);
  const std::string offer = static_cast<char>(protocol.size()) + std::string(protocol);
  if (SSL_set_alpn_protos(ssl, reinterpret_cast<const unsigned char*>(offer.data()),
                          static_cast<unsigned>(offer.size())) != 0) {
    return false;
  }
  const char* const name = server_name.c_str();
  // SNI must not carry an IP address (RFC 6066, section 3).
  if (IsIpAddress(server_name)) return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), name);
  SSL_set_hostflags(ssl, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
  return SSL_set1_host(ssl, name) && SSL_set_tlsext_host_name(ssl, name);
}

bool RequireExactName(SSL* ssl, const std::string& name) {
  SSL_set_hostflags(ssl, X509_CHECK_FLAG_NO_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
  return SSL_set1_host(ssl, name.c_str()) == 1;
}

}  // namespace

StatusOr<std::shared_ptr<TlsContext>> TlsContext::Make(const TlsCredentials& credentials) {
  std::shared_ptr<TlsContext> context(new TlsContext());
  VECTRON_RETURN_IF_ERROR(context->Reload(credentials));
  return context;
}

Status TlsContext::Reload(const TlsCredentials& credentials) {
  namespace ssl = boost::asio::ssl;
  using boost::asio::buffer;
  if (credentials.requires_client_certificate && credentials.trusted_roots.empty()) {
    return InvalidArgument("trusted root certificates must be set to verify TLS clients");
  }
  auto context = std::make_shared<ssl::context>(ssl::context::tls);
  SSL_CTX* const native = context->native_handle();
  SSL_CTX_set_min_proto_version(native, TLS1_2_VERSION);
  SSL_CTX_set_cipher_list(native, "ECDHE+AESGCM:ECDHE+CHACHA20");  // Affects only TLS 1.2.
  SSL_CTX_set_options(native, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
  SSL_CTX_set_session_cache_mode(native, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(native, 0);
  SSL_CTX_set_alpn_select_cb(native, SelectProtocol, nullptr);
  // By default OpenSSL prompts on the terminal for the password of an encrypted key.
  SSL_CTX_set_default_passwd_cb(native, [](char*, int, int, void*) { return -1; });
  if (credentials.requires_client_certificate) {
    SSL_CTX_set_verify(native, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  }

  boost::system::error_code error;
  const auto invalid = [&](std::string_view part) {
    return InvalidArgument(fmt::format("invalid TLS {}: {}", part, error.message()));
  };
  if (!credentials.certificate_chain.empty() || !credentials.private_key.empty()) {
    context->use_certificate_chain(buffer(credentials.certificate_chain), error);
    if (error) return invalid("certificate");
    context->use_private_key(buffer(credentials.private_key), ssl::context::pem, error);
    if (error) return invalid("private key");
    if (SSL_CTX_check_private_key(native) != 1) {
      return InvalidArgument("the TLS private key does not match the certificate");
    }
  }
  if (credentials.trusted_roots.empty()) {
    context->set_default_verify_paths(error);
  } else {
    context->add_certificate_authority(buffer(credentials.trusted_roots), error);
  }
  if (error) return invalid("root certificates");

  // Open connections hold their own references to the previous SSL_CTX.
  MutexLock lock(mutex_);
  current_ = std::move(context);
  peer_name_ = credentials.peer_name;
  return OkStatus();
}

SSL* TlsContext::NewSsl(const char* protocol, const std::string& server_name) const {
  MutexLock lock(mutex_);
  SSL* const ssl = SSL_new(current_->native_handle());
  if (ssl == nullptr) return nullptr;
  const bool is_set_up =
      server_name.empty()
          ? SSL_set_ex_data(ssl, AlpnExDataIndex(), const_cast<char*>(protocol)) == 1
          : SetUpClient(ssl, protocol, peer_name_.empty() ? server_name : peer_name_);
  if (is_set_up && (peer_name_.empty() || RequireExactName(ssl, peer_name_))) return ssl;
  SSL_free(ssl);
  return nullptr;
}

}  // namespace vectron::net
