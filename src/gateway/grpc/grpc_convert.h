#pragma once

#include <string>
#include <vector>

#include "common/data_ops.h"
#include "common/error.h"
#include "common/text/bm25.h"
#include "gateway/gateway.h"
#include "vectron/v1/vectron.pb.h"

// Between the messages of vectron.v1 and the values that the gateway takes and gives.
// What a message cannot say in itself (an id without a value, an enum's number that
// has no name) is refused here with INVALID_ARGUMENT; everything else is the
// gateway's to check.

namespace vectron::gateway {

namespace v1 = ::vectron::v1;

// UUIDs become their canonical form, in which REST knows them too.
StatusOr<PointId> ToPointId(const v1::PointId& id);
// Where a page begins: exactly the id that is given, so that the page before always leads on.
StatusOr<PointId> ToPlace(const v1::PointId& id);
StatusOr<std::vector<PointId>> ToPointIds(
    const google::protobuf::RepeatedPtrField<v1::PointId>& ids);
StatusOr<Bm25Embedding> Embed(const v1::Bm25Text& message, Bm25Role role);
StatusOr<std::vector<Point>> ToPoints(const google::protobuf::RepeatedPtrField<v1::Point>& points);
StatusOr<UpsertPoints> ToUpsertPoints(const v1::StoreVectorRequest& request);
StatusOr<UpsertPoints> ToUpsertPoints(const v1::StoreVectorsRequest& request);
// Of points that ToPoints took.
std::vector<PointId> IdsOf(const google::protobuf::RepeatedPtrField<v1::Point>& points);
// `field`: of the message, for errors.
StatusOr<std::vector<PayloadPath>> ToPaths(
    const google::protobuf::RepeatedPtrField<std::string>& texts, const char* field);
Select ToSelect(const v1::Select& select);
WriteSession ToWriteSession(const v1::WriteSession& session);
// Into the consistency and the session of `options`.
Status ReadReadOptions(const v1::ReadOptions& read, RequestOptions* options);
StatusOr<std::vector<SearchQuery>> ToQueries(
    const google::protobuf::RepeatedPtrField<v1::Query>& queries);
StatusOr<CollectionConfig> ToCollectionConfig(const v1::CollectionConfig& config);
StatusOr<ChangeIdSet> ToIdSetChange(const v1::ChangeIdSetRequest& request);
// INVALID_ARGUMENT for a vector that the collection does not have.
Status AlterSettings(const v1::ChangeCollectionRequest& request, rpc::CollectionSettings* settings);

void FillPointId(const PointId& id, v1::PointId* out);
void FillToken(const SessionToken& token, v1::SessionToken* out);
void FillScoredRecord(ScoredRecord scored, v1::ScoredRecord* out);
void FillRecord(Record record, v1::Record* out);
void FillRecords(std::vector<Record> records, google::protobuf::RepeatedPtrField<v1::Record>* out);
void FillCollection(const rpc::CollectionInfo& info, v1::Collection* out);
void FillStats(const ShardStats& stats, v1::Stats* out);
void FillFailedShards(const CollectionReport& report, v1::GetCollectionResponse* out);

// How the points of a write whose shards ended differently fared; `ids` are those of
// the request, in its order.
v1::WriteOutcome ToWriteOutcome(const WriteReport& report, const std::vector<PointId>& ids);
// Whether shards ended differently.
bool IsMixed(const WriteReport& report);

// An error inside a message.
void FillError(const Status& status, v1::Error* out);

}  // namespace vectron::gateway
