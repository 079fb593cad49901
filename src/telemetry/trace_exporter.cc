#include "telemetry/trace_exporter.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "base/json_log.h"
#include "base/logging.h"
#include "model/payload/json_writer.h"

namespace vectron::telemetry {
namespace {

constexpr size_t kQueueLengthMax = 1'024;
constexpr size_t kBatchBytes = 1 << 20;
constexpr std::chrono::seconds kSendTimeout{5};

// Points into the header's text.
struct TraceParent {
  std::string_view trace_id;
  std::string_view span_id;
  bool is_sampled = false;
};

// Parses VERSION-TRACE-SPAN-FLAGS (W3C Trace Context, section 3.2). A later version may add fields.
std::optional<TraceParent> ParseTraceParent(std::string_view text) {
  constexpr std::string_view kShape = "xx-xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx-xxxxxxxxxxxxxxxx-xx-";
  constexpr std::string_view kDigits = "0123456789abcdef";
  constexpr size_t kSize = kShape.size() - 1;
  if (text.size() < kSize || text.starts_with("ff")) return std::nullopt;
  if (text.size() > kSize && text.starts_with("00")) return std::nullopt;
  for (size_t i = 0; i < std::min(text.size(), kShape.size()); ++i) {
    const bool fits = kShape[i] == '-' ? text[i] == '-' : kDigits.find(text[i]) != kDigits.npos;
    if (!fits) return std::nullopt;
  }
  const TraceParent parent{text.substr(3, 32), text.substr(36, 16),
                           kDigits.find(text[kSize - 1]) % 2 == 1};
  const auto is_zero = [](std::string_view id) { return id.find_first_not_of('0') == id.npos; };
  if (is_zero(parent.trace_id) || is_zero(parent.span_id)) return std::nullopt;
  return parent;
}

using Attributes = std::vector<std::pair<std::string_view, std::string>>;

// Omits the attributes whose value is empty.
void WriteAttributes(const Attributes& attributes, JsonWriter* json) {
  json->Key("attributes").Begin('[');
  for (const auto& [key, value] : attributes) {
    if (value.empty()) continue;
    json->Begin('{').Key("key").Value(key).Key("value");
    json->Begin('{').Key("stringValue").Value(ToValidUtf8(value)).End('}').End('}');
  }
  json->End(']');
}

std::string ResourceJson(const std::string& version) {
  char host[256] = {};
  gethostname(host, sizeof(host) - 1);
  std::string out;
  JsonWriter json(&out);
  json.Begin('{');
  WriteAttributes({{"service.name", "vectron"}, {"service.version", version}, {"host.name", host}},
                  &json);
  json.End('}');
  return out;
}

struct Span {
  enum class Kind : uint8_t { kInternal = 1, kServer = 2 };  // OTLP's SpanKind.

