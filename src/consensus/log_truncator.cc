#include "consensus/log_truncator.h"

#include <algorithm>
#include <chrono>

namespace vectron::consensus {
namespace {

// A log below both thresholds is not truncated.
constexpr uint64_t kTruncateThresholdBytes = 256 << 10;
constexpr uint64_t kTruncateThresholdEntries = 4096;
// A leader retains entries for an inactive follower until the log exceeds LogBytesLimit(). For an
// active follower, it retains them until the log exceeds this multiple of that limit.
constexpr uint64_t kLaggingLogFactor = 4;
// Minimum per-group log size limit, regardless of the number of groups.
constexpr uint64_t kLogBytesLimitMin = 1 << 20;
// Delay before asking the state machine to flush again, if the previous request did not advance
// its durable index (the last log index whose effects it has persisted).
constexpr std::chrono::seconds kFlushRetryInterval{10};
// Longer than the pauses of a steady workload, whose flushes would otherwise write small files.
constexpr std::chrono::seconds kQuietTime{15};
// A group has slowed if its log exceeds both this size and this multiple of its growth in
// kQuietTime. A steady workload thus causes at most one such flush in eight minutes.
constexpr uint64_t kSlowedLogBytesMin = 8 << 20;
constexpr uint64_t kSlowedLogFactor = 32;

}  // namespace

bool LogTruncator::ExceedsRetentionLimit() const {
  return services_->log->GroupBytes(replica_->group()) > kLaggingLogFactor * LogBytesLimit();
}

void LogTruncator::ObserveActivity(bool is_hibernated, TimePoint now) {
  const RawNode::Status status = node_->GetStatus();
  if (std::exchange(last_index_, status.last_index) != status.last_index) last_index_seen_at_ = now;
  is_quiet_ = is_hibernated && now - last_index_seen_at_ >= kQuietTime;

  const bool was_truncated = status.first_index != sample_.first_index;
  if (!was_truncated && now - sample_.time < kQuietTime) return;
  const uint64_t bytes = services_->log->GroupBytes(replica_->group());
  const uint64_t growth_bytes = bytes - std::min(bytes, sample_.bytes);
  const bool has_slowed =
      !was_truncated && bytes > std::max(kSlowedLogBytesMin, kSlowedLogFactor * growth_bytes);
  slowed_after_ = has_slowed ? sample_.last_index : LogIndex();
  sample_ = {now, status.first_index, status.last_index, bytes};
}

bool LogTruncator::AreAllPeersReachable() const {
  const auto& nodes = node_->membership().nodes;
  return std::none_of(nodes.begin(), nodes.end(),
                      [&](const auto& peer) { return peers_->IsUnreachable(peer.first); });
}

// Returns this group's log size limit. All groups on the node share `log_bytes_total` equally.
uint64_t LogTruncator::LogBytesLimit() const {
  const HostOptions& options = *services_->options;
  return std::min(options.flush_threshold_bytes,
                  std::max(services_->PerGroupShareOf(options.log_bytes_total), kLogBytesLimitMin));
}

// A follower retains some entries because it may become leader and need to send them. Returns how
// many to retain: the number of average-sized entries that fill half the log size limit, up to
// kTruncateThresholdEntries.
uint64_t LogTruncator::FollowerRetainedEntries(uint64_t entries, uint64_t bytes) const {
  // A leader hibernates only when every replica that it can reach has all entries.
  if (is_quiet_ && bytes > kLogBytesLimitMin && AreAllPeersReachable()) return 0;
  return std::min(kTruncateThresholdEntries, entries * (LogBytesLimit() / 2) / bytes);
}

// Returns the index up to which the log can be truncated, or 0 if all entries are needed. An entry
// can be removed once it is durable in the state machine and replicated to all followers. A
// follower is ignored if it is so far behind that sending it a snapshot is cheaper.
LogIndex LogTruncator::TruncationPoint(const RawNode::Status& status, LogIndex durable,
                                       uint64_t entries, uint64_t bytes) const {
  LogIndex point = std::min(durable, status.applied);
  // A follower that is receiving a snapshot will need the entries after the snapshot's index. If
  // the disk is full, truncate them anyway; the follower will then need a newer snapshot.
  if (services_->disk_full()) return point;
  point = outgoing_snapshots_->LimitTruncation(point);
  // `requested_truncation_index_` is the index up to which Host::RequestLogTruncation has asked for
  // truncation. Entries up to it are retained only by a leader, for followers that are actively
  // catching up.
  if (!status.is_leader()) {
    const uint64_t keep = status.is_sole_voter ? 0 : FollowerRetainedEntries(entries, bytes);
    LogIndex unneeded = requested_truncation_index_;
    if (slowed_after_ > unneeded && AreAllPeersReachable()) unneeded = slowed_after_;
    return std::max(std::min(point, unneeded),
                    LogIndex(point.value() > keep ? point.value() - keep : 0));
  }
  const uint64_t limit = LogBytesLimit();
  for (const RawNode::Progress& p : node_->GetProgress()) {
    if (p.replica == replica_->self() || p.needs_snapshot) continue;
    // Retain less log for an inactive follower than for one that is merely lagging.
    if (bytes > (p.recent_active ? kLaggingLogFactor : 1) * limit) continue;
    const bool is_stuck = peers_->IsUnreachable(p.replica) || peers_->IsCatchUpPaused(p.replica);
    point =
        std::min(point, is_stuck ? std::max(p.matched, requested_truncation_index_) : p.matched);
  }
  return point;
}

std::optional<LogTruncator::Plan> LogTruncator::MakePlan() const {
  const uint64_t bytes = services_->log->GroupBytes(replica_->group());
  if (bytes == 0) return std::nullopt;
  const RawNode::Status status = node_->GetStatus();
  const LogIndex durable = replica_->machine().DurableIndex();
  const uint64_t entries = status.last_index.value() - status.first_index.value() + 1;
  const LogIndex point = TruncationPoint(status, durable, entries, bytes);
  const uint64_t threshold_bytes =
      std::min(kTruncateThresholdBytes, services_->options->flush_threshold_bytes / 4);
  const bool should_truncate = bytes >= threshold_bytes || entries >= kTruncateThresholdEntries ||
                               requested_truncation_index_ >= status.first_index;
  Plan plan{std::nullopt, bytes, entries, durable};
  if (should_truncate && point >= status.first_index) plan.truncate_to = point;
  return plan;
}

void LogTruncator::RequestFlushIfNeeded(const Plan& plan, TimePoint now) {
  const uint64_t limit = is_quiet_ ? std::min(LogBytesLimit(), kLogBytesLimitMin) : LogBytesLimit();
  const bool is_large = plan.bytes > limit || slowed_after_ > plan.durable ||
                        plan.entries > services_->options->flush_threshold_entries;
  const bool must_free_space = services_->disk_full() && plan.bytes >= kTruncateThresholdBytes;
  if (!is_large && !must_free_space) return;
  // A flush helps only with entries that are applied but not yet durable. Skip it if there are
  // none. Unless the disk is full, also skip it if they are less than a quarter of the log, which
  // happens when the log is large because of a lagging follower or many unapplied entries.
  const LogIndex applied = replica_->applied();
  if (applied <= plan.durable ||
      (!must_free_space && 4 * (applied.value() - plan.durable.value()) < plan.entries)) {
    return;
  }
  if (last_flush_request_.has_value() && last_flush_request_->first == plan.durable &&
      last_flush_request_->second + kFlushRetryInterval > now) {
    return;
  }
  last_flush_request_ = {plan.durable, now};
  replica_->machine().RequestFlush();
}

}  // namespace vectron::consensus
