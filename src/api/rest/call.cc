#include "api/rest/call.h"

#include "api/rest/http/response.h"
#include "api/rest/rest_metrics.h"
#include "base/memory_limit.h"

namespace vectron::api::rest {

double Call::SecondsSinceReceived() const {
  return std::chrono::duration<double>(clock_->Now() - request().received_at).count();
}

void Call::Run(const MemoryCharge* report, FairExecutor::Task step) {
  constexpr size_t kInlineBytesMax = 64 << 10;
  // A projection that was expensive in the shard is expensive here, too.
  constexpr uint64_t kInlineWorkMax = 2'000'000;
  const bool is_large_report =
      report != nullptr &&
      (report->bytes() > kInlineBytesMax || report->budget()->work_used() > kInlineWorkMax);
  if (!is_large_report && request().body.size() <= kInlineBytesMax)
    return exchange_->Run(std::move(step));
  // The allocator keeps a freed report in the arena of the search thread, where the encoded
  // response cannot reuse it. Without trimming, a burst of large responses stays resident twice.
  constexpr size_t kTrimmedReportBytes = 16 << 20;
  if (report != nullptr && report->bytes() > kTrimmedReportBytes) {
    step = [encode = std::move(step)]() mutable {
      std::exchange(encode, nullptr)();
      ReleaseFreeHeap();
    };
  }
  // The queue is unbounded, so this fails only after the server has stopped.
  (void)codec_->TrySubmit(TenantOf(params_.empty() ? "" : params_.front()), std::move(step));
}

void Call::SendOk(std::string result, std::string_view extra) {
  Send(MakeOkResponse(std::move(result), SecondsSinceReceived(), extra));
}

void Call::SendError(const Status& status, std::string_view result) {
  Send(MakeErrorResponse(status, SecondsSinceReceived(), result));
}

void Call::Send(HttpResponse response) {
  for (auto& header : headers_) response.headers.push_back(std::move(header));
  headers_.clear();
  metrics_->Observe(response.status, SecondsSinceReceived());
  exchange_->Respond(std::move(response));
}

void Call::AddHeader(std::string name, std::string value) {
  headers_.emplace_back(std::move(name), std::move(value));
}

}  // namespace vectron::api::rest
