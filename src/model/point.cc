#include "model/point.h"

#include <fmt/format.h>
#include <simdjson.h>
#include <xxhash.h>

#include <bit>
#include <cstring>

namespace vectron {
namespace {

void AppendBigEndian(uint64_t value, std::string* out) {
  for (int shift = 56; shift >= 0; shift -= 8) out->push_back(static_cast<char>(value >> shift));
}

}  // namespace

Status PointId::ValidateText(std::string_view text) {
  if (text.empty()) return InvalidArgument("a point id must not be empty");
  if (text.size() > kPointIdBytesMax) {
    return MakeError(Reason::kLimitExceeded, fmt::format("a point id has {} bytes, the limit is {}",
                                                         text.size(), kPointIdBytesMax));
  }
  if (!simdjson::validate_utf8(text.data(), text.size())) {
    return InvalidArgument("a point id is not valid UTF-8");
  }
  return OkStatus();
}

StatusOr<PointId> PointId::FromString(std::string_view text) {
  VECTRON_RETURN_IF_ERROR(ValidateText(text));
  return PointId(text);
}

PointId PointId::WithTenant(std::string_view tenant) const {
  PointId id(number_);
  id.key_ = KeyPrefixOf(tenant).append(key_, TenantPrefixBytes());
  return id;
}

std::string PointId::KeyPrefixOf(std::string_view tenant) {
  if (tenant.empty()) return {};
  return std::string(1, kTenantTag).append(tenant).append(1, '\0');
}

uint64_t PointId::Hash() const {
  if (key_.empty()) {
    char key[9] = {kNumberTag};
    const uint64_t big_endian = std::byteswap(number());
    static_assert(std::endian::native == std::endian::little);
    std::memcpy(key + 1, &big_endian, sizeof(big_endian));
    return XXH3_64bits(key, sizeof(key));
  }
  return XXH3_64bits_withSeed(key_.data(), key_.size(), number_);
}

uint64_t PointId::ShardingHash() const {
  return has_tenant() ? TenantRange(tenant()).first | Hash() >> 32 : Hash();
}

void PointId::AppendKey(std::string* key) const {
  key->append(key_);
  if (!is_number()) return;
  key->push_back(kNumberTag);
  AppendBigEndian(number_, key);
}

std::string PointId::Key() const {
  std::string key;
  AppendKey(&key);
  return key;
}

StatusOr<PointId> PointId::FromKey(std::string_view key) {
  size_t prefix_bytes = 0;
  if (key.starts_with(kTenantTag)) {
    const size_t end = key.find('\0');
    if (end >= 2 && end <= kTenantBytesMax + 1) prefix_bytes = end + 1;
  }
  const std::string_view rest = key.substr(prefix_bytes);
  PointId id;
  if (rest.size() == 9 && rest[0] == kNumberTag) {
    for (const char byte : rest) id.number_ = id.number_ << 8 | static_cast<unsigned char>(byte);
    id.key_ = key.substr(0, prefix_bytes);
  } else if (rest.size() >= 2 && rest.size() <= kPointIdBytesMax + 1 && rest[0] == kTextTag) {
    id.key_ = key;
  } else {
    return Corruption("a stored point id is malformed");
  }
  return id;
}

std::string PointId::ToString() const {
  return is_number() ? std::to_string(number()) : fmt::format("\"{}\"", text());
}

}  // namespace vectron
