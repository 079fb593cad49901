#pragma once

#include <string>

#include "base/error.h"

namespace google::protobuf {
class Message;
}

namespace vectron::net {

// The status of a call as its trailers carry it. Abseil's status codes are those of gRPC.
struct GrpcStatus {
  absl::StatusCode code = absl::StatusCode::kOk;
  std::string message;
  std::string details;        // A serialized google.rpc.Status, or empty.
  std::string warnings = {};  // For the trailer vectron-warnings. Printable ASCII, or empty.

  static GrpcStatus Ok() { return {}; }
  bool ok() const { return code == absl::StatusCode::kOk; }
};

// The details of an error are a google.rpc.ErrorInfo (domain "vectron") with its reason and
// metadata. If `detail_message` is not null, it is packed into the status details next to the
// ErrorInfo. Clients accept only 8 KiB of trailers, so the error text is truncated to 1,024 bytes
// and details that do not fit are dropped.
GrpcStatus ToGrpcStatus(const Status& status,
                        const google::protobuf::Message* detail_message = nullptr);

// Converts a status received from a peer. Without a Vectron ErrorInfo, as in errors from a proxy or
// the transport, the result has only the code and message, and its reason is kNone.
Status FromGrpcStatus(const GrpcStatus& status);

}  // namespace vectron::net
