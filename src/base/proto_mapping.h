#pragma once

#include <boost/preprocessor/seq/for_each.hpp>
#include <boost/preprocessor/variadic/to_seq.hpp>
#include <concepts>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>

#include "base/error.h"

// Converts between structs and protobuf messages. A *mapping* lists the fields of a struct once,
// and serves both directions, so a field cannot be written but not read:
//
//   VECTRON_MAP_PROTO(ShardRoute, peer::ShardRoute) {
//     VECTRON_FIELDS(shard, version);                         // These have the same names in both.
//     VECTRON_FIELD(catalog_version, value.catalog.version);  // The field, and then the member.
//   }
//
// That defines the two functions below, which can also be written by hand. Either way they must be
// in the namespace `vectron`.
//
//   void ToProto(const T& value, Message* out);
//   Status FromProto(const Message& message, T* out);
//
// `out` is default-constructed. FromProto treats the message as untrusted input, and returns
// INVALID_ARGUMENT if it has a value that T cannot hold.
//
// A member may have the type of its field, or be a StrongId, or have ToProto and FromProto. It may
// also be a std::optional of those, a vector or set of them for a repeated field, or a map whose
// key and value have a mapping as a std::pair. The body of a mapping sees `value`, `message`, `io`,
// and the type `Io`, which is ProtoReader or ProtoWriter.

#define VECTRON_MAP_PROTO(T, Message)                                           \
  template <typename Io>                                                        \
  void MapFields(const T*, const Message*, Io& io, auto& value, auto& message); \
  void ToProto(const T& value, Message* out) {                                  \
    ProtoWriter io;                                                             \
    MapFields(&value, out, io, value, *out);                                    \
  }                                                                             \
  Status FromProto(const Message& message, T* out) {                            \
    ProtoReader io;                                                             \
    MapFields(out, &message, io, *out, message);                                \
    return std::move(io.status);                                                \
  }                                                                             \
  template <typename Io>                                                        \
  void MapFields(const T*, const Message*, Io& io, auto& value, auto& message)

// Declares the two functions in a header, and makes `Message` the ProtoOf<T>.
#define VECTRON_DECLARE_PROTO(T, Message)           \
  void ToProto(const T& value, Message* out);       \
  Status FromProto(const Message& message, T* out); \
  template <>                                       \
  struct ProtoOf<T> {                               \
    using Type = Message;                           \
  }

#define VECTRON_FIELD(field, member) io.Field(member, message, VECTRON_ACCESSORS_OF(field))
#define VECTRON_FIELDS(...) VECTRON_FIELDS_OF(value, __VA_ARGS__)
// Maps the members of `part`, which is a member of the value, to the fields of the same names.
#define VECTRON_FIELDS_OF(part, ...) \
  BOOST_PP_SEQ_FOR_EACH(VECTRON_SAME_NAME, part, BOOST_PP_VARIADIC_TO_SEQ(__VA_ARGS__)) void()
// Leaves the member at its default if the message does not have the field.
#define VECTRON_FIELD_IF_SET(field, member) \
  if (!Io::kIsReading || VECTRON_ACCESSORS_OF(field).IsSetIn(message)) VECTRON_FIELD(field, member)
// Maps an enum whose values run from `first` to `last`, and rejects other numbers.
#define VECTRON_ENUM_FIELD(field, member, first, last) \
  io.Enum(member, message, VECTRON_ACCESSORS_OF(field), first, last)
// Maps one alternative of a std::variant to one field of a oneof.
#define VECTRON_ONEOF_FIELD(field, member, Alternative) \
  io.template OneOf<Alternative>(member, message, VECTRON_ACCESSORS_OF(field))
// Maps the values of a map to a repeated field. The key of each value is its member `key`. Rejects
// two values with the same key.
#define VECTRON_KEYED_FIELD(field, member, key) \
  io.Keyed(member, message, VECTRON_ACCESSORS_OF(field), [](const auto& v) { return v.key; })
// Is the message in `field`, for a function that maps some members of the value to it.
#define VECTRON_SUBMESSAGE(field) io.Submessage(message, VECTRON_ACCESSORS_OF(field))

// Implementation details follow.

