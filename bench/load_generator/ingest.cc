#include "ingest.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <vector>

#include "ack_log.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "cli/client.h"
#include "cli/json_output.h"
#include "progress.h"
#include "texmex.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::bench {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kConnectTimeout{10'000};
constexpr milliseconds kOverloadedRetryTimeout{60'000};
constexpr milliseconds kIndexPollPeriod{100};
// The server's default request limit is 64 MiB; leave headroom for ids and payloads.
constexpr uint64_t kBatchBytesMax = 60 << 20;

// Whether a retry may succeed.
bool IsTransientError(const Status& status) {
  switch (status.code()) {
    case absl::StatusCode::kUnavailable:
    case absl::StatusCode::kDeadlineExceeded:
    case absl::StatusCode::kAborted:
      return true;
    default:
      return false;
  }
}

milliseconds RetryAfter(const Status& status, int attempt) {
  for (const auto& [key, value] : DetailsOf(status)) {
    if (key == "retry_after_ms") return milliseconds(std::clamp(std::atoi(value.c_str()), 1, 1000));
  }
  return milliseconds(std::min(1000, 10 << std::min(attempt, 6)));
}

// Loads a range of rows in batches. Store may be called concurrently for different clients.
class Ingester {
 public:
  Ingester(const IngestOptions& options, const VectorFile& file)
      : options_(options),
        file_(file),
        row_end_(options.row_count == 0 ? file.count() : options.first_row + options.row_count),
        session_(SystemRuntime().NewSeed() | 1) {
    for (int i = 0; i < options.load.client_count; ++i) {
      clients_.push_back(std::make_unique<ClientState>(options.server));
    }
  }

  Status WaitConnected() {
    for (auto& state : clients_) {
      VECTRON_RETURN_IF_ERROR(state->client.WaitConnected(kConnectTimeout));
    }
    return OkStatus();
  }

  uint64_t row_count() const { return row_end_ - options_.first_row; }
  uint64_t batch_count() const {
    return (row_count() + options_.batch_size - 1) / options_.batch_size;
  }

  // Stores batch `index` (0-based), retrying as configured.
  Status Store(int client, uint64_t index, Progress* progress) {
    const uint64_t first = options_.first_row + index * options_.batch_size;
    const uint64_t count = std::min<uint64_t>(options_.batch_size, row_end_ - first);
    ClientState& state = *clients_[static_cast<size_t>(client)];
    FillRequest(first, count, index + 1, &state.request);
    const Status status = Send(&state, index + 1);
    MutexLock lock(mutex_);
    if (status.ok()) {
      acked_count_ += count;
      progress->Update(acked_count_);
    }
    if (!options_.ack_log_path.empty()) {
      const auto outcome = status.ok() ? AckLog::Outcome::kAcked : AckLog::Outcome::kUnknown;
      const Status logged = AckLog::Append(options_.ack_log_path, outcome, first, count);
      if (!logged.ok()) return logged;
    }
    return status;
  }

  uint64_t acked_count() const {
    MutexLock lock(mutex_);
    return acked_count_;
  }
  uint64_t retry_count() const {
    MutexLock lock(mutex_);
    return retry_count_;
  }

 private:
  struct ClientState {
    explicit ClientState(const std::string& server) : client(server) {}
    cli::Client client;
    v1::StoreVectorRequest request;  // reused to avoid allocations
  };

  void FillRequest(uint64_t first, uint64_t count, uint64_t sequence,
                   v1::StoreVectorRequest* request) const {
    request->set_collection(options_.collection.name);
    request->mutable_session()->set_session(session_);
    request->mutable_session()->set_sequence(sequence);
    while (request->points_size() > static_cast<int>(count))
      request->mutable_points()->RemoveLast();
    while (request->points_size() < static_cast<int>(count)) request->add_points();
    for (uint64_t i = 0; i < count; ++i) {
      v1::Point* point = request->mutable_points(static_cast<int>(i));
      point->mutable_id()->set_number(first + i);
      point->mutable_vector()->Resize(static_cast<int>(file_.dimension()), 0);
      const std::span<float> row(point->mutable_vector()->mutable_data(), file_.dimension());
      file_.CopyRow(first + i, row);
      if (options_.payload) point->set_payload(RowPayload(first + i, row));
    }
  }

  Status Send(ClientState* state, uint64_t sequence) {
    const TimePoint start = SystemRuntime().Now();
    for (int attempt = 0;; ++attempt) {
      state->request.mutable_session()->set_acked_below(AckedBelow(sequence));
      const Status status =
          state->client.Call<v1::WriteResponse>("StoreVector", state->request, options_.timeout)
              .status();
      if (status.ok()) {
        MarkFinished(sequence);
        return status;
      }
      const milliseconds retry_limit = ReasonOf(status) == Reason::kOverloaded
                                           ? kOverloadedRetryTimeout
                                       : IsTransientError(status) ? options_.retry_timeout
                                                                  : milliseconds(0);
      const TimePoint next = SystemRuntime().Now() + RetryAfter(status, attempt);
      if (next > start + retry_limit) {
        MarkFinished(sequence);  // The batch is abandoned and never sent again.
        return status;
      }
      {
        MutexLock lock(mutex_);
        ++retry_count_;
      }
      SystemRuntime().SleepFor(next - SystemRuntime().Now());
    }
  }

  // Returns the `acked_below` value to send with batch `sequence`. It tells the server that all
  // batches numbered below that value were acknowledged or abandoned, and will not be retried.
  uint64_t AckedBelow(uint64_t sequence) {
    MutexLock lock(mutex_);
    return std::min(sequence, finished_below_);
  }

  void MarkFinished(uint64_t sequence) {
    MutexLock lock(mutex_);
    finished_sequences_.push_back(sequence);
    std::push_heap(finished_sequences_.begin(), finished_sequences_.end(), std::greater<>());
    while (!finished_sequences_.empty() && finished_sequences_.front() == finished_below_) {
      std::pop_heap(finished_sequences_.begin(), finished_sequences_.end(), std::greater<>());
      finished_sequences_.pop_back();
      ++finished_below_;
    }
  }

  const IngestOptions& options_;
  const VectorFile& file_;
  const uint64_t row_end_;
  const uint64_t session_;
  std::vector<std::unique_ptr<ClientState>> clients_;
  mutable Mutex mutex_;
  uint64_t acked_count_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t retry_count_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t finished_below_ ABSL_GUARDED_BY(mutex_) = 1;
  std::vector<uint64_t> finished_sequences_
      ABSL_GUARDED_BY(mutex_);  // min-heap, all above finished_below_
};

Status CheckOptions(const IngestOptions& options, const VectorFile& file) {
  if (options.first_row >= file.count()) {
    return InvalidArgument(fmt::format("--first-row {}: {} has {} rows", options.first_row,
                                       options.input_path, file.count()));
  }
  if (options.row_count > file.count() - options.first_row) {
    return InvalidArgument(fmt::format("--rows {}: {} has only {} rows starting at row {}",
                                       options.row_count, options.input_path,
                                       file.count() - options.first_row, options.first_row));
  }
  if (options.batch_size < 1) return InvalidArgument("--batch must be at least 1");
  const uint64_t bytes = uint64_t{options.batch_size} * file.dimension() * sizeof(float);
  if (bytes > kBatchBytesMax) {
    return InvalidArgument(fmt::format(
        "--batch {}: {} bytes of vectors exceed the request size limit; use a batch size of at "
        "most {}",
        options.batch_size, bytes, kBatchBytesMax / (file.dimension() * sizeof(float))));
  }
  return OkStatus();
}

v1::Metric ToProto(Metric metric) {
  switch (metric) {
    case Metric::kL2:
      return v1::METRIC_L2;
    case Metric::kCosine:
      return v1::METRIC_COSINE;
    case Metric::kDot:
      return v1::METRIC_DOT;
    case Metric::kManhattan:
      return v1::METRIC_MANHATTAN;
  }
  return v1::METRIC_UNSPECIFIED;
}

Status CreateCollection(const IngestOptions& options, uint32_t dimension, cli::Client* client) {
  v1::CreateCollectionRequest request;
  v1::CollectionConfig* config = request.mutable_config();
  config->set_name(options.collection.name);
  config->set_shard_count(options.collection.shard_count);
  config->set_replication_factor(options.collection.replication_factor);
  const VectorConfig& requested = options.collection.vectors.front();
  v1::VectorConfig* vector = config->add_vectors();
  vector->set_dimension(dimension);
  vector->set_metric(ToProto(requested.metric));
  vector->set_quantization(static_cast<v1::Quantization>(requested.quantization));
  vector->mutable_hnsw()->set_m(static_cast<uint32_t>(requested.index.m()));
  vector->mutable_hnsw()->set_ef_construction(
      static_cast<uint32_t>(requested.index.ef_construct()));
  vector->mutable_hnsw()->set_ef_search(requested.index.ef_search());
  return client->Call<v1::CreateCollectionResponse>("CreateCollection", request, options.timeout)
      .status();
}

StatusOr<v1::Stats> FetchStats(const IngestOptions& options, cli::Client* client) {
  v1::GetCollectionRequest request;
  request.set_name(options.collection.name);
  VECTRON_ASSIGN_OR_RETURN(const auto response, client->Call<v1::GetCollectionResponse>(
                                                    "GetCollection", request, options.timeout));
  return response.stats();
}

// Blocks until the collection has no unindexed vectors.
StatusOr<v1::Stats> WaitIndexed(const IngestOptions& options, cli::Client* client) {
  std::optional<Progress> progress;
  for (;;) {
    VECTRON_ASSIGN_OR_RETURN(v1::Stats stats, FetchStats(options, client));
    if (!progress.has_value()) {
      progress.emplace("index", "vectors",
                       stats.indexed_vector_count() + stats.unindexed_vector_count(),
                       options.quiet);
    }
    progress->Update(stats.indexed_vector_count());
    if (stats.unindexed_vector_count() == 0) return stats;
    SystemRuntime().SleepFor(kIndexPollPeriod);
  }
}

}  // namespace

