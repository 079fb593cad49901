#include <string>
#include <utility>

#include "api/rest/call_options.h"
#include "api/rest/qdrant_json/write_json.h"
#include "api/rest/rest_api.h"
#include "api/rest/write_result.h"
#include "gateway/batch_write.h"

namespace vectron::api::rest {
namespace {

void HandleWrite(const RestContext& context, WriteParser read, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kWriteParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, gateway::WriteRequest request,
                         ParseWrite(call->request().body, read));
  gateway::RunWrite(
      call->session(), call->param(0), std::move(request), std::move(options),
      OnSuccess<gateway::MergedWriteResult>(call, [call](const gateway::MergedWriteResult& result) {
        SendWriteResult(call, result);
      }));
}

void SendBatchResult(const CallPtr& call, const gateway::BatchResult& result) {
  AddSessionHeader(call, result.token);
  if (!result.status.ok()) return call->SendError(result.status);
  std::string out;
  JsonWriter json(&out);
  json.Begin('[');
  for (const gateway::MergedWriteResult& done : result.done)
    AppendCompletedWriteResult(done, &json);
  json.End(']');
  call->SendOk(std::move(out), result.is_atomic ? R"("atomic":true)" : R"("atomic":false)");
}

void HandleWriteBatch(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kWriteParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, gateway::BatchRequest request,
                         ParseWriteBatch(call->request().body, context.limits));
  gateway::RunWrites(
      call->session(), call->param(0), std::move(request), std::move(options),
      OnSuccess<gateway::BatchResult>(
          call, [call](const gateway::BatchResult& result) { SendBatchResult(call, result); }),
      // Keeps the thread that completed one write from also having to start the next write.
      [call](Callback<gateway::MergedWriteResult> on_write) {
        return OnResult<gateway::MergedWriteResult>(call, std::move(on_write));
      });
}

}  // namespace

void AddWriteRoutes(const RestContext& context, Router* router) {
  const auto add = [&](const char* method, const char* pattern, WriteParser read) {
    router->Add(method, pattern, RouteBody::kJson,
                [&context, read](const CallPtr& call) { HandleWrite(context, read, call); });
  };
  add("PUT", "/collections/{collection_name}/points", ReadUpsert);
  add("POST", "/collections/{collection_name}/points/delete", ReadDelete);
  add("PUT", "/collections/{collection_name}/points/vectors", ReadUpdateVectors);
  add("POST", "/collections/{collection_name}/points/vectors/delete", ReadDeleteVectors);
  add("POST", "/collections/{collection_name}/points/payload", ReadSetPayload);
  add("PUT", "/collections/{collection_name}/points/payload", ReadOverwritePayload);
  add("POST", "/collections/{collection_name}/points/payload/delete", ReadDeletePayload);
  add("POST", "/collections/{collection_name}/points/payload/clear", ReadClearPayload);
  router->Add("POST", "/collections/{collection_name}/points/batch", RouteBody::kJson,
              [&context](const CallPtr& call) { HandleWriteBatch(context, call); });
}

}  // namespace vectron::api::rest
