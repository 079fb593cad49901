#include <fmt/format.h>
#include <grpcpp/generic/generic_stub.h>
#include <sys/wait.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <csignal>
#include <ctime>
#include <functional>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/runtime.h"
#include "cluster/peer/worker_service.h"
#include "cluster/peer/worker_stubs.h"
#include "net/grpc/client/unary_client_call.h"
#include "net/grpc/grpc_server.h"
#include "net/testing/grpcpp_client.h"

// Measures the client and server CPU cost of an RPC between two processes at several concurrency
// levels. There are four workloads: an empty RPC sent with the gRPC library's client, the same RPC
// sent with Vectron's own client, a search, and a write. The server returns canned responses.

namespace vectron::bench {
namespace {

using cluster::SearchRequest;
using cluster::SearchResponse;

class NoopWorker final : public cluster::WorkerApi {
 public:
  void Write(cluster::WriteRequest request, Callback<WriteResult> done) override {
    done(WriteResult{LogIndex(1), std::get<UpsertPoints>(request.op).points.size()});
  }
  void Search(SearchRequest request, Callback<SearchResponse> done) override {
    SearchResponse response{LogIndex(1'000'000), LogIndex(1'000'000), {}};
    for (const SearchQuery& query : request.queries) {
      std::vector<ScoredRecord>& hits = response.results.emplace_back();
      for (uint32_t i = 0; i < query.k; ++i) {
        hits.push_back({{PointId(uint64_t{500'000} + i), 1'000}, query.vector[i]});
      }
    }
    done(std::move(response));
  }
  // The benchmark does not call the remaining RPCs.
  void Get(cluster::GetRequest, Callback<cluster::GetResponse>) override {}
  void Scroll(cluster::ScrollRequest, Callback<cluster::ScrollResponse>) override {}
  void Count(cluster::CountRequest, Callback<cluster::CountResponse>) override {}
  void Aggregate(cluster::AggregationRequest, Callback<cluster::AggregationResponse>) override {}
  void AppendMarker(cluster::AppendMarkerRequest, Callback<cluster::AppendMarkerResult>) override {}
  void Feed(cluster::FeedRequest, Callback<cluster::FeedResponse> done) override {
    done(MakeError(Reason::kUnsupported, "there are no feeds"));
  }
  void TransferFiles(cluster::FileTransferRequest,
                     Callback<cluster::FileTransferResponse>) override {}
  void Compact(cluster::CompactRequest, Callback<cluster::CompactResult>) override {}
  void Verify(cluster::VerifyRequest, Callback<cluster::ContentHash>) override {}
};

class EmptyCallHandler final : public net::CallHandler {
  void OnStart(net::ServerCall* call) override {
    call_ = call;
    call_->Read(&message_);
  }
  void OnRead(bool /*ok*/, bool /*may_run_inline*/) override { call_->WriteAndFinish({}); }

  net::ServerCall* call_ = nullptr;
  std::string message_;
};

class EmptyService final : public net::Service {
 public:
  EmptyService() : Service("bench") {
    AddMethod("Empty", [] { return std::make_shared<EmptyCallHandler>(); });
  }
};

// Runs the server until the process is killed. Writes its address to `fd`.
[[noreturn]] void Serve(int fd) {
  EmptyService empty;
  const cluster::HelloService hello{cluster::ProcessHello()};
  cluster::WorkerService service(&hello);
  NoopWorker worker;
  service.Attach(&worker);
  auto server =
      net::GrpcServer::Start(&SystemRuntime(), {.listen = "127.0.0.1:0"}, {&empty, &service});
  VECTRON_CHECK_OK(server);
  const std::string address = (*server)->address() + "\n";
  VECTRON_CHECK(write(fd, address.data(), address.size()) > 0);
  for (;;) pause();
}

double CpuSeconds(pid_t process) {
  clockid_t clock = 0;
  timespec now{};
  VECTRON_CHECK(clock_getcpuclockid(process, &clock) == 0 && clock_gettime(clock, &now) == 0);
  return static_cast<double>(now.tv_sec) + 1e-9 * static_cast<double>(now.tv_nsec);
}

// Runs `count` calls, keeping `window` of them in flight.
class CallRunner {
 public:
  // Starts one call, which must invoke Done when it completes.
  using StartCallFn = std::function<void()>;

  CallRunner(int window, int count) : window_(window), count_(count) {}

  void Run(const StartCallFn& start_call) {
    MutexLock lock(mutex_);
    for (int started = 0; started < count_ || in_flight_ > 0;) {
      if (started == count_ || in_flight_ == window_) {
        changed_.Wait(mutex_);
        continue;
      }
      ++started;
      ++in_flight_;
      mutex_.Unlock();
      start_call();
      mutex_.Lock();
    }
  }
  void Done() {
    MutexLock lock(mutex_);
    --in_flight_;
    changed_.NotifyOne();
  }

 private:
  const int window_;
  const int count_;
  Mutex mutex_;
  CondVar changed_;
  int in_flight_ ABSL_GUARDED_BY(mutex_) = 0;
};

struct Workload {
  std::string name;
  // Issues the calls.
  std::function<void(CallRunner*)> run;
};

void RunGrpcClient(const std::string& address, CallRunner* calls) {
  struct Call {
    grpc::ClientContext context;
    grpc::ByteBuffer response;
    grpc::Status status;
    std::unique_ptr<grpc::GenericClientAsyncResponseReader> reader;
  };
  grpc::GenericStub stub(net::MakeGrpcppChannel(address));
  grpc::CompletionQueue queue;
  Thread poller("poller", ThreadPriority::kNormal, [&] {
    void* tag = nullptr;
    bool ok = false;
    while (queue.Next(&tag, &ok)) {
      const std::unique_ptr<Call> call(static_cast<Call*>(tag));
      VECTRON_CHECK(call->status.ok());
      calls->Done();
    }
  });
  calls->Run([&] {
    auto* call = new Call;
    net::SetTimeout(std::chrono::seconds(10), &call->context);
    const grpc::Slice slice("");
    call->reader =
        stub.PrepareUnaryCall(&call->context, "/bench/Empty", grpc::ByteBuffer(&slice, 1), &queue);
    call->reader->StartCall();
    call->reader->Finish(&call->response, &call->status, call);
  });
  queue.Shutdown();
  poller.Join();
}

int Run(int argc, char** argv) {
  int count = 20'000;
  int rounds = 3;
  uint32_t dimension = 128;
  CLI::App app("Benchmark the CPU cost of RPCs between processes");
  app.add_option("--calls", count, "number of calls per measurement");
  app.add_option("--rounds", rounds, "number of times to repeat all measurements");
  app.add_option("--dimension", dimension, "vector dimension");
  CLI11_PARSE(app, argc, argv);

  int pipe_ends[2] = {};
  VECTRON_CHECK(pipe(pipe_ends) == 0);
  const pid_t server = fork();
  if (server == 0) Serve(pipe_ends[1]);
  std::string address(64, '\0');
  address.resize(static_cast<size_t>(read(pipe_ends[0], address.data(), address.size())) - 1);

  auto channels = cluster::PeerChannels::Start(&SystemRuntime(), {});
  VECTRON_CHECK_OK(channels);
  cluster::PeerDirectory directory;
  directory.Set({.node = NodeId(1), .addresses = {.internal = address}});
  cluster::WorkerStubs stubs(channels->get(), &directory);
  cluster::WorkerApi* const worker = stubs.Find(NodeId(1));
  const auto channel = *(*channels)->NewChannel(address);
  const auto deadline = [] { return SystemRuntime().Now() + std::chrono::seconds(10); };

  SearchQuery query{.vector = std::vector<float>(dimension, 0.5f), .k = 10};
  query.params.set_ef(64);
  const cluster::SharedQueries queries({query});
  UpsertPoints points;
  for (uint64_t i = 0; i < 100; ++i) {
    points.points.push_back({PointId(i), {{"", std::vector<float>(dimension, 0.5f)}}, ""});
  }
  const std::vector<Workload> workloads = {
      {"empty, gRPC client", [&](CallRunner* calls) { RunGrpcClient(address, calls); }},
      {"empty",
       [&](CallRunner* calls) {
         calls->Run([&] {
           channel->Start(std::make_shared<net::UnaryClientCall>(
               net::ClientCall::Options{.method = "/bench/Empty", .deadline = deadline()}, "",
               [calls](const net::CallOutcome&, const std::string&) { calls->Done(); }));
         });
       }},
      {"search",
       [&](CallRunner* calls) {
         calls->Run([&] {
           worker->Search({{ShardId(17), 1}, {.deadline = deadline()}, queries, {}},
                          [calls](const StatusOr<SearchResponse>& response) {
                            VECTRON_CHECK((*response).results[0].size() == 10);
                            calls->Done();
                          });
         });
       }},
      {"write of 100 vectors", [&](CallRunner* calls) {
         calls->Run([&] {
           worker->Write({{ShardId(17), 1}, {1, 2, 3}, points, deadline()},
                         [calls](const StatusOr<WriteResult>& response) {
                           VECTRON_CHECK(response->changed_count == 100);
                           calls->Done();
                         });
         });
       }}};
  fmt::print("{:24}{:>12}{:>16}{:>16}\n", "CPU us per call", "in flight", "client", "server");
  for (int round = 0; round < rounds; ++round) {
    for (const int window : {1, 8, 32}) {
      for (const Workload& workload : workloads) {
        CallRunner warmup(window, count / 10);
        workload.run(&warmup);
        const double client_begin = CpuSeconds(getpid());
        const double server_begin = CpuSeconds(server);
        CallRunner calls(window, count);
        workload.run(&calls);
        fmt::print("{:24}{:>12}{:>16.1f}{:>16.1f}\n", workload.name, window,
                   (CpuSeconds(getpid()) - client_begin) / count * 1e6,
                   (CpuSeconds(server) - server_begin) / count * 1e6);
      }
    }
  }
  kill(server, SIGKILL);
  waitpid(server, nullptr, 0);
  return 0;
}

}  // namespace
}  // namespace vectron::bench

int main(int argc, char** argv) { return vectron::bench::Run(argc, argv); }
