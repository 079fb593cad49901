#pragma once

#include <google/protobuf/wrappers.pb.h>

#include <cstdint>
#include <string>

#include "base/error.h"
#include "cluster/catalog_proto.h"
#include "cluster/peer/convert.h"
#include "cluster/placement_api.h"
#include "vectron/peer/placement.pb.h"

// Conversions for vectron/peer/placement.proto. See convert.h.

namespace vectron {

VECTRON_DECLARE_PROTO(std::string, google::protobuf::BytesValue);
VECTRON_DECLARE_PROTO(uint64_t, google::protobuf::UInt64Value);
VECTRON_DECLARE_PROTO(bool, google::protobuf::BoolValue);

VECTRON_DECLARE_PROTO(cluster::ClusterMapPtr, peer::ClusterMap);  // never null
VECTRON_DECLARE_PROTO(cluster::ClusterChange, peer::ClusterChange);
VECTRON_DECLARE_PROTO(cluster::RegisterRequest, peer::RegisterRequest);
VECTRON_DECLARE_PROTO(cluster::RegisterResponse, peer::RegisterResponse);
VECTRON_DECLARE_PROTO(cluster::HeartbeatRequest, peer::HeartbeatRequest);
VECTRON_DECLARE_PROTO(cluster::HeartbeatResponse, peer::HeartbeatResponse);

}  // namespace vectron
