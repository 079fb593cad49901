#pragma once

#include <array>
#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"

namespace vectron::backup {

// One of the operator's keys. The operator's 32 bytes are used only to derive these values, each as
// the BLAKE2b-256 hash of a label, keyed with those bytes. The labels are part of the format.
struct EncryptionKey {
  static constexpr size_t kIdBytes = 8;
  using Bytes = std::array<unsigned char, 32>;

  // Returns the name under which a file with this hash is stored: the BLAKE2b-256 hash of the hex
  // text, keyed with `name_key`. Without the key, it reveals nothing about the file.
  std::string NameOf(std::string_view sha256) const;

  std::string id;  // In hex. Not secret.
  Bytes content_key = {};
  Bytes name_key = {};
};

// The keys of a target. The first one encrypts, and all of them decrypt.
using KeyRing = std::vector<EncryptionKey>;

// Parses a key file, which has one key of 64 hex digits on each line, and may have empty lines and
// lines that start with '#'. Returns at least one key, or INVALID_ARGUMENT. No error quotes `text`.
StatusOr<KeyRing> ParseKeyRing(std::string_view text);

}  // namespace vectron::backup
