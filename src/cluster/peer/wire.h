#pragma once

#include <algorithm>
#include <bit>
#include <boost/pfr/tuple_size.hpp>
#include <concepts>
#include <cstdint>
#include <cstring>
#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "base/ids.h"
#include "model/point.h"

// Serialization of plain structs for calls between nodes. A single field list per struct drives
// both encoding and decoding.
//
// The format is the protobuf wire format, with nested structs encoded as groups so that they need
// no length prefix. Fields are numbered and readers skip unknown ones, so new fields can be
// appended to a list without breaking older versions.

namespace vectron::cluster::wire {

// Specialize this for every serialized struct, with a static constexpr kFields built by FieldsOf. A
// field's number is its 1-based position in the list.
template <typename T>
struct Schema;

// Marks a field that is not serialized. It keeps its default value on the receiver.
template <typename Member>
struct Local {
  constexpr explicit Local(Member named) : member(named) {}

  Member member;
};

// A placeholder that reserves the number of a removed field.
struct RemovedField {};

// Builds a field list. Fails to compile if a field of T is missing.
template <typename T, typename... Members>
constexpr auto FieldsOf(Members... members) {
  constexpr size_t kRemovedCount = (size_t{std::is_same_v<Members, RemovedField>} + ... + 0);
  static_assert(sizeof...(Members) - kRemovedCount == boost::pfr::tuple_size_v<T>,
                "every field must be in the list; wrap it in Local if it is not serialized");
  return std::make_tuple(members...);
}

// Specialize this for every serialized enum.
template <typename Enum>
struct EnumRange;  // static constexpr Enum kFirst, kLast

// Specialize this for a type that is serialized as another type. It must define Type, and the
// conversions To and From.
template <typename T>
struct Proxy;
template <typename T>
concept HasProxy = requires {
  typename Proxy<T>::Type;
};

// Matches ordered and unordered maps with string keys.
template <typename T>
concept StringKeyedMap = std::same_as<typename T::key_type, std::string> && requires {
  typename T::mapped_type;
};

enum class WireType : uint32_t { kVarint = 0, kBytes = 2, kBegin = 3, kEnd = 4, kFixed32 = 5 };

template <typename T>
inline constexpr bool kIsStrongId = false;
template <typename Tag, typename Rep>
inline constexpr bool kIsStrongId<StrongId<Tag, Rep>> = true;

static_assert(std::endian::native == std::endian::little,
              "floats are serialized in host byte order");

class Writer {
 public:
  template <typename T>
  void Put(uint32_t number, const T& value) {
    if constexpr (kIsStrongId<T>) {
      Put(number, value.value());
    } else if constexpr (std::is_enum_v<T>) {
      Put(number, static_cast<std::underlying_type_t<T>>(value));
    } else if constexpr (std::integral<T>) {
      Tag(number, WireType::kVarint);
      Varint(static_cast<uint64_t>(value));
    } else if constexpr (HasProxy<T>) {
      Group(number, [&] { Put(1, Proxy<T>::To(value)); });
    } else {
      Group(number, [&] { PutAll(value, Schema<T>::kFields); });
    }
  }
  void Put(uint32_t number, float value) {
    Tag(number, WireType::kFixed32);
    Raw(&value, sizeof(value));
  }
  void Put(uint32_t number, double value) { Put(number, std::bit_cast<uint64_t>(value)); }
  void Put(uint32_t number, const std::string& value) { Bytes(number, value.data(), value.size()); }
  void Put(uint32_t number, const std::vector<float>& values) {
    Bytes(number, values.data(), values.size() * sizeof(float));
  }
  void Put(uint32_t number, const PointId& id) {
    id.is_number() ? Put(number, id.number()) : Put(number, id.text());
  }
  template <typename T>
  void Put(uint32_t number, const std::optional<T>& value) {
    if (value.has_value()) Put(number, *value);
  }
  template <typename First, typename Second>
  void Put(uint32_t number, const std::pair<First, Second>& value) {
    Group(number, [&] {
      Put(1, value.first);
      Put(2, value.second);
    });
  }
  template <typename... Ts>
  void Put(uint32_t number, const std::variant<Ts...>& value) {
    Group(number, [&] {
      std::visit([&](const auto& v) { Put(static_cast<uint32_t>(value.index()) + 1, v); }, value);
    });
  }
  template <typename T>
  void Put(uint32_t number, const std::vector<T>& values) {
    PutCount(number, values.size());
    for (const T& value : values) Put(number, value);
  }
  template <typename T>
  void Put(uint32_t number, const std::vector<std::vector<T>>& values) {
    for (const std::vector<T>& value : values) Group(number, [&] { Put(1, value); });
  }
  // Writes nothing for a null pointer.
  template <typename T>
  void Put(uint32_t number, const std::shared_ptr<const T>& value) {
    if (value != nullptr) Put(number, *value);
  }
  template <StringKeyedMap Map>
  void Put(uint32_t number, const Map& values) {
    for (const auto& value : values) Put(number, value);
  }

