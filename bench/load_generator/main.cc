// vectron-bench generates load on a running server over gRPC, and prints its measurements as JSON.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <memory>
#include <string>

#include "cli/client.h"
#include "cli/exit_codes.h"
#include "ground_truth.h"
#include "ingest.h"
#include "load.h"
#include "replay.h"
#include "search.h"
#include "verify.h"

namespace vectron::bench {
namespace {

constexpr char kDefaultServer[] = "127.0.0.1:6334";
constexpr char kDefaultCollection[] = "bench";

void AddServerFlag(CLI::App* command, std::string* server) {
  *server = kDefaultServer;
  command->add_option("--server", *server, "gRPC address of the server")
      ->type_name("HOST:PORT")
      ->capture_default_str();
  cli::AddCredentialFlags(command);
}

void AddLoadFlags(CLI::App* command, LoadOptions* load) {
  command
      ->add_option("--clients", load->client_count,
                   "number of concurrent connections, each with one request in flight")
      ->check(CLI::Range(1, 1024))
      ->capture_default_str();
  command
      ->add_option("--server-pid", load->server_pid,
                   "also measure the CPU time of the local server process with this pid")
      ->type_name("PID");
}

void SetExitCode(const Status& status, int* exit_code) {
  *exit_code = status.ok() ? cli::kExitOk : cli::ReportError(status);
}

void AddIngest(CLI::App* bench, int* exit_code) {
  struct Flags {
    IngestOptions options;
    std::string metric = "l2";
    std::string quantization = "auto";
    uint32_t m = static_cast<uint32_t>(model::IndexSettings().m());
    uint32_t ef_construction = static_cast<uint32_t>(model::IndexSettings().ef_construct());
    double retry_seconds = 0;
  };
  auto flags = std::make_shared<Flags>();
  IngestOptions& options = flags->options;
  options.load.client_count = 8;
  options.collection.name = kDefaultCollection;
  options.collection.vectors.resize(1);
  CLI::App* command = bench->add_subcommand(
      "ingest", "Load vectors from a file into a collection and measure throughput");
  AddServerFlag(command, &options.server);
  command
      ->add_option("--input", options.input_path,
                   "vector file (.fvecs or .bvecs); row numbers become point ids")
      ->required();
  command->add_option("--collection", options.collection.name, "collection to load into")
      ->capture_default_str();
  command->add_option("--first-row", options.first_row, "first row to load, counting from 0")
      ->capture_default_str();
  command
      ->add_option("--rows", options.row_count,
                   "number of rows to load; 0 loads all remaining rows")
      ->capture_default_str();
  command->add_option("--batch", options.batch_size, "number of points per request")
      ->check(CLI::Range(1, 1'000'000))
      ->capture_default_str();
  AddLoadFlags(command, &options.load);
  command
      ->add_option("--rate", options.points_per_second,
                   "target rate in points per second (open loop); 0 sends as fast as the server "
                   "acknowledges")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  command->add_flag("--payload", options.payload,
                    "give each point a payload, which 'vectron-bench verify' can check");
  command
      ->add_option(
          "--retry-seconds", flags->retry_seconds,
          "number of seconds to keep retrying a batch while the server is unavailable or times out")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  command->add_flag("--stop-on-error", options.load.stop_on_error,
                    "stop at the first failed batch");
  command->add_flag("--create", options.create,
                    "create the collection first, using the settings below");
  command->add_option("--metric", flags->metric, "distance metric: l2, cosine, dot or manhattan")
      ->capture_default_str();
  command
      ->add_option("--quantization", flags->quantization,
                   "vector quantization: auto, sq8, rabitq4, rabitq2, rabitq1 or none")
      ->capture_default_str();
  command->add_option("--m", flags->m, "HNSW parameter M: number of neighbors per point")
      ->capture_default_str();
  command
      ->add_option("--ef-construction", flags->ef_construction,
                   "HNSW beam width during graph construction")
      ->capture_default_str();
  command
      ->add_option("--shards", options.collection.shard_count,
                   "number of shards; 0 creates one per worker")
      ->capture_default_str();
  command->add_flag("--wait-indexed", options.wait_indexed,
                    "wait until all vectors are indexed and report the time taken");
  command->add_option("--ack-log", options.ack_log_path,
                      "append the outcome of each batch to this file, for 'vectron-bench verify'");
  command->add_flag("--quiet", options.quiet, "do not show progress");
  command->callback([flags, exit_code] {
    const auto metric = MetricFromName(flags->metric);
    const auto quantization = QuantizationFromName(flags->quantization);
    for (const Status& status : {metric.status(), quantization.status()}) {
      if (!status.ok()) return SetExitCode(status, exit_code);
    }
    VectorConfig& vector = flags->options.collection.vectors.front();
    vector.metric = *metric;
    vector.quantization = *quantization;
    vector.index.set_m(flags->m);
    vector.index.set_ef_construct(flags->ef_construction);
    flags->options.retry_timeout =
        std::chrono::duration_cast<std::chrono::milliseconds>(FromSeconds(flags->retry_seconds));
    SetExitCode(RunIngest(flags->options), exit_code);
  });
}

void AddSearch(CLI::App* bench, int* exit_code) {
  struct Flags {
    SearchOptions options;
    double duration_seconds = 0;
  };
  auto flags = std::make_shared<Flags>();
  SearchOptions& options = flags->options;
  options.collection = kDefaultCollection;
  CLI::App* command = bench->add_subcommand(
      "search", "Run the queries in a file and measure throughput, latency and recall");
  AddServerFlag(command, &options.server);
  command->add_option("--queries", options.query_path, "query vector file (.fvecs or .bvecs)")
      ->required();
  command->add_option("--groundtruth", options.ground_truth_path,
                      "file of exact nearest neighbors (.ivecs), used to measure recall");
  command->add_option("--collection", options.collection, "collection to search")
      ->capture_default_str();
  command
      ->add_option("--query-count", options.query_count,
                   "use only the first N queries of the file; 0 uses all")
      ->capture_default_str();
  command->add_option("--k", options.k, "number of nearest neighbors per query")
      ->capture_default_str();
  CLI::Option* ef =
      command->add_option("--ef", options.ef, "HNSW beam width; 0 uses the collection's default")
          ->capture_default_str();
  CLI::Option* sweep = command
                           ->add_option("--ef-sweep", options.ef_sweep,
                                        "comma-separated ef values to measure, one run each")
                           ->delimiter(',');
  command
      ->add_option("--target-recall", options.target_recall,
                   "measure at the smallest ef that reaches this recall; requires --groundtruth")
      ->check(CLI::Range(0.0, 1.0))
      ->excludes(ef)
      ->excludes(sweep);
  command->add_flag("--exact", options.exact,
                    "use exact (brute-force) search instead of the index");
  command->add_flag("--with-payload", options.with_payload, "return payloads with the results");
  AddLoadFlags(command, &options.load);
  command
      ->add_option(
          "--count", options.load.op_count,
          "number of searches; 0 runs each query once, or runs for --duration if that is set")
      ->capture_default_str();
  command
      ->add_option("--duration", flags->duration_seconds,
                   "number of seconds to run, repeating the queries as needed")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  command
      ->add_option("--rate", options.load.ops_per_second,
                   "target rate in searches per second (open loop), with latency measured from "
                   "each scheduled start; 0 runs a closed loop")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  command
      ->add_option("--warm-up", options.warm_up_count, "number of unmeasured searches to run first")
      ->capture_default_str();
  command->add_option("--dump", options.dump_path,
                      "write each query's result ids and scores to this file as JSON lines");
  command->add_flag("--quiet", options.quiet, "do not show progress");
  command->callback([flags, exit_code] {
    flags->options.load.duration = FromSeconds(flags->duration_seconds);
    SetExitCode(RunSearch(flags->options), exit_code);
  });
}

void AddReplay(CLI::App* bench, int* exit_code) {
  auto options = std::make_shared<ReplayOptions>();
  CLI::App* command = bench->add_subcommand(
      "replay", "Send prepared requests to any gRPC server, and record the responses");
  command->add_option("--server", options->servers, "gRPC addresses of the servers")
      ->type_name("HOST:PORT")
      ->required();
  command->add_option("--method", options->method, "/package.Service/Method")->required();
  command->add_option("--input", options->input_path, "file of requests; see replay.h")->required();
  command->add_option("--out", options->output_path, "file for the responses")->required();
  command->add_option("--clients", options->client_count, "most calls in flight")
      ->check(CLI::Range(1, 1024))
      ->capture_default_str();
  command->add_option("--rate", options->rate, "calls per second (default: a closed loop)")
      ->check(CLI::Range(0.001, 1e6));
  command->add_option("--count", options->call_count, "number of calls to make")
      ->check(CLI::Range(1, 100'000'000))
      ->required();
  command->callback([options, exit_code] { SetExitCode(RunReplay(*options), exit_code); });
}

void AddVerify(CLI::App* bench, int* exit_code) {
  auto options = std::make_shared<VerifyOptions>();
  options->collection = kDefaultCollection;
  CLI::App* command = bench->add_subcommand(
      "verify",
      "Check that a collection contains all acknowledged points and only points that were sent");
  AddServerFlag(command, &options->server);
  command
      ->add_option("--input", options->input_path,
                   "vector file that was passed to 'vectron-bench ingest'")
      ->required();
  command
      ->add_option("--ack-log", options->ack_log_paths,
                   "files written by 'vectron-bench ingest --ack-log'")
      ->required();
  command->add_option("--collection", options->collection, "collection to verify")
      ->capture_default_str();
  command->add_flag("--payload", options->payload,
                    "expect the payloads written by 'vectron-bench ingest --payload'");
  command
      ->add_option("--searches", options->search_count,
                   "number of randomly chosen points to search for by their own vector")
      ->capture_default_str();
  command->add_option("--seed", options->seed, "random seed for choosing the points to search for")
      ->capture_default_str();
  command->add_flag("--quiet", options->quiet, "do not show progress");
  command->callback([options, exit_code] { SetExitCode(RunVerify(*options), exit_code); });
}

void AddGroundTruth(CLI::App* bench, int* exit_code) {
  struct Flags {
    GroundTruthOptions options;
    std::string metric = "l2";
  };
  auto flags = std::make_shared<Flags>();
  CLI::App* command = bench->add_subcommand(
      "groundtruth", "Compute the exact nearest neighbors of query vectors (no server needed)");
  command->add_option("--base", flags->options.base_path, "base vector file (.fvecs or .bvecs)")
      ->required();
  command
      ->add_option("--queries", flags->options.query_path, "query vector file (.fvecs or .bvecs)")
      ->required();
  command
      ->add_option("--out", flags->options.out_path,
                   "output file for the neighbors' row numbers (.ivecs)")
      ->required();
  command->add_option("--metric", flags->metric, "distance metric: l2, cosine, dot or manhattan")
      ->capture_default_str();
  command->add_option("--k", flags->options.k, "number of nearest neighbors per query")
      ->capture_default_str();
  command
      ->add_option("--threads", flags->options.thread_count,
                   "number of threads; 0 uses one per CPU core")
      ->check(CLI::Range(0, 1024))
      ->capture_default_str();
  command->add_flag("--quiet", flags->options.quiet, "do not show progress");
  command->callback([flags, exit_code] {
    const auto metric = MetricFromName(flags->metric);
    if (!metric.ok()) return SetExitCode(metric.status(), exit_code);
    flags->options.metric = *metric;
    SetExitCode(ComputeGroundTruth(flags->options), exit_code);
  });
}

int Main(int argc, char** argv) {
  CLI::App app("Generate load on a Vectron server and measure performance", "vectron-bench");
  app.require_subcommand(1);
  int exit_code = cli::kExitOk;
  AddIngest(&app, &exit_code);
  AddSearch(&app, &exit_code);
  AddReplay(&app, &exit_code);
  AddVerify(&app, &exit_code);
  AddGroundTruth(&app, &exit_code);
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? cli::kExitOk : cli::kExitUsage;
  }
  return exit_code;
}

}  // namespace
}  // namespace vectron::bench

int main(int argc, char** argv) { return vectron::bench::Main(argc, argv); }
