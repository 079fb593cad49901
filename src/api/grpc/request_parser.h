#pragma once

#include <string>
#include <string_view>

#include "base/error.h"

namespace google::protobuf {
class Message;
}

namespace vectron::api {

// Parses a client's message within this thread's DecodeScope (gateway/decode_budget.h). Two bytes
// on the wire can become a submessage of hundreds of bytes, so an estimate of the parsed size is
// charged to the request's memory budget before anything is allocated. Errors: INVALID_ARGUMENT for
// malformed bytes, and those of ChargeDecoded.
Status ParseRequest(std::string_view bytes, google::protobuf::Message* request);

// ParseRequest for a message that arrived compressed. The server has counted only the bytes that it
// received, so the decompressed `bytes` are charged too.
Status ParseDecompressedRequest(std::string_view bytes, google::protobuf::Message* request);

// Returns the top-level string field `number` of a message without parsing the rest, or "" if it is
// absent or the request was cancelled or ran out of budget.
std::string FindStringField(std::string_view bytes, int number);

}  // namespace vectron::api
