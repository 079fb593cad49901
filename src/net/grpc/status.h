#pragma once

#include <grpcpp/support/status.h>

#include "base/error.h"

namespace google::protobuf {
class Message;
}

// Conversion between Status and grpc::Status. An error is sent as its code, its message, and a
// google.rpc.ErrorInfo detail (domain "vectron") with the reason and metadata.

namespace vectron::net {

// If `detail_message` is not null, it is packed into the status details next to the ErrorInfo.
// Clients accept only 8 KiB of trailers, so the error text is truncated to 1,024 bytes and details
// that do not fit are dropped.
grpc::Status ToGrpcStatus(const Status& status,
                          const google::protobuf::Message* detail_message = nullptr);

// Converts a status received from a peer. Without a Vectron ErrorInfo, as in errors from a proxy or
// the transport, the result has only the code and message, and its reason is kNone.
Status FromGrpcStatus(const grpc::Status& status);

// Looks for a status detail of the same type as `detail_message`, and unpacks it into that message.
// Returns false if there is none.
bool FindDetail(const grpc::Status& status, google::protobuf::Message* detail_message);

}  // namespace vectron::net
