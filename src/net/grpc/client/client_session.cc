#include "net/grpc/client/client_session.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>
#include <vector>

#include "base/check.h"

namespace vectron::net {
namespace {

// Flow-control windows for responses, chosen to exceed the bandwidth-delay product.
constexpr int32_t kStreamWindowBytes = 4 << 20;
constexpr int32_t kConnectionWindowBytes = 64 << 20;
// Stream ids cannot be reused, so a connection is retired before it runs out of them.
constexpr uint32_t kLastStreamId = 0x7ff00000;

}  // namespace

// Callbacks that nghttp2 invokes from within Receive and Send.
struct ClientSession::Callbacks {
  static ClientSession& SessionOf(void* session) { return *static_cast<ClientSession*>(session); }

  static int OnHeader(nghttp2_session*, const nghttp2_frame* frame, const uint8_t* name,
                      size_t name_bytes, const uint8_t* value, size_t value_bytes, uint8_t,
                      void* self) {
    SessionOf(self).OnHeader(frame->hd.stream_id, ToView(name, name_bytes),
                             ToView(value, value_bytes));
    return 0;
  }
  static int OnData(nghttp2_session*, uint8_t, int32_t id, const uint8_t* bytes, size_t size,
                    void* self) {
    SessionOf(self).OnData(id, ToView(bytes, size));
    return 0;
  }
  static int OnFrame(nghttp2_session*, const nghttp2_frame* frame, void* self) {
    const nghttp2_frame_hd& head = frame->hd;
    if (head.type == NGHTTP2_SETTINGS) SessionOf(self).settings_received_ = true;
    const bool may_end = head.type == NGHTTP2_HEADERS || head.type == NGHTTP2_DATA;
    if (may_end && (head.flags & NGHTTP2_FLAG_END_STREAM))
      SessionOf(self).OnResponseEnd(head.stream_id);
    return 0;
  }
  static int OnStreamClosed(nghttp2_session*, int32_t id, uint32_t error, void* self) {
    SessionOf(self).OnStreamClosed(id, error);
    return 0;
  }
  static ssize_t ProvideRequestData(nghttp2_session*, int32_t id, uint8_t* out, size_t bytes_max,
                                    uint32_t* flags, nghttp2_data_source*, void* self) {
    return SessionOf(self).ProvideRequestData(id, out, bytes_max, flags);
  }

