#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>
#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/clock.h"
#include "base/error.h"
#include "base/fair_share.h"
#include "net/grpc/grpc_wire.h"
#include "net/grpc/http2_common.h"
#include "net/grpc/status.h"

namespace vectron::net {

class ServerCall;

// The parsed request headers of a call.
struct CallMetadata {
  std::string method;  // "/package.Service/Method"
  // The client's timeout, or nullopt if it has none.
  std::optional<Duration> timeout;
  std::string cluster_id = {};  // Set if the caller is a cluster node.
  // The values of the `api-key`, `authorization`, `x-request-id` and `traceparent` metadata. Empty
  // if absent.
  std::string api_key = {};
  std::string authorization = {};
  std::string offered_request_id = {};
  std::string traceparent = {};
  std::string_view peer_address = {};  // IP:PORT or [V6]:PORT. Valid for as long as the call.
};

// Per-call stream state: buffered request data and unsent response data. Owned by its ServerCall
// and accessed by the session.
class Http2Stream {
 public:
  Http2Stream(ServerCall* call, int32_t id, size_t message_bytes_max, TimePoint now,
              ClientId client = {})
      : call_(call),
        id_(id),
        first_client_(client),
        assembler_(message_bytes_max),
        opened_at_(now) {}

  // Changes whose share of the request buffers the stream uses. Call after it has been accepted.
  void SetClient(ClientId client) { buffered_->SetClient(client); }

  // Makes the trailers carry `id`.
  void SetRequestId(std::string id) { request_id_ = std::move(id); }

  // Whether the message that the last Read delivered is compressed. Stable until the next Read.
  bool is_read_message_compressed() const { return is_read_message_compressed_; }

 private:
  friend class Http2Session;

  static constexpr TimePoint kNever = TimePoint::max();

  ServerCall* const call_;
  const int32_t id_;
  const ClientId first_client_;
  bool is_open_ = true;  // The stream is still attached to the nghttp2 session.

  // Request state. The first message is assembled as its bytes arrive. The bytes of later messages
  // stay in pending_ until the handler calls Read. No flow-control credit is returned to the client
  // for bytes in pending_.
  MessageAssembler assembler_;
  std::string pending_;
  size_t pending_begin_ = 0;                        // Offset of the first unconsumed byte.
  std::optional<FairShare::Reservation> buffered_;  // The bytes in assembler_ and pending_.
  std::string* read_target_ = nullptr;              // Destination of the pending Read.
  bool is_read_message_compressed_ = false;
  bool input_ended_ = false;
  bool discards_input_ = false;
  bool first_message_received_ = false;
  // When the periodic timeout check first found the current message incomplete.
  TimePoint incomplete_since_ = kNever;
  std::string_view pending() const { return std::string_view(pending_).substr(pending_begin_); }
  size_t buffered_bytes() const { return assembler_.received_bytes() + pending().size(); }

  // An error in the request stream. It overrides the status that the handler returns.
  std::optional<GrpcStatus> input_error_;

  // Response state.
  bool response_started_ = false;  // The response headers have been submitted.
  bool write_pending_ = false;     // A Write is pending.
  bool is_finishing_ = false;
  bool end_stream_sent_ = false;  // END_STREAM has been sent.
  OutgoingMessage message_;
  GrpcStatus status_;
  std::string request_id_;

  const TimePoint opened_at_;
  Deadline deadline_ = kNoDeadline;
};

// A notification for a ServerCall.
struct CallEvent {
  enum class Kind {
    kAccepted,
    kRead,
    kReadFailed,
    kWritten,
    kWriteFailed,
    // Exactly one of these is the last event of a stream.
    kClosed,
    kAborted,  // The stream ended before the response was complete.
  };
  Kind kind;
  ServerCall* call;
};
using CallEvents = absl::InlinedVector<CallEvent, 4>;

// The server side of an HTTP/2 connection that carries gRPC calls. It does no I/O: the owner passes
// bytes in and takes bytes out. nghttp2 implements HTTP/2, and this class adds the gRPC layer.
// Notifications for calls are collected as events, which the owner dispatches later. Not
// thread-safe.
class Http2Session {
 public:
  struct Options {
    size_t message_bytes_max = 0;
    int streams_max = 0;
  };
  // Creates the call for a new request and returns its stream. Returns null if there are too many
  // calls, in which case the client may retry elsewhere.
  using Accept = std::function<Http2Stream*(int32_t id, CallMetadata metadata)>;

  // `received_bytes` limits the buffered request data of all sessions, and is not owned. A call
  // that exceeds its client's share fails with OVERLOADED.
  Http2Session(const Options& options, FairShare* received_bytes, Accept accept);
  // All streams must have been closed.
  ~Http2Session();
  Http2Session(const Http2Session&) = delete;
  Http2Session& operator=(const Http2Session&) = delete;

  // Processes bytes from the client. Returns false if the client does not use HTTP/2 at all.
  bool Receive(std::string_view bytes);
  // Allows the server preface to be sent before the client preface has arrived. The gRPC C++ client
  // may not send its preface until it next polls the socket, by which time its connect timeout can
  // have expired.
  void AllowEarlyServerPreface() { may_send_preface_ = true; }
  // Appends pending frames until `out` holds `bytes_max` or slightly more.
  void Send(size_t bytes_max, std::string* out);
  // Returns true if the session has nothing left to receive or send.
  bool IsFinished() const;
  // Returns true if the client triggers responses faster than it reads them. The owner should then
  // stop receiving.
  bool IsOutputQueueFull() const;
  CallEvents TakeEvents() {
    CallEvents events = std::move(events_);
    events_.clear();
    return events;
  }

