#include <array>
#include <utility>

#include "base/check.h"
#include "cluster/peer/convert.h"
#include "cluster/peer/convert_placement.h"
#include "cluster/peer/convert_worker.h"
#include "cluster/peer/hello.h"
#include "cluster/peer/relay_service.h"
#include "cluster/peer/testing/random_value.h"
#include "cluster/raft/convert_raft.h"
#include "cluster/raft/message_queue.h"
#include "cluster/raft/snapshot_files.h"
#include "fuzz_target.h"

// Input: one byte that selects a peer message type, followed by the message. Property: a message
// that decodes can be encoded and decoded again to a message of the same encoded size.

namespace {

using vectron::StatusOr;
using vectron::testing::RandomValue;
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
void CheckFrames(std::string_view bytes) {
  cluster::FrameReader reader(1 << 16);
  while (!bytes.empty()) {
    const size_t end = bytes.find('\xff');
    StatusOr<cluster::MessageFrame> frame =
        cluster::Decode<cluster::MessageFrame>(bytes.substr(0, end));
    if (!frame.ok()) return;
    const auto messages = reader.Reassemble(*std::move(frame));
    if (!messages.ok() || end == std::string_view::npos) return;
    for (const auto& message : *messages) VECTRON_CHECK(message.bytes.size() <= 1 << 16);
    bytes.remove_prefix(end + 1);
  }
}

void CheckSnapshotHeader(std::string_view bytes) {
  const StatusOr<cluster::SnapshotHeader> header = cluster::Decode<cluster::SnapshotHeader>(bytes);
  if (!header.ok() || !cluster::CheckSnapshotFiles(header->files).ok()) return;
  for (const cluster::SnapshotFile& file : header->files) {
    VECTRON_CHECK(!("/" + file.path + "/").contains("/../"));
    VECTRON_CHECK(file.path[0] != '/');
  }
}

// How to fuzz one type of peer message.
struct MessageType {
  void (*check)(std::string_view);
  std::string (*make_seed)(uint64_t);
};

template <typename T>
constexpr MessageType MessageTypeOf() {
  return {CheckRoundTrip<T>, [](uint64_t seed) { return cluster::Encode(RandomValue<T>(seed)); }};
}

constexpr std::array kMessageTypes = {
    MessageTypeOf<cluster::WriteRequest>(),
    MessageTypeOf<cluster::SearchRequest>(),
    MessageTypeOf<cluster::GetRequest>(),
    MessageTypeOf<cluster::ScrollRequest>(),
    MessageTypeOf<cluster::CountRequest>(),
    MessageTypeOf<cluster::AggregationRequest>(),
    MessageTypeOf<cluster::SearchResponse>(),
    MessageTypeOf<cluster::ScrollResponse>(),
    MessageTypeOf<cluster::AggregationResponse>(),
    MessageTypeOf<cluster::ForwardRequest>(),
    MessageTypeOf<cluster::CollectionSettings>(),
    MessageTypeOf<cluster::ClusterChange>(),
    MessageTypeOf<cluster::RegisterRequest>(),
    MessageTypeOf<cluster::HeartbeatRequest>(),
    MessageTypeOf<cluster::ClusterMapPtr>(),
    MessageTypeOf<cluster::ProcessHello>(),
    MessageTypeOf<cluster::StreamHello>(),
    MessageTypeOf<cluster::SnapshotChunk>(),
    MessageType{CheckFrames,
                [](uint64_t seed) {
                  return cluster::Encode(RandomValue<cluster::MessageFrame>(seed)) + "\xff";
                }},
    MessageType{
        CheckSnapshotHeader,
        [](uint64_t seed) { return cluster::Encode(RandomValue<cluster::SnapshotHeader>(seed)); }},
};

}  // namespace

void FuzzOne(std::string_view input) {
  if (input.empty()) return;
  kMessageTypes[static_cast<unsigned char>(input[0]) % kMessageTypes.size()].check(input.substr(1));
}

std::vector<std::string> FuzzSeeds() {
  std::vector<std::string> seeds;
  for (size_t type = 0; type < kMessageTypes.size(); ++type) {
    for (uint64_t seed = 0; seed < 4; ++seed) {
      seeds.push_back(static_cast<char>(type) + kMessageTypes[type].make_seed(seed));
    }
  }
  return seeds;
}
