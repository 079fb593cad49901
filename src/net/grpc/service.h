#pragma once

#include <google/protobuf/arena.h>

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/budget.h"
#include "base/check.h"
#include "base/clock.h"
#include "base/string_map.h"
#include "net/grpc/server_call.h"
#include "net/grpc/status.h"

namespace vectron::net {

// Returns INTERNAL for a message of 2 GiB or more.
template <typename Message>
GrpcStatus Encode(const Message& message, std::string* bytes) {
  if (message.SerializeToString(bytes)) return GrpcStatus::Ok();
  return {absl::StatusCode::kInternal, "the response is too large to serialize"};
}

inline Status MalformedMessage() {
  return InvalidArgument("the request is not a valid message of this method's request type");
}

template <typename Message>
Status ParseMessage(const std::string& bytes, Message* message) {
  return message->ParseFromString(bytes) ? OkStatus() : MalformedMessage();
}

// A call with one request and one response. Both are allocated in an arena whose first block is
// embedded in this object. A small call therefore needs only one allocation. A large request is
// freed as a few arena blocks instead of as thousands of separate messages.
//
// The RPC method may keep its pointer to the UnaryCall until it calls Finish. Finish may be called
// from any thread.
template <typename Request, typename Response>
class UnaryCall final : public CallHandler {
 public:
  using Serve = std::function<void(UnaryCall*)>;
  // Replaces the default parsing of the request. An error finishes the call.
  using Parse = std::function<Status(UnaryCall*, std::string_view bytes, Request*)>;

  // Runs before the request is read. An error finishes the call.
  using Admit = std::function<Status(UnaryCall*, const CallMetadata&)>;

  // The functions must outlive the call. `parse` and `admit` may be empty.
  UnaryCall(const Serve* serve, const Parse* parse, const Admit* admit)
      : serve_(*serve),
        parse_(*parse),
        admit_(*admit),
        arena_(MakeArenaOptions(first_block_, sizeof(first_block_))) {}

  const Request& request() const { return *request_; }
  // The response is created on first use.
  Response* response() {
    if (response_ == nullptr) {
      response_ = google::protobuf::Arena::CreateMessage<Response>(&arena_);
    }
    return response_;
  }
  // True if the method may do its work on the current thread instead of offloading it, because no
  // other call is waiting for this thread.
  bool may_run_inline() const { return may_run_inline_; }
  // Call this before the method continues on another thread.
  void ForbidRunningInline() { may_run_inline_ = false; }
  // See ServerCall. Only for the Admit function.
  Status Identify(ClientId client) { return call_->Identify(client); }
  void SetRequestId(std::string id) { call_->SetRequestId(std::move(id)); }
  // Finish calls `observer` just before it sends the response.
  void ObserveFinish(std::function<void(const GrpcStatus&)> observer) {
    finish_observer_ = std::move(observer);
  }
  // Holds the service's own state for this call.
  std::shared_ptr<void>& context() { return context_; }
  Deadline DeadlineFromNow() const { return call_->DeadlineFromNow(); }
  // Whether the request arrived compressed. Valid while it is parsed.
  bool was_compressed() const { return call_->IsReadMessageCompressed(); }
  // Set when the call is cancelled.
  const std::atomic<bool>& cancelled() const { return cancelled_; }
  // Keeps the parsed request's memory counted against the memory limit until the call ends.
  std::shared_ptr<MemoryCharge>& request_memory() { return request_memory_; }

  // Sends the response if `status` is OK, and the error otherwise. Call exactly once.
  void Finish(const GrpcStatus& status) {
    std::string bytes;
    const GrpcStatus outcome = status.ok() ? Encode(*response(), &bytes) : status;
    if (finish_observer_) finish_observer_(outcome);
    outcome.ok() ? call_->WriteAndFinish(std::move(bytes), status.warnings)
                 : call_->Finish(outcome);
  }

  void OnStart(ServerCall* call) override {
    call_ = call;
    const Status admitted = admit_ ? admit_(this, call->metadata()) : OkStatus();
    admitted.ok() ? call_->Read(&bytes_) : call_->Finish(ToGrpcStatus(admitted));
  }

  void OnRead(bool ok, bool may_run_inline) override {
    may_run_inline_ = may_run_inline;
    if (!ok) {
      return call_->Finish(ToGrpcStatus(InvalidArgument("the call has no request message")));
    }
    request_ = google::protobuf::Arena::CreateMessage<Request>(&arena_);
    const Status parsed = parse_ ? parse_(this, bytes_, request_) : ParseMessage(bytes_, request_);
    std::string().swap(bytes_);
    if (!parsed.ok()) return call_->Finish(ToGrpcStatus(parsed));
    serve_(this);
  }

