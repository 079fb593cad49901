// Measures the cost of a search without any server overhead. Builds a Vectron or hnswlib index in
// this process and searches it on one thread.
//
//   inprocess_search vectron|hnswlib BASE QUERIES GROUNDTRUTH M EF_CONSTRUCTION
//
// Builds the index on two threads and prints one line of JSON. Then reads commands from standard
// input and prints one line of JSON for each:
//
//   EF COUNT PAUSE_US
//
// A command runs COUNT searches and sleeps PAUSE_US microseconds before each. The pause imitates a
// server thread, which sleeps between requests. Without it, searches are faster than in a server,
// because the caches and branch predictors stay warm and the CPU never idles.
//
// Commands let a script alternate between measuring this program and measuring a server, so that
// changes in machine speed affect both measurements equally.
//
// For Vectron, the program also starts a gRPC server that does nothing but search the index
// (search_service.h), as a baseline for server overhead. The first JSON line has its "address".

#include <fmt/format.h>
#include <sys/prctl.h>

#include <charconv>
#include <chrono>
#include <cstdio>
#include <iostream>
#include <memory>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/runtime.h"
#include "contender.h"
#include "data_set.h"
#include "net/grpc/grpc_server.h"
#include "search_service.h"
#include "stopwatch.h"

namespace vectron::bench {
namespace {

constexpr uint32_t kEfMax = 100'000;
constexpr size_t kSearchCountMax = 10'000'000;
constexpr uint64_t kPauseMaxUs = 10'000'000;

// Returns the cost of reading the CPU clock once, in seconds.
double MeasureClockOverhead() {
  constexpr int kClockReads = 10'000;
  const double start = Seconds(ClockType::kThread);
  for (int i = 1; i < kClockReads; ++i) Seconds(ClockType::kThread);
  return (Seconds(ClockType::kThread) - start) / kClockReads;
}

class SearchRunner {
 public:
  SearchRunner(const DataSet& data, const Contender& contender)
      : data_(data), contender_(contender) {}

  // Runs `count` searches and prints the result. Successive calls cycle through the query set.
  void RunPass(uint32_t ef, size_t count, std::chrono::microseconds pause) {
    contender_.set_ef(ef);
    std::vector<uint32_t> labels;
    size_t found = 0;
    double cpu = 0;
    const double start = Seconds(ClockType::kWall);
    for (size_t i = 0; i < count; ++i, next_query_ = (next_query_ + 1) % data_.query_count()) {
      if (pause.count() > 0) std::this_thread::sleep_for(pause);
      const double before = Seconds(ClockType::kThread);
      contender_.search(data_.Query(next_query_), &labels);
      cpu += Seconds(ClockType::kThread) - before - clock_overhead_seconds_;
      found += CountFound(labels, data_.truth[next_query_]);
    }
    const auto searches = static_cast<double>(count);
    fmt::print(
        "{{\"searches\": {}, \"cpu_us_per_query\": {:.2f}, \"queries_per_second\": {:.1f}, "
        "\"recall\": {:.5f}}}\n",
        count, cpu * 1e6 / searches, searches / (Seconds(ClockType::kWall) - start),
        static_cast<double>(found) / (searches * kTopK));
    std::fflush(stdout);
  }

 private:
  const DataSet& data_;
  const Contender& contender_;
  const double clock_overhead_seconds_ = MeasureClockOverhead();
  size_t next_query_ = 0;
};

StatusOr<uint32_t> ParseCount(std::string_view text, std::string_view name) {
  uint32_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error == std::errc() && end == text.data() + text.size() && value > 0) return value;
  return InvalidArgument(fmt::format("{} is not a positive number: {}", name, text));
}

Status Run(char** argv) {
  const std::string_view name = argv[1];
  if (name != "vectron" && name != "hnswlib") {
    return InvalidArgument(fmt::format("expected vectron or hnswlib, got: {}", name));
  }
  BuildOptions options;
  VECTRON_ASSIGN_OR_RETURN(options.m, ParseCount(argv[5], "M"));
  VECTRON_ASSIGN_OR_RETURN(options.ef_construction, ParseCount(argv[6], "EF_CONSTRUCTION"));
  VECTRON_ASSIGN_OR_RETURN(
      DataSet data,
      ReadDataSet({.base = argv[2], .queries = argv[3], .truth = argv[4]}, Metric::kL2));

  std::shared_ptr<index::VectorIndex> vectron_index;
  const Contender contender =
      name == "hnswlib" ? BuildHnswlib(options, data) : BuildVectron(options, data, &vectron_index);
  std::unique_ptr<SearchService> service;
  std::unique_ptr<net::GrpcServer> server;
  if (vectron_index != nullptr) {
    service = std::make_unique<SearchService>(*vectron_index);
    VECTRON_ASSIGN_OR_RETURN(
        server,
        net::GrpcServer::Start(&SystemRuntime(), {.listen = "127.0.0.1:0"}, {service.get()}));
  }
  fmt::print(
      "{{\"points\": {}, \"dimension\": {}, \"threads\": {}, \"seconds\": {:.3f}, "
      "\"address\": \"{}\"}}\n",
      data.count(), data.dimension, options.threads, contender.build_seconds,
      server != nullptr ? server->address() : "");
  std::fflush(stdout);
  data.base = {};  // Both indexes keep their own copy.

  // Avoid the default timer slack, which lengthens each pause by 50 us.
  prctl(PR_SET_TIMERSLACK, 1);
  SearchRunner searches(data, contender);
  uint32_t ef = 0;
  size_t count = 0;
  uint64_t pause_us = 0;
  while (std::cin >> ef >> count >> pause_us) {
    if (ef < kTopK || ef > kEfMax || count == 0 || count > kSearchCountMax ||
        pause_us > kPauseMaxUs) {
      return InvalidArgument("invalid input line; expected EF COUNT PAUSE_US");
    }
    searches.RunPass(ef, count, std::chrono::microseconds(pause_us));
  }
  return OkStatus();
}

int Main(int argc, char** argv) {
  if (argc != 7) {
    fmt::print(stderr,
               "usage: inprocess_search vectron|hnswlib BASE QUERIES GROUNDTRUTH M "
               "EF_CONSTRUCTION\n");
    return 2;
  }
  const Status status = Run(argv);
  if (!status.ok()) {
    fmt::print(stderr, "inprocess_search: {}\n", std::string(status.message()));
    return 1;
  }
  return 0;
}

}  // namespace
}  // namespace vectron::bench

int main(int argc, char** argv) { return vectron::bench::Main(argc, argv); }
