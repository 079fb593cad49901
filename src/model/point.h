#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/tenant.h"
#include "model/text_input.h"

namespace vectron {

inline constexpr size_t kPointIdBytesMax = 512;
inline constexpr size_t kPointKeyBytesMax = kTenantBytesMax + kPointIdBytesMax + 3;

// The id of a point: an unsigned 64-bit integer, or a UTF-8 string of 1 to kPointIdBytesMax bytes.
// In a multi-tenant collection it also has a tenant, and is then called qualified. Ids sort in
// scroll order: by tenant, then integers, then strings bytewise. A UUID is stored as a string in
// lowercase hyphenated form.
class PointId {
 public:
  PointId() = default;
  explicit PointId(uint64_t number) : number_(number) {}
  // `text` must be valid. Use FromString for untrusted input.
  explicit PointId(std::string_view text) : key_(1, kTextTag) { key_ += text; }

  // Returns INVALID_ARGUMENT if `text` is empty or not UTF-8, and LIMIT_EXCEEDED if it is too long.
  static Status ValidateText(std::string_view text);
  // Validates `text` and returns it as an id.
  static StatusOr<PointId> FromString(std::string_view text);

  bool is_number() const { return key_.size() == TenantPrefixBytes(); }
  // Requires is_number().
  uint64_t number() const { return number_; }
  // Requires !is_number().
  std::string_view text() const { return std::string_view(key_).substr(TenantPrefixBytes() + 1); }

  bool has_tenant() const { return key_.starts_with(kTenantTag); }
  std::string_view tenant() const {
    return has_tenant() ? std::string_view(key_.c_str() + 1) : std::string_view();
  }
  // Returns the same id in another tenant, which must be valid or empty.
  PointId WithTenant(std::string_view tenant) const;
  PointId WithoutTenant() const { return WithTenant({}); }

  // Both hashes are part of the storage format and must never change. Hash is uniform. ShardingHash
  // determines the point's shard: it lies in TenantRange, and equals Hash if there is no tenant.
  uint64_t Hash() const;
  uint64_t ShardingHash() const;

  // Appends a key whose byte order matches the id order: KeyPrefixOf the tenant, and then tag 0
  // followed by the big-endian integer, or tag 1 followed by the text.
  void AppendKey(std::string* key) const;
  std::string Key() const;
  static StatusOr<PointId> FromKey(std::string_view key);
  // Returns tag 2, the tenant and a zero byte, or nothing for the empty name.
  static std::string KeyPrefixOf(std::string_view tenant);
  // The memory that the id may use beyond its own size.
  size_t key_bytes() const { return key_.size(); }

  // Formats the id for messages, without its tenant. Strings are enclosed in double quotes.
  std::string ToString() const;

  bool operator==(const PointId&) const = default;
  std::strong_ordering operator<=>(const PointId&) const = default;

  template <typename H>
  friend H AbslHashValue(H h, const PointId& id) {
    return H::combine(std::move(h), id.Hash());
  }

 private:
  static constexpr char kNumberTag = 0;
  static constexpr char kTextTag = 1;
  static constexpr char kTenantTag = 2;

  size_t TenantPrefixBytes() const { return has_tenant() ? tenant().size() + 2 : 0; }

  std::string key_;  // Key(), without the tag and the bytes of an integer.
  uint64_t number_ = 0;
};

// One vector of a point. The default vector has an empty name.
struct NamedVector {
  std::string name;
  std::vector<float> values;
  // For a sparse vector, the index of each value, in ascending order.
  std::vector<uint32_t> indices = {};
  // For a multivector, the number of vectors concatenated in `values`. 0 means a single vector.
  uint32_t vector_count = 0;
  // Only in a client's write, until the gateway has computed `values` from it. Usually null.
  TextInputPtr text = nullptr;
  // The TextHash of the text and the model that the server has computed `values` from, or 0.
  uint64_t text_hash = 0;

  bool operator==(const NamedVector&) const = default;
};

struct Point {
  PointId id;
  std::vector<NamedVector> vectors;
  // A JSON object as sent by the client, or empty if there is no payload.
  std::string payload;
  // If not 0, an upsert stores this as the time of the point's last write, in seconds since the
  // Unix epoch. Only feeds set it.
  uint32_t written_at_s = 0;

  bool operator==(const Point&) const = default;
};

}  // namespace vectron
