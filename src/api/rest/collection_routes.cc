#include <algorithm>
#include <iterator>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/rest/call_options.h"
#include "api/rest/dialect/collection_json.h"
#include "api/rest/dialect/payload_index_json.h"
#include "api/rest/dialect/settings_json.h"
#include "api/rest/rest_api.h"
#include "api/rest/write_report.h"
#include "gateway/cluster_change.h"
#include "gateway/partial_write.h"
#include "gateway/settings_change.h"
#include "model/payload/filter_analysis.h"
#include "model/payload/json_writer.h"

namespace vectron::api::rest {
namespace {

// Returns the request's deadline. Fails if the query string has anything but a valid `timeout`.
StatusOr<Deadline> ParseDeadline(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_RETURN(const gateway::RequestOptions options,
                           ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  return options.deadline;
}

void ListCollections(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const Deadline deadline, ParseDeadline(context, call));
  call->session()->ListCollections(
      deadline,
      Then<std::vector<cluster::CollectionInfo>>(
          call, [call](std::vector<cluster::CollectionInfo> collections) {
            std::sort(collections.begin(), collections.end(),
                      [](const auto& a, const auto& b) { return a.config.name < b.config.name; });
            std::string out;
            JsonWriter json(&out);
            json.Begin('{').Key("collections").Begin('[');
            for (const cluster::CollectionInfo& info : collections) {
              json.Begin('{').Key("name").Value(info.config.name).End('}');
            }
            json.End(']').End('}');
            call->SendOk(std::move(out));
          }));
}

// A collection's report and the number of points with a value in each indexed field.
struct CollectionDetails {
  gateway::CollectionReport report;
  IndexedCounts counts;
};

// Counts the points that have `field` and each later indexed field, then sends the response.
void CountIndexed(const CallPtr& call, Deadline deadline,
                  const std::shared_ptr<CollectionDetails>& details,
                  PayloadSchema::const_iterator field) {
  // Bounded because each counted field is kept in memory; see PayloadIndexes.
  constexpr size_t kCountedFieldsMax = 32;
  // A count blocks until the payload index is built. Skip counting if more payloads than this are
  // unindexed, so that clients that poll for progress are not blocked.
  constexpr uint64_t kUnindexedCountMax = 10'000;
  const gateway::CollectionReport& report = details->report;
  if (field == report.info.payload_schema.end() || details->counts.size() == kCountedFieldsMax ||
      report.stats.unindexed_payload_count > kUnindexedCountMax) {
    return call->SendOk(WriteCollectionInfo(report, details->counts));
  }
  call->session()->Count(
      report.info.config.name, WithField(field->first),
      {.deadline = deadline, .catalog = report.catalog},
      ThenAlways<gateway::CountReport>(
          call,
          [call, deadline, details, field](const StatusOr<gateway::CountReport>& count_report) {
            // The collection is reported even if some shards are failing. Every further count would
            // wait for them again.
            if (!count_report.ok())
              return call->SendOk(WriteCollectionInfo(details->report, details->counts));
            details->counts[field->first] = count_report->count;
            CountIndexed(call, deadline, details, std::next(field));
          }));
}

void GetCollection(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const Deadline deadline, ParseDeadline(context, call));
  call->session()->GetCollection(
      call->param(0), deadline,
      Then<gateway::CollectionReport>(call, [call, deadline](gateway::CollectionReport report) {
        const auto details =
            std::make_shared<CollectionDetails>(CollectionDetails{std::move(report), {}});
        CountIndexed(call, deadline, details, details->report.info.payload_schema.begin());
      }));
}

void CreateCollection(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const Deadline deadline, ParseDeadline(context, call));
  VECTRON_ASSIGN_OR_SEND(call, cluster::CollectionSettings settings,
                         ParseCreateCollection(call->param(0), call->request().body));
  call->session()->CreateCollection(
      std::move(settings), deadline,
      Then<cluster::CollectionInfo>(
          call, [call](const cluster::CollectionInfo&) { call->SendOk("true"); }));
}

