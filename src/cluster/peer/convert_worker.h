#pragma once

#include "base/error.h"
#include "cluster/peer/convert.h"
#include "cluster/worker_api.h"
#include "vectron/peer/worker.pb.h"

// Conversions between the types of worker_api.h and vectron/peer/worker.proto. FromProto checks
// only that a message is well-formed. The worker validates the request against its collection and
// limits.

namespace vectron::cluster {

VECTRON_DECLARE_PROTO(WriteRequest, peer::WriteRequest);
VECTRON_DECLARE_PROTO(WriteResult, peer::WriteResult);
VECTRON_DECLARE_PROTO(SearchRequest, peer::SearchRequest);
VECTRON_DECLARE_PROTO(SearchResponse, peer::SearchResponse);
VECTRON_DECLARE_PROTO(GetRequest, peer::GetRequest);
VECTRON_DECLARE_PROTO(GetResponse, peer::GetResponse);
VECTRON_DECLARE_PROTO(ScrollRequest, peer::ScrollRequest);
VECTRON_DECLARE_PROTO(ScrollResponse, peer::ScrollResponse);
VECTRON_DECLARE_PROTO(CountRequest, peer::CountRequest);
VECTRON_DECLARE_PROTO(CountResponse, peer::CountResponse);
VECTRON_DECLARE_PROTO(AggregationRequest, peer::AggregationRequest);
VECTRON_DECLARE_PROTO(AggregationResponse, peer::AggregationResponse);
// Appends a marker entry to the shard's log, so that all replicas verify or compact at one index.
VECTRON_DECLARE_PROTO(AppendMarkerRequest, peer::AppendMarkerRequest);
VECTRON_DECLARE_PROTO(AppendMarkerResult, peer::AppendMarkerResult);
VECTRON_DECLARE_PROTO(VerifyRequest, peer::VerifyRequest);
VECTRON_DECLARE_PROTO(ContentHash, peer::ContentHash);
VECTRON_DECLARE_PROTO(CompactRequest, peer::CompactRequest);
VECTRON_DECLARE_PROTO(CompactResult, peer::CompactResult);
// Copies a shard's files from or to a worker.
VECTRON_DECLARE_PROTO(FileTransferRequest, peer::FileTransferRequest);
VECTRON_DECLARE_PROTO(FileTransferResponse, peer::FileTransferResponse);
VECTRON_DECLARE_PROTO(FeedRequest, peer::FeedRequest);
VECTRON_DECLARE_PROTO(FeedResponse, peer::FeedResponse);
VECTRON_DECLARE_PROTO(ShardStats, peer::ShardStats);

}  // namespace vectron::cluster