std::string RowPayload(uint64_t row, std::span<const float> vector) {
  return fmt::format("{{\"row\": {}, \"vector_xxh3\": \"{:016x}\"}}", row,
                     XXH3_64bits(vector.data(), vector.size_bytes()));
}

Status RunIngest(const IngestOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(const VectorFile file, VectorFile::Open(options.input_path));
  VECTRON_RETURN_IF_ERROR(CheckOptions(options, file));
  cli::Client client(options.server);
  VECTRON_RETURN_IF_ERROR(client.WaitConnected(kConnectTimeout));
  if (options.create) {
    VECTRON_RETURN_IF_ERROR(CreateCollection(options, file.dimension(), &client));
  }
  Ingester ingester(options, file);
  VECTRON_RETURN_IF_ERROR(ingester.WaitConnected());
  const TimePoint start = SystemRuntime().Now();
  LoadOptions load = options.load;
  load.op_count = ingester.batch_count();
  load.ops_per_second = options.points_per_second / options.batch_size;
  auto progress =
      std::make_unique<Progress>("store", "points", ingester.row_count(), options.quiet);
  VECTRON_ASSIGN_OR_RETURN(const LoadResult result, RunLoad(load, [&](int i, uint64_t index) {
                             return ingester.Store(i, index, progress.get());
                           }));
  progress.reset();
  const auto seconds_since_start = [start] {
    return std::chrono::duration<double>(SystemRuntime().Now() - start).count();
  };
  const double acked_seconds = seconds_since_start();
  cli::JsonOutput json;
  json.Key("collection").Value(options.collection.name);
  json.Key("input").Value(options.input_path);
  json.Key("dimension").Value(file.dimension());
  json.Key("points").Value(ingester.row_count());
  json.Key("acked_points").Value(ingester.acked_count());
  json.Key("acked_seconds").Value(acked_seconds);
  json.Key("acked_points_per_second")
      .Value(static_cast<double>(ingester.acked_count()) / acked_seconds);
  json.Key("retries").Value(ingester.retry_count());
  json.Key("batch_size").Value(options.batch_size);
  json.Key("batches").Begin('{');
  WriteLoadResult(load, result, &json);
  json.End('}');
  Status status = result.ErrorSummary();
  if (options.wait_indexed && status.ok()) {
    const auto stats = WaitIndexed(options, &client);
    if (stats.ok()) {
      const double indexed_seconds = seconds_since_start();
      json.Key("indexed_seconds").Value(indexed_seconds);
      json.Key("indexed_points_per_second")
          .Value(static_cast<double>(ingester.acked_count()) / indexed_seconds);
      json.Key("point_count").Value(stats->point_count());
      json.Key("index_bytes").Value(stats->index_bytes());
      json.Key("store_bytes").Value(stats->store_bytes());
    } else {
      status = stats.status();
    }
  }
  fmt::print("{}", json.Finish());
  return status;
}

}  // namespace vectron::bench
