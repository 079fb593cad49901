#include "auth/audit_log.h"

#include <fcntl.h>
#include <fmt/chrono.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>
#include <utility>

#include "base/json_log.h"
#include "base/logging.h"
#include "model/api_key.h"
#include "model/payload/json_writer.h"

namespace vectron::auth {
namespace {

// Limits how many denied requests are logged. The limit applies separately to each error reason.
constexpr int kDenialsPerSecondMax = 30;
constexpr size_t kAuditFieldBytesMax = 1'024;

// Replaces API key secrets in `text` with "***". A client may mistakenly send a key's secret where
// the key's name is expected, typically when revoking the key.
void MaskSecrets(std::string* text) {
  constexpr size_t kSecretDigitsMin = 32;
  constexpr std::string_view kPrefix = kApiKeySecretPrefix;
  for (size_t at = text->find(kPrefix); at != std::string::npos; at = text->find(kPrefix, at)) {
    at += kPrefix.size();
    const size_t end = std::min(text->find_first_not_of("0123456789abcdef", at), text->size());
    if (end - at >= kSecretDigitsMin) text->replace(at, end - at, "***");
  }
}

// Writes one field of an audit record. `value` may come from a client, so this function truncates
// it, masks API key secrets in it, and makes it valid UTF-8.
void WriteAuditField(std::string_view name, std::string_view value, JsonWriter* json) {
  if (value.empty()) return;
  std::string text(value.substr(0, kAuditFieldBytesMax));
  MaskSecrets(&text);
  json->Key(name).Value(ToValidUtf8(text));
}

}  // namespace

StatusOr<std::unique_ptr<AuditLog>> AuditLog::Open(const std::string& path, const Clock* clock) {
  std::FILE* file = nullptr;
  if (!path.empty()) {
    const int fd = ::open(path.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0640);
    if (fd >= 0) file = ::fdopen(fd, "a");
    if (file == nullptr) {
      const std::string cause = std::generic_category().message(errno);
      if (fd >= 0) ::close(fd);
      return InvalidArgument(fmt::format("cannot open the audit log {}: {}", path, cause));
    }
  }
  return std::unique_ptr<AuditLog>(new AuditLog(file, clock));
}

AuditLog::~AuditLog() {
  if (file_ != nullptr) std::fclose(file_);
}

void AuditLog::RecordDenial(const Event& event, const Status& cause) {
  const TimePoint now = clock_.Now();
  MutexLock lock(mutex_);
  if (now >= window_end_) {
    window_end_ = now + std::chrono::seconds(1);
    denial_counts_.clear();
  }
  int& count = denial_counts_[ReasonOf(cause)];
  if (count == kDenialsPerSecondMax) {
    ++dropped_count_;
    return;
  }
  ++count;
  Write("denial", event, cause);
}

void AuditLog::RecordChange(const Event& event, const Status& outcome) {
  MutexLock lock(mutex_);
  Write("change", event, outcome);
}

void AuditLog::RecordQueued(const Event& event) {
  MutexLock lock(mutex_);
  Write("change", event, OkStatus(), "QUEUED");
}

void AuditLog::Write(std::string_view kind, const Event& event, const Status& status,
                     std::string_view success) {
  const int64_t now_ms = clock_.WallTimeMs();
  std::string line;
  JsonWriter json(&line);
  json.Begin('{').Key("time").Value(
      fmt::format("{:%Y-%m-%dT%H:%M:%S}.{:03}Z",
                  fmt::gmtime(static_cast<std::time_t>(now_ms / 1000)), now_ms % 1000));
  json.Key("event").Value(kind);
  WriteAuditField("request_id", event.request_id, &json);
  WriteAuditField("principal", event.principal, &json);
  WriteAuditField("peer", event.peer, &json);
  WriteAuditField("operation", event.operation, &json);
  WriteAuditField("subject", event.subject, &json);
  json.Key("outcome").Value(status.ok() ? success : ReasonName(ReasonOf(status)));
  WriteAuditField("error", {status.message().data(), status.message().size()}, &json);
  if (dropped_count_ > 0) json.Key("dropped_denials").Value(std::exchange(dropped_count_, 0));
  json.End('}');
  if (file_ == nullptr) return LogRecord("audit", line);
  if (std::fprintf(file_, "%s\n", line.c_str()) < 0 || std::fflush(file_) != 0) {
    VECTRON_LOG_ERROR("cannot write to the audit log: {}", line);
  }
}

}  // namespace vectron::auth
