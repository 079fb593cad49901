#pragma once

#include "base/error.h"
#include "cluster/peer/convert.h"
#include "cluster/worker_api.h"
#include "vectron/peer/worker.pb.h"

// Conversions between the types of worker_api.h and vectron/peer/worker.proto. FromProto checks
// only that a message is well-formed. The worker validates the request against its collection and
// limits.

namespace vectron {

VECTRON_DECLARE_PROTO(cluster::WriteRequest, peer::WriteRequest);
VECTRON_DECLARE_PROTO(WriteResult, peer::WriteResult);
VECTRON_DECLARE_PROTO(cluster::SearchRequest, peer::SearchRequest);
VECTRON_DECLARE_PROTO(cluster::SearchResponse, peer::SearchResponse);
VECTRON_DECLARE_PROTO(cluster::GetRequest, peer::GetRequest);
VECTRON_DECLARE_PROTO(cluster::GetResponse, peer::GetResponse);
VECTRON_DECLARE_PROTO(cluster::ScrollRequest, peer::ScrollRequest);
VECTRON_DECLARE_PROTO(cluster::ScrollResponse, peer::ScrollResponse);
VECTRON_DECLARE_PROTO(cluster::CountRequest, peer::CountRequest);
VECTRON_DECLARE_PROTO(cluster::CountResponse, peer::CountResponse);
VECTRON_DECLARE_PROTO(cluster::AggregationRequest, peer::AggregationRequest);
VECTRON_DECLARE_PROTO(cluster::AggregationResponse, peer::AggregationResponse);
// Appends a marker entry to the shard's log, so that all replicas verify or compact at one index.
VECTRON_DECLARE_PROTO(cluster::AppendMarkerRequest, peer::AppendMarkerRequest);
VECTRON_DECLARE_PROTO(cluster::AppendMarkerResult, peer::AppendMarkerResult);
VECTRON_DECLARE_PROTO(cluster::VerifyRequest, peer::VerifyRequest);
VECTRON_DECLARE_PROTO(cluster::ContentHash, peer::ContentHash);
VECTRON_DECLARE_PROTO(cluster::CompactRequest, peer::CompactRequest);
VECTRON_DECLARE_PROTO(cluster::CompactResult, peer::CompactResult);
// Copies a shard's files from or to a worker.
VECTRON_DECLARE_PROTO(cluster::FileTransferRequest, peer::FileTransferRequest);
VECTRON_DECLARE_PROTO(cluster::FileTransferResponse, peer::FileTransferResponse);
VECTRON_DECLARE_PROTO(cluster::FeedRequest, peer::FeedRequest);
VECTRON_DECLARE_PROTO(cluster::FeedResponse, peer::FeedResponse);
VECTRON_DECLARE_PROTO(cluster::ChangesRequest, peer::ChangesRequest);
VECTRON_DECLARE_PROTO(cluster::ChangesResponse, peer::ChangesResponse);
VECTRON_DECLARE_PROTO(ShardStats, peer::ShardStats);

}  // namespace vectron
