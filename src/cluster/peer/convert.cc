#include "cluster/peer/convert.h"

#include <fmt/format.h>

#include <climits>

#include "net/grpc/parsed_size.h"

namespace vectron::cluster {
namespace {

// A message up to this size always takes less than kDecodedBytesMax of memory once parsed, so its
// parsed size need not be estimated in advance.
constexpr size_t kSmallMessageBytesMax = 1 << 20;

}  // namespace

Status ParseBounded(std::string_view bytes, google::protobuf::Message* out) {
  if (bytes.size() >= INT_MAX) return InvalidArgument("the message has 2 GiB or more");
  if (bytes.size() > kSmallMessageBytesMax) {
    size_t total_bytes = 0;
    const auto charge = [&](size_t parsed_bytes) {
      total_bytes += parsed_bytes;
      if (total_bytes <= kDecodedBytesMax) return OkStatus();
      return InvalidArgument(fmt::format("decoding the {} would take more than {} bytes of memory",
                                         out->GetTypeName(), kDecodedBytesMax));
    };
    VECTRON_RETURN_IF_ERROR(net::ChargeParsedSize(bytes, *out->GetDescriptor(), charge));
  }
  if (out->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return OkStatus();
  return InvalidArgument(fmt::format("the message is not a valid {}", out->GetTypeName()));
}

}  // namespace vectron::cluster
