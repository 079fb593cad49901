#include "verify.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <optional>

#include "ack_log.h"
#include "base/random.h"
#include "cli/client.h"
#include "cli/json_output.h"
#include "ingest.h"
#include "progress.h"
#include "texmex.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::bench {
namespace {

constexpr std::chrono::milliseconds kTimeout{60'000};
constexpr uint64_t kPageBytes = 8 << 20;  // vector bytes per scroll page
constexpr uint32_t kSearchEf = 256;
// Each sampled point is searched for with its own vector as the query. Graph search is approximate,
// so it only has to find this fraction of the points. Exact search must find all of them.
constexpr double kGraphRecallMin = 0.99;

struct VerifyResults {
  uint64_t read = 0;  // points returned by the Scroll RPC
  uint64_t acked = 0;
  uint64_t unacked_present = 0;  // stored although not acknowledged, which is allowed
  uint64_t missing = 0;
  uint64_t never_sent = 0;
  uint64_t wrong_vector = 0;
  uint64_t wrong_payload = 0;
  uint64_t counted = 0;  // result of the Count RPC
  uint64_t searched = 0;
  uint64_t found_exact = 0;
  uint64_t found_graph = 0;
  std::string first_problem;

  void RecordProblem(uint64_t* counter, std::string message) {
    if (++*counter == 1 && first_problem.empty()) first_problem = std::move(message);
  }
};

class Verifier {
 public:
  Verifier(const VerifyOptions& options, const VectorFile& file, const AckLog& log)
      : options_(options),
        file_(file),
        log_(log),
        client_(options.server),
        row_(file.dimension()) {}

  Status Run(VerifyResults* results) {
    VECTRON_RETURN_IF_ERROR(client_.WaitConnected(kTimeout));
    const std::vector<uint64_t> acked = log_.AckedRows();
    results->acked = acked.size();
    std::vector<bool> seen(file_.count());
    VECTRON_RETURN_IF_ERROR(ReadAll(&seen, results));
    for (uint64_t row : acked) {
      if (!seen[row])
        results->RecordProblem(&results->missing, fmt::format("row {} is missing", row));
    }
    VECTRON_RETURN_IF_ERROR(Count(results));
    return SearchSample(acked, results);
  }

 private:
  Status ReadAll(std::vector<bool>* seen, VerifyResults* results) {
    v1::ScrollRequest request;
    request.set_collection(options_.collection);
    request.set_limit(static_cast<uint32_t>(
        std::clamp<uint64_t>(kPageBytes / (file_.dimension() * sizeof(float)), 1, 5000)));
    request.mutable_select()->set_payload(true);
    request.mutable_select()->set_vectors(true);
    Progress progress("verify", "points", results->acked, options_.quiet);
    for (;;) {
      VECTRON_ASSIGN_OR_RETURN(const auto response,
                               client_.Call<v1::ScrollResponse>("Scroll", request, kTimeout));
      for (const v1::Record& record : response.points()) Check(record, seen, results);
      progress.Update(results->read);
      if (!response.has_next()) return OkStatus();
      *request.mutable_from() = response.next();
    }
  }

  void Check(const v1::Record& record, std::vector<bool>* seen, VerifyResults* results) {
    ++results->read;
    const uint64_t row = record.id().number();
    if (!record.id().has_number() || row >= file_.count() ||
        log_.OutcomeOf(row) == AckLog::Outcome::kNotSent) {
      results->RecordProblem(&results->never_sent,
                             fmt::format("id {} was never sent", record.id().ShortDebugString()));
      return;
    }
    (*seen)[row] = true;
    results->unacked_present += log_.OutcomeOf(row) == AckLog::Outcome::kUnknown;
    file_.CopyRow(row, row_);
    if (static_cast<size_t>(record.vector_size()) != row_.size() ||
        std::memcmp(record.vector().data(), row_.data(), row_.size() * sizeof(float)) != 0) {
      results->RecordProblem(&results->wrong_vector,
                             fmt::format("row {} has the wrong vector", row));
    }
    const std::string payload = options_.payload ? RowPayload(row, row_) : std::string();
    if (record.payload() != payload) {
      results->RecordProblem(
          &results->wrong_payload,
          fmt::format("row {} has the wrong payload '{}'", row, record.payload()));
    }
  }

  Status Count(VerifyResults* results) {
    v1::CountRequest request;
    request.set_collection(options_.collection);
    VECTRON_ASSIGN_OR_RETURN(const auto response,
                             client_.Call<v1::CountResponse>("Count", request, kTimeout));
    results->counted = response.count();
    return OkStatus();
  }

  Status SearchSample(const std::vector<uint64_t>& acked, VerifyResults* results) {
    if (acked.empty()) return OkStatus();
    Random random(options_.seed);
    for (uint32_t i = 0; i < options_.search_count; ++i) {
      const uint64_t row = acked[random.Below(acked.size())];
      ++results->searched;
      VECTRON_ASSIGN_OR_RETURN(const bool found_exact, SearchReturnsRow(row, /*exact=*/true));
      VECTRON_ASSIGN_OR_RETURN(const bool found_graph, SearchReturnsRow(row, /*exact=*/false));
      results->found_exact += found_exact;
      results->found_graph += found_graph;
      if (!found_exact && results->first_problem.empty()) {
        results->first_problem = fmt::format("exact search does not find row {}", row);
      }
    }
    return OkStatus();
  }

  // Whether a search for the row's vector returns the row. Also true if all k results have the same
  // score, because duplicates of the vector may then have displaced the row.
  StatusOr<bool> SearchReturnsRow(uint64_t row, bool exact) {
    v1::SearchRequest request;
    request.set_collection(options_.collection);
    v1::Query* query = request.add_queries();
    file_.CopyRow(row, row_);
    query->mutable_vector()->Assign(row_.begin(), row_.end());
    query->set_k(10);
    query->set_ef(kSearchEf);
    query->set_exact(exact);
    VECTRON_ASSIGN_OR_RETURN(const auto response,
                             client_.Call<v1::SearchResponse>("Search", request, kTimeout));
    if (response.results_size() != 1) return Internal("expected exactly one result for one query");
    const auto& points = response.results(0).points();
    const bool is_found = std::any_of(points.begin(), points.end(), [row](const auto& point) {
      return point.id().has_number() && point.id().number() == row;
    });
    const bool is_displaced_by_ties =
        points.size() == 10 && points.rbegin()->score() == points.begin()->score();
    return is_found || is_displaced_by_ties;
  }

  const VerifyOptions& options_;
  const VectorFile& file_;
  const AckLog& log_;
  cli::Client client_;
  std::vector<float> row_;
};

Status CheckResults(const VerifyResults& results) {
  if (results.missing + results.never_sent + results.wrong_vector + results.wrong_payload != 0 ||
      results.found_exact != results.searched) {
    return Corruption(fmt::format("the collection does not match the acknowledged writes: {}",
                                  results.first_problem));
  }
  if (results.counted != results.read) {
    return Corruption(fmt::format("Count reports {} points, but Scroll returned {}",
                                  results.counted, results.read));
  }
  const double found = static_cast<double>(results.found_graph);
  if (found < kGraphRecallMin * static_cast<double>(results.searched)) {
    return Corruption(fmt::format("graph search found only {} of {} points by their own vectors",
                                  results.found_graph, results.searched));
  }
  return OkStatus();
}

}  // namespace

Status RunVerify(const VerifyOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(const VectorFile file, VectorFile::Open(options.input_path));
  AckLog log;
  for (const std::string& path : options.ack_log_paths) VECTRON_RETURN_IF_ERROR(log.Read(path));
  for (uint64_t row : log.AckedRows()) {
    if (row >= file.count()) {
      return InvalidArgument(fmt::format("row {} was acknowledged, but {} has {} rows", row,
                                         options.input_path, file.count()));
    }
  }
  VerifyResults results;
  VECTRON_RETURN_IF_ERROR(Verifier(options, file, log).Run(&results));
  const Status verdict = CheckResults(results);
  cli::JsonOutput json;
  json.Key("ok").Value(verdict.ok());
  json.Key("points").Value(results.read);
  json.Key("counted").Value(results.counted);
  json.Key("acknowledged").Value(results.acked);
  json.Key("unacknowledged_present").Value(results.unacked_present);
  json.Key("missing").Value(results.missing);
  json.Key("never_sent").Value(results.never_sent);
  json.Key("wrong_vector").Value(results.wrong_vector);
  json.Key("wrong_payload").Value(results.wrong_payload);
  json.Key("searched").Value(results.searched);
  json.Key("found_exact").Value(results.found_exact);
  json.Key("found_graph").Value(results.found_graph);
  fmt::print("{}", json.Finish());
  return verdict;
}

}  // namespace vectron::bench