void UpdateCollection(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const Deadline deadline, ParseDeadline(context, call));
  VECTRON_ASSIGN_OR_SEND(call, const SettingsPatch patch, ParseSettingsPatch(call->request().body));
  gateway::ChangeSettings(
      call->session(), call->param(0),
      [patch](cluster::CollectionSettings* settings) {
        return ApplySettingsPatch(patch, settings);
      },
      deadline, Then<uint64_t>(call, [call](uint64_t) { call->SendOk("true"); }));
}

void DropCollection(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(
      call, const gateway::RequestOptions options,
      ParseCallOptions(*call, {QueryParam::kTimeout, QueryParam::kForce}, context.default_timeout));
  auto done = Then<bool>(call, [call](bool dropped) { call->SendOk(dropped ? "true" : "false"); });
  if (HasFlag(*call, "force")) {
    return gateway::ForceDropCollection(call->session(), call->param(0), options.deadline,
                                        std::move(done));
  }
  call->session()->DropCollection(call->param(0), options.deadline, std::move(done));
}

// Creating and deleting a payload index use the same response format as writes.
Callback<uint64_t> SendCompletedCallback(const CallPtr& call) {
  return Then<uint64_t>(call, [call](uint64_t map_version) { SendCompleted(call, map_version); });
}

void CreateFieldIndex(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kWriteParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, FieldIndexRequest request,
                         ParseCreateFieldIndex(call->request().body));
  Callback<uint64_t> respond = SendCompletedCallback(call);
  if (HasFlag(*call, "wait")) {
    // A count that filters on the field waits until the index is built.
    FilterRef filter = FilterOverIndexes({{request.field, request.index}});
    respond =
        Then<uint64_t>(call, [call, options, filter = std::move(filter)](uint64_t map_version) {
          call->session()->Count(
              call->param(0), filter,
              {.deadline = options.deadline, .origin = gateway::RequestOptions::Origin::kQuery},
              ThenAlways<gateway::CountReport>(
                  call, [call, map_version](const StatusOr<gateway::CountReport>& built) {
                    if (built.ok()) return SendCompleted(call, map_version);
                    call->SendError(gateway::PartialWriteError(
                        built.status(), "the index was created but is not fully built yet", 0));
                  }));
        });
  }
  call->session()->ChangeCluster(
      cluster::SetPayloadIndex{call->param(0), std::move(request.field), std::move(request.index)},
      options.deadline, std::move(respond));
}

void DeleteFieldIndex(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kWriteParams, context.default_timeout));
  call->session()->ChangeCluster(
      cluster::SetPayloadIndex{call->param(0), call->param(1), std::nullopt}, options.deadline,
      SendCompletedCallback(call));
}

void CollectionExists(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const Deadline deadline, ParseDeadline(context, call));
  call->session()->FindCollection(
      call->param(0), {.deadline = deadline},
      ThenAlways<cluster::CollectionInfo>(
          call, [call](const StatusOr<cluster::CollectionInfo>& found) {
            if (found.ok()) return call->SendOk(R"({"exists":true})");
            if (ReasonOf(found.status()) != Reason::kCollectionNotFound) {
              return call->SendError(found.status());
            }
            call->SendOk(R"({"exists":false})");
          }));
}

}  // namespace

void SendEmptyList(const CallPtr& call, Deadline deadline) {
  call->session()->FindCollection(
      call->param(0), {.deadline = deadline},
      Then<cluster::CollectionInfo>(
          call, [call](const cluster::CollectionInfo&) { call->SendOk("[]"); }));
}

void AddCollectionRoutes(const RestContext& context, Router* router) {
  const auto add = RouteAdder(context, router);
  add("GET", "/collections", RouteBody::kNone, ListCollections);
  add("GET", "/collections/{collection_name}", RouteBody::kNone, GetCollection);
  add("PUT", "/collections/{collection_name}", RouteBody::kJson, CreateCollection);
  add("PATCH", "/collections/{collection_name}", RouteBody::kJson, UpdateCollection);
  add("DELETE", "/collections/{collection_name}", RouteBody::kNone, DropCollection);
  add("GET", "/collections/{collection_name}/exists", RouteBody::kNone, CollectionExists);
  add("PUT", "/collections/{collection_name}/index", RouteBody::kJson, CreateFieldIndex);
  add("DELETE", "/collections/{collection_name}/index/{field_name}", RouteBody::kNone,
      DeleteFieldIndex);
}

}  // namespace vectron::api::rest
