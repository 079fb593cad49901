// Reads a history of client operations from standard input and checks whether it is linearizable.
// See src/consensus/testing/history.h for the format. Exit codes:
// - 0: the history is linearizable.
// - 1: it is not linearizable, and the violation is printed to standard output.
// - 2: the input cannot be parsed.

#include <fmt/format.h>

#include <iostream>

#include "consensus/testing/history.h"

int main() {
  const auto history = vectron::history::ReadHistory(std::cin);
  if (!history.ok()) {
    fmt::print(stderr, "{}\n", std::string(history.status().message()));
    return 2;
  }
  size_t operation_count = 0;
  for (const auto& [point, operations] : *history) operation_count += operations.size();
  const auto violation = vectron::history::FindViolation(*history);
  if (violation.has_value()) {
    fmt::print("{}\n", violation->what);
    return 1;
  }
  fmt::print("{} operations on {} points: linearizable\n", operation_count, history->size());
  return 0;
}
