#pragma once

#include <string>
#include <string_view>

#include "base/error.h"

namespace google::protobuf {
class Message;
}

namespace vectron::api {

// Parses a client's protobuf message. Two bytes on the wire can become a submessage of hundreds of
// bytes, so an estimate of the parsed size is charged to the request's memory budget before
// anything is allocated. The budget comes from the calling thread's DecodeScope
// (gateway/decode_budget.h). Errors: INVALID_ARGUMENT for malformed bytes, and any error from
// ChargeDecodedBytes.
Status ParseRequest(std::string_view bytes, google::protobuf::Message* request);

// Like ParseRequest, but for a message that arrived compressed. The server has accounted only for
// the compressed size, so this also charges the decompressed `bytes` to the memory budget.
Status ParseDecompressedRequest(std::string_view bytes, google::protobuf::Message* request);

// Returns the top-level string field `number` of a message without parsing the rest, or "" if the
// field is absent, the request was cancelled, or the request exceeded its CPU work limit.
std::string FindStringField(std::string_view bytes, int number);

}  // namespace vectron::api
