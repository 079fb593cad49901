#include "model/select.h"

#include <algorithm>

#include "model/payload/edit.h"

namespace vectron {
namespace {

// If the union of two selections has more paths than this, UnionOf selects the whole payload.
// Projection builds a trie of the paths for each record, which is slow with many paths.
constexpr size_t kUnionPathsMax = 256;

// Returns the paths in `exclude` that can be omitted without losing anything that `select` needs. A
// path qualifies if its top-level field does not occur in select.payload_include.
std::vector<PayloadPath> ExclusionsUnusedBy(const Select& select,
                                            std::vector<PayloadPath> exclude) {
  const std::vector<PayloadPath>& include = select.payload_include;
  if (include.empty() || include.size() > kUnionPathsMax) return {};
  std::erase_if(exclude, [&](const PayloadPath& excluded) {
    return std::any_of(include.begin(), include.end(), [&](const PayloadPath& included) {
      return included.steps.front() == excluded.steps.front();
    });
  });
  return exclude;
}

void AddSelectedPayload(const Select& other, Select* select) {
  if (!other.payload) return;
  std::vector<PayloadPath>& include = select->payload_include;
  if (!std::exchange(select->payload, true)) {
    include = other.payload_include;
    select->payload_exclude = other.payload_exclude;
    return;
  }
  if (select->payload_exclude != other.payload_exclude) {
    std::vector<PayloadPath> exclude = ExclusionsUnusedBy(other, select->payload_exclude);
    if (exclude.empty()) exclude = ExclusionsUnusedBy(*select, other.payload_exclude);
    select->payload_exclude = std::move(exclude);
  }
  if (include.empty() || include == other.payload_include) return;
  if (other.payload_include.empty()) return include.clear();
  for (const PayloadPath& path : other.payload_include) {
    if (!std::ranges::contains(include, path)) include.push_back(path);
    if (include.size() > kUnionPathsMax) return include.clear();
  }
}

}  // namespace

Select SelectPaths(std::vector<PayloadPath> paths) {
  using Kind = PayloadPath::Step::Kind;
  for (PayloadPath& path : paths) {
    for (PayloadPath::Step& step : path.steps) {
      if (step.kind == Kind::kElement) step = {.kind = Kind::kEveryElement};
    }
  }
  const bool has_paths = !paths.empty();
  return {.payload = has_paths, .payload_include = std::move(paths)};
}

Select UnionOf(Select a, const Select& b) {
  AddSelectedPayload(b, &a);
  std::vector<std::string>& names = a.vector_names;
  const bool selects_all_vectors =
      (a.vectors && names.empty()) || (b.vectors && b.vector_names.empty());
  a.vectors |= b.vectors;
  names.insert(names.end(), b.vector_names.begin(), b.vector_names.end());
  if (selects_all_vectors) names.clear();
  std::sort(names.begin(), names.end());
  names.erase(std::unique(names.begin(), names.end()), names.end());
  return a;
}

StatusOr<std::string> ProjectPayload(std::string_view payload, const Select& select) {
  if (!select.payload || payload.empty()) return std::string();
  if (!select.payload_include.empty()) return SelectFromPayload(payload, select.payload_include);
  if (!select.payload_exclude.empty()) return RemoveFromPayload(payload, select.payload_exclude);
  return std::string(payload);
}

}  // namespace vectron
