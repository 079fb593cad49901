#include "gateway/query/query_filter.h"

#include <fmt/format.h>

#include <algorithm>

#include "model/payload/json_writer.h"

namespace vectron::gateway {
namespace {

std::string Combine(const char* clause, const std::vector<std::string>& filters) {
  // Deduplicate, because clients often repeat the same filter on a query and all of its prefetches.
  std::vector<std::string_view> distinct;
  for (const std::string& filter : filters) {
    if (std::find(distinct.begin(), distinct.end(), filter) == distinct.end())
      distinct.push_back(filter);
  }
  if (distinct.size() == 1) return filters.front();
  std::string combined = fmt::format(R"({{"{}":[)", clause);
  for (const std::string_view filter : distinct) {
    if (combined.back() != '[') combined.push_back(',');
    combined += filter;
  }
  return combined + "]}";
}

std::string OfIds(const char* clause, const std::vector<PointId>& ids) {
  std::string filter;
  JsonWriter json(&filter);
  json.Begin('{').Key(clause).Begin('[').Begin('{').Key("has_id").Begin('[');
  for (const PointId& id : ids) json.Value(id);
  json.End(']').End('}').End(']').End('}');
  return filter;
}

}  // namespace

std::string AllOf(const std::vector<std::string>& filters) {
  std::vector<std::string> all;
  std::copy_if(filters.begin(), filters.end(), std::back_inserter(all),
               [](const std::string& filter) { return !filter.empty(); });
  return all.empty() ? std::string() : Combine("must", all);
}

std::string AnyOf(const std::vector<std::string>& filters) {
  const bool is_all = std::any_of(filters.begin(), filters.end(),
                                  [](const std::string& filter) { return filter.empty(); });
  return is_all || filters.empty() ? std::string() : Combine("should", filters);
}

std::string WithIds(const std::vector<PointId>& ids) { return OfIds("must", ids); }

std::string WithoutIds(const std::vector<PointId>& ids) { return OfIds("must_not", ids); }

}  // namespace vectron::gateway
