#include "api/grpc/grpc_store_stream.h"

#include <atomic>
#include <deque>
#include <memory>
#include <string>
#include <utility>

#include "api/grpc/grpc_convert.h"
#include "api/grpc/request_auth_info.h"
#include "api/grpc/request_parser.h"
#include "auth/session.h"
#include "base/mutex.h"
#include "base/request_id.h"
#include "gateway/decode_budget.h"
#include "net/grpc/service.h"
#include "net/grpc/status.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::api {
namespace {

// One message of the stream. `request` is kept until the response is built, because the response
// may report an outcome for each point id.
struct Batch {
  v1::StoreVectorsRequest request;
  v1::StoreVectorsResponse response;
  size_t request_bytes = 0;
  std::shared_ptr<MemoryCharge> memory;  // Accounts for the decoded request's memory.
  Status parse_status;                   // An error if parsing exceeded the request's limits.
};

// Handles a StoreVectors stream. It reads messages, stores their points and sends acknowledgements,
// all concurrently.
//
// Flow control: the next message is read only while fewer than `stream_writes_max` messages are
// unacknowledged and their total size is below the request size limit. While reading is paused,
// gRPC flow control blocks the client.
//
// The gRPC server calls the overridden methods. The gateway, which routes writes to the shards,
// calls OnStored from any thread. This object lives until the call has ended and all of its writes
// to the shards have finished.
class StoreStream final : public net::StreamCall<v1::StoreVectorsRequest, v1::StoreVectorsResponse>,
                          public std::enable_shared_from_this<StoreStream> {
 public:
  explicit StoreStream(const GrpcServiceOptions& options) : options_(options) {}

  void OnBegin() override {
    deadline_ = DeadlineFromNow();
    request_id_ = ChooseRequestId(metadata().offered_request_id, options_.runtime);
    SetRequestId(request_id_);
    const auto session = options_.access->Authenticate(ToRequestAuthInfo(metadata(), request_id_));
    if (session.ok()) client_ = (*session)->client();
    const Status auth_status = session.ok() ? Identify(client_) : session.status();
    if (!auth_status.ok()) {
      {
        MutexLock lock(mutex_);
        finished_ = true;
      }
      return Finish(net::ToGrpcStatus(auth_status));
    }
    MutexLock lock(mutex_);
    MaybeRead();
  }

  void OnReadDone(bool ok) override {
    std::unique_ptr<Batch> batch;
    {
      MutexLock lock(mutex_);
      batch = std::exchange(reading_, nullptr);
      if (ok) {
        ++unacked_count_;
        batch->request_bytes = batch->request.ByteSizeLong();
        unacked_bytes_ += batch->request_bytes;
        batch->response.set_message_index(next_index_++);
        if (batch->request.collection().empty()) {
          batch->request.set_collection(collection_);
        } else {
          collection_ = batch->request.collection();
        }
        MaybeRead();
      } else {
        input_ended_ = true;
      }
    }
    if (ok) {
      Authenticate(std::move(batch));
    } else {
      MaybeFinish();
    }
  }

  void OnWritten(bool ok) override {
    {
      MutexLock lock(mutex_);
      if (!ok) broken_ = true;
      Retire(*acks_.front());
      acks_.pop_front();
      sending_ = false;
      MaybeSend();
      MaybeRead();
    }
    MaybeFinish();
  }

  void OnCancelled() override {
    cancelled_.store(true, std::memory_order_relaxed);
    {
      MutexLock lock(mutex_);
      broken_ = true;
      if (!sending_) DropAcks();
    }
    MaybeFinish();
  }

 private:
  bool Parse(const std::string& bytes, v1::StoreVectorsRequest* request) override {
    const std::shared_ptr<MemoryCharge> memory =
        gateway::MakeDecodeCharge(options_.decode_budget, client_, deadline_, &cancelled_);
    const gateway::DecodeScope scope(memory.get());
    const Status parsed =
        was_compressed() ? ParseDecompressedRequest(bytes, request) : ParseRequest(bytes, request);
    if (ReasonOf(parsed) == Reason::kInvalidArgument) return false;
    if (!parsed.ok()) {
      // The message exceeded a limit. Reject it without ending the stream. Keep its collection
      // name, which is the default for later messages.
      request->Clear();
      request->set_collection(
          FindStringField(bytes, v1::StoreVectorsRequest::kCollectionFieldNumber));
    }
    MutexLock lock(mutex_);
    reading_->memory = memory;
    reading_->parse_status = parsed;
    return true;
  }

  static StatusOr<UpsertPoints> DecodeMessage(const Batch& batch) {
    VECTRON_RETURN_IF_ERROR(batch.parse_status);
    const gateway::DecodeScope scope(batch.memory.get());
    VECTRON_ASSIGN_OR_RETURN(UpsertPoints op, ToUpsertPoints(batch.request));
    VECTRON_ASSIGN_OR_RETURN(const Tenants tenants, ToTenants(batch.request.tenant()));
    for (Point& point : op.points) {
      if (!tenants.empty() && !point.id.has_tenant())
        point.id = point.id.WithTenant(tenants.front());
    }
    return op;
  }

  // Each message is authenticated as a separate request, so that credential expiry and rate limits
  // also apply to streams that are already open.
  void Authenticate(std::unique_ptr<Batch> batch) {
    const StatusOr<std::shared_ptr<auth::Session>> session =
        options_.access->Authenticate(ToRequestAuthInfo(metadata(), request_id_));
    if (!session.ok()) return OnStored(std::move(batch), session.status());
    (*session)->FinishAuthentication(deadline_,
                                     [self = shared_from_this(), session = *session,
                                      batch = std::move(batch)](const Status& status) mutable {
                                       if (!status.ok())
                                         return self->OnStored(std::move(batch), status);
                                       self->Write(session, std::move(batch));
                                     });
  }

  void Write(const std::shared_ptr<auth::Session>& session, std::unique_ptr<Batch> batch) {
    StatusOr<UpsertPoints> op = DecodeMessage(*batch);
    if (!op.ok()) return OnStored(std::move(batch), op.status());
    gateway::RequestOptions request{.deadline = deadline_,
                                    .write_session = ToWriteSession(batch->request.session())};
    // Copy the name before `batch` is moved into the callback.
    std::string collection = batch->request.collection();
    session->Write(std::move(collection), *std::move(op), std::move(request),
                   [self = shared_from_this(), session,
                    batch = std::move(batch)](StatusOr<gateway::MergedWriteResult> result) mutable {
                     session->Finish("vectron.v1.Vectron/StoreVectors",
                                     result.ok() ? result->status : result.status());
                     self->OnStored(std::move(batch), std::move(result));
                   });
  }

  void OnStored(std::unique_ptr<Batch> batch, StatusOr<gateway::MergedWriteResult> result) {
    FillAck(result, batch.get());
    // Otherwise a client that reads no acknowledgements would keep its requests in memory.
    v1::StoreVectorsRequest().Swap(&batch->request);
    batch->memory = nullptr;
    {
      MutexLock lock(mutex_);
      if (broken_) {
        Retire(*batch);
      } else {
        acks_.push_back(std::move(batch));
        MaybeSend();
      }
    }
    MaybeFinish();
  }

  static void FillAck(const StatusOr<gateway::MergedWriteResult>& result, Batch* batch) {
    v1::StoreVectorsResponse& response = batch->response;
    if (!result.ok()) return FillError(result.status(), response.mutable_error());
    if (!result->status.ok()) {
      FillError(result->status, response.mutable_error());
      if (HasMixedOutcomes(*result)) {
        *response.mutable_error()->mutable_outcome() =
            ToWriteOutcome(*result, IdsOf(batch->request.points()), batch->request.tenant());
      }
    }
    response.set_changed_count(result->changed_count);
    FillSessionToken(result->token, response.mutable_token());
  }

  void MaybeRead() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (reading_ != nullptr || input_ended_ || broken_ || finished_) return;
    if (unacked_count_ >= options_.stream_writes_max) return;
    if (unacked_bytes_ >= options_.limits.request_bytes_max) return;
    reading_ = std::make_unique<Batch>();
    StartRead(&reading_->request);
  }

