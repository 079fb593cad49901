#pragma once

#include <string>
#include <vector>

#include "net/grpc/service.h"

namespace vectron::net {

// Implements ServerReflection (grpc.reflection.v1 and v1alpha). Clients can look up the services
// passed to the constructor, the reflection service, and every protobuf message type compiled into
// the binary. Thread-safe.
class ReflectionService final : public Service {
 public:
  // `services` contains fully qualified service names.
  explicit ReflectionService(std::vector<std::string> services);

 private:
  class Stream;

  std::vector<std::string> services_;  // Includes this service.
};

}  // namespace vectron::net
