#pragma once

#include <google/protobuf/wrappers.pb.h>

#include <cstdint>
#include <string>

#include "base/error.h"
#include "cluster/peer/convert.h"
#include "cluster/placement_api.h"
#include "vectron/peer/placement.pb.h"

// Conversions for vectron/peer/placement.proto. See convert.h.

namespace vectron::cluster {

VECTRON_DECLARE_PROTO(std::string, google::protobuf::BytesValue);
VECTRON_DECLARE_PROTO(uint64_t, google::protobuf::UInt64Value);
VECTRON_DECLARE_PROTO(bool, google::protobuf::BoolValue);

VECTRON_DECLARE_PROTO(CollectionSettings, internal::placement::CollectionSettings);
VECTRON_DECLARE_PROTO(CollectionInfo, internal::placement::Collection);
VECTRON_DECLARE_PROTO(ClusterMapPtr, peer::ClusterMap);  // never null
VECTRON_DECLARE_PROTO(ClusterChange, peer::ClusterChange);
VECTRON_DECLARE_PROTO(RegisterRequest, peer::RegisterRequest);
VECTRON_DECLARE_PROTO(RegisterResponse, peer::RegisterResponse);
VECTRON_DECLARE_PROTO(HeartbeatRequest, peer::HeartbeatRequest);
VECTRON_DECLARE_PROTO(HeartbeatResponse, peer::HeartbeatResponse);

}  // namespace vectron::cluster
