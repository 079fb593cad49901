#include "cluster/raft/incoming_streams.h"

#include <atomic>
#include <optional>
#include <utility>

#include "cluster/raft/convert_raft.h"
#include "cluster/raft/message_queue.h"
#include "net/grpc/status.h"

namespace vectron::cluster {
namespace {

Status TransportNotStarted() {
  return MakeError(Reason::kStarting, "this node has not started its Raft transport yet");
}

class IncomingMessages final : public IncomingCall {
 public:
  explicit IncomingMessages(DetachablePtr<RaftTransport>* transport) : transport_(*transport) {}

 private:
  void OnMessage(std::string message) override {
    const auto transport = transport_.Acquire();
    Status status = TransportNotStarted();
    if (transport) {
      status = reader_.has_value() ? HandleFrame(&*transport, message)
                                   : HandleHello(&*transport, message);
    }
    if (status.ok()) return ReadNext();
    End(net::ToGrpcStatus(status));
    ReportStreamEnd();
  }
  void OnPeerClosed() override {
    End(net::GrpcStatus::Ok());
    ReportStreamEnd();
  }

  Status HandleHello(RaftTransport* transport, std::string_view message) {
    VECTRON_ASSIGN_OR_RETURN(const StreamHello hello, Decode<StreamHello>(message));
    VECTRON_RETURN_IF_ERROR(transport->AcceptStream(shared_from_this(), hello));
    from_ = hello.from.node.value();
    reader_.emplace(transport->message_bytes_max());
    Respond(Encode(StreamHelloAck()));
    return OkStatus();
  }
  Status HandleFrame(RaftTransport* transport, std::string_view message) {
    VECTRON_ASSIGN_OR_RETURN(MessageFrame frame, Decode<MessageFrame>(message));
    // A large message is split across frames, and `frame.part` holds one fragment of it. Calling
    // OnMessages with an empty list tells consensus::Host that such a message is still arriving.
    // Make that call even if the frame also has complete messages. Otherwise it would rarely happen
    // on a slow link, where most frames with a fragment also carry a heartbeat.
    if (frame.part.has_value()) transport->OnMessages(NodeId(from_), {});
    VECTRON_ASSIGN_OR_RETURN(auto messages, reader_->Reassemble(std::move(frame)));
    if (!messages.empty()) transport->OnMessages(NodeId(from_), std::move(messages));
    return OkStatus();
  }
  void ReportStreamEnd() {
    const NodeId from(from_.exchange(0));
    const auto transport = transport_.Acquire();
    if (transport && from != NodeId()) transport->OnStreamBroken(shared_from_this(), from);
  }

  DetachablePtr<RaftTransport>& transport_;
  std::optional<FrameReader> reader_;  // Set once the stream is accepted.
  // The sender's node id, or 0 before the stream is accepted and after it ends. Atomic because the
  // end may be reported on another thread.
  std::atomic<uint64_t> from_{0};
};

class IncomingSnapshot final : public IncomingCall {
 public:
  explicit IncomingSnapshot(DetachablePtr<RaftTransport>* transport) : transport_(*transport) {}

 private:
  using IncomingTransfer = SnapshotReceiver::IncomingTransfer;

  void OnMessage(std::string message) override {
    const auto transport = transport_.Acquire();
    if (!transport) return End(net::ToGrpcStatus(TransportNotStarted()));
    SnapshotReceiver* const receiver = transport->snapshot_receiver();
    if (!is_admitted_) {
      const StatusOr<SnapshotHeader> header = Decode<SnapshotHeader>(message);
      const Status status = header.ok() ? transport->ValidateHello(header->hello) : header.status();
      if (!status.ok()) return End(net::ToGrpcStatus(status));
      is_admitted_ = true;
      return Run(receiver, [this, receiver, header = *header] { return Begin(receiver, header); });
    }
    Run(receiver,
        [this, receiver, message = std::move(message)] { return Write(receiver, message); });
  }
  void OnPeerClosed() override {
    End({absl::StatusCode::kAborted, "the stream ended before the snapshot was complete"});
  }

  // Runs `step` on the receiver thread. Ends the stream if the step fails or completes the
  // snapshot, and otherwise reads the next message.
  template <typename Step>
  void Run(SnapshotReceiver* receiver, Step step) {
    const bool submitted = receiver->Run([self = shared_from_this(), this, step = std::move(step)] {
      const StatusOr<bool> is_complete = step();
      if (!is_complete.ok()) return End(net::ToGrpcStatus(is_complete.status()));
      *is_complete ? End(net::GrpcStatus::Ok()) : ReadNext();
    });
    if (!submitted)
      End(net::ToGrpcStatus(MakeError(Reason::kOverloaded, "too many incoming snapshots")));
  }
  StatusOr<bool> Begin(SnapshotReceiver* receiver, const SnapshotHeader& header) {
    VECTRON_ASSIGN_OR_RETURN(snapshot_, receiver->Begin(header, this));
    if (snapshot_ == nullptr) return true;
    SnapshotProgress progress;
    progress.set_received_bytes(snapshot_->writer.received_bytes());
    Respond(Encode(progress));
    return false;
  }
  StatusOr<bool> Write(SnapshotReceiver* receiver, std::string_view message) {
    VECTRON_ASSIGN_OR_RETURN(const SnapshotChunk chunk, Decode<SnapshotChunk>(message));
    return receiver->Write(snapshot_, this, chunk);
  }

  DetachablePtr<RaftTransport>& transport_;
  bool is_admitted_ = false;
  std::shared_ptr<IncomingTransfer> snapshot_;  // Accessed only by the receiver thread.
};

}  // namespace

std::shared_ptr<IncomingCall> MakeMessageStreamHandler(DetachablePtr<RaftTransport>* transport) {
  return std::make_shared<IncomingMessages>(transport);
}

std::shared_ptr<IncomingCall> MakeSnapshotStreamHandler(DetachablePtr<RaftTransport>* transport) {
  return std::make_shared<IncomingSnapshot>(transport);
}

}  // namespace vectron::cluster
