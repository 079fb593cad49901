#include "cluster/peer/placement_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/responder.h"
#include "base/retry_window.h"
#include "cluster/peer/peer_channel.h"
#include "cluster/peer/placement_stub.h"

namespace vectron::cluster {
namespace {

constexpr std::chrono::seconds kHeartbeatTotalTimeout{2};

// Returns true if a retry, on this member or another, may succeed.
bool IsTransient(const Status& status) {
  if (IsFenceNotCommitted(status)) return false;
  switch (ReasonOf(status)) {
    case Reason::kNotLeader:
    case Reason::kUnavailable:
    case Reason::kStarting:
    case Reason::kShuttingDown:
    case Reason::kTooManyConnections:
    case Reason::kOverloaded:
    case Reason::kDeadlineExceeded:
    case Reason::kUnknownRoute:
    case Reason::kCorruption:  // The member that responded has stopped applying its log.
    case Reason::kIncompatibleFormat:
      return true;
    default:
      return false;
  }
}

}  // namespace

// A placement driver member, or a node that may be one, to which a request can be sent.
struct PlacementClient::Member {
  std::string name;  // A unique key that is stable across member lists.
  std::optional<NodeId> node;
  std::shared_ptr<PlacementApi> stub;  // Null for the member in this process.
};

// The retry state of one call. Makes attempts until one returns a final result.
template <typename Response>
class PlacementClient::Request : public std::enable_shared_from_this<Request<Response>> {
 public:
  using Invoke = std::function<void(PlacementApi&, Callback<Response>)>;

  Request(PlacementClient* client, Kind kind, Deadline deadline, Invoke invoke_api,
          Callback<Response> done)
      : client_(*client),
        kind_(kind),
        deadline_(deadline),
        invoke_api_(std::move(invoke_api)),
        responder_(std::move(done)) {}

  // Sends the request to the next member that has not been tried in this round. A round is one pass
  // over the member list.
  void TryNextMember() {
    std::shared_ptr<const Members> members;
    const Member* member = nullptr;
    int attempt = 0;
    {
      MutexLock lock(mutex_);
      if (!responder_.pending()) return;
      if (members_ == nullptr) {
        members_ = client_.CurrentMembers();
        tried_members_.clear();
      }
      members = members_;
      member = ChooseMember();
      if (member != nullptr) {
        tried_members_.push_back(member);
        ++in_flight_;
        attempt = ++attempt_count_;
      } else if (in_flight_ > 0) {
        return;
      }
    }
    if (member == nullptr) return ScheduleNextRound();
    if (kind_ == Kind::kRead) ScheduleHedgedRequest(attempt);
    Callback<Response> done = [self = this->shared_from_this(), members,
                               member](StatusOr<Response> response) {
      self->OnResponse(*member, std::move(response));
    };
    if (member->stub != nullptr) return invoke_api_(*member->stub, std::move(done));
    const auto local = client_.local_.Acquire();
    if (local) return invoke_api_(*local, std::move(done));
    done(MakeError(Reason::kUnavailable, "this node is no longer a placement driver member"));
  }

 private:
  // Picks a member that has not been tried in this round: the one that an earlier error named as
  // the leader, or else the first in the list. The list starts with the preferred member, which is
  // the one that most recently handled a call successfully.
  const Member* ChooseMember() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const Member* next = nullptr;
    for (const Member& member : *members_) {
      if (std::ranges::contains(tried_members_, &member)) continue;
      if (leader_hint_.has_value() && member.node == leader_hint_) return &member;
      if (next == nullptr) next = &member;
    }
    return next;
  }

  void ScheduleHedgedRequest(int attempt) {
    client_.channels_.RunAfter(client_.options_.hedge_after,
                               [weak = this->weak_from_this(), attempt] {
                                 const auto self = weak.lock();
                                 if (self == nullptr) return;
                                 {
                                   MutexLock lock(self->mutex_);
                                   if (self->attempt_count_ != attempt) return;
                                 }
                                 self->TryNextMember();
                               });
  }

