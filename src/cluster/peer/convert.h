#pragma once

#include <google/protobuf/arena.h>
#include <google/protobuf/empty.pb.h>
#include <google/protobuf/message.h>

#include <concepts>
#include <cstddef>
#include <string>
#include <string_view>

#include "base/error.h"
#include "base/proto_mapping.h"

// Serialization of the requests and responses that nodes exchange (proto/vectron/peer). A struct is
// serializable once it has a VECTRON_DECLARE_PROTO.

namespace vectron::cluster {

// The request type of a method without arguments.
using EmptyRequest = google::protobuf::Empty;

// The limit on the memory that one message may take after decoding.
inline constexpr size_t kDecodedBytesMax = size_t{1} << 30;

// Like ParseFromArray, but first estimates the decoded size, which can be hundreds of times the
// encoded size. Returns INVALID_ARGUMENT if `bytes` is malformed or the estimate exceeds
// kDecodedBytesMax.
Status ParseBounded(std::string_view bytes, google::protobuf::Message* out);

// Holds a temporary message in a protobuf arena. The arena's first block is part of this object,
// which lives on the stack, so the arena needs no heap memory for a small message.
template <typename Message>
class ScratchMessage {
 public:
  ScratchMessage()
      : arena_(first_block_, sizeof(first_block_)),
        message_(google::protobuf::Arena::CreateMessage<Message>(&arena_)) {}

  Message* get() { return message_; }

 private:
  alignas(16) char first_block_[4096];
  google::protobuf::Arena arena_;
  Message* const message_;
};

// Serializes a request or response. The caller must include the header that declares ProtoOf<T>.
template <typename T>
std::string Encode(const T& value) {
  using Message = typename ProtoOf<T>::Type;
  ScratchMessage<Message> message;
  ToProto(value, OutPointer<Message>{message.get()});
  return message.get()->SerializeAsString();
}

// Returns INVALID_ARGUMENT if `bytes` is not a valid T, or contains a value from a newer version
// that this version cannot represent.
template <typename T>
StatusOr<T> Decode(std::string_view bytes) {
  ScratchMessage<typename ProtoOf<T>::Type> message;
  VECTRON_RETURN_IF_ERROR(ParseBounded(bytes, message.get()));
  T value{};
  const Status status = FromProto(*message.get(), OutPointer<T>{&value});
  if (status.ok()) return value;
  return InvalidArgument("invalid " + message.get()->GetTypeName() + ": " +
                         std::string(status.message()));
}

// A request or response that is itself a message needs no conversion.
template <std::derived_from<google::protobuf::Message> T>
std::string Encode(const T& message) {
  return message.SerializeAsString();
}

template <std::derived_from<google::protobuf::Message> T>
StatusOr<T> Decode(std::string_view bytes) {
  T message;
  VECTRON_RETURN_IF_ERROR(ParseBounded(bytes, &message));
  message.DiscardUnknownFields();
  return message;
}

}  // namespace vectron::cluster
