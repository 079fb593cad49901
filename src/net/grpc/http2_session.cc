#include "net/grpc/http2_session.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/request_id.h"
#include "net/grpc/status.h"

namespace vectron::net {
namespace {

// Flow-control windows, which bound how much a client may send before a handler reads it.
constexpr int32_t kStreamWindowBytes = 1 << 20;
constexpr int32_t kConnectionWindowBytes = 16 << 20;
// Token bucket for incoming RST_STREAM frames: its size, and its refill rate per second. A client
// that exceeds this rate limit is disconnected.
constexpr uint64_t kResetBurst = 10'000;
constexpr uint64_t kResetRate = 1'000;
// Maximum number of outbound frames queued for a client that does not read.
constexpr size_t kOutboundFramesMax = 4'096;
// Requests up to this size, such as health checks, are accepted however much is buffered.
constexpr size_t kTinyRequestBytes = 1 << 10;
// Size limits for the status headers. nghttp2 cannot send a 64 KiB header block, and clients accept
// only 8 KiB.
constexpr size_t kStatusMessageBytesMax = 1'536;
constexpr size_t kStatusDetailsBytesMax = 6'000;

void ConfigureNghttp2(nghttp2_option* option) {
  // Flow control is manual. The window reopens as handlers consume data.
  nghttp2_option_set_no_auto_window_update(option, 1);
  nghttp2_option_set_no_closed_streams(option, 1);
  nghttp2_option_set_stream_reset_rate_limit(option, kResetBurst, kResetRate);
}

}  // namespace

// Callbacks that nghttp2 invokes from within Receive and Send.
struct Http2Session::Callbacks {
  static Http2Session& SessionOf(void* session) { return *static_cast<Http2Session*>(session); }

  static int OnBeginHeaders(nghttp2_session*, const nghttp2_frame*, void* self) {
    SessionOf(self).headers_ = {};
    return 0;
  }
  static int OnHeader(nghttp2_session*, const nghttp2_frame*, const uint8_t* name,
                      size_t name_bytes, const uint8_t* value, size_t value_bytes, uint8_t,
                      void* self) {
    SessionOf(self).OnHeader(ToView(name, name_bytes), ToView(value, value_bytes));
    return 0;
  }
  static int OnData(nghttp2_session*, uint8_t, int32_t id, const uint8_t* bytes, size_t size,
                    void* self) {
    SessionOf(self).OnData(id, ToView(bytes, size));
    return 0;
  }
  static int OnFrame(nghttp2_session*, const nghttp2_frame* frame, void* self) {
    const nghttp2_frame_hd& head = frame->hd;
    if (head.type == NGHTTP2_SETTINGS) SessionOf(self).OnSettings(frame->settings);
    if (head.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
      SessionOf(self).OnRequestHeaders(head.stream_id);
    }
    const bool may_end = head.type == NGHTTP2_HEADERS || head.type == NGHTTP2_DATA;
    if (may_end && (head.flags & NGHTTP2_FLAG_END_STREAM))
      SessionOf(self).OnInputEnd(head.stream_id);
    return 0;
  }
  static int OnFrameSent(nghttp2_session*, const nghttp2_frame* frame, void* self) {
    const nghttp2_frame_hd& head = frame->hd;
    if (head.type == NGHTTP2_HEADERS && (head.flags & NGHTTP2_FLAG_END_STREAM)) {
      SessionOf(self).OnEndStreamSent(head.stream_id);
    }
    return 0;
  }
  static int OnFrameNotSent(nghttp2_session*, const nghttp2_frame* frame, int, void* self) {
    if (frame->hd.type == NGHTTP2_HEADERS) SessionOf(self).OnHeadersNotSent(frame->hd.stream_id);
    return 0;
  }
  static int OnStreamClosed(nghttp2_session*, int32_t id, uint32_t, void* self) {
    SessionOf(self).OnStreamClosed(id);
    return 0;
  }
  static ssize_t ProvideResponseData(nghttp2_session*, int32_t id, uint8_t* out, size_t bytes_max,
                                     uint32_t* flags, nghttp2_data_source*, void* self) {
    return SessionOf(self).ProvideResponseData(id, out, bytes_max, flags);
  }

