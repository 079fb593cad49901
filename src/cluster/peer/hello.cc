#include "cluster/peer/hello.h"

#include <absl/strings/escaping.h>
#include <fmt/format.h>

#include <utility>

#include "cluster/peer/convert.h"

namespace vectron::cluster {

HelloService::HelloService(ProcessHello hello, const IdentityService* identity)
    : PeerUnaryService("vectron.peer.Hello"), hello_(std::move(hello)) {
  AddUnaryMethod<EmptyRequest, ProcessHello>(
      "Hello", [this, identity](PeerUnaryCall<EmptyRequest, ProcessHello>* call, EmptyRequest) {
        ProcessHello response;
        {
          MutexLock lock(mutex_);
          response = hello_;
        }
        if (identity != nullptr) response.set_address(identity->Self().address);
        call->Finish(std::move(response));
      });
}

void HelloService::Set(ProcessHello hello) {
  MutexLock lock(mutex_);
  hello_ = std::move(hello);
}

Status HelloService::CheckCaller(const std::string& cluster_id) const {
  MutexLock lock(mutex_);
  if (cluster_id.empty() || cluster_id == hello_.cluster_id()) return OkStatus();
  return MakeError(Reason::kUnavailable,
                   fmt::format("the process at this address belongs to cluster '{}', not to '{}'",
                               hello_.cluster_id(), absl::CHexEscape(cluster_id)));
}

void FetchHello(PeerChannels* channels, const std::string& address, Deadline deadline,
                Callback<ProcessHello> done, const ExpectedPeer& expected) {
  const auto channel = channels->NewChannel(address, expected);
  if (!channel.ok()) return done(channel.status());
  channels->Call(channel->get(), {.method = "/vectron.peer.Hello/Hello", .deadline = deadline},
                 EmptyRequest(), std::move(done));
}

}  // namespace vectron::cluster
