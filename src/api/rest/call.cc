#include "api/rest/call.h"

#include "api/rest/http/compression.h"
#include "api/rest/http/response.h"
#include "api/rest/rest_metrics.h"
#include "base/process_memory.h"
#include "model/payload/json_writer.h"

namespace vectron::api::rest {
namespace {

// True on the threads of codec_executor_, the pool that decodes and encodes large bodies. These
// threads run no other tasks, so the flag is never reset.
thread_local bool is_codec_thread = false;

}  // namespace

double Call::SecondsSinceReceived() const {
  return std::chrono::duration<double>(clock_->Now() - request().received_at).count();
}

double Call::ReportedSeconds() const {
  const auto& session = request().session;
  return session == nullptr || session->may_see_timings() ? SecondsSinceReceived() : 0;
}

void Call::Run(const MemoryCharge* result_memory, FairExecutor::Task step) {
  constexpr size_t kInlineBytesMax = 64 << 10;
  // Estimate the cost of encoding the result from the CPU work that the request has used so far.
  // Encoding selects the requested payload fields, as the shard did. If that selection was
  // expensive in the shard, it is expensive here, too.
  constexpr uint64_t kInlineWorkMax = 2'000'000;
  // A null budget is unlimited.
  const Budget* budget = result_memory == nullptr ? nullptr : result_memory->budget();
  const bool is_large_result =
      (result_memory != nullptr && result_memory->bytes() > kInlineBytesMax) ||
      (budget != nullptr && budget->work_used() > kInlineWorkMax);
  const bool is_large_request =
      request().body.size() > kInlineBytesMax || request().decompressed_bytes_max > 0;
  if (!is_large_result && !is_large_request) return exchange_->Run(std::move(step));
  // The result was allocated on a search thread. When the result is freed, its memory stays in that
  // thread's malloc arena and cannot be reused for encoded responses. Return the free memory to the
  // operating system. Otherwise a burst of large responses would double the resident memory.
  constexpr size_t kHeapTrimThresholdBytes = 16 << 20;
  if (result_memory != nullptr && result_memory->bytes() > kHeapTrimThresholdBytes) {
    step = [encode = std::move(step)]() mutable {
      std::exchange(encode, nullptr)();
      ReleaseFreeHeap();
    };
  }
  RunOnCodecThread(std::move(step));
}

void Call::RunOnCodecThread(FairExecutor::Task step) {
  // The tenant may be named in the body, so clients take turns instead.
  const ClientId client = request().session == nullptr ? ClientId() : request().session->client();
  const SchedulingKey key = SchedulingKeyOf(params_.empty() ? "" : params_.front());
  codec_executor_->Submit(key + client.value(), [step = std::move(step)]() mutable {
    is_codec_thread = true;
    step();
  });
}

void Call::SendOk(std::string result, std::string_view extra) {
  std::vector<gateway::Warning> warnings;
  if (request().session != nullptr) warnings = request().session->trace().warnings();
  if (warnings.empty()) return Send(MakeOkResponse(std::move(result), ReportedSeconds(), extra));
  std::string members(extra);
  JsonWriter json(&members);
  json.Key("warnings").Begin('[');
  for (const auto& [code, message] : warnings)
    json.Begin('{').Key("code").Value(code).Key("message").Value(message).End('}');
  json.End(']');
  Send(MakeOkResponse(std::move(result), ReportedSeconds(), members));
}

void Call::SendError(const Status& status, std::string_view result) {
  FinishTrace(status);
  Send(MakeErrorResponse(status, request().id, ReportedSeconds(), result));
}

void Call::FinishTrace(const Status& outcome) {
  if (request().session != nullptr) request().session->Finish(metrics_->route(), outcome);
}

void Call::Send(HttpResponse response) {
  FinishTrace(OkStatus());  // Unless SendError has.
  for (auto& header : headers_) response.headers.push_back(std::move(header));
  headers_.clear();
  metrics_->Observe(response.status, SecondsSinceReceived());
  // Below this body size, compression would add more latency than it saves on a fast network.
  constexpr size_t kGzipBytesMin = 32 << 10;
  if (!request().accepts_gzip || response.streamed_bytes > 0 ||
      response.body.size() < kGzipBytesMin) {
    return exchange_->Respond(std::move(response));
  }
  auto compress = [exchange = exchange_, response = std::move(response)]() mutable {
    GzipResponse(&response);
    exchange->Respond(std::move(response));
  };
  // If the response was encoded on a codec thread, compress it immediately. If it were queued
  // again, it would hold memory that no limit accounts for while it waits.
  is_codec_thread ? compress() : RunOnCodecThread(std::move(compress));
}

void Call::AddHeader(std::string name, std::string value) {
  headers_.emplace_back(std::move(name), std::move(value));
}

}  // namespace vectron::api::rest