  std::string Take() {
    buffer_.resize(size_);
    return std::move(buffer_);
  }

 private:
  static constexpr size_t kVarintBytesMax = 10;

  template <typename T, typename... Members>
  void PutAll(const T& value, const std::tuple<Members...>& members) {
    uint32_t number = 0;
    const auto put = [&](const auto& member) {
      ++number;
      if constexpr (std::is_member_object_pointer_v<std::remove_cvref_t<decltype(member)>>) {
        Put(number, value.*member);
      }
    };
    std::apply([&](const auto&... member) { (put(member), ...); }, members);
  }

  template <typename PutContent>
  void Group(uint32_t number, PutContent&& put_content) {
    Tag(number, WireType::kBegin);
    put_content();
    Tag(number, WireType::kEnd);
  }
  // Writes a size hint so that the reader can reserve capacity once.
  void PutCount(uint32_t number, size_t count) {
    if (count < 4) return;
    Tag(number, WireType::kFixed32);
    const auto hint = static_cast<uint32_t>(std::min<size_t>(count, ~uint32_t{0}));
    Raw(&hint, sizeof(hint));
  }
  void Bytes(uint32_t number, const void* data, size_t bytes) {
    Tag(number, WireType::kBytes);
    Varint(bytes);
    Raw(data, bytes);
  }
  void Tag(uint32_t number, WireType type) { Varint(number << 3 | static_cast<uint32_t>(type)); }
  void Varint(uint64_t value) {
    EnsureCapacity(kVarintBytesMax);
    char* at = buffer_.data() + size_;
    while (value >= 0x80) {
      *at++ = static_cast<char>(value | 0x80);
      value >>= 7;
    }
    *at++ = static_cast<char>(value);
    size_ = static_cast<size_t>(at - buffer_.data());
  }
  void Raw(const void* data, size_t bytes) {
    if (bytes == 0) return;
    EnsureCapacity(bytes);
    std::memcpy(buffer_.data() + size_, data, bytes);
    size_ += bytes;
  }
  void EnsureCapacity(size_t bytes) {
    if (buffer_.size() - size_ >= bytes) return;
    buffer_.resize(std::max({size_ + bytes, 2 * buffer_.size(), size_t{1'000}}));
  }

  std::string buffer_;  // Only the first `size_` bytes are valid.
  size_t size_ = 0;
};

// Parses the output of Writer. Safe on untrusted input: methods return false on any error.
class Reader {
 public:
  explicit Reader(std::string_view bytes) : at_(bytes.data()), end_(at_ + bytes.size()) {}

  // Parses the whole input and stores field `number` in `value`. Absent fields keep their defaults.
  template <typename T>
  bool GetAll(uint32_t number, T* value) {
    while (at_ != end_) {
      Field field;
      if (!GetField(&field)) return false;
      if (!(field.number == number ? Get(field, value) : Skip(field))) return false;
    }
    return true;
  }

 private:
  // Valid messages never nest this deeply. The limit prevents a stack overflow.
  static constexpr int kDepthMax = 100;
  // Bounds the memory for decoded elements, which can be much larger than their encoding.
  static constexpr size_t kElementBytesMax = 1 << 30;
  static constexpr size_t kCountHintMax = 1 << 16;
  // Bounds the memory that all size hints of a message reserve. Further hints are ignored.
  static constexpr size_t kHintedBytesMax = 64 << 20;

  struct Field {
    uint32_t number = 0;
    WireType type = WireType::kVarint;
  };

  template <typename T, typename... Members>
  bool GetOne(const Field& field, T* value, const std::tuple<Members...>& members) {
    uint32_t number = 0;
    bool is_ok = true;
    const auto get = [&](const auto& member) {
      if (++number != field.number) return false;
      if constexpr (std::is_member_object_pointer_v<std::remove_cvref_t<decltype(member)>>) {
        is_ok = Get(field, &(value->*member));
      } else {
        is_ok = Skip(field);
      }
      return true;
    };
    const bool is_known =
        std::apply([&](const auto&... member) { return (get(member) || ...); }, members);
    return is_known ? is_ok : Skip(field);
  }

  template <typename T>
  bool Get(const Field& field, T* value) {
    if constexpr (kIsStrongId<T>) {
      typename T::rep rep = 0;
      if (!Get(field, &rep)) return false;
      *value = T(rep);
      return true;
    } else if constexpr (std::is_enum_v<T>) {
      std::underlying_type_t<T> rep = 0;
      if (!Get(field, &rep)) return false;
      *value = static_cast<T>(rep);
      return EnumRange<T>::kFirst <= *value && *value <= EnumRange<T>::kLast;
    } else if constexpr (std::integral<T>) {
      uint64_t read = 0;
      if (field.type != WireType::kVarint || !Varint(&read)) return false;
      *value = static_cast<T>(read);
      return static_cast<uint64_t>(*value) == read;
    } else if constexpr (HasProxy<T>) {
      typename Proxy<T>::Type plain{};
      const bool is_ok = GetGroup(field, [&](const Field& inner) {
        return inner.number == 1 ? Get(inner, &plain) : Skip(inner);
      });
      *value = Proxy<T>::From(std::move(plain));
      return is_ok;
    } else {
      return GetGroup(field,
                      [&](const Field& inner) { return GetOne(inner, value, Schema<T>::kFields); });
    }
  }
  bool Get(const Field& field, float* value) {
    return field.type == WireType::kFixed32 && Raw(value, sizeof(*value));
  }
  bool Get(const Field& field, double* value) {
    uint64_t bits = 0;
    if (!Get(field, &bits)) return false;
    *value = std::bit_cast<double>(bits);
    return true;
  }
  bool Get(const Field& field, std::string* value) {
    std::string_view bytes;
    if (!Bytes(field, &bytes)) return false;
    *value = bytes;
    return true;
  }
  bool Get(const Field& field, std::vector<float>* values) {
    std::string_view bytes;
    if (!Bytes(field, &bytes) || bytes.size() % sizeof(float) != 0) return false;
    values->resize(bytes.size() / sizeof(float));
    if (!bytes.empty()) std::memcpy(values->data(), bytes.data(), bytes.size());
    return true;
  }
  bool Get(const Field& field, PointId* id) {
    if (field.type == WireType::kVarint) {
      uint64_t number = 0;
      if (!Varint(&number)) return false;
      *id = PointId(number);
      return true;
    }
    std::string_view text;
    if (!Bytes(field, &text) || !PointId::ValidateText(text).ok()) return false;
    *id = PointId(std::string(text));
    return true;
  }
  template <typename T>
  bool Get(const Field& field, std::optional<T>* value) {
    return Get(field, &value->emplace(T{}));
  }
  template <typename First, typename Second>
  bool Get(const Field& field, std::pair<First, Second>* value) {
    return GetGroup(field, [&](const Field& inner) {
      if (inner.number == 1) return Get(inner, &value->first);
      return inner.number == 2 ? Get(inner, &value->second) : Skip(inner);
    });
  }
  template <typename... Ts>
  bool Get(const Field& field, std::variant<Ts...>* value) {
    bool is_known = false;
    return GetGroup(field,
                    [&](const Field& inner) {
                      is_known = GetAlternative<0>(inner, value);
                      return is_known;
                    }) &&
           is_known;
  }
  template <size_t kIndex, typename... Ts>
  bool GetAlternative(const Field& field, std::variant<Ts...>* value) {
    if constexpr (kIndex == sizeof...(Ts)) {
      return false;  // An alternative that is unknown to this version.
    } else if (field.number != kIndex + 1) {
      return GetAlternative<kIndex + 1>(field, value);
    } else {
      return Get(field, &value->template emplace<kIndex>());
    }
  }
  template <typename T>
  bool Get(const Field& field, std::vector<T>* values) {
    if (field.type == WireType::kFixed32) return GetCount(values);
    return GrowBy(sizeof(T)) && Get(field, &values->emplace_back());
  }
  template <typename T>
  bool Get(const Field& field, std::vector<std::vector<T>>* values) {
    if (!GrowBy(sizeof(std::vector<T>))) return false;
    std::vector<T>& value = values->emplace_back();
    return GetGroup(field, [&](const Field& inner) {
      return inner.number == 1 ? Get(inner, &value) : Skip(inner);
    });
  }
  template <typename T>
  bool Get(const Field& field, std::shared_ptr<const T>* value) {
    auto created = std::make_shared<T>();
    if (!Get(field, created.get())) return false;
    *value = std::move(created);
    return true;
  }
  template <StringKeyedMap Map>
  bool Get(const Field& field, Map* values) {
    std::pair<std::string, typename Map::mapped_type> value;
    if (!GrowBy(sizeof(value)) || !Get(field, &value)) return false;
    return values->insert(std::move(value)).second;
  }
  template <typename T>
  bool GetCount(std::vector<T>* values) {
    uint32_t count = 0;
    if (!Raw(&count, sizeof(count))) return false;
    const size_t capacity = values->size() + std::min<size_t>(count, kCountHintMax);
    if (capacity * sizeof(T) <= kHintedBytesMax - hinted_bytes_) {
      hinted_bytes_ += capacity * sizeof(T);
      values->reserve(capacity);
    }
    return true;
  }

  // Calls `get` for each field of the group.
  template <typename GetContent>
  bool GetGroup(const Field& group, GetContent&& get) {
    if (group.type != WireType::kBegin || depth_ == kDepthMax) return false;
    ++depth_;
    for (;;) {
      Field field;
      if (!GetField(&field)) return false;
      if (field.type == WireType::kEnd) {
        --depth_;
        return field.number == group.number;
      }
      if (!get(field)) return false;
    }
  }
  bool GetField(Field* field) {
    uint64_t tag = 0;
    if (!Varint(&tag) || tag > std::numeric_limits<uint32_t>::max()) return false;
    *field = {static_cast<uint32_t>(tag >> 3), static_cast<WireType>(tag & 7)};
    return field->number != 0;
  }
  bool Skip(const Field& field) {
    uint64_t ignored = 0;
    std::string_view bytes;
    switch (field.type) {
      case WireType::kVarint:
        return Varint(&ignored);
      case WireType::kBytes:
        return Bytes(field, &bytes);
      case WireType::kFixed32:
        return Raw(&ignored, sizeof(uint32_t));
      case WireType::kBegin:
        return GetGroup(field, [this](const Field& inner) { return Skip(inner); });
      default:
        return false;
    }
  }
  bool Varint(uint64_t* value) {
    if (at_ != end_ && static_cast<signed char>(*at_) >= 0) {
      *value = static_cast<unsigned char>(*at_++);
      return true;
    }
    *value = 0;
    for (int shift = 0; shift < 64 && at_ != end_; shift += 7) {
      const auto byte = static_cast<unsigned char>(*at_++);
      *value |= static_cast<uint64_t>(byte & 0x7f) << shift;
      if (byte < 0x80) return shift < 63 || byte <= 1;
    }
    return false;
  }
  bool Bytes(const Field& field, std::string_view* bytes) {
    uint64_t size = 0;
    if (field.type != WireType::kBytes || !Varint(&size)) return false;
    if (size > static_cast<size_t>(end_ - at_)) return false;
    *bytes = {at_, static_cast<size_t>(size)};
    at_ += size;
    return true;
  }
  bool Raw(void* out, size_t bytes) {
    if (static_cast<size_t>(end_ - at_) < bytes) return false;
    std::memcpy(out, at_, bytes);
    at_ += bytes;
    return true;
  }
  bool GrowBy(size_t bytes) {
    element_bytes_ += bytes;
    return element_bytes_ <= kElementBytesMax;
  }

  const char* at_;
  const char* const end_;
  int depth_ = 0;
  size_t element_bytes_ = 0;
  size_t hinted_bytes_ = 0;
};

}  // namespace vectron::cluster::wire
