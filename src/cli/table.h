#pragma once

#include <string>
#include <vector>

namespace vectron::cli {

// Formats rows as aligned columns for a terminal. Cells that start with a digit are right-aligned.
// Not thread-safe.
class Table {
 public:
  explicit Table(std::vector<std::string> header) { rows_.push_back(std::move(header)); }

  // `cells` must have the same size as the header.
  void Add(std::vector<std::string> cells);

  std::string Render() const;

 private:
  std::vector<std::vector<std::string>> rows_;
};

// Formats a size, for example "1.5 GiB".
std::string HumanBytes(double bytes);

}  // namespace vectron::cli