  void OnCancelled() override { cancelled_.store(true, std::memory_order_relaxed); }

 private:
  static google::protobuf::ArenaOptions MakeArenaOptions(char* block, size_t bytes) {
    google::protobuf::ArenaOptions options;
    options.initial_block = block;
    options.initial_block_size = bytes;
    options.start_block_size = 16 << 10;
    options.max_block_size = 256 << 10;
    return options;
  }

  const Serve& serve_;
  const Parse& parse_;
  const Admit& admit_;
  std::shared_ptr<void> context_;
  std::function<void(const GrpcStatus&)> finish_observer_;
  std::shared_ptr<MemoryCharge> request_memory_;
  ServerCall* call_ = nullptr;
  bool may_run_inline_ = false;
  std::atomic<bool> cancelled_{false};
  std::string bytes_;
  alignas(16) char first_block_[4096];
  google::protobuf::Arena arena_;
  Request* request_ = nullptr;
  Response* response_ = nullptr;
};

// A bidirectional streaming call. At most one StartRead and one StartWrite may be pending at a
// time. Call Finish exactly once, with no write pending. The methods may be called from any thread.
template <typename Request, typename Response>
class StreamCall : public CallHandler {
 public:
  void OnStart(ServerCall* call) final {
    call_ = call;
    OnBegin();
  }
  void OnRead(bool ok, bool /*may_run_inline*/) final {
    malformed_ = ok && !Parse(bytes_, read_target_);
    std::string().swap(bytes_);
    OnReadDone(ok && !malformed_);
  }

 protected:
  // Called first. Must start a read or finish the call.
  virtual void OnBegin() = 0;
  // `ok` is false if the client finished sending or sent a malformed message.
  virtual void OnReadDone(bool ok) = 0;
  // Called before OnReadDone. Returns false if the message is malformed.
  virtual bool Parse(const std::string& bytes, Request* request) {
    return request->ParseFromString(bytes);
  }

  void StartRead(Request* request) {
    read_target_ = request;
    call_->Read(&bytes_);
  }
  void StartWrite(const Response& response) {
    std::string bytes;
    // Streamed responses are bounded far below the serialization limit.
    const GrpcStatus encoded = Encode(response, &bytes);
    VECTRON_CHECK(encoded.ok());
    call_->Write(std::move(bytes));
  }
  void Finish(const GrpcStatus& status) { call_->Finish(status); }
  // See ServerCall. Only for OnBegin.
  Status Identify(ClientId client) { return call_->Identify(client); }
  void SetRequestId(std::string id) { call_->SetRequestId(std::move(id)); }
  const CallMetadata& metadata() const { return call_->metadata(); }
  Deadline DeadlineFromNow() const { return call_->DeadlineFromNow(); }
  // Whether the message arrived compressed. Valid in Parse.
  bool was_compressed() const { return call_->IsReadMessageCompressed(); }
  // True if the last message read was malformed. Valid in OnReadDone and after the last read.
  bool malformed() const { return malformed_; }

 private:
  ServerCall* call_ = nullptr;
  std::string bytes_;
  Request* read_target_ = nullptr;
  bool malformed_ = false;
};

// A gRPC service for GrpcServer. Maps method paths ("/package.Service/Method") to handler
// factories. Subclasses register their methods in their constructors.
class Service {
 public:
  using MakeHandler = std::function<std::shared_ptr<CallHandler>()>;

  virtual ~Service() = default;

  // The fully qualified name, "package.Service".
  const std::string& name() const { return name_; }
  const StringMap<MakeHandler>& methods() const { return methods_; }

 protected:
  explicit Service(std::string name) : name_(std::move(name)) {}

  void AddMethod(std::string_view method, MakeHandler make) {
    AddMethodForService(name_, method, std::move(make));
  }
  // Registers a method under an alternative service name.
  void AddMethodForService(std::string_view service, std::string_view method, MakeHandler make) {
    methods_.emplace(std::string("/").append(service).append("/").append(method), std::move(make));
  }
  template <typename Request, typename Response>
  void AddUnary(std::string_view method, std::function<void(UnaryCall<Request, Response>*)> serve,
                typename UnaryCall<Request, Response>::Parse parse = nullptr,
                typename UnaryCall<Request, Response>::Admit admit = nullptr) {
    AddMethod(method,
              [serve = std::move(serve), parse = std::move(parse), admit = std::move(admit)] {
                return std::make_shared<UnaryCall<Request, Response>>(&serve, &parse, &admit);
              });
  }

 private:
  const std::string name_;
  StringMap<MakeHandler> methods_;
};

}  // namespace vectron::net
