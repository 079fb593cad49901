#include "cluster/raft/convert_raft.h"

#include "cluster/catalog_proto.h"

namespace vectron {

// `is_high_priority` is not serialized, because only the sender's queue uses it.
VECTRON_MAP_PROTO(consensus::GroupMessage, peer::GroupMessage) {
  VECTRON_FIELDS(group);
  VECTRON_FIELD(data, value.bytes);
}

VECTRON_MAP_PROTO(cluster::StreamHello, peer::StreamHello) {
  VECTRON_FIELDS(versions, cluster_id, address);
  VECTRON_FIELD(from_node, value.from.node);
  VECTRON_FIELD(from_store, value.from.store);
  VECTRON_FIELD(to_node, value.to.node);
  VECTRON_FIELD(to_store, value.to.store);
}

VECTRON_MAP_PROTO(cluster::MessageFrame::Part, peer::MessageFrame::Part) {
  VECTRON_FIELDS(group, remaining_bytes);
  VECTRON_FIELD(data, value.bytes);
}
VECTRON_MAP_PROTO(cluster::MessageFrame, peer::MessageFrame) { VECTRON_FIELDS(messages, part); }

VECTRON_MAP_PROTO(cluster::SnapshotFile, peer::SnapshotHeader::File) {
  VECTRON_FIELDS(path, size_bytes);
}
VECTRON_MAP_PROTO(cluster::SnapshotHeader, peer::SnapshotHeader) {
  VECTRON_FIELDS(hello, transfer_id, name, message, files);
}

}  // namespace vectron
