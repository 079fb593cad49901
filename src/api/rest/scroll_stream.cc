#include "api/rest/scroll_stream.h"

#include <algorithm>
#include <utility>

#include "api/rest/write_result.h"
#include "base/logging.h"
#include "gateway/catalog_snapshot.h"

namespace vectron::api::rest {

void ScrollStream::Start(CallPtr call, Options options, const Clock* clock) {
  std::make_shared<ScrollStream>(std::move(call), std::move(options), clock)->ReadPart();
}

ScrollStream::ScrollStream(CallPtr call, Options options, const Clock* clock)
    : call_(std::move(call)),
      options_(std::move(options)),
      part_timeout_(options_.request.deadline - clock->Now()),
      clock_(*clock) {
  // All parts must come from the same collection, even if its name is an alias that changes.
  gateway::EnsureCatalogSnapshot(gateway::CatalogSnapshot::Pin::kAfterFirstConfirmation,
                                 &options_.request.catalog);
}

void ScrollStream::ReadPart() {
  if (has_responded_) options_.request.deadline = clock_.Now() + part_timeout_;
  ScrollQuery& query = options_.query;
  query.limit = static_cast<uint32_t>(std::min<uint64_t>(query.limit, options_.point_count));
  call_->session()->Scroll(
      call_->param(0), query, options_.select, options_.request,
      OnResult<gateway::RecordsResult>(
          call_, [self = shared_from_this()](const StatusOr<gateway::RecordsResult>& part) {
            const Status status = part.ok() ? self->SendPart(*part) : part.status();
            if (status.ok()) return;
            if (!self->has_responded_) return self->call_->SendError(status);
            VECTRON_LOG_WARN("request {}: the rest of the response has failed: {}",
                             self->call_->request().id, status.ToString());
          }));
}

Status ScrollStream::SendPart(const gateway::RecordsResult& part) {
  options_.point_count -= std::min<uint64_t>(part.records.size(), options_.point_count);
  options_.query.from = part.next;
  const bool is_last = options_.point_count == 0 || !part.next.has_value();
  VECTRON_ASSIGN_OR_RETURN(std::string bytes, options_.encode(part, !has_responded_, is_last));
  if (part.memory != nullptr && (has_responded_ || !is_last)) {
    // While the client is slow, the request holds the encoded part instead of its records.
    part.memory->Release();
    const size_t bytes_left = part.memory->budget()->memory_bytes_left();
    VECTRON_RETURN_IF_ERROR(part.memory->Add(std::min(bytes.size(), bytes_left)));
  }
  if (!std::exchange(has_responded_, true)) {
    AddSessionHeader(call_, part.token);
    HttpResponse response;
    if (!options_.content_type.empty()) response.content_type = options_.content_type;
    if (is_last) {
      response.body = std::move(bytes);
      call_->Send(std::move(response));
      return OkStatus();
    }
    response.streamed_bytes = HttpResponse::kUnknownLength;
    call_->Send(std::move(response));
  }
  auto proceed = [self = shared_from_this(), is_last, memory = part.memory] {
    if (!is_last) return self->ReadPart();
    self->call_->exchange().SendBodyChunk("", [self] {});
  };
  bytes.empty() ? proceed() : call_->exchange().SendBodyChunk(std::move(bytes), std::move(proceed));
  return OkStatus();
}

}  // namespace vectron::api::rest
