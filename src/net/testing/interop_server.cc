// The server for tests/integration/test_grpc_interop.py. Usage: grpc_interop_server plaintext|tls
//
// Prints its address, and with TLS its root certificate, and then serves until its standard input
// closes. Messages are plain bytes, so that no generated code is needed.

#include <atomic>
#include <cstdio>
#include <deque>
#include <functional>
#include <iostream>
#include <sstream>
#include <string>
#include <utility>

#include "base/runtime.h"
#include "net/grpc/grpc_server.h"
#include "net/grpc/status.h"
#include "net/testing/certificates.h"

namespace vectron::net {
namespace {

struct CallState {
  size_t received_bytes = 0;
  std::deque<std::string> responses;
  GrpcStatus status;
};
// Called with each request message, and with null at the end of the request stream.
using RespondFunction = std::function<void(const std::string* request, CallState* state)>;

std::atomic<int> cancelled_count{0};

// Alternates between reading one request and writing the responses that `respond` produces for it.
class ScriptedHandler final : public CallHandler {
 public:
  explicit ScriptedHandler(RespondFunction respond) : respond_(std::move(respond)) {}

  void OnStart(ServerCall* call) override {
    call_ = call;
    call_->Read(&request_);
  }
  void OnRead(bool ok, bool /*may_run_inline*/) override {
    has_ended_ = !ok;
    if (ok) state_.received_bytes += request_.size();
    respond_(ok ? &request_ : nullptr, &state_);
    OnWritten(true);
  }
  void OnWritten(bool ok) override {
    if (ok && !state_.responses.empty()) {
      std::string response = std::move(state_.responses.front());
      state_.responses.pop_front();
      return call_->Write(std::move(response));
    }
    if (!ok || has_ended_ || !state_.status.ok()) return call_->Finish(state_.status);
    call_->Read(&request_);
  }
  void OnCancelled() override { ++cancelled_count; }

 private:
  const RespondFunction respond_;
  ServerCall* call_ = nullptr;
  std::string request_;
  CallState state_;
  bool has_ended_ = false;
};

class InteropService final : public Service {
 public:
  InteropService() : Service("test.Interop") {
    Add("Echo", [](const std::string* request, CallState* state) {
      if (request != nullptr) state->responses.push_back(*request);
    });
    Add("TotalSize", [](const std::string* request, CallState* state) {
      if (request == nullptr) state->responses.push_back(std::to_string(state->received_bytes));
    });
    // The request lists the sizes of the responses.
    Add("Generate", [](const std::string* request, CallState* state) {
      std::istringstream sizes(request == nullptr ? "" : *request);
      for (size_t size = 0; sizes >> size;) state->responses.emplace_back(size, '\0');
    });
    // The request is one byte with the status code, followed by the error message.
    Add("Fail", [](const std::string* request, CallState* state) {
      if (request == nullptr) return;
      state->status = {static_cast<absl::StatusCode>(request->at(0)), request->substr(1)};
    });
    Add("CancelledCount", [](const std::string* request, CallState* state) {
      if (request != nullptr) state->responses.push_back(std::to_string(cancelled_count));
    });
  }

 private:
  void Add(std::string_view method, const RespondFunction& respond) {
    AddMethod(method, [respond] { return std::make_shared<ScriptedHandler>(respond); });
  }
};

void Serve(bool uses_tls) {
  const TlsCredentials credentials = testing::CertificateAuthority().Issue("IP:127.0.0.1");
  InteropService service;
  const auto server = GrpcServer::Start(
      &SystemRuntime(),
      {.listen = "127.0.0.1:0", .tls = uses_tls ? *TlsContext::Make(credentials) : nullptr},
      {&service});
  VECTRON_CHECK_OK(server);
  std::cout << (*server)->address() << "\n"
            << (uses_tls ? credentials.trusted_roots : "") << std::endl;
  std::getchar();
}

}  // namespace
}  // namespace vectron::net

int main(int argc, char** argv) { vectron::net::Serve(argc > 1 && std::string(argv[1]) == "tls"); }
