#include "api/grpc/request_parser.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/message.h>
#include <google/protobuf/wire_format_lite.h>

#include "gateway/decode_budget.h"
#include "net/grpc/service.h"

namespace vectron::api {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::internal::WireFormatLite;
using google::protobuf::io::CodedInputStream;

// A string, a packed list or an unknown field, excluding its contents.
constexpr size_t kParsedFieldBytes = 64;

// Estimates the size of an empty message. The members of a oneof share their storage.
size_t EmptyMessageBytes(const Descriptor& type) {
  constexpr size_t kHeaderBytes = 40;
  constexpr size_t kMemberBytes = 24;
  int member_count = type.field_count();
  for (int i = 0; i < type.oneof_decl_count(); ++i) {
    member_count -= type.oneof_decl(i)->field_count() - 1;
  }
  return kHeaderBytes + static_cast<size_t>(member_count) * kMemberBytes;
}

WireFormatLite::WireType WireTypeOf(const FieldDescriptor& field) {
  return WireFormatLite::WireTypeForFieldType(static_cast<WireFormatLite::FieldType>(field.type()));
}

// Charges what the parser will allocate for the fields up to the limit of `input`. Anything that
// this scan cannot follow is rejected, because the parser might continue there uncharged.
Status ChargeFields(const Descriptor& type, int depth, CodedInputStream* input) {
  if (depth > CodedInputStream::GetDefaultRecursionLimit()) return net::MalformedMessage();
  while (input->BytesUntilLimit() > 0) {
    const uint32_t tag = input->ReadTag();
    const WireFormatLite::WireType wire_type = WireFormatLite::GetTagWireType(tag);
    // No request has groups, which proto3 cannot declare.
    if (tag == 0 || wire_type == WireFormatLite::WIRETYPE_START_GROUP)
      return net::MalformedMessage();
    const FieldDescriptor* const field =
        type.FindFieldByNumber(WireFormatLite::GetTagFieldNumber(tag));
    if (wire_type != WireFormatLite::WIRETYPE_LENGTH_DELIMITED) {
      if (!WireFormatLite::SkipField(input, tag)) return net::MalformedMessage();
      const bool is_known = field != nullptr && WireTypeOf(*field) == wire_type;
      VECTRON_RETURN_IF_ERROR(
          gateway::ChargeDecoded(is_known ? sizeof(uint64_t) : kParsedFieldBytes));
      continue;
    }
    int size = 0;
    if (!input->ReadVarintSizeAsInt(&size) || size > input->BytesUntilLimit()) {
      return net::MalformedMessage();
    }
    if (const Descriptor* const inner = field == nullptr ? nullptr : field->message_type()) {
      VECTRON_RETURN_IF_ERROR(gateway::ChargeDecoded(EmptyMessageBytes(*inner)));
      const CodedInputStream::Limit outer_limit = input->PushLimit(size);
      VECTRON_RETURN_IF_ERROR(ChargeFields(*inner, depth + 1, input));
      input->PopLimit(outer_limit);
      continue;
    }
    size_t bytes = kParsedFieldBytes;
    if (field != nullptr && field->is_repeated() &&
        WireTypeOf(*field) == WireFormatLite::WIRETYPE_VARINT) {
      // Each byte may be an element.
      const bool is_narrow = field->cpp_type() == FieldDescriptor::CPPTYPE_UINT32;
      bytes += static_cast<size_t>(size) * (is_narrow ? sizeof(uint32_t) : sizeof(uint64_t));
    }
    VECTRON_RETURN_IF_ERROR(gateway::ChargeDecoded(bytes));
    input->Skip(size);
  }
  return OkStatus();
}

// Supplies the bytes in blocks, and ends early if this thread's budget is exhausted.
class ChargedInput final : public google::protobuf::io::ZeroCopyInputStream {
 public:
  explicit ChargedInput(std::string_view bytes)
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
    CodedInputStream scanned(reinterpret_cast<const uint8_t*>(bytes.data()),
                             static_cast<int>(bytes.size()));
    VECTRON_RETURN_IF_ERROR(ChargeFields(*request->GetDescriptor(), 0, &scanned));
    ChargedInput input(bytes);
    return request->ParseFromZeroCopyStream(&input) ? OkStatus() : net::MalformedMessage();
  });
}

std::string FindStringField(std::string_view bytes, int number) {
  const uint32_t wanted =
      WireFormatLite::MakeTag(number, WireFormatLite::WIRETYPE_LENGTH_DELIMITED);
  const BudgetScope scope(gateway::DecodeScope::CurrentBudget());
  CodedInputStream input(reinterpret_cast<const uint8_t*>(bytes.data()),
                         static_cast<int>(bytes.size()));
  std::string value;
  for (uint32_t tag = input.ReadTag(); tag != 0; tag = input.ReadTag()) {
    const bool is_valid = tag == wanted ? WireFormatLite::ReadString(&input, &value)
                                        : WireFormatLite::SkipField(&input, tag);
    if (!is_valid || !ChargeWork(work::kStep)) return {};
  }
  return value;
}

}  // namespace vectron::api
