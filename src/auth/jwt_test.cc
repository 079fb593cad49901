#include "auth/jwt.h"

#include <absl/strings/escaping.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/hmac.h>

#include <string>

namespace vectron::auth {
namespace {

constexpr char kSigningKey[] = "the signing key";
constexpr int64_t kNowMs = 1'000'000;

std::string SignJwt(const std::string& claims, const std::string& header = R"({"alg":"HS256"})",
                    const std::string& key = kSigningKey, const EVP_MD* digest = EVP_sha256()) {
  const std::string text =
      absl::WebSafeBase64Escape(header) + "." + absl::WebSafeBase64Escape(claims);
  unsigned char mac[EVP_MAX_MD_SIZE];
  unsigned int size = 0;
  HMAC(digest, key.data(), static_cast<int>(key.size()),
       reinterpret_cast<const unsigned char*>(text.data()), text.size(), mac, &size);
  return text + "." + absl::WebSafeBase64Escape(std::string(mac, mac + size));
}

StatusOr<Principal> Verify(const std::string& token) {
  return VerifyJwt(token, kSigningKey, "", kNowMs);
}

TEST(JwtTest, ConvertsTheClaims) {
  EXPECT_EQ(Verify(SignJwt("{}")).value().permissions.global, Access::kManage);
  EXPECT_EQ(Verify(SignJwt(R"({"access":"r"})")).value().permissions.global, Access::kRead);
  const StatusOr<Principal> principal = Verify(SignJwt(R"({"sub":"ada","exp":1001,"nbf":1000,
      "access":[{"collection":"a","access":"r"},{"collection":"b","access":"rw"},
                {"collection":"c","access":"prw"}],
      "value_exists":{"collection":"users","matches":[{"key":"name","value":"ada"}]}})"));
  ASSERT_TRUE(principal.ok()) << principal.status();
  EXPECT_EQ(principal->name, "jwt:ada");
  EXPECT_EQ(principal->permissions.AccessTo("a"), Access::kRead);
  EXPECT_EQ(principal->permissions.AccessTo("b"), Access::kWrite);
  EXPECT_EQ(principal->permissions.AccessTo("c"), Access::kWrite);
  EXPECT_EQ(principal->permissions.AccessTo("d"), Access::kNone);
  EXPECT_THAT(principal->index_admin_collections, ::testing::ElementsAre("b"));
  EXPECT_EQ(principal->required_point.value().collection, "users");
}

TEST(JwtTest, RejectsClaimsThatLookLikeMisspelledRestrictions) {
  const auto accepts = [](const std::string& name) {
    return Verify(SignJwt(R"({")" + name + R"(":"r"})")).ok();
  };
  for (const char* name : {"acess", "Access", "access ", "acces", "collections", "scope", "tennant",
                           "tenant_id", "valueExists", "value_exist", "EXP", "epx", "expires_at",
                           "payload", "Role", "scp", "acl"}) {
    EXPECT_FALSE(accepts(name)) << name;
  }
  for (const char* name : {"iss", "iat", "jti", "aud", "azp", "sub", "subject", "email", "name"}) {
    EXPECT_TRUE(accepts(name)) << name;
  }
  EXPECT_TRUE(Verify(SignJwt(R"({"access":"r","scope":"openid","ext":1})")).ok());
  EXPECT_FALSE(Verify(SignJwt(R"({"access":"r","valid_until":1})")).ok());
  EXPECT_FALSE(Verify(SignJwt(R"({"access":"r","shard_key":"a"})")).ok());
  EXPECT_FALSE(Verify(SignJwt(R"({"access":"m","org":"a"})")).ok());
}

TEST(JwtTest, ChecksTheAudienceIfOneIsConfigured) {
  const auto accepts = [](const std::string& claims) {
    return VerifyJwt(SignJwt(claims), kSigningKey, "db", kNowMs).ok();
  };
  EXPECT_TRUE(accepts(R"({"aud":"db"})"));
  EXPECT_TRUE(accepts(R"({"aud":["web","db"]})"));
  for (const char* claims : {"{}", R"({"aud":"web"})", R"({"aud":[]})", R"({"aud":1})"}) {
    EXPECT_FALSE(accepts(claims)) << claims;
  }
}

TEST(JwtTest, RejectsForgedTokens) {
  const auto without_signature = [](const std::string& token) {
    return token.substr(0, token.rfind('.') + 1);
  };
  const std::string valid = SignJwt(R"({"access":"r"})");
  for (const std::string& token : {
           without_signature(SignJwt("{}", R"({"alg":"none"})")),
           without_signature(SignJwt("{}", R"({"alg":"NONE"})")),
           without_signature(valid),
           without_signature(SignJwt("{}")) + valid.substr(valid.rfind('.') + 1),
           valid.substr(0, valid.size() - 1),
           SignJwt("{}", R"({"alg":"none"})"),
           SignJwt("{}", R"({"alg":"HS256"})", "another key"),
           SignJwt("{}", R"({"alg":"HS512"})", kSigningKey, EVP_sha512()),
           SignJwt("{}", R"({"alg":"RS256"})"),
           SignJwt("{}", R"({"alg":"ES256"})"),
           SignJwt("{}", R"({"alg":7})"),
           SignJwt("{}", "{}"),
           SignJwt("{}", "[]"),
           std::string(".."),
           std::string("\xff.\x80.\xfe"),
       }) {
    EXPECT_EQ(ReasonOf(Verify(token).status()), Reason::kUnauthenticated) << token;
  }
}

TEST(JwtTest, RejectsInvalidAndUnsupportedClaims) {
  for (const char* claims : {
           "[]",
           R"({"exp":1000})",
           R"({"exp":"never"})",
           R"({"nbf":1001})",
           R"({"access":null})",
           R"({"access":"rw"})",
           R"({"access":[{"collection":"a"}]})",
           R"({"access":[{"collection":"a","access":"r","payload":{"user":1}}]})",
           R"({"access":[{"collection":"a","access":"r","tenant":null}]})",
           R"({"value_exists":{"collection":"users"}})",
           R"({"value_exists":{"collection":"users","matches":[],"shard_key":"a"}})",
           // A token without "access" gets manage access, which a tenant's token must not have.
           R"({"tenant":"a"})",
           R"({"access":"r","tenant":null})",
           R"({"access":"r","tenant":true})",
           R"({"access":"r","tenant":""})",
           R"({"access":"r","tenant_limits":{"max_points":1}})",
           R"({"access":"r","tenant":"a","tenant_limits":{"max_point":1}})",
       }) {
    EXPECT_EQ(ReasonOf(Verify(SignJwt(claims)).status()), Reason::kUnauthenticated) << claims;
  }
}

}  // namespace
}  // namespace vectron::auth
