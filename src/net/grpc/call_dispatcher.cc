#include "net/grpc/call_dispatcher.h"

#include <fmt/format.h>

#include <utility>

#include "net/grpc/status.h"

namespace vectron::net {
namespace {

constexpr int kEventsPerTaskMax = 256;
// Larger messages are decoded on the thread pool. Decoding runs at about 1 GB/s, so on the loop
// thread they would delay other calls by tens of microseconds or more.
constexpr size_t kInlineDecodeBytesMax = 64 << 10;

class UnknownMethod final : public CallHandler {
 public:
  void OnStart(ServerCall* call) override {
    call->Finish(ToGrpcStatus(MakeError(
        Reason::kUnknownRoute, fmt::format("unknown method {}", call->method().substr(0, 256)))));
  }
  void OnRead(bool /*ok*/, bool /*may_run_inline*/) override {}
};

}  // namespace

void CallDispatcher::Add(const CallEvent& event) {
  events_.push_back(event);
  Schedule();
}

void CallDispatcher::Schedule() {
  if (!std::exchange(is_scheduled_, true)) loop_.Post([this] { DeliverEvents(); });
}

void CallDispatcher::DeliverEvents() {
  // Handlers may add events while this loop runs. The loop delivers those too, up to the limit.
  for (int delivered = 0; delivered < kEventsPerTaskMax && !events_.empty(); ++delivered) {
    const CallEvent event = events_.front();
    events_.pop_front();
    DeliverEvent(event);
  }
  DeliverMessages();
  is_scheduled_ = false;
  if (!events_.empty()) Schedule();
}

void CallDispatcher::DeliverEvent(const CallEvent& event) {
  switch (event.kind) {
    case CallEvent::Kind::kAccepted:
      return StartHandler(event.call);
    case CallEvent::Kind::kRead:
      return messages_.push_back({event.call, true});
    case CallEvent::Kind::kReadFailed:
      return messages_.push_back({event.call, false});
    case CallEvent::Kind::kWritten:
      return event.call->OnWritten(true);
    case CallEvent::Kind::kWriteFailed:
      return event.call->OnWritten(false);
    case CallEvent::Kind::kClosed:
      return event.call->OnClosed();
    case CallEvent::Kind::kAborted:
      return event.call->OnAborted();
  }
}

void CallDispatcher::StartHandler(ServerCall* call) {
  const auto method = methods_.find(std::string_view(call->method()));
  if (method == methods_.end()) return call->Serve(std::make_shared<UnknownMethod>());
  call->Serve((*method->second)());
}

void CallDispatcher::DeliverMessages() {
  for (size_t i = 0; i < messages_.size(); ++i) {
    const Message message = messages_[i];
    if (message.ok &&
        (message.call->ReadMessageBytes() > kInlineDecodeBytesMax ||
         message.call->IsReadMessageCompressed()) &&
        decode_pool_.TrySubmit(
            [call = message.call] { call->DeliverRead(true, /*may_run_inline=*/false); })) {
      continue;
    }
    if (i + 1 < messages_.size()) {
      message.call->DeliverRead(message.ok, /*may_run_inline=*/false);
    } else {
      // No other message is waiting, so this handler may do its work on the loop thread. Run it as
      // a new task, so that the socket writes that are already scheduled go first.
      loop_.Post([message] { message.call->DeliverRead(message.ok, /*may_run_inline=*/true); });
    }
  }
  messages_.clear();
}

}  // namespace vectron::net
