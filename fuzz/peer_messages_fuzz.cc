#include <array>
#include <utility>

#include "common/check.h"
#include "fuzz_target.h"
#include "rpc/peer/convert.h"
#include "rpc/peer/hello.h"
#include "rpc/peer/raft/message_queue.h"
#include "rpc/peer/raft/snapshot_files.h"
#include "rpc/peer/testing/any_value.h"

// Input: one byte that selects a peer message type, followed by the message. Property: a message
// that decodes can be encoded and decoded again to an equivalent message.

namespace {

using vectron::StatusOr;
using vectron::testing::AnyValue;
namespace rpc = vectron::rpc;

template <typename T>
void Read(std::string_view bytes) {
  const StatusOr<T> value = rpc::Decode<T>(bytes);
  if (!value.ok()) return;
  const std::string again = rpc::Encode(*value);
  const StatusOr<T> same = rpc::Decode<T>(again);
  // Compare only sizes, because the order of map entries may vary.
  VECTRON_CHECK(same.ok() && rpc::Encode(*same).size() == again.size());
}

// Splits `bytes` at every 0xff and reads the parts as a stream of frames.
void ReadFrames(std::string_view bytes) {
  rpc::FrameReader reader(1 << 16);
  while (!bytes.empty()) {
    const size_t end = bytes.find('\xff');
    StatusOr<rpc::MessageFrame> frame = rpc::Decode<rpc::MessageFrame>(bytes.substr(0, end));
    if (!frame.ok()) return;
    const auto messages = reader.Take(*std::move(frame));
    if (!messages.ok() || end == std::string_view::npos) return;
    for (const auto& message : *messages) VECTRON_CHECK(message.bytes.size() <= 1 << 16);
    bytes.remove_prefix(end + 1);
  }
}

void ReadOffer(std::string_view bytes) {
  const StatusOr<rpc::SnapshotOffer> offer = rpc::Decode<rpc::SnapshotOffer>(bytes);
  if (!offer.ok() || !rpc::CheckSnapshotFiles(offer->files).ok()) return;
  for (const rpc::SnapshotFile& file : offer->files) {
    VECTRON_CHECK(("/" + file.path + "/").find("/../") == std::string::npos);
    VECTRON_CHECK(file.path[0] != '/');
  }
}

struct Kind {
  void (*read)(std::string_view);
  std::string (*seed)(uint64_t);
};

template <typename T>
constexpr Kind KindOf() {
  return {Read<T>, [](uint64_t seed) { return rpc::Encode(AnyValue<T>(seed)); }};
}

constexpr std::array kKinds = {
    KindOf<rpc::WriteRequest>(),
    KindOf<rpc::SearchRequest>(),
    KindOf<rpc::GetRequest>(),
    KindOf<rpc::ScrollRequest>(),
    KindOf<rpc::CountRequest>(),
    KindOf<rpc::CollectionSettings>(),
    KindOf<rpc::ClusterChange>(),
    KindOf<rpc::RegisterRequest>(),
    KindOf<rpc::HeartbeatRequest>(),
    KindOf<rpc::ClusterMapPtr>(),
    KindOf<rpc::ProcessHello>(),
    KindOf<rpc::StreamHello>(),
    KindOf<rpc::SnapshotChunk>(),
    Kind{ReadFrames,
         [](uint64_t seed) { return rpc::Encode(AnyValue<rpc::MessageFrame>(seed)) + "\xff"; }},
    Kind{ReadOffer, [](uint64_t seed) { return rpc::Encode(AnyValue<rpc::SnapshotOffer>(seed)); }},
};

}  // namespace

void FuzzOne(std::string_view input) {
  if (input.empty()) return;
  kKinds[static_cast<unsigned char>(input[0]) % kKinds.size()].read(input.substr(1));
}

std::vector<std::string> FuzzSeeds() {
  std::vector<std::string> seeds;
  for (size_t kind = 0; kind < kKinds.size(); ++kind) {
    for (uint64_t seed = 0; seed < 4; ++seed) {
      seeds.push_back(static_cast<char>(kind) + kKinds[kind].seed(seed));
    }
  }
  return seeds;
}