  void OnResponse(const Member& member, StatusOr<Response> response) {
    const bool should_retry = !response.ok() && IsTransient(response.status());
    // An error that arrives after the deadline is usually just a timeout, so it does not replace an
    // earlier error.
    const bool is_late = clock_.Now() >= deadline_;
    {
      MutexLock lock(mutex_);
      --in_flight_;
      if (should_retry) retry_window_.RecordFailure(response.status(), clock_.Now());
      if (should_retry && (!is_late || failure_.ok())) {
        // The node at a seed address might not be a member, so its error does not replace an
        // earlier error.
        if (failure_.ok() || member.node.has_value()) {
          failure_ = response.status();
        }
        leader_hint_ = LeaderHint(response.status());
      }
    }
    if (should_retry) return TryNextMember();
    // Try this member first in later calls, unless this call was a watch. Even a member with a
    // stale cluster map can respond to a watch.
    if (response.ok() && kind_ != Kind::kWatch) client_.Prefer(member);
    Finish(std::move(response));
  }

  void Finish(StatusOr<Response> response) {
    std::optional<Responder<Response>> responder;
    {
      MutexLock lock(mutex_);
      if (!responder_.pending()) return;
      responder.emplace(std::move(responder_));
    }
    (*responder)(std::move(response));
  }

  // Starts another round after a delay, once every member has failed.
  void ScheduleNextRound() {
    Status failure;
    bool is_exhausted = false;
    {
      MutexLock lock(mutex_);
      members_ = nullptr;
      failure = failure_;
      is_exhausted = retry_window_.IsExhausted();
    }
    if (is_exhausted) {
      return Finish(MakeError(Reason::kUnavailable,
                              fmt::format("the placement driver is unavailable (last error: {})",
                                          std::string(failure.message()))));
    }
    const Duration delay = client_.options_.retry_delay;
    if (kind_ == Kind::kWatch || clock_.Now() + delay >= deadline_) {
      if (failure.ok()) {
        failure = MakeError(Reason::kUnavailable, "no placement driver member is known");
      }
      return Finish(std::move(failure));
    }
    client_.channels_.RunAfter(delay, [self = this->shared_from_this()] { self->TryNextMember(); });
  }

  PlacementClient& client_;
  // A response to a hedged request may arrive after the client is destroyed.
  const Clock& clock_ = client_.channels_.runtime();
  const Kind kind_;
  const Deadline deadline_;
  const Invoke invoke_api_;

  Mutex mutex_;
  Responder<Response> responder_ ABSL_GUARDED_BY(mutex_);
  // The members for the current round.
  std::shared_ptr<const Members> members_ ABSL_GUARDED_BY(mutex_);
  std::vector<const Member*> tried_members_ ABSL_GUARDED_BY(mutex_);
  int in_flight_ ABSL_GUARDED_BY(mutex_) = 0;
  int attempt_count_ ABSL_GUARDED_BY(mutex_) = 0;
  Status failure_ ABSL_GUARDED_BY(mutex_);  // The most recent error.
  RetryWindow retry_window_ ABSL_GUARDED_BY(mutex_);
  std::optional<NodeId> leader_hint_ ABSL_GUARDED_BY(mutex_);
};

PlacementClient::PlacementClient(const PlacementClientOptions& options, PeerChannels* channels,
                                 PeerDirectory* directory)
    : options_(options),
      channels_(*channels),
      directory_(*directory),
      seed_addresses_(options.addresses) {}

PlacementClient::~PlacementClient() = default;

// Member list --------------------------------------------------------------------------

void PlacementClient::AddSeedAddresses(std::vector<std::string> addresses) {
  MutexLock lock(mutex_);
  for (std::string& address : addresses) {
    if (std::ranges::contains(seed_addresses_, address)) continue;
    seed_addresses_.push_back(std::move(address));
    members_ = nullptr;
  }
}

void PlacementClient::SetLocalMember(NodeId self, PlacementApi* placement) {
  {
    MutexLock lock(mutex_);
    self_ = placement == nullptr ? std::nullopt : std::optional(self);
    members_ = nullptr;
  }
  local_.Set(placement);
}

