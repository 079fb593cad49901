#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "common/clock.h"
#include "common/error.h"
#include "common/mutex.h"
#include "rpc/client/client_call.h"
#include "rpc/client/client_session.h"
#include "rpc/frame_sender.h"
#include "rpc/owned_fd.h"

namespace vectron::rpc {

class ClientLoop;

struct ClientConnectionOptions {
  std::string address;  // HOST:PORT, for messages and for the server
  // From the first attempt to the server's first words.
  std::chrono::milliseconds connect_timeout{1'000};
  // The server is pinged at this interval, and considered lost if nothing arrives within the
  // timeout. Time that a ping spends behind data on a slow link does not count.
  std::chrono::milliseconds keepalive_interval{1'000};
  std::chrono::milliseconds keepalive_timeout{2'000};
  // Also without calls under way.
  bool is_always_watched = false;
  // What is sent cannot wait behind the requests of others (GrpcServerOptions::urgent_services).
  bool is_urgent = false;
};

// A connection to a server: its socket and its session. What is received belongs to the thread of
// its loop. What a call has to send is sent by the thread that brings it, or, on the loop's own
// thread, all at once a little later.
class ClientConnection : public std::enable_shared_from_this<ClientConnection> {
 public:
  // Who made it; told on the loop's thread.
  class Owner {
   public:
    virtual ~Owner() = default;
    // The server has answered: calls may begin.
    virtual void OnReady(const std::shared_ptr<ClientConnection>& connection) = 0;
    // The last, once; the calls have ended.
    virtual void OnOver(const std::shared_ptr<ClientConnection>& connection, const Status& why) = 0;
  };

  // `socket` is being connected. `loop` outlives the connection.
  ClientConnection(const ClientConnectionOptions& options, ClientLoop* loop, OwnedFd socket,
                   std::weak_ptr<Owner> owner);
  ~ClientConnection();

  // Any thread. False if it takes no more calls: the call is to be made elsewhere.
  bool Start(const std::shared_ptr<ClientCall>& call);
  void Resume(ClientCall* call);

  // For the loop's thread. False: the connection is over, Close it ---------------------

  int fd() const { return socket_.get(); }
  const ClientConnectionOptions& options() const { return options_; }
  // `events` of epoll; `buffer` is for what is received.
  bool OnReady(uint32_t events, std::span<char> buffer);
  // `has_slept`: nothing was looked at for a while, so that nobody's silence counts.
  bool OnTick(TimePoint now, bool has_slept);
  bool Settle();
  void Close();
  // Whether it is among those that the loop is to settle: the loop's.
  bool is_unsettled = false;
  // Over because the server fell silent, so that a new connection promises nothing.
  bool is_given_up() const { return is_given_up_; }
  std::string why_over() const { return why_over_.empty() ? "the connection broke" : why_over_; }

 private:
  // Acts on the session, sends what comes of it, now or later, then tells the calls.
  template <typename Act>
  void With(Act&& act);
  void Flush() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Await(bool room) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool Receive(std::span<char> buffer);
  bool Fail(std::string_view why);
  Status WhyOver() const;
  bool IsPingOverdue(TimePoint now);

  const ClientConnectionOptions options_;
  ClientLoop& loop_;
  const OwnedFd socket_;
  const std::weak_ptr<Owner> owner_;

  Mutex mutex_;
  ClientSession session_ ABSL_GUARDED_BY(mutex_);
  FrameSender sender_ ABSL_GUARDED_BY(mutex_);
  // The socket, until the loop says otherwise: also while it is being connected.
  bool is_full_ ABSL_GUARDED_BY(mutex_) = true;
  bool awaits_room_ ABSL_GUARDED_BY(mutex_) = true;  // the loop does

  // Of the loop's thread.
  const TimePoint opened_at_;
  std::string why_over_;
  bool is_given_up_ = false;
  bool is_connected_ = false;
  bool is_ready_ = false;
  bool is_heard_ = false;  // since the last tick
  TimePoint heard_at_;     // at the tick after that
  TimePoint pinged_at_;
  uint64_t acknowledged_bytes_ = 0;  // by TCP, when a ping was last checked
  bool is_pinged_ = false;           // since it was heard
};

}  // namespace vectron::rpc
