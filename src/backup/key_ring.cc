#include "backup/key_ring.h"

#include <absl/strings/ascii.h>
#include <absl/strings/escaping.h>
#include <absl/strings/str_split.h>
#include <fmt/format.h>
#include <sodium.h>

namespace vectron::backup {
namespace {

// A read of a missing file tries every key.
constexpr size_t kKeyCountMax = 32;

EncryptionKey::Bytes KeyedHash(const EncryptionKey::Bytes& key, std::string_view text) {
  EncryptionKey::Bytes hash;
  crypto_generichash(hash.data(), hash.size(), reinterpret_cast<const unsigned char*>(text.data()),
                     text.size(), key.data(), key.size());
  return hash;
}

std::string HexOf(const EncryptionKey::Bytes& bytes, size_t count) {
  return absl::BytesToHexString({reinterpret_cast<const char*>(bytes.data()), count});
}

}  // namespace

std::string EncryptionKey::NameOf(std::string_view sha256) const {
  const Bytes hash = KeyedHash(name_key, sha256);
  return HexOf(hash, hash.size());
}

StatusOr<KeyRing> ParseKeyRing(std::string_view text) {
  if (sodium_init() < 0) return Internal("cannot initialize libsodium");
  KeyRing keys;
  size_t line_number = 0;
  for (auto line : absl::StrSplit(absl::string_view(text.data(), text.size()), '\n')) {
    ++line_number;
    line = absl::StripAsciiWhitespace(line);
    if (line.empty() || line.front() == '#') continue;
    EncryptionKey::Bytes secret;
    if (line.size() != 2 * secret.size() ||
        sodium_hex2bin(secret.data(), secret.size(), line.data(), line.size(), nullptr, nullptr,
                       nullptr) != 0) {
      return InvalidArgument(fmt::format(
          "line {} is not a key of 64 hex digits, as from `openssl rand -hex 32`", line_number));
    }
    keys.push_back({HexOf(KeyedHash(secret, "vectron backup key id"), EncryptionKey::kIdBytes),
                    KeyedHash(secret, "vectron backup contents"),
                    KeyedHash(secret, "vectron backup names")});
  }
  if (!keys.empty() && keys.size() <= kKeyCountMax) return keys;
  return InvalidArgument(
      fmt::format("it has {} keys, but must have 1 to {}", keys.size(), kKeyCountMax));
}

}  // namespace vectron::backup
