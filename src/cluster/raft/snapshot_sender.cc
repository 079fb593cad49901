#include "cluster/raft/snapshot_sender.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/runtime.h"
#include "cluster/raft/convert_raft.h"
#include "cluster/raft/snapshot_files.h"
#include "net/grpc/status.h"

namespace vectron::cluster {
namespace {

Status ShuttingDown() { return MakeError(Reason::kShuttingDown, "the process is shutting down"); }

}  // namespace

// Sends one snapshot in chunks over a gRPC stream. If the stream breaks, opens a new one and
// resumes. The event loop thread manages the streams, and the file I/O thread (Environment::files)
// reads the chunks from disk.
class SnapshotSender::Transfer : public std::enable_shared_from_this<Transfer> {
 public:
  Transfer(SnapshotSender* sender, NodeId to, consensus::SnapshotTransfer snapshot, Done done)
      : sender_(*sender),
        options_(sender->options_),
        environment_(sender->environment_),
        to_(to),
        snapshot_(std::move(snapshot)),
        done_(std::move(done)),
        backoff_(options_.retry_delay) {}

  void Start() {
    {
      // Time spent in the sender's queue does not count towards the progress timeout.
      MutexLock lock(mutex_);
      last_progress_at_ = environment_.loop->Now();
    }
    const bool submitted = environment_.read_pool->TrySubmit([self = shared_from_this()] {
      StatusOr<std::vector<SnapshotFile>> files = ListSnapshot(self->snapshot_.dir);
      if (!files.ok()) return self->End(files.status());
      self->reader_.emplace(self->snapshot_.dir, *std::move(files));
      self->environment_.loop->Post([self] {
        self->Dial();
        self->CheckProgress();
      });
    });
    if (!submitted) End(ShuttingDown());
  }

  // Ends the transfer and invokes its callback. Later calls do nothing.
  void End(const Status& status) {
    std::shared_ptr<net::ClientChannel> channel;
    {
      MutexLock lock(mutex_);
      if (std::exchange(has_ended_, true)) return;
      channel = channel_;
    }
    if (channel != nullptr) channel->Close();
    std::exchange(done_, nullptr)(status);
    sender_.OnDone(shared_from_this());
  }

 private:
  class Stream;

  void Dial();
  StatusOr<std::shared_ptr<net::ClientChannel>> ChannelTo(const NodeInfo& peer)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void DialLater();
  void CheckProgress();
  // Called when the receiver reports the offset to resume from.
  void OnProgress(const std::shared_ptr<Stream>& stream, uint64_t position);
  void OnEnd(const Stream* stream, const net::CallOutcome& outcome);

  // Reads the next chunk, or the chunk at the byte offset `position` if that is set. Passes the
  // chunk to the stream as soon as the rate limit allows.
  void ReadNext(const std::shared_ptr<Stream>& stream, std::optional<uint64_t> position);
  void QueueChunk(const std::shared_ptr<Stream>& stream, const SnapshotChunk& chunk);
  bool IsCurrent(const Stream* stream) {
    MutexLock lock(mutex_);
    return !has_ended_ && stream_.get() == stream;
  }
  // Returns false if no chunk is ready.
  bool TakeChunk(const std::shared_ptr<Stream>& stream, std::string* message, bool* is_last);

  SnapshotSender& sender_;
  const SnapshotSenderOptions& options_;
  const Environment& environment_;
  const NodeId to_;
  const consensus::SnapshotTransfer snapshot_;
  const uint64_t id_ = environment_.loop->runtime().NewSeed();
  Done done_;
  // Accessed only by the file I/O thread once the first stream has started.
  std::optional<SnapshotReader> reader_;

  Mutex mutex_;
  bool has_ended_ ABSL_GUARDED_BY(mutex_) = false;
  std::shared_ptr<net::ClientChannel> channel_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<Stream> stream_ ABSL_GUARDED_BY(mutex_);
  std::optional<std::string> chunk_ ABSL_GUARDED_BY(mutex_);  // The serialized chunk to send next.
  bool is_last_ ABSL_GUARDED_BY(mutex_) = false;              // `chunk_` is the last chunk.
  TimePoint last_progress_at_ ABSL_GUARDED_BY(mutex_);

