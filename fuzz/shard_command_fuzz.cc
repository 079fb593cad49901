#include <cmath>

#include "base/check.h"
#include "fuzz_target.h"
#include "shard/apply/command.h"

// Property: if the input is a valid shard command (a Raft log entry), encoding the command and
// decoding it again gives the same command.

using vectron::NamedVector;
using vectron::Point;
using vectron::PointId;
using vectron::shard::DecodeCommand;
using vectron::shard::EncodeCommand;

namespace {

std::string Encode(const vectron::shard::Command& command) {
  return command.op.has_value()
             ? EncodeCommand(*command.op, command.header)
             : vectron::shard::EncodeDescriptorCommand(command.header.descriptor);
}

vectron::shard::ShardDescriptorPtr SampleDescriptor() {
  vectron::shard::ShardDescriptor descriptor;
  descriptor.vectors = {{.name = "image", .dimension = 3}, {.dimension = 512}};
  descriptor.range = {100, 200};
  return std::make_shared<const vectron::shard::ShardDescriptor>(std::move(descriptor));
}

}  // namespace

void FuzzOne(std::string_view input) {
  const auto command = DecodeCommand(input);
  if (command.ok()) {
    const std::string encoded = Encode(*command);
    const auto round_trip = DecodeCommand(encoded);
    VECTRON_CHECK(round_trip.ok());
    VECTRON_CHECK(round_trip->op.has_value() == command->op.has_value());
    VECTRON_CHECK(!round_trip->op.has_value() || round_trip->op->index() == command->op->index());
    VECTRON_CHECK(Encode(*round_trip) == encoded);
  }
  // Decoding the input as a write result may fail, but the error must have a message.
  const auto outcome = vectron::shard::DecodeWriteResult(input);
  VECTRON_CHECK(outcome.ok() || !outcome.status().message().empty());
}

std::vector<std::string> FuzzSeeds() {
  const PointId number(uint64_t{42});
  const PointId text(std::string("3f0c1c1e-0000-4000-8000-000000000001"));
  return {
      EncodeCommand(vectron::UpsertPoints{
          {Point{number, {NamedVector{"", {1, 2, 3}}}, R"({"a":1})"},
           Point{text, {NamedVector{"image", {0.5f}}, NamedVector{"text", {-1, 1}}}, ""}}}),
      EncodeCommand(vectron::DeletePoints{{number, text}}),
      EncodeCommand(vectron::SetPayload{{number}, R"({"a":{"b":[1]}})"}),
      EncodeCommand(vectron::OverwritePayload{{text}, "{}"}),
      EncodeCommand(vectron::DeletePayloadKeys{{number}, {"a", "b"}}),
      EncodeCommand(vectron::ClearPayload{{number, text}}),
      vectron::shard::EncodeDescriptorCommand(SampleDescriptor()),
      EncodeCommand(vectron::ClearPayload{{number}},
                    {.range_version = 3, .descriptor = SampleDescriptor()}),
      vectron::shard::EncodeWriteResult(1000),
  };
}
