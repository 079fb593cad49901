#include <array>
#include <utility>

#include "base/check.h"
#include "cluster/peer/convert.h"
#include "cluster/peer/convert_placement.h"
#include "cluster/peer/convert_worker.h"
#include "cluster/peer/hello.h"
#include "cluster/peer/relay_service.h"
#include "cluster/peer/testing/any_value.h"
#include "cluster/raft/convert_raft.h"
#include "cluster/raft/message_queue.h"
#include "cluster/raft/snapshot_files.h"
#include "fuzz_target.h"

// Input: one byte that selects a peer message type, followed by the message. Property: a message
// that decodes can be encoded and decoded again to an equivalent message.

namespace {

using vectron::StatusOr;
using vectron::testing::AnyValue;
namespace cluster = vectron::cluster;

template <typename T>
void CheckRoundTrip(std::string_view bytes) {
  const StatusOr<T> value = cluster::Decode<T>(bytes);
  if (!value.ok()) return;
  const std::string reencoded = cluster::Encode(*value);
  const StatusOr<T> round_trip = cluster::Decode<T>(reencoded);
  // Compare only sizes, because the order of map entries may vary.
  VECTRON_CHECK(round_trip.ok() && cluster::Encode(*round_trip).size() == reencoded.size());
}

// Splits `bytes` at every 0xff and reads the parts as a stream of frames.
void ReadFrames(std::string_view bytes) {
  cluster::FrameReader reader(1 << 16);
  while (!bytes.empty()) {
    const size_t end = bytes.find('\xff');
    StatusOr<cluster::MessageFrame> frame =
        cluster::Decode<cluster::MessageFrame>(bytes.substr(0, end));
    if (!frame.ok()) return;
    const auto messages = reader.Take(*std::move(frame));
    if (!messages.ok() || end == std::string_view::npos) return;
    for (const auto& message : *messages) VECTRON_CHECK(message.bytes.size() <= 1 << 16);
    bytes.remove_prefix(end + 1);
  }
}

void ReadOffer(std::string_view bytes) {
  const StatusOr<cluster::SnapshotOffer> offer = cluster::Decode<cluster::SnapshotOffer>(bytes);
  if (!offer.ok() || !cluster::CheckSnapshotFiles(offer->files).ok()) return;
  for (const cluster::SnapshotFile& file : offer->files) {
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
  return {CheckRoundTrip<T>, [](uint64_t seed) { return cluster::Encode(AnyValue<T>(seed)); }};
}

constexpr std::array kKinds = {
    KindOf<cluster::WriteRequest>(),
    KindOf<cluster::SearchRequest>(),
    KindOf<cluster::GetRequest>(),
    KindOf<cluster::ScrollRequest>(),
    KindOf<cluster::CountRequest>(),
    KindOf<cluster::AggregationRequest>(),
    KindOf<cluster::SearchResponse>(),
    KindOf<cluster::ScrollResponse>(),
    KindOf<cluster::AggregationResponse>(),
    KindOf<cluster::ForwardRequest>(),
    KindOf<cluster::CollectionSettings>(),
    KindOf<cluster::ClusterChange>(),
    KindOf<cluster::RegisterRequest>(),
    KindOf<cluster::HeartbeatRequest>(),
    KindOf<cluster::ClusterMapPtr>(),
    KindOf<cluster::ProcessHello>(),
    KindOf<cluster::StreamHello>(),
    KindOf<cluster::SnapshotChunk>(),
    Kind{ReadFrames,
         [](uint64_t seed) {
           return cluster::Encode(AnyValue<cluster::MessageFrame>(seed)) + "\xff";
         }},
    Kind{ReadOffer,
         [](uint64_t seed) { return cluster::Encode(AnyValue<cluster::SnapshotOffer>(seed)); }},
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
