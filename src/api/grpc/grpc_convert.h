#pragma once

#include <string>
#include <vector>

#include "base/error.h"
#include "gateway/gateway.h"
#include "model/data_ops.h"
#include "vectron/v1/vectron.pb.h"

// Conversions between vectron.v1 messages and the gateway's types. Malformed messages, such as an
// unset id or an unknown enum value, are rejected here with INVALID_ARGUMENT. The gateway performs
// all other validation.

namespace vectron::api {

namespace v1 = ::vectron::v1;

// Normalizes UUIDs to the canonical form that the REST API also uses.
StatusOr<PointId> ToPointId(const v1::PointId& id);
StatusOr<std::vector<PointId>> ToPointIds(
    const google::protobuf::RepeatedPtrField<v1::PointId>& ids);
StatusOr<std::vector<Point>> ToPoints(const google::protobuf::RepeatedPtrField<v1::Point>& points);
StatusOr<UpsertPoints> ToUpsertPoints(const v1::StoreVectorRequest& request);
StatusOr<UpsertPoints> ToUpsertPoints(const v1::StoreVectorsRequest& request);
// Requires that ToPoints has accepted `points`.
std::vector<PointId> IdsOf(const google::protobuf::RepeatedPtrField<v1::Point>& points);
// Parses payload paths. `field` is the name of the protobuf field that holds them, used in errors.
StatusOr<std::vector<PayloadPath>> ToPaths(
    const google::protobuf::RepeatedPtrField<std::string>& texts, const char* field);
// Converts the `tenant` of a write, which may be empty.
StatusOr<Tenants> ToTenants(const std::string& tenant);
WriteSession ToWriteSession(const v1::WriteSession& session);
// Sets the consistency, the session token and the tenants of `options`.
Status ParseReadOptions(const v1::ReadOptions& read, gateway::RequestOptions* options);
StatusOr<std::vector<SearchQuery>> ToQueries(
    const google::protobuf::RepeatedPtrField<v1::Query>& queries);
StatusOr<OrderBy> ToOrderBy(const v1::OrderBy& order);
StatusOr<cluster::CollectionSettings> ToCollectionSettings(const v1::CollectionConfig& message);
StatusOr<ChangeIdSet> ToIdSetChange(const v1::ChangeIdSetRequest& request);
// Applies the request's changes to `settings`. Returns INVALID_ARGUMENT if the request names an
// unknown vector field.
Status ApplyCollectionChange(const v1::ChangeCollectionRequest& request,
                             cluster::CollectionSettings* settings);

void FillPointId(const PointId& id, v1::PointId* out);
void FillSessionToken(const SessionToken& token, v1::SessionToken* out);
void FillSearchResponse(gateway::SearchResult result, v1::SearchResponse* out);
void FillRecords(std::vector<Record> records, google::protobuf::RepeatedPtrField<v1::Record>* out);
void FillCollection(const cluster::CollectionInfo& info, v1::Collection* out);
void FillFailedShards(const gateway::CollectionInfoWithStats& report,
                      v1::GetCollectionResponse* out);

// Returns the per-point outcomes of a write whose shards had different results. `ids` are the
// request's ids, in order, and `tenant` is the one that it names, if any.
v1::WriteOutcome ToWriteOutcome(const gateway::MergedWriteResult& result,
                                const std::vector<PointId>& ids, std::string_view tenant);
// Returns true if the write had different outcomes on different shards.
bool HasMixedOutcomes(const gateway::MergedWriteResult& result);

// Converts `status` to an error embedded in a response message.
void FillError(const Status& status, v1::Error* out);

}  // namespace vectron::api