  void MaybeSend() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (sending_) return;
    if (broken_) return DropAcks();
    if (acks_.empty()) return;
    sending_ = true;
    StartWrite(acks_.front()->response);
  }

  void DropAcks() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    while (!acks_.empty()) {
      Retire(*acks_.front());
      acks_.pop_front();
    }
  }

  void Retire(const Batch& batch) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    --unacked_count_;
    unacked_bytes_ -= batch.request_bytes;
  }

  // Must be the last action of a callback, because the stream may be destroyed afterwards.
  void MaybeFinish() {
    bool has_parse_error = false;
    {
      MutexLock lock(mutex_);
      const bool ended = input_ended_ || broken_;
      if (!ended || unacked_count_ > 0 || sending_ || finished_) return;
      // Wait for a pending read, unless the call was cancelled or a send failed.
      if (reading_ != nullptr && !broken_) return;
      finished_ = true;
      has_parse_error = input_ended_ && malformed();
    }
    Finish(has_parse_error ? net::ToGrpcStatus(InvalidArgument(
                                 "a message could not be parsed as a StoreVectorsRequest; all "
                                 "earlier messages were acknowledged"))
                           : net::GrpcStatus::Ok());
  }

  const GrpcServiceOptions options_;
  Deadline deadline_ = kNoDeadline;
  ClientId client_;
  std::string request_id_;  // Shared by all messages.
  std::atomic<bool> cancelled_{false};

  Mutex mutex_;
  std::string collection_ ABSL_GUARDED_BY(mutex_);  // Default for messages that omit the name.
  std::unique_ptr<Batch> reading_ ABSL_GUARDED_BY(mutex_);  // Target of the pending read, or null.
  // Acknowledgements to send. The first is in flight while sending_ is true.
  std::deque<std::unique_ptr<Batch>> acks_ ABSL_GUARDED_BY(mutex_);
  uint64_t next_index_ ABSL_GUARDED_BY(mutex_) = 0;
  size_t unacked_count_ ABSL_GUARDED_BY(mutex_) = 0;  // Read but not yet acknowledged.
  size_t unacked_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  bool input_ended_ ABSL_GUARDED_BY(mutex_) = false;
  bool broken_ ABSL_GUARDED_BY(mutex_) = false;  // The call was cancelled or a send failed.
  bool sending_ ABSL_GUARDED_BY(mutex_) = false;
  bool finished_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace

std::shared_ptr<net::CallHandler> MakeStoreVectorsHandler(const GrpcServiceOptions& options) {
  return std::make_shared<StoreStream>(options);
}

}  // namespace vectron::api