  std::string_view name;
  std::string_view parent_id;  // Empty for a root.
  TimePoint begin;
  TimePoint end;
  std::string_view outcome = {};
  Attributes attributes = {};
  Kind kind = Kind::kInternal;
};

// `unix_offset` converts a TimePoint to the time since the Unix epoch.
void WriteSpan(Span span, std::string_view trace_id, std::string_view span_id, Duration unix_offset,
               JsonWriter* json) {
  const auto unix_ns = [&](TimePoint time) {
    return std::to_string((time + unix_offset).time_since_epoch().count());
  };
  json->Begin('{').Key("traceId").Value(trace_id).Key("spanId").Value(span_id);
  if (!span.parent_id.empty()) json->Key("parentSpanId").Value(span.parent_id);
  json->Key("name").Value(span.name).Key("kind").Value(static_cast<int>(span.kind));
  json->Key("startTimeUnixNano").Value(unix_ns(span.begin));
  json->Key("endTimeUnixNano").Value(unix_ns(span.end));
  if (!span.outcome.empty() && span.outcome != "OK") {
    constexpr int kStatusCodeError = 2;
    json->Key("status").Begin('{').Key("code").Value(kStatusCodeError).End('}');
    span.attributes.emplace_back("error.type", span.outcome);
  }
  WriteAttributes(span.attributes, json);
  json->End('}');
}

prometheus::Counter& AddTraceCounter(MetricsRegistry* registry, const char* outcome) {
  return prometheus::BuildCounter()
      .Name("vectron_traces_total")
      .Help("Sampled traces, by whether they were exported or dropped.")
      .Register(*registry)
      .Add({{"outcome", outcome}});
}

}  // namespace

TraceExporter::TraceExporter(Options options, Runtime* runtime, MetricsRegistry* registry)
    : options_(std::move(options)),
      clock_(*runtime),
      resource_json_(ResourceJson(options_.service_version)),
      exported_count_(AddTraceCounter(registry, "exported")),
      dropped_count_(AddTraceCounter(registry, "dropped")),
      sampler_(runtime->NewSeed()),
      ids_(runtime->NewSeed()),
      task_(runtime,
            {.name = "traces",
             .period = std::chrono::seconds(1),
             .priority = ThreadPriority::kBackground},
            [this] { Flush(); }) {}

void TraceExporter::Offer(gateway::RequestRecord record, bool is_slow) {
  const std::optional<TraceParent> parent = ParseTraceParent(record.traceparent);
  MutexLock lock(mutex_);
  const bool is_sampled = parent.has_value()
                              ? parent->is_sampled
                              : is_slow || sampler_.Uniform() < options_.sample_ratio;
  if (!is_sampled) return;
  if (queue_.size() == kQueueLengthMax) return dropped_count_.Increment();
  queue_.push_back(std::move(record));
}

void TraceExporter::Flush() {
  std::vector<gateway::RequestRecord> records;
  {
    MutexLock lock(mutex_);
    records.swap(queue_);
  }
  for (size_t begin = 0, end = 0; begin < records.size(); begin = end) {
    std::string spans;
    JsonWriter json(&spans);
    while (end < records.size() && spans.size() < kBatchBytes) WriteSpans(records[end++], &json);
    const Status status = Send(spans);
    if (std::exchange(is_failing_, !status.ok()) != !status.ok() && !is_stopping_) {
      status.ok() ? VECTRON_LOG_INFO("exporting traces again")
                  : VECTRON_LOG_WARN("dropping traces: {}", std::string(status.message()));
    }
    if (!status.ok()) return dropped_count_.Increment(static_cast<double>(records.size() - begin));
    exported_count_.Increment(static_cast<double>(end - begin));
  }
}

void TraceExporter::WriteSpans(const gateway::RequestRecord& record, JsonWriter* json) {
  const auto new_id = [this] { return fmt::format("{:016x}", ids_.Next()); };
  const std::optional<TraceParent> parent = ParseTraceParent(record.traceparent);
  const std::string trace_id = parent ? std::string(parent->trace_id) : new_id() + new_id();
  const Duration unix_offset =
      std::chrono::milliseconds(clock_.WallTimeMs()) - clock_.Now().time_since_epoch();
  const auto write = [&](Span span) {
    std::string id = new_id();
    WriteSpan(std::move(span), trace_id, id, unix_offset, json);
    return id;
  };
  const std::string root =
      write({record.route,
             parent ? parent->span_id : std::string_view(),
             record.begin,
             record.end,
             record.outcome,
             {{"db.system.name", "vectron"},
              {"db.operation.name", std::string(OperationName(*record.operation))},
              {"db.collection.name", record.collection},
              {"vectron.tenant", record.tenant},
              {"vectron.request_id", record.id}},
             Span::Kind::kServer});
  for (const gateway::Stage& stage : record.stages) {
    Span span{stage.name, root, stage.begin, stage.end, stage.outcome};
    if (stage.shard != ShardId()) {
      span.attributes = {{"vectron.shard", std::to_string(stage.shard.value())},
                         {"vectron.node", std::to_string(stage.node.value())}};
    }
    const std::string id = write(std::move(span));
    // A worker reports only durations. Assume that the network took as long in each direction.
    Duration network_time = stage.end - stage.begin;
    for (const auto& [name, time_us] : stage.Phases())
      network_time -= std::chrono::microseconds(time_us);
    TimePoint time = stage.begin + std::max(network_time, Duration::zero()) / 2;
    for (const auto& [name, time_us] : stage.Phases()) {
      const TimePoint begin = std::exchange(time, time + std::chrono::microseconds(time_us));
      if (time_us > 0) write({name, id, begin, time});
    }
  }
}

Status TraceExporter::Send(std::string_view spans) {
  const std::string body = fmt::format(
      R"({{"resourceSpans":[{{"resource":{},"scopeSpans":[{{"scope":{{"name":"vectron"}},)"
      R"("spans":[{}]}}]}}]}})",
      resource_json_, spans);
  VECTRON_ASSIGN_OR_RETURN(const net::HttpClient::Response response,
                           client_.Send({.method = "POST",
                                         .url = options_.endpoint + "/v1/traces",
                                         .headers = {"Content-Type: application/json"},
                                         .body = body,
                                         .timeout = kSendTimeout,
                                         .should_abort = [this] { return is_stopping_.load(); }}));
  if (response.status / 100 == 2) return OkStatus();
  return MakeError(Reason::kUnavailable,
                   fmt::format("the collector responded with status {}", response.status));
}

}  // namespace vectron::telemetry
