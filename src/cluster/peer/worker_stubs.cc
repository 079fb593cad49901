#include "cluster/peer/worker_stubs.h"

#include <utility>

#include "cluster/peer/convert_worker.h"
#include "cluster/peer/peer_channel.h"

namespace vectron::cluster {

class WorkerStubs::Stub final : public WorkerApi {
 public:
  Stub(WorkerStubs* stubs, NodeId node)
      : channel_(std::make_shared<PeerChannel>(&stubs->channels_, &stubs->directory_, node)) {}

  void Write(WriteRequest request, Callback<WriteResult> done) override {
    Call(
        {.method = "/vectron.peer.Worker/Write", .deadline = request.deadline, .is_mutation = true},
        request, std::move(done));
  }
  void Search(SearchRequest request, Callback<SearchResponse> done) override {
    CallCancellable("/vectron.peer.Worker/Search", request, std::move(done));
  }
  void Get(GetRequest request, Callback<GetResponse> done) override {
    CallCancellable("/vectron.peer.Worker/Get", request, std::move(done));
  }
  void Scroll(ScrollRequest request, Callback<ScrollResponse> done) override {
    CallCancellable("/vectron.peer.Worker/Scroll", request, std::move(done));
  }
  void Count(CountRequest request, Callback<CountResponse> done) override {
    CallCancellable("/vectron.peer.Worker/Count", request, std::move(done));
  }
  void Aggregate(AggregationRequest request, Callback<AggregationResponse> done) override {
    CallCancellable("/vectron.peer.Worker/Aggregate", request, std::move(done));
  }
  // Appends a marker entry to the shard's Raft log. Verify and Compact take the marker's log index,
  // so that all replicas act at the same position in the log.
  void AppendMarker(AppendMarkerRequest request, Callback<AppendMarkerResult> done) override {
    Call({.method = "/vectron.peer.Worker/Mark", .deadline = request.deadline, .is_mutation = true},
         request, std::move(done));
  }
  void Compact(CompactRequest request, Callback<CompactResult> done) override {
    CallCancellable("/vectron.peer.Worker/Compact", request, std::move(done));
  }
  void Verify(VerifyRequest request, Callback<ContentHash> done) override {
    CallCancellable("/vectron.peer.Worker/Verify", request, std::move(done));
  }
  void TransferFiles(FileTransferRequest request, Callback<FileTransferResponse> done) override {
    CallCancellable("/vectron.peer.Worker/TransferFiles", request, std::move(done));
  }
  void Feed(FeedRequest request, Callback<FeedResponse> done) override {
    Call({.method = "/vectron.peer.Worker/Feed", .deadline = request.deadline}, request,
         std::move(done));
  }
  void ReadChanges(ChangesRequest request, Callback<ChangesResponse> done) override {
    CallCancellable("/vectron.peer.Worker/ReadChanges", request, std::move(done));
  }

 private:
  template <typename Request, typename Response>
  void CallCancellable(std::string_view method, const Request& request, Callback<Response> done) {
    Call({.method = method, .deadline = request.read.deadline, .cancelled = request.read.cancelled},
         request, std::move(done));
  }
  template <typename Request, typename Response>
  void Call(const PeerCallOptions& options, const Request& request, Callback<Response> done) {
    channel_->Call(options, Encode(request),
                   PeerChannels::DecodingCallback(options, std::move(done)));
  }

  const std::shared_ptr<PeerChannel> channel_;
};

WorkerStubs::WorkerStubs(PeerChannels* channels, const PeerDirectory* directory)
    : channels_(*channels), directory_(*directory) {}

WorkerStubs::~WorkerStubs() = default;

WorkerApi* WorkerStubs::Find(NodeId node) {
  MutexLock lock(mutex_);
  std::unique_ptr<Stub>& stub = stubs_[node];
  if (stub == nullptr) stub = std::make_unique<Stub>(this, node);
  return stub.get();
}

}  // namespace vectron::cluster