  // Stream operations. See the ServerCall methods of the same names.
  void Read(Http2Stream* stream, std::string* message);
  void Write(Http2Stream* stream, std::string message);
  void Finish(Http2Stream* stream, GrpcStatus status);
  void WriteAndFinish(Http2Stream* stream, std::string message, std::string warnings = {});
  // Discards the rest of the request. `input_error` overrides the status that the handler returns.
  void Fail(Http2Stream* stream, const Status& input_error);

  // Aborts calls that are past their deadline. Also aborts calls that have waited for
  // `request_timeout` to receive their first message, or the rest of a later message.
  void AbortTimedOut(TimePoint now, Duration request_timeout);
  void AbortAll(const GrpcStatus& status);
  void Ping();
  // Sends GOAWAY and stops accepting calls. The session ends when its in-flight calls finish.
  void GoAway();
  // Refuses the connection: waits for a request, fails it with `status`, and then sends GOAWAY. If
  // only GOAWAY were sent, gRPC clients would reconnect in a loop until the call's deadline and
  // never report the reason.
  void Refuse(GrpcStatus status) { refusal_ = std::move(status); }
  // Called when the connection is gone. Detaches all streams.
  void Close();

  // Returns true once the client's SETTINGS frame has arrived.
  bool settings_received() const { return settings_received_; }
  // Returns true if the client asked to be served on the server's high-priority thread. It does so
  // by including kHighPrioritySetting in its SETTINGS frame.
  bool is_high_priority() const { return is_high_priority_; }
  size_t call_count() const { return streams_.size(); }

 private:
  struct Callbacks;
  // The request headers being received. HTTP/2 does not interleave header blocks, so the session
  // needs only one instance.
  struct RequestHeaders {
    std::string path;
    std::string http_method;
    std::string content_type;
    std::string cluster_id;
    std::string api_key;
    std::string authorization;
    std::string offered_request_id;
    std::string traceparent;
    std::optional<std::string> timeout;
    bool has_supported_compression = false;  // The grpc-encoding header is gzip or deflate.
    size_t bytes = 0;
  };

  void OnSettings(const nghttp2_settings& settings);
  void OnHeader(std::string_view name, std::string_view value);
  void OnRequestHeaders(int32_t id);
  void RejectWithHttpStatus(int32_t id, const char* http_status);
  void RefuseStream(int32_t id);
  void OnData(int32_t id, std::string_view bytes);
  void OnInputEnd(int32_t id);
  void OnStreamClosed(int32_t id);
  void OnEndStreamSent(int32_t id);
  // Called when nghttp2 failed to send a HEADERS frame.
  void OnHeadersNotSent(int32_t id);
  ssize_t ProvideResponseData(int32_t id, uint8_t* out, size_t bytes_max, uint32_t* flags);

  Http2Stream* Find(int32_t id) const;
  // Assembles buffered input into messages and delivers them to the call.
  void ProcessInput(Http2Stream* stream);
  static bool ShouldAssembleInput(const Http2Stream& stream);
  static bool IsRequestStalled(Http2Stream* stream, TimePoint now, Duration request_timeout);
  void FeedPending(Http2Stream* stream);
  // Passes bytes to the assembler and reopens the flow-control window by the amount consumed.
  size_t Feed(Http2Stream* stream, std::string_view bytes);
  // Updates the stream's share of the server-wide total of buffered request bytes.
  static void UpdateBufferedBytes(Http2Stream* stream);
  void StopInput(Http2Stream* stream);
  void SubmitResponse(Http2Stream* stream, std::string message);
  void SubmitStatus(int32_t id, const GrpcStatus& status, bool is_trailer);
  // Submits the trailers after the last message. Called from ProvideResponseData.
  void SubmitTrailers(int32_t id, const GrpcStatus& status, uint32_t* flags);
  // Aborts the stream. Sends `status`, or RST_STREAM if a message was partially sent.
  void Abort(Http2Stream* stream, const GrpcStatus& status);
  // Detaches the stream from the nghttp2 session and emits its final event.
  void Detach(Http2Stream* stream);
  void Emit(CallEvent::Kind kind, Http2Stream* stream) { events_.push_back({kind, stream->call_}); }

  const Options options_;
  FairShare& received_bytes_;
  const Accept accept_;
  Nghttp2Session http_;
  size_t preface_bytes_ = 0;  // Bytes of the client preface received so far.
  bool may_send_preface_ = false;
  bool settings_received_ = false;
  bool is_high_priority_ = false;
  std::optional<GrpcStatus> refusal_;
  bool refusal_sent_ = false;
  bool goaway_sent_ = false;
  bool is_failed_ = false;
  RequestHeaders headers_;
  absl::flat_hash_set<Http2Stream*> streams_;  // Open streams.
  // The statuses of aborted streams whose trailers have not been sent yet.
  absl::flat_hash_map<int32_t, GrpcStatus> pending_trailers_;
  CallEvents events_;
};

}  // namespace vectron::net
