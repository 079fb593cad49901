#include "cluster/raft/convert_raft.h"

#include "cluster/catalog_proto.h"

namespace vectron::cluster {
namespace {

// `is_high_priority` is not serialized, because only the sender's queue uses it.
void WriteGroupMessage(const consensus::GroupMessage& message, peer::GroupMessage* out) {
  out->set_group(message.group.value());
  out->set_data(message.bytes);
}

consensus::GroupMessage ReadGroupMessage(const peer::GroupMessage& in) {
  return {GroupId(in.group()), in.data()};
}

}  // namespace

void ToProto(const StreamHello& hello, peer::StreamHello* out) {
  catalog_proto::ToProto(hello.versions, out->mutable_versions());
  out->set_cluster_id(hello.cluster_id);
  out->set_from_node(hello.from.node.value());
  out->set_from_store(hello.from.store.value());
  out->set_to_node(hello.to.node.value());
  out->set_to_store(hello.to.store.value());
  out->set_address(hello.address);
}

Status FromProto(const peer::StreamHello& in, StreamHello* out) {
  *out = {.versions = catalog_proto::FromProto(in.versions()),
          .cluster_id = in.cluster_id(),
          .from = {NodeId(in.from_node()), StoreId(in.from_store())},
          .to = {NodeId(in.to_node()), StoreId(in.to_store())},
          .address = in.address()};
  return OkStatus();
}

void ToProto(const MessageFrame& frame, peer::MessageFrame* out) {
  for (const consensus::GroupMessage& message : frame.messages) {
    WriteGroupMessage(message, out->add_messages());
  }
  if (!frame.part.has_value()) return;
  out->mutable_part()->set_group(frame.part->group.value());
  out->mutable_part()->set_data(frame.part->bytes);
  out->mutable_part()->set_remaining_bytes(frame.part->remaining_bytes);
}

Status FromProto(const peer::MessageFrame& in, MessageFrame* out) {
  out->messages.reserve(static_cast<size_t>(in.messages_size()));
  for (const peer::GroupMessage& message : in.messages()) {
    out->messages.push_back(ReadGroupMessage(message));
  }
  if (in.has_part()) {
    out->part = MessageFrame::Part{GroupId(in.part().group()), in.part().data(),
                                   in.part().remaining_bytes()};
  }
  return OkStatus();
}

void ToProto(const SnapshotHeader& header, peer::SnapshotHeader* out) {
  ToProto(header.hello, out->mutable_hello());
  out->set_transfer_id(header.transfer_id);
  out->set_name(header.name);
  WriteGroupMessage(header.message, out->mutable_message());
  for (const SnapshotFile& file : header.files) {
    peer::SnapshotHeader::File* message = out->add_files();
    message->set_path(file.path);
    message->set_size_bytes(file.size_bytes);
  }
}

Status FromProto(const peer::SnapshotHeader& in, SnapshotHeader* out) {
  out->transfer_id = in.transfer_id();
  out->name = in.name();
  out->message = ReadGroupMessage(in.message());
  for (const peer::SnapshotHeader::File& file : in.files()) {
    out->files.push_back({file.path(), file.size_bytes()});
  }
  return FromProto(in.hello(), &out->hello);
}

}  // namespace vectron::cluster