#define VECTRON_SAME_NAME(unused, part, field) VECTRON_FIELD(field, part.field);
#define VECTRON_ACCESSORS_OF(field)                                                 \
  FieldAccessors(                                                                   \
      #field, [](const auto& m) -> decltype(auto) { return m.field(); },            \
      [](const auto& m) -> decltype(m.has_##field()) { return m.has_##field(); },   \
      [](auto& m) -> decltype(m.mutable_##field()) { return m.mutable_##field(); }, \
      [](auto& m, auto v) -> decltype(m.set_##field(v)) { return m.set_##field(v); })

namespace vectron {

// Names the message in which nodes exchange a T.
template <typename T>
struct ProtoOf;

// Wraps the `out` argument of ToProto or FromProto, so that a template finds the overloads that are
// declared after it, by argument-dependent lookup.
template <typename T>
struct OutPointer {
  T* pointer;
  operator T*() const { return pointer; }  // NOLINT(google-explicit-constructor)
};

// Returns the T that `message` contains, or the error of FromProto.
template <typename T, typename Message>
StatusOr<T> FromProto(const Message& message) {
  T value{};
  VECTRON_RETURN_IF_ERROR(FromProto(message, OutPointer<T>{&value}));
  return value;
}

// Calls the generated methods of one field. A function is not invocable if the field lacks it.
template <typename Get, typename Has, typename Mutable, typename Set>
struct FieldAccessors {
  FieldAccessors(std::string_view field_name, Get, Has, Mutable, Set) : name(field_name) {}

  template <typename Message>
  bool IsSetIn(const Message& message) const {
    if constexpr (std::invocable<Has, const Message&>) {
      return Has()(message);
    } else {
      return get(message) != std::remove_cvref_t<decltype(get(message))>();
    }
  }

  std::string_view name;
  Get get;
  Mutable mutate;
  Set set;
};

template <typename T>
concept IsOptional = std::same_as<T, std::optional<typename T::value_type>>;
template <typename T>
concept IsRepeatedField = requires(T field) { field.Add(); };

class ProtoWriter {
 public:
  static constexpr bool kIsReading = false;

  template <typename T>
  void Field(const T& member, auto& message, auto field) {
    if constexpr (IsOptional<T>) {
      if (member.has_value()) Set(*member, message, field);
    } else if constexpr (requires { member.empty(); }) {
      if (!member.empty()) Set(member, message, field);
    } else {
      Set(member, message, field);
    }
  }
  template <typename T>
  void Enum(T member, auto& message, auto field, T /*first*/, T /*last*/) {
    field.set(message, static_cast<decltype(field.get(message))>(member));
  }
  template <typename T>
  void OneOf(const auto& member, auto& message, auto field) {
    if (const T* const alternative = std::get_if<T>(&member)) Set(*alternative, message, field);
  }
  void Keyed(const auto& member, auto& message, auto field, auto /*key_of*/) {
    for (const auto& entry : member) Convert(entry.second, field.mutate(message)->Add());
  }
  auto& Submessage(auto& message, auto field) { return *field.mutate(message); }
  void Merge(const auto& member, auto& message) { Convert(member, &message); }
  void Require(bool /*is_valid*/, std::string_view /*what*/) {}

 private:
  void Set(const auto& member, auto& message, auto field) {
    using Wire = std::remove_cvref_t<decltype(field.get(message))>;
    if constexpr (std::is_scalar_v<Wire>) {
      Wire wire{};
      Convert(member, &wire);
      field.set(message, wire);
    } else if constexpr (IsRepeatedField<Wire>) {
      Wire* const repeated = field.mutate(message);
      repeated->Reserve(static_cast<int>(member.size()));
      for (const auto& element : member) Convert(element, repeated->Add());
    } else {
      Convert(member, field.mutate(message));
    }
  }
  template <typename T, typename Wire>
  void Convert(const T& member, Wire* out) {
    if constexpr (std::same_as<T, Wire>) {
      *out = member;
    } else if constexpr (requires { typename T::rep; }) {
      *out = member.value();
    } else {
      ToProto(member, OutPointer<Wire>{out});
    }
  }
};

class ProtoReader {
 public:
  static constexpr bool kIsReading = true;

  template <typename T>
  void Field(T& member, const auto& message, auto field) {
    if constexpr (IsOptional<T>) {
      // Clang does not take every nested struct for default-constructible, as emplace() requires.
      if (field.IsSetIn(message))
        Convert(field.get(message), &member.emplace(typename T::value_type{}));
    } else {
      Convert(field.get(message), &member);
    }
  }
  template <typename T>
  void Enum(T& member, const auto& message, auto field, T first, T last) {
    const int64_t number = field.get(message);
    Require(number >= static_cast<int64_t>(first) && number <= static_cast<int64_t>(last),
            field.name);
    if (status.ok()) member = static_cast<T>(number);
  }
  template <typename T>
  void OneOf(auto& member, const auto& message, auto field) {
    if (field.IsSetIn(message)) Convert(field.get(message), &member.template emplace<T>());
  }
  template <typename Map>
  void Keyed(Map& member, const auto& message, auto field, auto key_of) {
    for (const auto& element : field.get(message)) {
      typename Map::mapped_type entry{};
      Convert(element, &entry);
      auto key = key_of(entry);
      Require(member.emplace(std::move(key), std::move(entry)).second, field.name);
    }
  }
  const auto& Submessage(const auto& message, auto field) { return field.get(message); }
  // Maps a member that has a mapping of its own to the same message.
  void Merge(auto& member, const auto& message) { Convert(message, &member); }
  // Fails the conversion unless `is_valid`. `what` names the field in the error.
  void Require(bool is_valid, std::string_view what) {
    if (!is_valid && status.ok())
      status = InvalidArgument("unknown or invalid " + std::string(what));
  }

  Status status;  // The first error. No field is read after it.

 private:
  template <typename Wire, typename T>
  void Convert(const Wire& wire, T* out) {
    if (!status.ok()) return;
    if constexpr (std::same_as<T, Wire>) {
      *out = wire;
    } else if constexpr (requires { typename T::rep; }) {
      *out = T(wire);
    } else if constexpr (!IsRepeatedField<Wire>) {
      status = FromProto(wire, OutPointer<T>{out});
    } else if constexpr (requires { typename T::mapped_type; }) {
      for (const auto& element : wire) {
        std::pair<typename T::key_type, typename T::mapped_type> entry{};
        Convert(element, &entry);
        (*out)[std::move(entry.first)] = std::move(entry.second);
      }
    } else if constexpr (requires { typename T::key_type; }) {
      for (const auto& element : wire) {
        typename T::key_type key{};
        Convert(element, &key);
        out->insert(std::move(key));
      }
    } else {
      out->reserve(static_cast<size_t>(wire.size()));
      for (const auto& element : wire) Convert(element, &out->emplace_back());
    }
  }
};

}  // namespace vectron
