#include "cluster/raft/snapshot_receiver.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>

#include "base/logging.h"

namespace vectron::cluster {
namespace {

// Number of completed transfers to remember, in case a sender missed the final status and retries.
constexpr size_t kCompletedTransfersMax = 256;

void RemoveSnapshotDir(const std::string& dir) {
  std::error_code error;
  std::filesystem::remove_all(dir, error);
  if (error) VECTRON_LOG_WARN("cannot remove {}: {}", dir, error.message());
}

}  // namespace

SnapshotReceiver::SnapshotReceiver(Runtime* runtime, const SnapshotReceiverOptions& options,
                                   RaftDispatcher* dispatcher)
    : clock_(*runtime),
      options_(options),
      dispatcher_(*dispatcher),
      thread_(runtime, {.name = "snapshot-write", .priority = ThreadPriority::kBackground}) {}

StatusOr<std::shared_ptr<SnapshotReceiver::IncomingTransfer>> SnapshotReceiver::Begin(
    const SnapshotHeader& header, const void* stream) {
  DropIdle();
  const Key key = KeyOf(header);
  if (std::ranges::contains(completed_transfers_, key))
    return nullptr;  // This snapshot has already been received.
  auto existing = transfers_.find(key);
  if (existing == transfers_.end()) {
    VECTRON_ASSIGN_OR_RETURN(SnapshotWriter writer, Accept(header));
    auto created = std::make_shared<IncomingTransfer>(IncomingTransfer{header, std::move(writer)});
    existing = transfers_.emplace(key, std::move(created)).first;
  }
  const std::shared_ptr<IncomingTransfer>& snapshot = existing->second;
  snapshot->stream = stream;
  snapshot->used_at = clock_.Now();
  return snapshot;
}

StatusOr<SnapshotWriter> SnapshotReceiver::Accept(const SnapshotHeader& header) {
  if (header.message.group == GroupId()) return InvalidArgument("snapshot header has no group id");
  VECTRON_RETURN_IF_ERROR(CheckSnapshotFiles(header.files));
  if (transfers_.size() >= options_.concurrent_max) {
    return MakeError(Reason::kOverloaded,
                     fmt::format("already receiving {} snapshots", options_.concurrent_max));
  }
  VECTRON_ASSIGN_OR_RETURN(const std::string dir,
                           dispatcher_.OfferSnapshot(header.hello.from.node, header.message.group,
                                                     header.name, TotalBytes(header.files)));
  // Discard any earlier transfer into the same directory. The sender has abandoned it.
  std::erase_if(transfers_, [&](const auto& entry) {
    const std::shared_ptr<IncomingTransfer>& other = entry.second;
    if (other->writer.dir() != dir) return false;
    other->stream = nullptr;
    return true;
  });
  RemoveSnapshotDir(dir);
  SnapshotWriter writer(dir, header.files);
  const Status status = writer.Begin();
  if (status.ok()) return writer;
  RemoveSnapshotDir(dir);
  return status;
}

StatusOr<bool> SnapshotReceiver::Write(const std::shared_ptr<IncomingTransfer>& snapshot,
                                       const void* stream, const SnapshotChunk& chunk) {
  if (snapshot->stream != stream) {
    return MakeError(Reason::kUnavailable, "another stream has taken over the snapshot transfer");
  }
  snapshot->used_at = clock_.Now();
  const Status status = snapshot->writer.Write(chunk);
  // The chunk is corrupt or out of sequence. Keep the transfer, so that the sender can resume it.
  if (ReasonOf(status) == Reason::kInvalidArgument) {
    return MakeError(Reason::kUnavailable, std::string(status.message()));
  }
  const Key key = KeyOf(snapshot->header);
  if (!status.ok()) {
    RemoveSnapshotDir(snapshot->writer.dir());
    transfers_.erase(key);
    snapshot->stream = nullptr;
    return status;
  }
  if (!chunk.is_last()) return false;
  const NodeId from = snapshot->header.hello.from.node;
  if (!dispatcher_.Deliver(
          from, {snapshot->header.name, snapshot->header.message, snapshot->writer.dir()})) {
    return MakeError(Reason::kUnavailable, "this node is not accepting snapshots at the moment");
  }
  transfers_.erase(key);
  completed_transfers_.push_back(key);
  if (completed_transfers_.size() > kCompletedTransfersMax) completed_transfers_.pop_front();
  return true;
}

void SnapshotReceiver::DropIdle() {
  const TimePoint now = clock_.Now();
  for (auto entry = transfers_.begin(); entry != transfers_.end();) {
    const std::shared_ptr<IncomingTransfer> snapshot = entry->second;
    if (now - snapshot->used_at < options_.resume_timeout) {
      ++entry;
      continue;
    }
    snapshot->stream = nullptr;
    RemoveSnapshotDir(snapshot->writer.dir());
    entry = transfers_.erase(entry);
  }
}

}  // namespace vectron::cluster
