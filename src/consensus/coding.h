#pragma once

#include <bit>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace vectron::consensus {

// Use PutBigEndian64 for integers in database keys, so that the keys sort numerically. The other
// functions write little-endian integers.

inline void PutBigEndian64(uint64_t value, std::string* out) {
  value = std::byteswap(value);
  out->append(reinterpret_cast<const char*>(&value), sizeof(value));
}

inline void PutFixed32(uint32_t value, std::string* out) {
  out->append(reinterpret_cast<const char*>(&value), sizeof(value));
}

inline void PutFixed64(uint64_t value, std::string* out) {
  out->append(reinterpret_cast<const char*>(&value), sizeof(value));
}

inline void PutBytes(std::string_view bytes, std::string* out) {
  PutFixed32(static_cast<uint32_t>(bytes.size()), out);
  out->append(bytes);
}

// Decodes the output of the functions above. The input is untrusted: reading past the end returns
// zeros and permanently sets ok() to false.
class Reader {
 public:
  explicit Reader(std::string_view bytes) : rest_(bytes) {}

  uint8_t Fixed8() { return Fixed<uint8_t>(); }
  uint32_t Fixed32() { return Fixed<uint32_t>(); }
  uint64_t Fixed64() { return Fixed<uint64_t>(); }
  uint64_t BigEndian64() { return std::byteswap(Fixed<uint64_t>()); }
  // Returns a view into the input buffer.
  std::string_view Bytes() { return Raw(Fixed32()); }
  std::string_view Raw(size_t size) {
    if (rest_.size() < size) {
      ok_ = false;
      rest_ = {};
      return {};
    }
    const std::string_view result = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return result;
  }

  bool ok() const { return ok_; }
  size_t remaining() const { return rest_.size(); }
  // Returns true if all reads succeeded and no bytes remain.
  bool Done() const { return ok_ && rest_.empty(); }

 private:
  template <typename T>
  T Fixed() {
    T value{};
    const std::string_view bytes = Raw(sizeof(T));
    if (!bytes.empty()) std::memcpy(&value, bytes.data(), sizeof(T));
    return value;
  }

  std::string_view rest_;
  bool ok_ = true;
};

}  // namespace vectron::consensus
