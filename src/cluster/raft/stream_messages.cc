#include "cluster/raft/stream_messages.h"

#include <xxhash.h>

#include "cluster/peer/wire_value.h"

// Wire schemas for the stream messages. New fields must be appended at the end.

namespace vectron::cluster {
namespace wire {

template <>
struct Schema<consensus::GroupMessage> {
  using M = consensus::GroupMessage;
  static constexpr auto kFields = FieldsOf<M>(&M::group, &M::bytes, Local(&M::is_urgent));
};

template <>
struct Schema<PeerId> {
  static constexpr auto kFields = FieldsOf<PeerId>(&PeerId::node, &PeerId::store);
};

template <>
struct Schema<StreamHello> {
  using H = StreamHello;
  static constexpr auto kFields =
      FieldsOf<H>(&H::protocol, &H::cluster_id, &H::from, &H::to, &H::address);
};

template <>
struct Schema<StreamWelcome> {
  static constexpr auto kFields = FieldsOf<StreamWelcome>(&StreamWelcome::protocol);
};

template <>
struct Schema<MessageFrame::Part> {
  using P = MessageFrame::Part;
  static constexpr auto kFields = FieldsOf<P>(&P::group, &P::bytes, &P::missing_bytes);
};

template <>
struct Schema<MessageFrame> {
  static constexpr auto kFields =
      FieldsOf<MessageFrame>(&MessageFrame::messages, &MessageFrame::part);
};

template <>
struct Schema<SnapshotFile> {
  static constexpr auto kFields =
      FieldsOf<SnapshotFile>(&SnapshotFile::path, &SnapshotFile::size_bytes);
};

template <>
struct Schema<SnapshotOffer> {
  using O = SnapshotOffer;
  static constexpr auto kFields =
      FieldsOf<O>(&O::hello, &O::transfer, &O::name, &O::message, &O::files);
};

template <>
struct Schema<SnapshotProgress> {
  static constexpr auto kFields = FieldsOf<SnapshotProgress>(&SnapshotProgress::received_bytes);
};

template <>
struct Schema<SnapshotChunk> {
  using C = SnapshotChunk;
  static constexpr auto kFields = FieldsOf<C>(&C::begin, &C::bytes, &C::checksum, &C::is_last);
};

}  // namespace wire

VECTRON_DEFINE_CODEC(StreamHello);
VECTRON_DEFINE_CODEC(StreamWelcome);
VECTRON_DEFINE_CODEC(MessageFrame);
VECTRON_DEFINE_CODEC(SnapshotOffer);
VECTRON_DEFINE_CODEC(SnapshotProgress);
VECTRON_DEFINE_CODEC(SnapshotChunk);

uint64_t ChecksumOf(const SnapshotChunk& chunk) {
  return XXH3_64bits_withSeed(chunk.bytes.data(), chunk.bytes.size(), chunk.begin);
}

}  // namespace vectron::cluster
