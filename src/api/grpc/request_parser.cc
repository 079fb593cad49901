#include "api/grpc/request_parser.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/message.h>
#include <google/protobuf/wire_format_lite.h>

#include "gateway/decode_budget.h"
#include "net/grpc/parsed_size.h"
#include "net/grpc/service.h"

namespace vectron::api {
namespace {

using google::protobuf::internal::WireFormatLite;
using google::protobuf::io::CodedInputStream;

// An input stream that charges the cost of parsing its bytes to the current request's CPU budget
// (see ChargeWork in base/budget.h). The stream ends early if the budget is exhausted.
class BudgetedInputStream final : public google::protobuf::io::ZeroCopyInputStream {
 public:
  explicit BudgetedInputStream(std::string_view bytes)
      : blocks_(bytes.data(), static_cast<int>(bytes.size()), kBlockBytes) {}

  bool Next(const void** data, int* size) override {
    return blocks_.Next(data, size) && ChargeWork(static_cast<uint64_t>(*size) * work::kParsedByte);
  }
  void BackUp(int count) override { blocks_.BackUp(count); }
  bool Skip(int count) override { return blocks_.Skip(count); }
  int64_t ByteCount() const override { return blocks_.ByteCount(); }

 private:
  static constexpr int kBlockBytes = 64 << 10;

  google::protobuf::io::ArrayInputStream blocks_;
};

}  // namespace

Status ParseRequest(std::string_view bytes, google::protobuf::Message* request) {
  return gateway::RunDecoder([&]() -> Status {
    // Before parsing, charge the message's estimated size to the request's memory budget.
    VECTRON_RETURN_IF_ERROR(
        net::ChargeParsedSize(bytes, *request->GetDescriptor(),
                              [](size_t size) { return gateway::ChargeDecodedBytes(size); }));
    BudgetedInputStream input(bytes);
    return request->ParseFromZeroCopyStream(&input) ? OkStatus() : net::MalformedMessage();
  });
}

Status ParseDecompressedRequest(std::string_view bytes, google::protobuf::Message* request) {
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(bytes.size()));
  return ParseRequest(bytes, request);
}

std::string FindStringField(std::string_view bytes, int number) {
  const uint32_t expected_tag =
      WireFormatLite::MakeTag(number, WireFormatLite::WIRETYPE_LENGTH_DELIMITED);
  const BudgetScope scope(gateway::DecodeScope::CurrentBudget());
  CodedInputStream input(reinterpret_cast<const uint8_t*>(bytes.data()),
                         static_cast<int>(bytes.size()));
  std::string value;
  for (uint32_t tag = input.ReadTag(); tag != 0; tag = input.ReadTag()) {
    const bool is_valid = tag == expected_tag ? WireFormatLite::ReadString(&input, &value)
                                              : WireFormatLite::SkipField(&input, tag);
    if (!is_valid || !ChargeWork(work::kStep)) return {};
  }
  return value;
}

}  // namespace vectron::api
