#include "cli/table.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>

#include "base/check.h"

namespace vectron::cli {
namespace {

// Returns the width of `cell` in terminal columns. fmt pads by display width, so padding the cell
// to cell.size() columns adds (cell.size() - width) spaces, from which the width follows.
size_t WidthOf(const std::string& cell) {
  const size_t padded_bytes = fmt::formatted_size("{:<{}}", cell, cell.size());
  return 2 * cell.size() - padded_bytes;
}

}  // namespace

void Table::Add(std::vector<std::string> cells) {
  VECTRON_CHECK(cells.size() == rows_.front().size());
  rows_.push_back(std::move(cells));
}

std::string Table::Render() const {
  std::vector<size_t> widths(rows_.front().size());
  for (const auto& row : rows_) {
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], WidthOf(row[i]));
  }
  std::string text;
  for (const auto& row : rows_) {
    std::string line;
    for (size_t i = 0; i < row.size(); ++i) {
      if (i != 0) line += "  ";
      const bool is_number = !row[i].empty() && std::isdigit(static_cast<unsigned char>(row[i][0]));
      line += is_number ? fmt::format("{:>{}}", row[i], widths[i])
                        : fmt::format("{:<{}}", row[i], widths[i]);
    }
    line.erase(line.find_last_not_of(' ') + 1);
    text += line + "\n";
  }
  return text;
}

std::string HumanBytes(double bytes) {
  constexpr const char* kUnits[] = {"B", "KiB", "MiB", "GiB", "TiB"};
  size_t unit = 0;
  while (bytes >= 1024 && unit + 1 < std::size(kUnits)) {
    bytes /= 1024;
    ++unit;
  }
  return unit == 0 ? fmt::format("{:.0f} B", bytes) : fmt::format("{:.1f} {}", bytes, kUnits[unit]);
}

}  // namespace vectron::cli
