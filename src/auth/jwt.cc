#include "auth/jwt.h"

#include <absl/strings/ascii.h>
#include <fmt/format.h>
#include <jwt.h>
#include <openssl/err.h>
#include <simdjson.h>

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "model/payload/filter.h"

namespace vectron::auth {
namespace {

using Claim = simdjson::dom::element;

// Returns the claims as JSON text if the signature is valid.
StatusOr<std::string> DecodeJwt(std::string_view token, std::string_view secret) {
  jwt_t* decoded = nullptr;
  const int error = jwt_decode(&decoded, std::string(token).c_str(),
                               reinterpret_cast<const unsigned char*>(secret.data()),
                               static_cast<int>(secret.size()));
  const std::unique_ptr<jwt_t, decltype(&jwt_free)> jwt(decoded, &jwt_free);
  // Decoding a token that claims to use RS256 leaves errors in this thread's OpenSSL error queue.
  // Clear them, or a TLS connection on this thread would mistake them for its own.
  ERR_clear_error();
  // The token's header specifies the algorithm and is attacker-controlled, so accept only HS256.
  if (error != 0 || jwt_get_alg(jwt.get()) != JWT_ALG_HS256) {
    return InvalidArgument("it is not signed with the API key using HS256");
  }
  const std::unique_ptr<char, decltype(&std::free)> claims(jwt_get_grants_json(jwt.get(), nullptr),
                                                           &std::free);
  if (claims == nullptr) return InvalidArgument("it has no claims");
  return std::string(claims.get());
}

// Returns false if the claim is absent or null.
bool FindClaim(simdjson::dom::object claims, std::string_view name, Claim* claim) {
  return claims.at_key(name).get(*claim) == simdjson::SUCCESS && !claim->is_null();
}

Status CheckValidityPeriod(simdjson::dom::object claims, int64_t now_ms) {
  const double now_s = static_cast<double>(now_ms) / 1000;
  Claim claim;
  double time_s = 0;
  if (FindClaim(claims, "exp", &claim)) {
    if (claim.get(time_s) != simdjson::SUCCESS) return InvalidArgument("'exp' is not a number");
    if (now_s >= time_s) return InvalidArgument("it has expired");
  }
  if (FindClaim(claims, "nbf", &claim)) {
    if (claim.get(time_s) != simdjson::SUCCESS) return InvalidArgument("'nbf' is not a number");
    if (now_s < time_s) return InvalidArgument("it is not valid yet");
  }
  return OkStatus();
}

Status CheckAudience(simdjson::dom::object claims, std::string_view audience) {
  const auto is_match = [audience](Claim claim) {
    std::string_view name;
    return claim.get(name) == simdjson::SUCCESS && name == audience;
  };
  Claim claim;
  if (FindClaim(claims, "aud", &claim)) {
    if (is_match(claim)) return OkStatus();
    if (simdjson::dom::array names; claim.get(names) == simdjson::SUCCESS) {
      for (const Claim name : names) {
        if (is_match(name)) return OkStatus();
      }
    }
  }
  return InvalidArgument("'aud' does not include this server's audience");
}

// Whether at most `edit_count` insertions, deletions or replacements of a letter turn `a` into `b`.
bool IsWithinEdits(std::string_view a, std::string_view b, size_t edit_count) {
  const auto same =
      static_cast<size_t>(std::mismatch(a.begin(), a.end(), b.begin(), b.end()).first - a.begin());
  a.remove_prefix(same);
  b.remove_prefix(same);
  if (a.empty() || b.empty()) return a.size() + b.size() <= edit_count;
  return edit_count > 0 && (IsWithinEdits(a.substr(1), b, edit_count - 1) ||
                            IsWithinEdits(a, b.substr(1), edit_count - 1) ||
                            IsWithinEdits(a.substr(1), b.substr(1), edit_count - 1));
}

// Returns the restricting claim that the issuer of the claim `name` probably meant, or "".
std::string_view IntendedClaim(std::string_view name) {
  static constexpr std::pair<std::string_view, std::string_view> kClaimsByWord[] = {
      {"access", "access"},     {"collection", "access"},
      {"permission", "access"}, {"readonly", "access"},
      {"tenant", "tenant"},     {"shardkey", "tenant"},
      {"payload", "tenant"},    {"valueexists", "value_exists"},
      {"exp", "exp"},           {"expire", "exp"},
      {"expiration", "exp"},    {"expat", "exp"},
      {"validuntil", "exp"},    {"notafter", "exp"},
      {"nbf", "nbf"},           {"notbefore", "nbf"}};
  std::string letters;
  for (const unsigned char c : name) {
    if (absl::ascii_isalpha(c)) letters += absl::ascii_tolower(c);
  }
  for (const auto& [word, claim] : kClaimsByWord) {
    // Too many unrelated names contain a short word, or differ from it in one letter.
    const bool is_similar =
        word.size() <= 5
            ? std::is_permutation(letters.begin(), letters.end(), word.begin(), word.end())
            : letters.contains(word) || IsWithinEdits(letters, word, 2);
    if (is_similar) return claim;
  }
  return {};
}

// Unknown claims are allowed (RFC 7519, section 4), but ignoring one that is meant as a restriction
// would grant more than the issuer intended. No list has every word for a tenant, so a token with
// an unknown claim gets neither manage access nor more than one tenant. Call after ReadAccess.
Status ReadUnknownClaims(simdjson::dom::object claims, Principal* principal) {
  static constexpr std::string_view kKnownClaims[] = {
      "access", "tenant", "tenant_limits", "value_exists", "subject", "sub",  "iss",  "aud",
      "azp",    "exp",    "nbf",           "iat",          "jti",     "name", "email"};
  for (const auto [name, value] : claims) {
    if (std::find(std::begin(kKnownClaims), std::end(kKnownClaims), name) != std::end(kKnownClaims))
      continue;
    const std::string_view shown = principal->unknown_claim.emplace(name.substr(0, 64));
    if (const std::string_view intended = IntendedClaim(name); !intended.empty()) {
      return InvalidArgument(fmt::format(
          "the unknown claim '{}' looks like a restriction; use '{}'", shown, intended));
    }
    if (principal->permissions.global != Access::kManage) continue;
    return InvalidArgument(fmt::format(
        "the unknown claim '{}' may be meant as a restriction; remove it, or limit 'access'",
        shown));
  }
  return OkStatus();
}

Status ReadCollectionAccess(Claim entry, Principal* principal) {
  simdjson::dom::object members;
  std::string_view name;
  std::string_view level;
  if (entry.get(members) != simdjson::SUCCESS ||
      members["collection"].get(name) != simdjson::SUCCESS ||
      members["access"].get(level) != simdjson::SUCCESS ||
      (level != "r" && level != "rw" && level != "prw")) {
    return InvalidArgument(
        "each entry of 'access' needs a 'collection' and an 'access' of r, rw or prw");
  }
  // Reject unknown keys. An unknown key might restrict access, as 'payload' did in older Qdrant
  // versions, so ignoring it would grant more access than the issuer intended.
  for (const auto [key, value] : members) {
    if (key == "collection" || key == "access" || (key == "payload" && value.is_null())) continue;
    return InvalidArgument(fmt::format("'{}' is not supported in an entry of 'access'", key));
  }
  // "prw" allows reading and writing points. "rw" also allows changing payload indexes.
  const Access access = level == "r" ? Access::kRead : Access::kWrite;
  if (!principal->permissions.collections.emplace(name, access).second) {
    return InvalidArgument(fmt::format("'access' lists the collection '{}' twice", name));
  }
  if (level == "rw") principal->index_admin_collections.emplace(name);
  return OkStatus();
}

Status ReadAccess(Claim claim, Principal* principal) {
  if (std::string_view level; claim.get(level) == simdjson::SUCCESS) {
    if (level == "r" || level == "m") {
      principal->permissions.global = level == "r" ? Access::kRead : Access::kManage;
      return OkStatus();
    }
  }
  simdjson::dom::array entries;
  if (claim.get(entries) != simdjson::SUCCESS) {
    return InvalidArgument("'access' must be r, m or a list of collections");
  }
  for (const Claim entry : entries) VECTRON_RETURN_IF_ERROR(ReadCollectionAccess(entry, principal));
  return OkStatus();
}

// Reads {"key": ..., "value": ...}.
StatusOr<std::pair<std::string, FilterValue>> ReadKeyAndValue(Claim pair) {
  std::string_view key;
  Claim value;
  if (pair["key"].get(key) == simdjson::SUCCESS && pair["value"].get(value) == simdjson::SUCCESS) {
    const auto with_key = [key](FilterValue read) { return std::pair(std::string(key), read); };
    if (std::string_view text; value.get(text) == simdjson::SUCCESS)
      return with_key(std::string(text));
    if (int64_t number = 0; value.get(number) == simdjson::SUCCESS) return with_key(number);
    if (bool flag = false; value.get(flag) == simdjson::SUCCESS) return with_key(flag);
  }
  return InvalidArgument("expected a 'key' and a string, integer or boolean 'value'");
}

// Reads the 'value_exists' claim, which makes the token valid only while a matching point exists.
StatusOr<Principal::RequiredPoint> ReadRequiredPoint(Claim claim) {
  std::string_view collection;
  simdjson::dom::array matches;
  if (claim["collection"].get(collection) != simdjson::SUCCESS ||
      claim["matches"].get(matches) != simdjson::SUCCESS ||
      claim.get_object().value_unsafe().size() != 2) {
    return InvalidArgument("expected only a 'collection' and a list of 'matches'");
  }
  std::vector<FilterRef> conditions;
  for (const Claim match : matches) {
    VECTRON_ASSIGN_OR_RETURN(const auto pair, ReadKeyAndValue(match));
    conditions.push_back(ValueInFilter(pair.first, {pair.second}));
  }
  Principal::RequiredPoint required_point{std::string(collection), AllOf(conditions)};
  VECTRON_RETURN_IF_ERROR(CompileFilter(required_point.filter).status());
  return required_point;
}

Status ReadTenantLimits(Claim claim, model::TenantLimits* limits) {
  simdjson::dom::object members;
  if (claim.get(members) != simdjson::SUCCESS) return InvalidArgument("expected an object");
  for (const auto [key, value] : members) {
    const auto* const field = limits->GetDescriptor()->FindFieldByName(std::string(key));
    if (field == nullptr)
      return InvalidArgument(fmt::format("'{}' is not a limit", key.substr(0, 64)));
    uint64_t limit = 0;
    if (value.get(limit) != simdjson::SUCCESS)
      return InvalidArgument(fmt::format("'{}' is not an unsigned integer", key));
    limits->GetReflection()->SetUInt64(limits, field, limit);
  }
  return OkStatus();
}

Status ReadTenant(Claim claim, Principal* principal) {
  if (std::string_view name; claim.get(name) == simdjson::SUCCESS) {
    principal->permissions.tenant = name;
  } else if (uint64_t number = 0; claim.get(number) == simdjson::SUCCESS) {
    principal->permissions.tenant = std::to_string(number);
  } else {
    return InvalidArgument("expected a string or an unsigned integer");
  }
  principal->index_admin_collections.clear();
  // Validate the permissions with the same rules as an API key's.
  return ValidateApiKey({.name = "jwt",
                         .secret_hash = std::string(kApiKeyHashBytes, '\0'),
                         .permissions = principal->permissions});
}

StatusOr<Principal> ReadJwt(std::string_view token, std::string_view secret,
                            std::string_view audience, int64_t now_ms) {
  VECTRON_ASSIGN_OR_RETURN(const std::string text, DecodeJwt(token, secret));
  simdjson::dom::parser parser;
  simdjson::dom::object claims;
  if (parser.parse(text).get(claims) != simdjson::SUCCESS) {
    return InvalidArgument("its claims are not a JSON object");
  }
  VECTRON_RETURN_IF_ERROR(CheckValidityPeriod(claims, now_ms));
  if (!audience.empty()) VECTRON_RETURN_IF_ERROR(CheckAudience(claims, audience));
  // A token without a subject is identified by its claims, which its holder cannot vary.
  Principal principal{.name = "jwt", .client = ClientIdOf(text)};
  std::string_view subject;
  if (claims["subject"].get(subject) == simdjson::SUCCESS ||
      claims["sub"].get(subject) == simdjson::SUCCESS) {
    principal.name = fmt::format("jwt:{}", subject);
    principal.client = ClientIdOf(principal.name);
  }
  Claim claim;
  if (claims["access"].get(claim) == simdjson::SUCCESS) {
    VECTRON_RETURN_IF_ERROR(ReadAccess(claim, &principal));
  } else {
    // As in Qdrant, a token without an 'access' claim has full access.
    principal.permissions.global = Access::kManage;
  }
  VECTRON_RETURN_IF_ERROR(ReadUnknownClaims(claims, &principal));
  if (FindClaim(claims, "value_exists", &claim)) {
    StatusOr<Principal::RequiredPoint> required_point = ReadRequiredPoint(claim);
    if (!required_point.ok()) return Annotate(required_point.status(), "value_exists");
    principal.required_point = *std::move(required_point);
  }
  // A null tenant is rejected, because it probably indicates a bug in the issuer.
  if (claims["tenant"].get(claim) == simdjson::SUCCESS) {
    VECTRON_RETURN_IF_ERROR(Annotate(ReadTenant(claim, &principal), "tenant"));
  }
  if (FindClaim(claims, "tenant_limits", &claim)) {
    if (!principal.permissions.tenant.has_value())
      return InvalidArgument("'tenant_limits' needs a 'tenant'");
    VECTRON_RETURN_IF_ERROR(
        Annotate(ReadTenantLimits(claim, &principal.tenant_limits), "tenant_limits"));
  }
  return principal;
}

}  // namespace

StatusOr<Principal> VerifyJwt(std::string_view token, std::string_view secret,
                              std::string_view audience, int64_t now_ms) {
  VECTRON_CHECK(!secret.empty());  // Without a key, libjwt skips signature verification.
  StatusOr<Principal> principal = ReadJwt(token, secret, audience, now_ms);
  if (principal.ok()) return principal;
  return MakeError(Reason::kUnauthenticated,
                   fmt::format("invalid JWT: {}", std::string(principal.status().message())));
}

}  // namespace vectron::auth
