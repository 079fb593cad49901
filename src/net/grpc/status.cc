#include "net/grpc/status.h"

#include <google/protobuf/message.h>
#include <google/rpc/error_details.pb.h>

#include <string>
#include <utility>

namespace vectron::net {
namespace {

constexpr char kDomain[] = "vectron";
constexpr size_t kMessageBytesMax = 1024;
// gRPC clients accept 8 KiB of trailers by default. This limit on the serialized error details
// leaves space for their base64 encoding, the error message and the other trailers.
constexpr size_t kDetailsBytesMax = 4800;

// Truncates at a UTF-8 character boundary.
std::string TruncateUtf8(std::string_view text, size_t bytes_max) {
  if (text.size() <= bytes_max) return std::string(text);
  size_t end = bytes_max;
  while (end > 0 && (static_cast<unsigned char>(text[end]) & 0xc0) == 0x80) --end;
  return std::string(text.substr(0, end)) + "...";
}

}  // namespace

GrpcStatus ToGrpcStatus(const Status& status, const google::protobuf::Message* detail_message) {
  if (status.ok()) return GrpcStatus::Ok();
  const std::string message =
      TruncateUtf8({status.message().data(), status.message().size()}, kMessageBytesMax);

  google::rpc::Status rpc_status;
  rpc_status.set_code(status.raw_code());
  rpc_status.set_message(message);
  const Reason reason = ReasonOf(status);
  if (reason != Reason::kNone) {
    google::rpc::ErrorInfo info;
    info.set_reason(std::string(ReasonName(reason)));
    info.set_domain(kDomain);
    for (auto& [key, value] : DetailsOf(status)) (*info.mutable_metadata())[key] = value;
    rpc_status.add_details()->PackFrom(info);
  }
  if (detail_message != nullptr) rpc_status.add_details()->PackFrom(*detail_message);
  while (rpc_status.details_size() > 0 && rpc_status.ByteSizeLong() > kDetailsBytesMax) {
    rpc_status.mutable_details()->RemoveLast();
  }
  return {status.code(), message, rpc_status.SerializeAsString()};
}

Status FromGrpcStatus(const GrpcStatus& status) {
  if (status.ok()) return OkStatus();
  google::rpc::Status rpc_status;
  if (rpc_status.ParseFromString(status.details)) {
    for (const google::protobuf::Any& detail : rpc_status.details()) {
      google::rpc::ErrorInfo info;
      if (!detail.UnpackTo(&info) || info.domain() != kDomain) continue;
      const Reason reason = ReasonFromName(info.reason());
      if (reason == Reason::kNone) continue;
      const ErrorDetails details(info.metadata().begin(), info.metadata().end());
      return MakeError(reason, status.message, details);
    }
  }
  return Status(status.code, status.message);
}

}  // namespace vectron::net
