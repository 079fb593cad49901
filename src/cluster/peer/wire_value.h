#pragma once

#include <string>
#include <string_view>

#include "base/error.h"
#include "cluster/peer/convert.h"
#include "cluster/peer/wire.h"

// Definitions of the templates declared in convert.h. Include this only from source files that
// define schemas.

namespace vectron::cluster {

template <typename T>
std::string Encode(const T& value) {
  wire::Writer writer;
  writer.Put(1, value);
  return writer.Take();
}

template <typename T>
StatusOr<T> Decode(std::string_view bytes) {
  T value{};
  wire::Reader reader(bytes);
  if (!reader.GetAll(1, &value)) {
    return InvalidArgument("the message is malformed or comes from a newer version");
  }
  return value;
}

}  // namespace vectron::cluster

// Explicitly instantiates Encode and Decode for a type.
#define VECTRON_DEFINE_CODEC(...)                  \
  template std::string Encode(const __VA_ARGS__&); \
  template StatusOr<__VA_ARGS__> Decode(std::string_view)
