#include "net/grpc/parsed_size.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <cstdint>

#include "net/grpc/service.h"

namespace vectron::net {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::internal::WireFormatLite;
using google::protobuf::io::CodedInputStream;

// Estimated memory overhead of a parsed string, packed list or unknown field, excluding its
// contents.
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

// Scans the fields of one message, which ends at the current limit of `input`. For each field,
// calls `charge` with the bytes that the parser will allocate. Input that this scan cannot decode
// is rejected, because the parser might accept it and allocate memory that was never counted.
Status ChargeFields(const Descriptor& type, int depth, ParsedSizeCharge charge,
                    CodedInputStream* input) {
  if (depth > CodedInputStream::GetDefaultRecursionLimit()) return MalformedMessage();
  while (input->BytesUntilLimit() > 0) {
    const uint32_t tag = input->ReadTag();
    const WireFormatLite::WireType wire_type = WireFormatLite::GetTagWireType(tag);
    // Reject proto2 group fields, which proto3 messages cannot contain.
    if (tag == 0 || wire_type == WireFormatLite::WIRETYPE_START_GROUP) return MalformedMessage();
    const FieldDescriptor* const field =
        type.FindFieldByNumber(WireFormatLite::GetTagFieldNumber(tag));
    if (wire_type != WireFormatLite::WIRETYPE_LENGTH_DELIMITED) {
      if (!WireFormatLite::SkipField(input, tag)) return MalformedMessage();
      const bool is_known = field != nullptr && WireTypeOf(*field) == wire_type;
      VECTRON_RETURN_IF_ERROR(charge(is_known ? sizeof(uint64_t) : kParsedFieldBytes));
      continue;
    }
    int size = 0;
    if (!input->ReadVarintSizeAsInt(&size) || size > input->BytesUntilLimit()) {
      return MalformedMessage();
    }
    if (const Descriptor* const inner = field == nullptr ? nullptr : field->message_type()) {
      VECTRON_RETURN_IF_ERROR(charge(EmptyMessageBytes(*inner)));
      const CodedInputStream::Limit outer_limit = input->PushLimit(size);
      VECTRON_RETURN_IF_ERROR(ChargeFields(*inner, depth + 1, charge, input));
      input->PopLimit(outer_limit);
      continue;
    }
    size_t bytes = kParsedFieldBytes;
    if (field != nullptr && field->is_repeated() &&
        WireTypeOf(*field) == WireFormatLite::WIRETYPE_VARINT) {
      // In a packed varint list, every byte on the wire may decode to a whole element.
      const bool is_32_bit = field->cpp_type() == FieldDescriptor::CPPTYPE_UINT32;
      bytes += static_cast<size_t>(size) * (is_32_bit ? sizeof(uint32_t) : sizeof(uint64_t));
    }
    VECTRON_RETURN_IF_ERROR(charge(bytes));
    input->Skip(size);
  }
  return OkStatus();
}

}  // namespace

Status ChargeParsedSize(std::string_view bytes, const Descriptor& type, ParsedSizeCharge charge) {
  CodedInputStream input(reinterpret_cast<const uint8_t*>(bytes.data()),
                         static_cast<int>(bytes.size()));
  return ChargeFields(type, 0, charge, &input);
}

}  // namespace vectron::net