  static const nghttp2_session_callbacks* All() {
    static const nghttp2_session_callbacks* const all = [] {
      nghttp2_session_callbacks* created = nullptr;
      VECTRON_CHECK(nghttp2_session_callbacks_new(&created) == 0);
      nghttp2_session_callbacks_set_on_begin_headers_callback(created, OnBeginHeaders);
      nghttp2_session_callbacks_set_on_header_callback(created, OnHeader);
      nghttp2_session_callbacks_set_on_data_chunk_recv_callback(created, OnData);
      nghttp2_session_callbacks_set_on_frame_recv_callback(created, OnFrame);
      nghttp2_session_callbacks_set_on_frame_send_callback(created, OnFrameSent);
      nghttp2_session_callbacks_set_on_frame_not_send_callback(created, OnFrameNotSent);
      nghttp2_session_callbacks_set_on_stream_close_callback(created, OnStreamClosed);
      return created;
    }();
    return all;
  }
  static const nghttp2_option* Options() {
    static const nghttp2_option* const options = [] {
      nghttp2_option* created = nullptr;
      VECTRON_CHECK(nghttp2_option_new(&created) == 0);
      ConfigureNghttp2(created);
      return created;
    }();
    return options;
  }
};

Http2Session::Http2Session(const Options& options, FairShare* received_bytes, Accept accept)
    : options_(options), received_bytes_(*received_bytes), accept_(std::move(accept)) {
  nghttp2_session* created = nullptr;
  VECTRON_CHECK(
      nghttp2_session_server_new2(&created, Callbacks::All(), this, Callbacks::Options()) == 0);
  http_.reset(created);
  const std::array<nghttp2_settings_entry, 5> settings = {{
      {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, static_cast<uint32_t>(options.streams_max)},
      {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, kStreamWindowBytes},
      {NGHTTP2_SETTINGS_MAX_FRAME_SIZE, kFrameBytesMax},
      {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, kHeaderListBytesMax},
      // The priority tree costs CPU time, and gRPC does not use priorities.
      {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
  }};
  VECTRON_CHECK(
      nghttp2_submit_settings(created, NGHTTP2_FLAG_NONE, settings.data(), settings.size()) == 0);
  VECTRON_CHECK(nghttp2_session_set_local_window_size(created, NGHTTP2_FLAG_NONE, 0,
                                                      kConnectionWindowBytes) == 0);
}

Http2Session::~Http2Session() { VECTRON_CHECK(streams_.empty()); }

bool Http2Session::Receive(std::string_view bytes) {
  if (http_ == nullptr) return true;
  const ssize_t consumed = nghttp2_session_mem_recv(
      http_.get(), reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size());
  if (consumed >= 0) {
    preface_bytes_ = std::min<size_t>(preface_bytes_ + bytes.size(), NGHTTP2_CLIENT_MAGIC_LEN);
    if (refusal_sent_) GoAway();
    return true;
  }
  if (consumed == NGHTTP2_ERR_BAD_CLIENT_MAGIC) return false;
  // nghttp2 handles ordinary protocol errors itself. An error that it returns is fatal, such as a
  // frame flood or an allocation failure.
  nghttp2_session_terminate_session(http_.get(), NGHTTP2_ENHANCE_YOUR_CALM);
  return true;
}

void Http2Session::Send(size_t bytes_max, std::string* out) {
  // Send nothing until the client preface has arrived. A client that does not speak HTTP/2 gets an
  // HTTP/1.1 error response from the caller, and no HTTP/2 frames should precede that response.
  if (http_ == nullptr || (preface_bytes_ < NGHTTP2_CLIENT_MAGIC_LEN && !may_send_preface_)) return;
  if (!TakeFrames(http_.get(), bytes_max, out)) is_failed_ = true;
}

bool Http2Session::IsFinished() const {
  return http_ == nullptr || is_failed_ || HasEnded(http_.get());
}

bool Http2Session::IsOutputQueueFull() const {
  return http_ != nullptr &&
         nghttp2_session_get_outbound_queue_size(http_.get()) > kOutboundFramesMax;
}

// Requests -------------------------------------------------------------------

void Http2Session::OnSettings(const nghttp2_settings& settings) {
  settings_received_ = true;
  for (size_t i = 0; i < settings.niv; ++i) {
    if (settings.iv[i].settings_id == kHighPrioritySetting) is_high_priority_ = true;
  }
}

void Http2Session::OnHeader(std::string_view name, std::string_view value) {
  // Header list size as defined by RFC 9113.
  headers_.bytes += name.size() + value.size() + 32;
  if (headers_.bytes > kHeaderListBytesMax) return;
  if (name == ":path") {
    headers_.path = value;
  } else if (name == ":method") {
    headers_.http_method = value;
  } else if (name == kClusterIdHeader) {
    headers_.cluster_id = value;
  } else if (name == "api-key") {
    headers_.api_key = value;
  } else if (name == "authorization") {
    headers_.authorization = value;
  } else if (name == kRequestIdHeader) {
    headers_.offered_request_id = value;
  } else if (name == "traceparent") {
    headers_.traceparent = value;
  } else if (name == "content-type") {
    headers_.content_type = value;
  } else if (name == "grpc-timeout") {
    headers_.timeout = value;
  } else if (name == "grpc-encoding") {
    headers_.has_supported_compression = value == "gzip" || value == "deflate";
  }
}

void Http2Session::OnRequestHeaders(int32_t id) {
  constexpr std::string_view kContentType = "application/grpc";
  if (goaway_sent_) return RefuseStream(id);
  if (refusal_.has_value()) {
    refusal_sent_ = true;
    return SubmitStatus(id, *refusal_, /*is_trailer=*/false);
  }
  if (headers_.bytes > kHeaderListBytesMax) return RejectWithHttpStatus(id, "431");
  if (headers_.http_method != "POST") return RejectWithHttpStatus(id, "405");
  const std::string_view type = headers_.content_type;
  const bool is_grpc = type.starts_with(kContentType) &&
                       (type.size() == kContentType.size() || type[kContentType.size()] == '+' ||
                        type[kContentType.size()] == ';');
  if (!is_grpc) return RejectWithHttpStatus(id, "415");
  if (nghttp2_session_find_stream(http_.get(), id) == nullptr) return;
  std::optional<Duration> timeout;
  if (headers_.timeout.has_value()) {
    timeout = ParseGrpcTimeout(*headers_.timeout);
    if (!timeout.has_value() && !IsGrpcTimeout(*headers_.timeout)) {
      return SubmitStatus(id, ToGrpcStatus(InvalidArgument("invalid grpc-timeout header")), false);
    }
  }
  if (timeout == Duration::zero()) {
    return SubmitStatus(
        id, {absl::StatusCode::kDeadlineExceeded, "the deadline expired before the call started"},
        false);
  }
  Http2Stream* const stream =
      accept_(id, {std::move(headers_.path), timeout, std::move(headers_.cluster_id),
                   std::move(headers_.api_key), std::move(headers_.authorization),
                   std::move(headers_.offered_request_id), std::move(headers_.traceparent)});
  if (stream == nullptr) return RefuseStream(id);
  if (timeout.has_value()) stream->deadline_ = stream->opened_at_ + *timeout;
  if (headers_.has_supported_compression) stream->assembler_.AllowCompression();
  stream->buffered_.emplace(&received_bytes_, stream->first_client_);
  streams_.insert(stream);
  VECTRON_CHECK(nghttp2_session_set_stream_user_data(http_.get(), id, stream) == 0);
  Emit(CallEvent::Kind::kAccepted, stream);
}

// REFUSED_STREAM guarantees that the request was not processed, so the client may retry it.
void Http2Session::RefuseStream(int32_t id) {
  nghttp2_submit_rst_stream(http_.get(), NGHTTP2_FLAG_NONE, id, NGHTTP2_REFUSED_STREAM);
}

// Responds with a plain HTTP error to a request that is not valid gRPC.
void Http2Session::RejectWithHttpStatus(int32_t id, const char* http_status) {
  const nghttp2_nv header = Header(":status", http_status);
  nghttp2_submit_response(http_.get(), id, &header, 1, nullptr);
}

Http2Stream* Http2Session::Find(int32_t id) const {
  return static_cast<Http2Stream*>(nghttp2_session_get_stream_user_data(http_.get(), id));
}

void Http2Session::OnData(int32_t id, std::string_view bytes) {
  nghttp2_session_consume_connection(http_.get(), bytes.size());
  Http2Stream* const stream = Find(id);
  if (stream == nullptr || stream->discards_input_) {
    nghttp2_session_consume_stream(http_.get(), id, bytes.size());
    return;
  }
  const size_t consumed =
      ShouldAssembleInput(*stream) && stream->pending().empty() ? Feed(stream, bytes) : 0;
  stream->pending_.append(bytes.substr(consumed));
  const size_t buffered_bytes = stream->buffered_bytes();
  if (buffered_bytes > kTinyRequestBytes && !stream->buffered_->TryResize(buffered_bytes)) {
    return Fail(stream,
                MakeError(Reason::kOverloaded,
                          fmt::format("buffered requests exceed this client's share of {} bytes",
                                      received_bytes_.capacity())));
  }
  ProcessInput(stream);
}

void Http2Session::OnInputEnd(int32_t id) {
  Http2Stream* const stream = Find(id);
  if (stream == nullptr || stream->input_ended_) return;
  stream->input_ended_ = true;
  ProcessInput(stream);
}

size_t Http2Session::Feed(Http2Stream* stream, std::string_view bytes) {
  const size_t consumed = stream->assembler_.Feed(bytes);
  nghttp2_session_consume_stream(http_.get(), stream->id_, consumed);
  return consumed;
}

void Http2Session::FeedPending(Http2Stream* stream) {
  if (stream->pending().empty()) return;
  stream->pending_begin_ += Feed(stream, stream->pending());
  // Compact only after half of the buffer is consumed, to avoid a move for every small message.
  if (stream->pending_begin_ < stream->pending_.size() / 2) return;
  stream->pending_.erase(0, std::exchange(stream->pending_begin_, 0));
}

void Http2Session::UpdateBufferedBytes(Http2Stream* stream) {
  stream->buffered_->Resize(stream->buffered_bytes());
}

void Http2Session::ProcessInput(Http2Stream* stream) {
  using State = MessageAssembler::State;
  MessageAssembler& assembler = stream->assembler_;
  if (ShouldAssembleInput(*stream) && assembler.state() == State::kIncomplete) FeedPending(stream);
  switch (assembler.state()) {
    case State::kTooLarge:
      if (assembler.message_bytes() <= options_.message_bytes_max) {
        return Fail(stream, MakeError(Reason::kRequestTooLarge,
                                      "the message exceeds the size limit of this method"));
      }
      return Fail(stream,
                  MakeError(Reason::kRequestTooLarge,
                            fmt::format("the message has {} bytes, the limit is {}",
                                        assembler.message_bytes(), options_.message_bytes_max)));
    case State::kCompressed:
      return Fail(stream, MakeError(Reason::kUnsupported,
                                    "compressed messages need grpc-encoding: gzip or deflate"));
    case State::kComplete:
      stream->first_message_received_ = true;
      stream->incomplete_since_ = Http2Stream::kNever;
      if (stream->read_target_ != nullptr) {
        stream->is_read_message_compressed_ = assembler.is_compressed();
        *std::exchange(stream->read_target_, nullptr) = assembler.Take();
        Emit(CallEvent::Kind::kRead, stream);
      }
      return UpdateBufferedBytes(stream);
    case State::kIncomplete:
      UpdateBufferedBytes(stream);
      if (!stream->input_ended_ || !stream->pending().empty()) return;
      if (!assembler.is_empty()) {
        return Fail(stream, InvalidArgument("the request ends in the middle of a message"));
      }
      if (std::exchange(stream->read_target_, nullptr) == nullptr) return;
      return Emit(CallEvent::Kind::kReadFailed, stream);
  }
}

// Received bytes are assembled into a message only when the handler asks for one. The first message
// is assembled right away, because every handler reads it.
bool Http2Session::ShouldAssembleInput(const Http2Stream& stream) {
  return stream.read_target_ != nullptr || !stream.first_message_received_;
}

void Http2Session::Fail(Http2Stream* stream, const Status& input_error) {
  if (!stream->input_error_.has_value()) stream->input_error_ = ToGrpcStatus(input_error);
  StopInput(stream);
}

void Http2Session::StopInput(Http2Stream* stream) {
  stream->discards_input_ = true;
  stream->input_ended_ = true;
  if (stream->is_open_) {
    nghttp2_session_consume_stream(http_.get(), stream->id_, stream->pending().size());
  }
  std::string().swap(stream->pending_);
  stream->pending_begin_ = 0;
  stream->assembler_.Drop();
  UpdateBufferedBytes(stream);
  if (std::exchange(stream->read_target_, nullptr) == nullptr) return;
  Emit(CallEvent::Kind::kReadFailed, stream);
}

void Http2Session::Read(Http2Stream* stream, std::string* message) {
  if (!stream->is_open_ || stream->discards_input_) {
    return Emit(CallEvent::Kind::kReadFailed, stream);
  }
  stream->read_target_ = message;
  ProcessInput(stream);
}

// Responses ------------------------------------------------------------------

void Http2Session::Write(Http2Stream* stream, std::string message) {
  if (!stream->is_open_) return Emit(CallEvent::Kind::kWriteFailed, stream);
  stream->write_pending_ = true;
  SubmitResponse(stream, std::move(message));
}

void Http2Session::WriteAndFinish(Http2Stream* stream, std::string message, std::string warnings) {
  if (stream->input_error_.has_value()) return Finish(stream, GrpcStatus::Ok());
  if (!stream->is_open_) return;
  StopInput(stream);
  stream->is_finishing_ = true;
  stream->status_.warnings = std::move(warnings);
  SubmitResponse(stream, std::move(message));
}

void Http2Session::SubmitResponse(Http2Stream* stream, std::string message) {
  stream->message_.Set(std::move(message));
  if (stream->response_started_) {
    nghttp2_session_resume_data(http_.get(), stream->id_);
    return;
  }
  stream->response_started_ = true;
  const std::array<nghttp2_nv, 2> headers = {
      Header(":status", "200"),
      Header("content-type", "application/grpc"),
  };
  nghttp2_data_provider provider{.source = {.ptr = nullptr},
                                 .read_callback = Callbacks::ProvideResponseData};
  nghttp2_submit_response(http_.get(), stream->id_, headers.data(), headers.size(), &provider);
}

void Http2Session::Finish(Http2Stream* stream, GrpcStatus status) {
  if (!stream->is_open_) return;
  StopInput(stream);
  stream->is_finishing_ = true;
  stream->status_ = stream->input_error_.has_value() ? *stream->input_error_ : std::move(status);
  if (stream->response_started_) {
    nghttp2_session_resume_data(http_.get(), stream->id_);
  } else {
    SubmitStatus(stream->id_, stream->status_, /*is_trailer=*/false);
  }
}

void Http2Session::SubmitStatus(int32_t id, const GrpcStatus& status, bool is_trailer) {
  const std::string code = std::to_string(static_cast<int>(status.code));
  const std::string message =
      EncodeStatusMessage(std::string_view(status.message).substr(0, kStatusMessageBytesMax));
  std::string details;
  if (status.details.size() <= kStatusDetailsBytesMax) {
    details = EncodeBinaryHeader(status.details);
  }
  absl::InlinedVector<nghttp2_nv, 8> headers;
  if (!is_trailer) {
    headers.push_back(Header(":status", "200"));
    headers.push_back(Header("content-type", "application/grpc"));
  }
  // The error may be an unsupported compression, so list the accepted encodings.
  if (status.code == absl::StatusCode::kUnimplemented) {
    headers.push_back(Header("grpc-accept-encoding", "identity,deflate,gzip"));
  }
  headers.push_back(Header("grpc-status", code));
  if (!message.empty()) headers.push_back(Header("grpc-message", message));
  if (!details.empty()) headers.push_back(Header("grpc-status-details-bin", details));
  if (!status.warnings.empty()) headers.push_back(Header("vectron-warnings", status.warnings));
  // Unique ids would fill the HPACK dynamic table, and each would be compared with all of them.
  if (const Http2Stream* stream = Find(id); stream != nullptr && !stream->request_id_.empty())
    headers.push_back(Header(kRequestIdHeader, stream->request_id_, NGHTTP2_NV_FLAG_NO_INDEX));
  if (is_trailer) {
    nghttp2_submit_trailer(http_.get(), id, headers.data(), headers.size());
  } else {
    nghttp2_submit_response(http_.get(), id, headers.data(), headers.size(), nullptr);
  }
}

ssize_t Http2Session::ProvideResponseData(int32_t id, uint8_t* out, size_t bytes_max,
                                          uint32_t* flags) {
  Http2Stream* const stream = Find(id);
  if (stream == nullptr) {
    const auto end = pending_trailers_.find(id);
    // The stream was aborted. If Abort saved no status for the trailers, a message was only partly
    // sent, and Abort has queued RST_STREAM instead.
    if (end == pending_trailers_.end()) return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    SubmitTrailers(id, end->second, flags);
    pending_trailers_.erase(end);
    return 0;
  }
  const size_t bytes = stream->message_.Take(reinterpret_cast<char*>(out), bytes_max);
  if (stream->message_.unsent_bytes() > 0) return static_cast<ssize_t>(bytes);
  if (stream->write_pending_) {
    stream->write_pending_ = false;
    Emit(CallEvent::Kind::kWritten, stream);
  }
  if (stream->is_finishing_) {
    SubmitTrailers(id, stream->status_, flags);
    return static_cast<ssize_t>(bytes);
  }
  if (bytes == 0) return NGHTTP2_ERR_DEFERRED;
  return static_cast<ssize_t>(bytes);
}

void Http2Session::SubmitTrailers(int32_t id, const GrpcStatus& status, uint32_t* flags) {
  *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
  SubmitStatus(id, status, /*is_trailer=*/true);
}

void Http2Session::OnHeadersNotSent(int32_t id) {
  nghttp2_submit_rst_stream(http_.get(), NGHTTP2_FLAG_NONE, id, NGHTTP2_INTERNAL_ERROR);
}

void Http2Session::OnEndStreamSent(int32_t id) {
  Http2Stream* const stream = Find(id);
  if (stream != nullptr) stream->end_stream_sent_ = true;
  // Ask the client to stop sending, unless it has already finished (RFC 9113, section 8.1).
  if (nghttp2_session_get_stream_remote_close(http_.get(), id) == 0) {
    nghttp2_submit_rst_stream(http_.get(), NGHTTP2_FLAG_NONE, id, NGHTTP2_NO_ERROR);
  }
}

// Stream termination ---------------------------------------------------------

void Http2Session::OnStreamClosed(int32_t id) {
  pending_trailers_.erase(id);
  if (Http2Stream* const stream = Find(id)) Detach(stream);
}

void Http2Session::Detach(Http2Stream* stream) {
  stream->is_open_ = false;
  streams_.erase(stream);
  StopInput(stream);
  if (std::exchange(stream->write_pending_, false)) Emit(CallEvent::Kind::kWriteFailed, stream);
  Emit(stream->end_stream_sent_ ? CallEvent::Kind::kClosed : CallEvent::Kind::kAborted, stream);
}

void Http2Session::Abort(Http2Stream* stream, const GrpcStatus& status) {
  if (!stream->is_open_) return;
  const int32_t id = stream->id_;
  if (!stream->response_started_ && !stream->is_finishing_) {
    SubmitStatus(id, status, /*is_trailer=*/false);
  } else if (stream->response_started_ && stream->message_.unsent_bytes() == 0) {
    pending_trailers_.emplace(id, status);
    nghttp2_session_resume_data(http_.get(), id);
  } else {
    nghttp2_submit_rst_stream(http_.get(), NGHTTP2_FLAG_NONE, id, NGHTTP2_CANCEL);
  }
  nghttp2_session_set_stream_user_data(http_.get(), id, nullptr);
  Detach(stream);
}

bool Http2Session::IsRequestStalled(Http2Stream* stream, TimePoint now, Duration request_timeout) {
  if (stream->input_ended_) return false;
  if (!stream->first_message_received_) return now - stream->opened_at_ >= request_timeout;
  if (stream->assembler_.is_empty()) return false;
  if (stream->incomplete_since_ == Http2Stream::kNever) stream->incomplete_since_ = now;
  return now - stream->incomplete_since_ >= request_timeout;
}

void Http2Session::AbortTimedOut(TimePoint now, Duration request_timeout) {
  const auto is_expired = [&](const Http2Stream* stream) { return stream->deadline_ <= now; };
  std::vector<Http2Stream*> timed_out;
  for (Http2Stream* stream : streams_) {
    if (is_expired(stream) || IsRequestStalled(stream, now, request_timeout))
      timed_out.push_back(stream);
  }
  if (timed_out.empty()) return;
  const GrpcStatus expired{absl::StatusCode::kDeadlineExceeded, "deadline exceeded"};
  const GrpcStatus stalled{absl::StatusCode::kCancelled, "the request took too long to arrive"};
  for (Http2Stream* stream : timed_out) Abort(stream, is_expired(stream) ? expired : stalled);
}

void Http2Session::AbortAll(const GrpcStatus& status) {
  const std::vector<Http2Stream*> all(streams_.begin(), streams_.end());
  for (Http2Stream* stream : all) Abort(stream, status);
}

void Http2Session::Ping() {
  if (http_ != nullptr) nghttp2_submit_ping(http_.get(), NGHTTP2_FLAG_NONE, nullptr);
}

void Http2Session::GoAway() {
  if (http_ == nullptr || std::exchange(goaway_sent_, true)) return;
  const std::string reason = refusal_.has_value() ? refusal_->message : "";
  nghttp2_submit_goaway(http_.get(), NGHTTP2_FLAG_NONE,
                        nghttp2_session_get_last_proc_stream_id(http_.get()),
                        refusal_.has_value() ? NGHTTP2_ENHANCE_YOUR_CALM : NGHTTP2_NO_ERROR,
                        reinterpret_cast<const uint8_t*>(reason.data()), reason.size());
}

void Http2Session::Close() {
  const std::vector<Http2Stream*> all(streams_.begin(), streams_.end());
  for (Http2Stream* stream : all) Detach(stream);
  http_.reset();
}

}  // namespace vectron::net