void PlacementClient::SetFallbackMap(ClusterMapPtr map) {
  UpdateMap(map);
  MutexLock lock(mutex_);
  fallback_map_ = std::move(map);
}

ClusterMapPtr PlacementClient::Map() {
  MutexLock lock(mutex_);
  return map_;
}

Callback<ClusterMapPtr> PlacementClient::WithMapUpdate(Callback<ClusterMapPtr> done) {
  return [this, done = std::move(done)](StatusOr<ClusterMapPtr> map) mutable {
    if (map.ok() && *map != nullptr) {
      UpdateMap(*map);
      MutexLock lock(mutex_);
      fallback_map_ = nullptr;
    }
    done(std::move(map));
  };
}

void PlacementClient::UpdateMap(const ClusterMapPtr& map) {
  MutexLock lock(mutex_);
  if (map->version <= (map_ == nullptr ? 0 : map_->version)) return;
  map_ = map;
  member_nodes_.clear();
  for (const ShardReplica& replica : map->placement.replicas) member_nodes_.push_back(replica.node);
  members_ = nullptr;
  directory_.set_cluster_version(map->cluster_version);
  directory_.Update(map->nodes);
}

std::shared_ptr<const PlacementClient::Members> PlacementClient::CurrentMembers() {
  MutexLock lock(mutex_);
  const uint64_t version = directory_.version();
  if (std::exchange(directory_version_, version) != version) members_ = nullptr;
  if (members_ == nullptr) members_ = MakeMembers();
  return members_;
}

std::shared_ptr<const PlacementClient::Members> PlacementClient::MakeMembers() {
  Members members;
  const std::string preferred = preferred_member_;
  std::vector<NodeId> nodes = member_nodes_;
  if (self_.has_value() && !std::ranges::contains(nodes, *self_)) {
    nodes.insert(nodes.begin(), *self_);
  }
  // Also try every node with the placement role, because there may be no map yet, or the membership
  // may have changed since the map was fetched.
  for (const NodeInfo& info : directory_.All()) {
    if (!info.roles.placement || info.state == NodeState::kRemoved) continue;
    if (!std::ranges::contains(nodes, info.node)) nodes.push_back(info.node);
  }
  for (const NodeId node : nodes) members.push_back(MemberOf(node));
  // Include a seed address even if a node listed above has that address, because a node with a
  // different id may run there now.
  for (const std::string& address : seed_addresses_) {
    // Skip the address of a removed node. After an unsafe recovery of the placement driver, that
    // node may still run a member of the old Raft group (ADR 64). If a new node has the same
    // address, it is reached by its node id instead.
    const bool is_removed =
        map_ != nullptr &&
        std::any_of(map_->nodes.begin(), map_->nodes.end(), [&](const NodeInfo& info) {
          return info.state == NodeState::kRemoved && info.addresses.internal == address;
        });
    if (!is_removed) members.push_back(MemberAt(address));
  }
  std::stable_partition(members.begin(), members.end(),
                        [&](const Member& member) { return member.name == preferred; });
  return std::make_shared<const Members>(std::move(members));
}

PlacementClient::Member PlacementClient::MemberOf(NodeId node) {
  std::string name = fmt::format("node {}", node.value());
  if (node == self_) return {std::move(name), node, nullptr};
  std::shared_ptr<PlacementApi>& stub = stubs_[name];
  if (stub == nullptr) {
    auto channel = std::make_shared<PeerChannel>(&channels_, &directory_, node);
    stub = std::make_shared<PlacementStub>(&channels_.runtime(),
                                           std::bind_front(&PeerChannel::Call, channel));
  }
  return {std::move(name), node, stub};
}

PlacementClient::Member PlacementClient::MemberAt(const std::string& address) {
  std::shared_ptr<PlacementApi>& stub = stubs_[address];
  if (stub == nullptr) {
    // Create the channel now so that it lives as long as the stub.
    stub = std::make_shared<PlacementStub>(
        &channels_.runtime(),
        [&channels = channels_, channel = channels_.NewChannel(address, {.must_be_member = true})](
            const PeerCallOptions& options, std::string request, Callback<std::string> done) {
          if (!channel.ok()) return done(channel.status());
          channels.CallBytes(channel->get(), options, std::move(request), std::move(done));
        });
  }
  return {address, std::nullopt, stub};
}