  static const nghttp2_session_callbacks* All() {
    static const nghttp2_session_callbacks* const all = [] {
      nghttp2_session_callbacks* created = nullptr;
      VECTRON_CHECK(nghttp2_session_callbacks_new(&created) == 0);
      nghttp2_session_callbacks_set_on_header_callback(created, OnHeader);
      nghttp2_session_callbacks_set_on_data_chunk_recv_callback(created, OnData);
      nghttp2_session_callbacks_set_on_frame_recv_callback(created, OnFrame);
      nghttp2_session_callbacks_set_on_stream_close_callback(created, OnStreamClosed);
      return created;
    }();
    return all;
  }
};

ClientSession::ClientSession(std::string authority, const Options& options)
    : authority_(std::move(authority)),
      scheme_(options.uses_tls ? "https" : "http"),
      api_key_(options.api_key) {
  nghttp2_session* created = nullptr;
  VECTRON_CHECK(nghttp2_session_client_new(&created, Callbacks::All(), this) == 0);
  http_.reset(created);
  const std::array<nghttp2_settings_entry, 6> settings = {{
      {NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
      {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, kStreamWindowBytes},
      {NGHTTP2_SETTINGS_MAX_FRAME_SIZE, kFrameBytesMax},
      {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, kHeaderListBytesMax},
      {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
      {kHighPrioritySetting, 1},
  }};
  // The last entry is a Vectron extension, which only high-priority connections send.
  const size_t count = settings.size() - (options.is_high_priority ? 0 : 1);
  VECTRON_CHECK(nghttp2_submit_settings(created, NGHTTP2_FLAG_NONE, settings.data(), count) == 0);
  VECTRON_CHECK(nghttp2_session_set_local_window_size(created, NGHTTP2_FLAG_NONE, 0,
                                                      kConnectionWindowBytes) == 0);
}

ClientSession::~ClientSession() { VECTRON_CHECK(calls_.empty()); }

bool ClientSession::Receive(std::string_view bytes) {
  if (http_ == nullptr) return true;
  return nghttp2_session_mem_recv(http_.get(), reinterpret_cast<const uint8_t*>(bytes.data()),
                                  bytes.size()) >= 0;
}

void ClientSession::Send(size_t bytes_max, std::string* out) {
  if (http_ != nullptr && !TakeFrames(http_.get(), bytes_max, out)) is_failed_ = true;
}

bool ClientSession::AcceptsCalls() const {
  return http_ != nullptr && nghttp2_session_check_request_allowed(http_.get()) != 0 &&
         nghttp2_session_get_next_stream_id(http_.get()) < kLastStreamId;
}

bool ClientSession::IsFinished() const {
  return http_ == nullptr || is_failed_ || HasEnded(http_.get());
}

void ClientSession::Ping() {
  if (http_ != nullptr) nghttp2_submit_ping(http_.get(), NGHTTP2_FLAG_NONE, nullptr);
}

// Requests -------------------------------------------------------------------

bool ClientSession::Start(const std::shared_ptr<ClientCall>& call) {
  if (!AcceptsCalls()) return false;
  constexpr uint8_t kNoCopyName = NGHTTP2_NV_FLAG_NO_COPY_NAME;
  // Use this flag only if both the name and the value stay valid until the frame has been sent.
  constexpr uint8_t kNoCopy = kNoCopyName | NGHTTP2_NV_FLAG_NO_COPY_VALUE;
  const ClientCall::Options& options = call->options_;
  absl::InlinedVector<nghttp2_nv, 8> headers = {
      Header(":method", "POST", kNoCopy),
      Header(":scheme", scheme_, kNoCopy),
      Header(":path", options.method, kNoCopyName),
      Header(":authority", authority_, kNoCopy),
      Header("te", "trailers", kNoCopy),
      Header("content-type", "application/grpc", kNoCopy),
  };
  if (!options.cluster_id.empty()) {
    headers.push_back(Header(kClusterIdHeader, options.cluster_id, kNoCopy));
  }
  if (!api_key_.empty()) headers.push_back(Header("api-key", api_key_, kNoCopy));
  std::string timeout;
  if (options.timeout.has_value()) {
    timeout = FormatGrpcTimeout(*options.timeout);
    // The value differs for every call, so keep it out of the HPACK dynamic table.
    headers.push_back(Header("grpc-timeout", timeout, kNoCopyName | NGHTTP2_NV_FLAG_NO_INDEX));
  }
  const nghttp2_data_provider provider{.source = {.ptr = nullptr},
                                       .read_callback = Callbacks::ProvideRequestData};
  const int32_t id = nghttp2_submit_request(http_.get(), nullptr, headers.data(), headers.size(),
                                            &provider, nullptr);
  if (id < 0) return false;
  call->id_ = id;
  calls_.emplace(id, call);
  return true;
}

void ClientSession::Resume(int32_t id) {
  if (Find(id) != nullptr) nghttp2_session_resume_data(http_.get(), id);
}

ClientCall* ClientSession::Find(int32_t id) const {
  const auto found = calls_.find(id);
  return found == calls_.end() ? nullptr : found->second.get();
}

bool ClientSession::TakeNextMessage(ClientCall* call) {
  if (call->request_ended_) return false;
  std::string message;
  const ClientCall::Next next = call->TakeNextMessage(&message);
  if (next == ClientCall::Next::kNothing) return false;
  if (next != ClientCall::Next::kMessage) call->request_ended_ = true;
  if (next == ClientCall::Next::kEnd) return false;
  call->outgoing_.Set(std::move(message));
  return true;
}

ssize_t ClientSession::ProvideRequestData(int32_t id, uint8_t* out, size_t bytes_max,
                                          uint32_t* flags) {
  ClientCall* const call = Find(id);
  // The call was aborted and RST_STREAM is queued.
  if (call == nullptr) return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
  size_t bytes = 0;
  while (bytes < bytes_max && (call->outgoing_.unsent_bytes() > 0 || TakeNextMessage(call))) {
    bytes += call->outgoing_.Take(reinterpret_cast<char*>(out) + bytes, bytes_max - bytes);
  }
  if (call->request_ended_ && call->outgoing_.unsent_bytes() == 0) {
    call->request_sent_ = true;
    *flags |= NGHTTP2_DATA_FLAG_EOF;
  } else if (bytes == 0) {
    return NGHTTP2_ERR_DEFERRED;
  }
  return static_cast<ssize_t>(bytes);
}

// Responses ------------------------------------------------------------------

void ClientSession::OnHeader(int32_t id, std::string_view name, std::string_view value) {
  ClientCall* const call = Find(id);
  if (call == nullptr) return;
  const auto number = [&] {
    int parsed = -1;
    std::from_chars(value.data(), value.data() + value.size(), parsed);
    return parsed;
  };
  if (name == ":status") {
    call->http_status_ = number();
  } else if (name == "grpc-status") {
    const int code = number();
    const bool is_valid_code =
        code >= 0 && code <= static_cast<int>(absl::StatusCode::kUnauthenticated);
    call->code_ = is_valid_code ? static_cast<absl::StatusCode>(code) : absl::StatusCode::kUnknown;
  } else if (name == "grpc-message") {
    call->error_ = DecodeStatusMessage(value);
  } else if (name == "grpc-status-details-bin") {
    call->details_ = DecodeBinaryHeader(value);
  }
}

void ClientSession::OnData(int32_t id, std::string_view bytes) {
  using State = MessageAssembler::State;
  const auto found = calls_.find(id);
  if (found == calls_.end()) return;
  MessageAssembler& assembler = found->second->assembler_;
  while (!bytes.empty()) {
    bytes.remove_prefix(assembler.Feed(bytes));
    switch (assembler.state()) {
      case State::kIncomplete:
        break;
      case State::kComplete:
        events_.push_back({found->second, assembler.Take()});
        break;
      case State::kTooLarge:
        return Abort(id, {absl::StatusCode::kResourceExhausted,
                          fmt::format("the response has {} bytes, the limit is {}",
                                      assembler.message_bytes(),
                                      found->second->options_.message_bytes_max)});
      case State::kCompressed:
        return Abort(id, {absl::StatusCode::kInternal,
                          "the response is compressed, which is not supported"});
    }
  }
}

// Handles END_STREAM from the server. Any unsent part of the request is abandoned.
void ClientSession::OnResponseEnd(int32_t id) {
  const ClientCall* const call = Find(id);
  if (call == nullptr) return;
  CallOutcome outcome;
  if (!call->code_.has_value()) {
    outcome.status = {
        absl::StatusCode::kUnavailable,
        fmt::format("{} returned HTTP {} without a gRPC status; it is not a Vectron gRPC server",
                    authority_, call->http_status_)};
  } else if (*call->code_ != absl::StatusCode::kOk) {
    outcome.status = {*call->code_, call->error_, call->details_};
  } else if (!call->assembler_.is_empty()) {
    outcome.status = {absl::StatusCode::kInternal, "the response ends in the middle of a message"};
  }
  if (nghttp2_session_get_stream_local_close(http_.get(), id) == 0) {
    nghttp2_submit_rst_stream(http_.get(), NGHTTP2_FLAG_NONE, id, NGHTTP2_NO_ERROR);
  }
  End(id, std::move(outcome));
}

void ClientSession::OnStreamClosed(int32_t id, uint32_t error) {
  const ClientCall* const call = Find(id);
  if (call == nullptr) return;
  const bool maybe_processed = call->request_sent_ && error != NGHTTP2_REFUSED_STREAM;
  End(id, {{absl::StatusCode::kUnavailable,
            fmt::format("{} reset the stream: {}", authority_, nghttp2_http2_strerror(error))},
           maybe_processed});
}

// Call termination -----------------------------------------------------------

void ClientSession::Abort(int32_t id, GrpcStatus cause) {
  const bool maybe_processed = Find(id)->request_sent_;
  nghttp2_submit_rst_stream(http_.get(), NGHTTP2_FLAG_NONE, id, NGHTTP2_CANCEL);
  End(id, {std::move(cause), maybe_processed});
}

void ClientSession::End(int32_t id, CallOutcome outcome) {
  const auto found = calls_.find(id);
  events_.push_back({std::move(found->second), {}, std::move(outcome)});
  calls_.erase(found);
}

bool ClientSession::AbortExpiredCalls(TimePoint now) {
  bool needs_polling = false;
  std::vector<std::pair<int32_t, GrpcStatus>> expired;
  for (const auto& [id, call] : calls_) {
    std::optional<GrpcStatus> cause = call->CheckExpired(now);
    needs_polling |= !cause.has_value() && call->NeedsPolling();
    if (cause.has_value()) expired.emplace_back(id, *std::move(cause));
  }
  for (auto& [id, cause] : expired) Abort(id, std::move(cause));
  return needs_polling;
}

bool ClientSession::HasOnlyLongPolls() const {
  return std::all_of(calls_.begin(), calls_.end(),
                     [](const auto& call) { return call.second->options_.is_long_poll; });
}

void ClientSession::Close(const GrpcStatus& cause) {
  while (!calls_.empty()) {
    const auto& [id, call] = *calls_.begin();
    End(id, {cause, call->request_sent_});
  }
  http_.reset();
}

}  // namespace vectron::net
