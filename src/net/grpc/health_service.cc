#include "net/grpc/health_service.h"

#include <fmt/format.h>

#include "grpc/health/v1/health.pb.h"
#include "net/grpc/status.h"

namespace vectron::net {
namespace {

namespace health = ::grpc::health::v1;
using HealthRequest = health::HealthCheckRequest;
using HealthResponse = health::HealthCheckResponse;
constexpr char kService[] = "grpc.health.v1.Health";

HealthResponse::ServingStatus StatusOf(bool serving) {
  return serving ? HealthResponse::SERVING : HealthResponse::NOT_SERVING;
}

// In the gRPC health protocol, the empty service name stands for the whole server.
StringSet AddEmptyServiceName(const std::vector<std::string>& services) {
  StringSet names(services.begin(), services.end());
  names.insert("");
  return names;
}

}  // namespace

// Handles one Watch call. Sends the current status, and sends it again after every change.
class HealthService::Watcher final : public StreamCall<HealthRequest, HealthResponse>,
                                     public std::enable_shared_from_this<Watcher> {
 public:
  explicit Watcher(HealthService* service) : service_(*service) {}

  void OnBegin() override { StartRead(&request_); }

  void OnReadDone(bool ok) override {
    if (!ok) {
      return Finish({absl::StatusCode::kInvalidArgument, "the call has no request message"});
    }
    {
      MutexLock lock(mutex_);
      is_known_service_ = service_.HasService(request_.service());
      has_request_ = true;
    }
    service_.Add(shared_from_this());
    Update();
  }

  void OnWritten(bool ok) override {
    {
      MutexLock lock(mutex_);
      writing_ = false;
      if (!ok) should_finish_ = true;
    }
    Update();
  }

  void OnCancelled() override { End(); }

  void End() {
    {
      MutexLock lock(mutex_);
      should_finish_ = true;
    }
    Update();
  }

  // Called whenever the status may have changed.
  void Update() {
    const bool serving = service_.IsServing();
    HealthResponse response;
    bool finish = false;
    {
      MutexLock lock(mutex_);
      if (!has_request_ || finished_ || writing_) return;
      const auto serving_status =
          is_known_service_ ? StatusOf(serving) : HealthResponse::SERVICE_UNKNOWN;
      finish = should_finish_;
      if (finish) {
        finished_ = true;
      } else if (serving_status == last_sent_status_) {
        return;
      } else {
        writing_ = true;
        last_sent_status_ = serving_status;
        response.set_status(serving_status);
      }
    }
    if (!finish) return StartWrite(response);
    service_.Remove(this);
    Finish({absl::StatusCode::kCancelled, "the server is shutting down"});
  }

 private:
  HealthService& service_;
  HealthRequest request_;
  Mutex mutex_;
  bool is_known_service_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_request_ ABSL_GUARDED_BY(mutex_) = false;  // The request has been read.
  bool writing_ ABSL_GUARDED_BY(mutex_) = false;
  bool should_finish_ ABSL_GUARDED_BY(mutex_) = false;  // Call Finish once no write is pending.
  bool finished_ ABSL_GUARDED_BY(mutex_) = false;       // Finish has been called.
  HealthResponse::ServingStatus last_sent_status_ ABSL_GUARDED_BY(mutex_) = HealthResponse::UNKNOWN;
};

HealthService::HealthService(const std::vector<std::string>& services)
    : Service(kService), names_(AddEmptyServiceName(services)) {
  AddUnary<HealthRequest, HealthResponse>(
      "Check", [this](UnaryCall<HealthRequest, HealthResponse>* call) {
        if (!HasService(call->request().service())) {
          return call->Finish({absl::StatusCode::kNotFound,
                               fmt::format("unknown service '{}'", call->request().service())});
        }
        call->response()->set_status(StatusOf(IsServing()));
        call->Finish(GrpcStatus::Ok());
      });
  AddMethod("Watch", [this] { return std::make_shared<Watcher>(this); });
}

bool HealthService::IsServing() const {
  MutexLock lock(mutex_);
  return serving_ && !is_shut_down_;
}

void HealthService::SetServing(bool serving) {
  {
    MutexLock lock(mutex_);
    serving_ = serving;
  }
  for (const auto& watcher : Watchers()) watcher->Update();
}

void HealthService::Shutdown() {
  {
    MutexLock lock(mutex_);
    is_shut_down_ = true;
  }
  for (const auto& watcher : Watchers()) watcher->End();
}

std::set<std::shared_ptr<HealthService::Watcher>> HealthService::Watchers() const {
  MutexLock lock(mutex_);
  return watchers_;
}

void HealthService::Add(const std::shared_ptr<Watcher>& watcher) {
  bool is_shut_down = false;
  {
    MutexLock lock(mutex_);
    watchers_.insert(watcher);
    is_shut_down = is_shut_down_;
  }
  if (is_shut_down) watcher->End();
}

void HealthService::Remove(Watcher* watcher) {
  std::shared_ptr<Watcher> removed;  // Keeps the watcher alive until the mutex is released.
  MutexLock lock(mutex_);
  const auto it = watchers_.find(watcher->shared_from_this());
  if (it == watchers_.end()) return;
  removed = *it;
  watchers_.erase(it);
}

}  // namespace vectron::net