void PlacementClient::Prefer(const Member& member) {
  MutexLock lock(mutex_);
  if (preferred_member_ == member.name) return;
  preferred_member_ = member.name;
  members_ = nullptr;
}

// Calls ----------------------------------------------------------------------------------

template <typename Response>
void PlacementClient::Start(Kind kind, Deadline deadline,
                            std::function<void(PlacementApi&, Callback<Response>)> invoke_api,
                            Callback<Response> done) {
  std::make_shared<Request<Response>>(this, kind, deadline, std::move(invoke_api), std::move(done))
      ->TryNextMember();
}

void PlacementClient::CreateCollection(CollectionSettings settings, Deadline deadline,
                                       Callback<CollectionInfo> done) {
  Start<CollectionInfo>(
      Kind::kMutation, deadline,
      [settings = std::move(settings), deadline](PlacementApi& api, auto responder) {
        api.CreateCollection(settings, deadline, std::move(responder));
      },
      std::move(done));
}

void PlacementClient::DropCollection(std::string name, Deadline deadline, Callback<bool> done) {
  Start<bool>(
      Kind::kMutation, deadline,
      [name = std::move(name), deadline](PlacementApi& api, auto responder) {
        api.DropCollection(name, deadline, std::move(responder));
      },
      std::move(done));
}

void PlacementClient::GetMap(Deadline deadline, Callback<ClusterMapPtr> done) {
  Start<ClusterMapPtr>(
      Kind::kRead, deadline,
      [deadline](PlacementApi& api, auto responder) { api.GetMap(deadline, std::move(responder)); },
      WithMapUpdate(std::move(done)));
}

void PlacementClient::WatchMap(uint64_t known_version, Deadline deadline,
                               Callback<ClusterMapPtr> done) {
  ClusterMapPtr cached;
  {
    MutexLock lock(mutex_);
    cached = fallback_map_;
  }
  if (cached != nullptr && cached->version > known_version) return done(std::move(cached));
  Start<ClusterMapPtr>(
      Kind::kWatch, deadline,
      [known_version, deadline](PlacementApi& api, auto responder) {
        api.WatchMap(known_version, deadline, std::move(responder));
      },
      WithMapUpdate(std::move(done)));
}

void PlacementClient::ChangeCluster(ClusterChange change, Deadline deadline,
                                    Callback<uint64_t> done) {
  Start<uint64_t>(
      Kind::kMutation, deadline,
      [change = std::move(change), deadline](PlacementApi& api, auto responder) {
        api.ChangeCluster(change, deadline, std::move(responder));
      },
      std::move(done));
}

// Register and Heartbeat are idempotent, so they are retried and hedged like reads.
void PlacementClient::Register(RegisterRequest request, Deadline deadline,
                               Callback<RegisterResponse> done) {
  Start<RegisterResponse>(
      Kind::kRead, deadline,
      [request = std::move(request), deadline](PlacementApi& api, auto responder) {
        api.Register(request, deadline, std::move(responder));
      },
      std::move(done));
}

void PlacementClient::Heartbeat(HeartbeatRequest request, Callback<HeartbeatResponse> done) {
  Start<HeartbeatResponse>(
      Kind::kRead, channels_.Now() + kHeartbeatTotalTimeout,
      [request = std::move(request)](PlacementApi& api, auto responder) {
        api.Heartbeat(request, std::move(responder));
      },
      std::move(done));
}

void PlacementClient::GetStatus(Deadline deadline, Callback<ClusterStatus> done) {
  Start<ClusterStatus>(
      Kind::kRead, deadline,
      [deadline](PlacementApi& api, auto responder) {
        api.GetStatus(deadline, std::move(responder));
      },
      std::move(done));
}

}  // namespace vectron::cluster
