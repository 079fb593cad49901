#include "index_report.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <functional>

namespace vectron::bench {
namespace {

// The recall levels at which QPS is reported.
constexpr double kRecalls[] = {0.90, 0.95, 0.99};

// The recall of Vectron (`candidate`) and hnswlib (`baseline`) at the same ef.
struct EqualEfRecall {
  uint32_t ef = 0;
  double candidate = 0;
  double baseline = 0;
};

std::vector<EqualEfRecall> EqualEfRecalls(const IndexReport& report) {
  std::vector<EqualEfRecall> rows;
  if (report.contenders.size() < 2) return rows;
  for (const SweepPoint& candidate : report.contenders[0].points) {
    for (const SweepPoint& baseline : report.contenders[1].points) {
      if (candidate.ef == baseline.ef)
        rows.push_back({candidate.ef, candidate.recall, baseline.recall});
    }
  }
  return rows;
}

// Returns the smallest difference (Vectron's recall - hnswlib's recall), or NaN if `rows` is empty.
double MinRecallDifference(const std::vector<EqualEfRecall>& rows) {
  double min_difference = std::nan("");
  for (const EqualEfRecall& row : rows)
    min_difference = std::fmin(min_difference, row.candidate - row.baseline);
  return min_difference;
}

void PrintPoints(const IndexReport& report) {
  for (const Contender& contender : report.contenders) {
    fmt::print("\n{}\n  {:>5} {:>8} {:>9}\n", contender.name, "ef", "recall", "QPS");
    for (const SweepPoint& point : contender.points) {
      fmt::print("  {:>5} {:>8.4f} {:>9.0f}\n", point.ef, point.recall, point.qps);
    }
  }
}

void PrintRecallSamples(const IndexReport& report) {
  for (const Contender& contender : report.contenders) {
    for (const RecallSample& sample : contender.recall_samples) {
      fmt::print("{} at ef {}: recall {:.4f}", contender.name, sample.ef, sample.recall);
      if (!std::isnan(sample.outlier_recall)) {
        fmt::print(", outlier recall {:.3f}", sample.outlier_recall);
      }
      fmt::print("\n");
    }
  }
}

void PrintEqualEfRecalls(const IndexReport& report) {
  const std::vector<EqualEfRecall> rows = EqualEfRecalls(report);
  if (rows.empty()) return;
  fmt::print("\nrecall at equal ef\n  {:>5} {:>8} {:>8} {:>11}\n", "ef", "vectron", "hnswlib",
             "difference");
  for (const EqualEfRecall& row : rows) {
    fmt::print("  {:>5} {:>8.4f} {:>8.4f} {:>+11.4f}\n", row.ef, row.candidate, row.baseline,
               row.candidate - row.baseline);
  }
}

std::string JsonNumber(double value) {
  return std::isfinite(value) ? fmt::format("{:.6g}", value) : "null";
}

std::string ThreadScalingJson(const ThreadScaling& scaling) {
  return fmt::format("{{\"ef\": {}, \"qps_on_one\": {}, \"qps\": {}, \"ratio\": {}}}", scaling.ef,
                     JsonNumber(scaling.single_thread_qps), JsonNumber(scaling.multi_thread_qps),
                     JsonNumber(scaling.ratio));
}

std::string RatioJson(const IndexReport& report) {
  std::string text = "{";
  const Contender& candidate = report.contenders[0];
  if (report.contenders.size() == 2) {
    const Contender& baseline = report.contenders[1];
    for (const double recall : kRecalls) {
      text +=
          fmt::format("\"qps_at_{:.2f}\": {}, ", recall,
                      JsonNumber(QpsAtRecall(candidate, recall) / QpsAtRecall(baseline, recall)));
    }
    text += fmt::format("\"build\": {}, \"bytes_per_vector\": {}, ",
                        JsonNumber(baseline.build_seconds / candidate.build_seconds),
                        JsonNumber(candidate.bytes_per_vector / baseline.bytes_per_vector));
  }
  return text + fmt::format("\"threads\": {}}}", JsonNumber(candidate.thread_scaling.ratio));
}

std::string EqualEfRecallsJson(const std::vector<EqualEfRecall>& rows) {
  std::string text = fmt::format("{{\"least_difference\": {}, \"points\": [",
                                 JsonNumber(MinRecallDifference(rows)));
  for (size_t i = 0; i < rows.size(); ++i) {
    text +=
        fmt::format("{}\n    {{\"ef\": {}, \"vectron\": {}, \"hnswlib\": {}}}", i > 0 ? "," : "",
                    rows[i].ef, JsonNumber(rows[i].candidate), JsonNumber(rows[i].baseline));
  }
  return text + "]}";
}

std::string ContenderJson(const Contender& contender) {
  std::string text = fmt::format(
      "{{\"build_seconds\": {}, \"bytes_per_vector\": {}, \"hot_bytes_per_vector\": {}, "
      "\"threads\": {}, \"points\": [",
      JsonNumber(contender.build_seconds), JsonNumber(contender.bytes_per_vector),
      JsonNumber(contender.hot_bytes_per_vector), ThreadScalingJson(contender.thread_scaling));
  for (size_t i = 0; i < contender.points.size(); ++i) {
    const SweepPoint& point = contender.points[i];
    text += fmt::format("{}\n    {{\"ef\": {}, \"recall\": {}, \"qps\": {}}}", i > 0 ? "," : "",
                        point.ef, JsonNumber(point.recall), JsonNumber(point.qps));
  }
  // "found" lists the recall at a few fixed values of ef. "far" is the outlier recall: the fraction
  // of outliers (vectors far from all others) that are found when used as their own query.
  text += "], \"found\": [";
  for (size_t i = 0; i < contender.recall_samples.size(); ++i) {
    const RecallSample& sample = contender.recall_samples[i];
    text += fmt::format("{}\n    {{\"ef\": {}, \"recall\": {}, \"far\": {}}}", i > 0 ? "," : "",
                        sample.ef, JsonNumber(sample.recall), JsonNumber(sample.outlier_recall));
  }
  return text + "]}";
}

std::string ReportJson(const IndexReport& report) {
  std::string text = fmt::format(
      "{{\n  \"name\": \"{}\", \"vectors\": {}, \"dimension\": {}, \"queries\": {}, "
      "\"k\": {}, \"metric\": \"{}\", \"m\": {}, "
      "\"ef_construction\": {}, \"build_threads\": {}, \"search_threads\": {}, \"rounds\": {}, "
      "\"clock\": \"{}\", \"isa\": \"{}\"",
      report.name, report.vectors, report.dimension, report.queries, report.k, report.metric,
      report.build.m, report.build.ef_construction, report.build.threads, report.search_threads,
      report.rounds, report.build.clock_type == ClockType::kWall ? "wall" : "cpu", report.isa);
  text += fmt::format(",\n  \"bytes_per_vector\": {}, \"hot_bytes_per_vector\": {}",
                      JsonNumber(report.contenders[0].bytes_per_vector),
                      JsonNumber(report.contenders[0].hot_bytes_per_vector));
  text += ",\n  \"ratio\": " + RatioJson(report);
  if (report.contenders.size() == 2) {
    text += ",\n  \"recall_at_equal_ef\": " + EqualEfRecallsJson(EqualEfRecalls(report));
  }
  if (report.checkpoint.has_value()) {
    text += fmt::format(
        ",\n  \"checkpoint\": {{\"bytes\": {}, \"write_seconds\": {}, \"load_seconds\": {}}}",
        report.checkpoint->size_bytes, JsonNumber(report.checkpoint->write_seconds),
        JsonNumber(report.checkpoint->load_seconds));
  }
  for (const Contender& contender : report.contenders) {
    text += fmt::format(",\n  \"{}\": {}", contender.name, ContenderJson(contender));
  }
  return text + "\n}\n";
}

}  // namespace

void PrintTables(const IndexReport& report) {
  PrintPoints(report);
  PrintEqualEfRecalls(report);
  const std::vector<Contender>& contenders = report.contenders;
  fmt::print("\n{:<24}", "");
  for (const Contender& contender : contenders) fmt::print("{:>12}", contender.name);
  if (contenders.size() == 2) fmt::print("{:>9}", "ratio");
  const auto line = [&](const std::string& name, const std::function<double(const Contender&)>& get,
                        int digits, bool inverse) {
    fmt::print("\n{:<24}", name);
    for (const Contender& contender : contenders) fmt::print("{:>12.{}f}", get(contender), digits);
    if (contenders.size() < 2) return;
    const double ratio = get(contenders[0]) / get(contenders[1]);
    fmt::print("{:>8.2f}x", inverse ? 1 / ratio : ratio);
  };
  for (const double recall : kRecalls) {
    line(
        fmt::format("QPS at recall {:.2f}", recall),
        [&](const Contender& contender) { return QpsAtRecall(contender, recall); }, 0, false);
  }
  line("build seconds", [](const Contender& c) { return c.build_seconds; }, 2, true);
  line("bytes per vector", [](const Contender& c) { return c.bytes_per_vector; }, 0, false);
  // "Hot" bytes exclude the float vectors that only rescoring reads.
  line("hot bytes per vector", [](const Contender& c) { return c.hot_bytes_per_vector; }, 0, false);
  if (report.search_threads > 1) {
    line(
        fmt::format("speedup with {} threads", report.search_threads),
        [](const Contender& c) { return c.thread_scaling.ratio; }, 2, false);
  }
  fmt::print("\n");
  if (contenders.size() == 2) {
    fmt::print("{:<24}{:>+12.4f}\n", "min recall difference",
               MinRecallDifference(EqualEfRecalls(report)));
  }
  PrintRecallSamples(report);
  fmt::print("Vectron's build time includes {:.2f} s for storing the vectors.\n\n",
             contenders[0].put_seconds);
}

void PrintSummary(const std::vector<IndexReport>& reports) {
  fmt::print("{:<20} {:>9} {:>4}", "recall", "vectors", "k");
  for (const Contender& contender : reports[0].contenders) {
    for (const RecallSample& sample : contender.recall_samples) {
      fmt::print(" {:>12} {:>8}", fmt::format("{} {}", contender.name, sample.ef), "outliers");
    }
  }
  fmt::print("\n");
  for (const IndexReport& report : reports) {
    fmt::print("{:<20} {:>9} {:>4}", report.name, report.vectors, report.k);
    for (const Contender& contender : report.contenders) {
      for (const RecallSample& sample : contender.recall_samples) {
        fmt::print(
            " {:>12.4f} {:>8}", sample.recall,
            std::isnan(sample.outlier_recall) ? "" : fmt::format("{:.3f}", sample.outlier_recall));
      }
    }
    fmt::print("\n");
  }
}

std::string ReportsJson(const std::vector<IndexReport>& reports) {
  if (reports.size() == 1) return ReportJson(reports[0]);
  std::string text = "[";
  for (const IndexReport& report : reports) {
    text += text.size() > 1 ? ",\n" : "\n";
    text += ReportJson(report);
  }
  return text + "]\n";
}

}  // namespace vectron::bench