  Duration backoff_;  // Backoff before the next stream. Accessed only by the loop thread.
};

class SnapshotSender::Transfer::Stream final : public net::ClientCall,
                                               public std::enable_shared_from_this<Stream> {
 public:
  Stream(std::shared_ptr<Transfer> transfer, const SnapshotHeader& header)
      : net::ClientCall({.method = "/vectron.peer.Raft/Snapshot", .message_bytes_max = 4 << 10}),
        transfer_(std::move(transfer)),
        header_(Encode(header)) {}

 private:
  Next TakeNextMessage(std::string* message) override {
    if (!header_.empty()) {
      *message = std::exchange(header_, {});
      return Next::kMessage;
    }
    bool is_last = false;
    if (!transfer_->TakeChunk(shared_from_this(), message, &is_last)) return Next::kNothing;
    return is_last ? Next::kLastMessage : Next::kMessage;
  }
  void OnMessage(std::string message) override {
    const StatusOr<SnapshotProgress> progress = Decode<SnapshotProgress>(message);
    if (progress.ok()) transfer_->OnProgress(shared_from_this(), progress->received_bytes());
  }
  void OnEnd(net::CallOutcome outcome) override { transfer_->OnEnd(this, outcome); }

  const std::shared_ptr<Transfer> transfer_;
  std::string header_;
};

void SnapshotSender::Transfer::Dial() {
  const std::optional<NodeInfo> peer = environment_.directory->Find(to_);
  if (!peer.has_value() || peer->addresses.internal.empty()) return DialLater();
  std::shared_ptr<net::ClientChannel> channel;
  std::shared_ptr<Stream> stream;
  {
    MutexLock lock(mutex_);
    if (has_ended_) return;
    const auto created = ChannelTo(*peer);
    if (created.ok()) {
      channel = channel_ = *created;
      const SnapshotHeader header{.hello = MakeStreamHello(*peer, sender_.self_),
                                  .transfer_id = id_,
                                  .name = snapshot_.name,
                                  .message = snapshot_.message,
                                  .files = reader_->files()};
      stream = stream_ = std::make_shared<Stream>(shared_from_this(), header);
    }
  }
  if (channel == nullptr) return DialLater();
  channel->Start(std::move(stream));
}

StatusOr<std::shared_ptr<net::ClientChannel>> SnapshotSender::Transfer::ChannelTo(
    const NodeInfo& peer) {
  if (channel_ != nullptr && channel_->address() == peer.addresses.internal) return channel_;
  net::ClientChannelOptions options;
  options.connection.address = peer.addresses.internal;
  // By default, a channel rejects calls for a while after it has failed to connect. Disable that,
  // because the transfer has its own backoff.
  options.fail_fast_duration = std::chrono::milliseconds(0);
  return environment_.identity->MakeChannel(options, {.store = peer.store}, environment_.loop);
}

void SnapshotSender::Transfer::DialLater() {
  environment_.loop->PostAfter(backoff_, [self = shared_from_this()] { self->Dial(); });
  backoff_ = std::min<Duration>(2 * backoff_, options_.retry_delay_max);
}

// A periodic check that fails the transfer if it has stalled for any reason.
void SnapshotSender::Transfer::CheckProgress() {
  bool is_stuck = false;
  {
    MutexLock lock(mutex_);
    if (has_ended_) return;
    is_stuck = environment_.loop->Now() - last_progress_at_ >= options_.progress_timeout;
  }
  if (is_stuck) {
    return End(MakeError(Reason::kUnavailable,
                         fmt::format("snapshot transfer to node {} made no progress for {} s",
                                     to_.value(), options_.progress_timeout.count() / 1'000)));
  }
  environment_.loop->PostAfter(options_.progress_timeout / 8,
                               [self = shared_from_this()] { self->CheckProgress(); });
}

void SnapshotSender::Transfer::OnProgress(const std::shared_ptr<Stream>& stream,
                                          uint64_t position) {
  backoff_ = options_.retry_delay;
  ReadNext(stream, position);
}

void SnapshotSender::Transfer::OnEnd(const Stream* stream, const net::CallOutcome& outcome) {
  {
    MutexLock lock(mutex_);
    if (has_ended_ || stream_.get() != stream) return;
    stream_ = nullptr;
    chunk_.reset();
  }
  const Status status = net::FromGrpcStatus(outcome.status);
  const bool is_final = status.ok() || IsRejection(status) || ReasonOf(status) == Reason::kDiskFull;
  if (is_final) return End(status);
  DialLater();
}

void SnapshotSender::Transfer::ReadNext(const std::shared_ptr<Stream>& stream,
                                        std::optional<uint64_t> position) {
  const bool submitted =
      environment_.read_pool->TrySubmit([self = shared_from_this(), stream, position] {
        if (!self->IsCurrent(stream.get())) return;
        if (position.has_value()) self->reader_->SeekTo(*position);
        StatusOr<SnapshotChunk> chunk = self->reader_->Next(self->options_.chunk_bytes);
        if (!chunk.ok()) return self->End(chunk.status());
        const Duration delay = self->sender_.ReserveBandwidth(chunk->data().size());
        if (delay <= Duration::zero()) return self->QueueChunk(stream, *chunk);
        self->environment_.loop->PostAfter(
            delay, [self, stream, chunk = *std::move(chunk)] { self->QueueChunk(stream, chunk); });
      });
  if (!submitted) End(ShuttingDown());
}

void SnapshotSender::Transfer::QueueChunk(const std::shared_ptr<Stream>& stream,
                                          const SnapshotChunk& chunk) {
  std::string message = Encode(chunk);
  {
    MutexLock lock(mutex_);
    if (has_ended_ || stream_ != stream) return;
    chunk_ = std::move(message);
    is_last_ = chunk.is_last();
  }
  stream->Resume();
}

bool SnapshotSender::Transfer::TakeChunk(const std::shared_ptr<Stream>& stream,
                                         std::string* message, bool* is_last) {
  {
    MutexLock lock(mutex_);
    if (stream_ != stream || !chunk_.has_value()) return false;
    *message = *std::exchange(chunk_, std::nullopt);
    *is_last = is_last_;
    last_progress_at_ = environment_.loop->Now();
  }
  if (!*is_last) ReadNext(stream, std::nullopt);
  return true;
}

// SnapshotSender -----------------------------------------------------------------------

SnapshotSender::SnapshotSender(const LocalNodeIdentity& self, const SnapshotSenderOptions& options,
                               const Environment& environment)
    : self_(self), options_(options), environment_(environment) {}

SnapshotSender::~SnapshotSender() { Stop(); }

void SnapshotSender::Send(NodeId to, consensus::SnapshotTransfer snapshot, Done done) {
  auto transfer = std::make_shared<Transfer>(this, to, std::move(snapshot), std::move(done));
  Status rejection;
  {
    MutexLock lock(mutex_);
    if (is_stopped_) {
      rejection = ShuttingDown();
    } else if (waiting_.size() >= options_.waiting_max) {
      rejection =
          MakeError(Reason::kOverloaded,
                    fmt::format("{} snapshots are already queued for sending", waiting_.size()));
    } else {
      waiting_.push_back(transfer);
    }
  }
  if (!rejection.ok()) return transfer->End(rejection);
  StartQueuedTransfers();
}

void SnapshotSender::StartQueuedTransfers() {
  std::vector<std::shared_ptr<Transfer>> starting;
  {
    MutexLock lock(mutex_);
    while (!waiting_.empty() && running_.size() < static_cast<size_t>(options_.concurrent_max)) {
      starting.push_back(std::move(waiting_.front()));
      waiting_.pop_front();
      running_.insert(starting.back());
    }
  }
  for (const auto& transfer : starting) transfer->Start();
}

void SnapshotSender::OnDone(const std::shared_ptr<Transfer>& transfer) {
  {
    MutexLock lock(mutex_);
    running_.erase(transfer);
    if (running_.empty()) idle_.NotifyAll();
  }
  StartQueuedTransfers();
}

void SnapshotSender::Stop() {
  {
    MutexLock lock(mutex_);
    is_stopped_ = true;
  }
  FailAll();
}

void SnapshotSender::FailAll() {
  std::vector<std::shared_ptr<Transfer>> all;
  {
    MutexLock lock(mutex_);
    all.assign(waiting_.begin(), waiting_.end());
    all.insert(all.end(), running_.begin(), running_.end());
    waiting_.clear();
  }
  for (const auto& transfer : all) transfer->End(ShuttingDown());
  // Other threads may be ending some of the transfers right now.
  MutexLock lock(mutex_);
  while (!running_.empty()) idle_.Wait(mutex_);
}

Duration SnapshotSender::ReserveBandwidth(size_t bytes) {
  if (options_.bytes_per_second == 0) return Duration::zero();
  const std::chrono::duration<double> time(static_cast<double>(bytes) /
                                           static_cast<double>(options_.bytes_per_second));
  const TimePoint now = environment_.loop->Now();
  MutexLock lock(mutex_);
  const TimePoint begin = std::max(now, next_send_at_);
  next_send_at_ = begin + std::chrono::duration_cast<Duration>(time);
  return begin - now;
}

}  // namespace vectron::cluster
