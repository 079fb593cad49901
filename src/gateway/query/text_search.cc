#include "gateway/query/text_search.h"

#include <algorithm>
#include <map>
#include <utility>

#include "gateway/query/text_plan.h"
#include "gateway/query/wait_group.h"
#include "model/payload/filter_index_options.h"
#include "model/payload/predicate.h"
#include "model/select.h"

namespace vectron::gateway {
namespace {

struct HighlightedField {
  PayloadPath path;
  std::shared_ptr<const TextAnalyzer> analyzer;
  StringMap<float> weights;
};
using HighlightedFields = std::map<std::string, HighlightedField>;

void CollectHighlightedFields(const QueryNode& node, HighlightedFields* fields) {
  for (const QueryNode* prefetch : node.prefetches) CollectHighlightedFields(*prefetch, fields);
  if (!node.search.has_value() || !node.search->text.has_value()) return;
  for (const TextScoring::Field& searched : node.search->text->fields) {
    HighlightedField& field = (*fields)[searched.index.path.ToString()];
    field.path = searched.index.path;
    field.analyzer = TextAnalyzer::For(searched.index.analysis);
    for (const auto& [term, weight] : searched.terms) field.weights[term] += weight;
  }
}

// Appends the best passages of all strings in one field of a payload.
Status HighlightField(PayloadValue payload, const HighlightedField& field,
                      const HighlightOptions& options, std::vector<Highlight>* all) {
  std::vector<PayloadValue> values;
  CollectValues(payload, field.path, &values);
  FlattenArrays(&values);
  const size_t first = all->size();
  for (const PayloadValue value : values) {
    std::string_view text;
    if (value.get(text) != simdjson::SUCCESS) continue;
    VECTRON_ASSIGN_OR_RETURN(std::vector<Highlight> found,
                             FindHighlights(text, *field.analyzer, field.weights, options));
    for (Highlight& highlight : found) {
      highlight.field = field.path.ToString();
      all->push_back(std::move(highlight));
    }
    std::stable_sort(all->begin() + static_cast<ptrdiff_t>(first), all->end(), IsBetterHighlight);
    all->resize(std::min<size_t>(all->size(), first + options.count));
  }
  return OkStatus();
}

}  // namespace

void ResolveTextQueries(const cluster::CollectionInfo& info, QueryTree* tree) {
  ResolveTextQueries(info, &tree->prefetches);
  const auto* const nearest = std::get_if<NearestQuery>(&tree->query);
  if (nearest == nullptr || nearest->mmr.has_value()) return;
  const auto* const input = std::get_if<TextInputPtr>(&nearest->vector);
  if (input == nullptr || !(*input)->model.empty() || tree->vector_name.empty()) return;
  const std::vector<VectorConfig>& vectors = info.config.vectors;
  const VectorConfig* const vector = FindVectorField(vectors, tree->vector_name);
  if (vector != nullptr && !vector->model.empty()) return;
  // Without an index, both fail. Choose the error that is more likely to help.
  const auto has_model = [](const VectorConfig& field) { return !field.model.empty(); };
  const bool may_embed =
      vector != nullptr || std::any_of(vectors.begin(), vectors.end(), has_model);
  if (may_embed && !RequireTextIndex(info.payload_schema, tree->vector_name).ok()) return;
  tree->query = TextQuery{.text = (*input)->text};
}

Task<> PlanTextSearch(DataGateway* gateway, std::string collection, const PayloadSchema* schema,
                      QueryNode* node, RequestOptions options) {
  const QueryTree& tree = *node->tree;
  StatusOr<TextPlan> plan = RunWithBudget(options.budget.get(), [&] {
    return TextPlan::Make(std::get<TextQuery>(tree.query), tree.vector_name, *schema);
  });
  if (!plan.ok()) co_return plan.status();
  while (true) {
    std::map<size_t, MergedAggregationResult> results;  // By field.
    const auto look_up = [&](WaitGroup* calls) {
      for (size_t i = 0; i < plan->field_count(); ++i) {
        std::optional<TermAggregation> lookup = plan->NextLookup(i);
        if (!lookup.has_value()) continue;
        gateway->Aggregate(collection, {*std::move(lookup), tree.idf_corpus}, options,
                           calls->AddCall(&results[i]));
      }
    };
    VECTRON_CO_RETURN_IF_ERROR(co_await AwaitAll(look_up));
    if (results.empty()) break;
    VECTRON_CO_RETURN_IF_ERROR(RunWithBudget(options.budget.get(), [&] {
      for (const auto& [field, result] : results) plan->AddCounts(field, result.aggregation);
      return OkStatus();
    }));
  }
  for (const Warning& warning : plan->warnings()) AddWarning(options, warning);
  SearchQuery& search = node->search.emplace();
  search.text = plan->Scoring();
  search.filter = plan->filter();
  search.params = tree.params;
  search.params.set_explain(RootOf(*node).tree->params.explain());
  co_return OkStatus();
}

Status SelectHighlightedFields(const QueryNodes& nodes, Select* select) {
  for (const auto& node : nodes) {
    if (!node->tree->highlight.has_value()) continue;
    HighlightedFields fields;
    CollectHighlightedFields(*node, &fields);
    if (fields.empty()) return InvalidArgument("'highlight' needs a text query in the request");
    for (const auto& [name, field] : fields) {
      *select = UnionOf(std::move(*select), SelectPaths({field.path}));
    }
  }
  return OkStatus();
}

StatusOr<std::vector<std::vector<Highlight>>> HighlightHits(const QueryNode& root) {
  HighlightedFields fields;
  CollectHighlightedFields(root, &fields);
  std::vector<std::vector<Highlight>> highlights;
  PayloadParser parser;
  for (const ScoredRecord& hit : root.hits) {
    MemoryCharge memory;
    VECTRON_RETURN_IF_ERROR(memory.Add(hit.record.payload.size() * kJsonDocumentBytesPerByte));
    VECTRON_ASSIGN_OR_RETURN(const PayloadValue payload, parser.Parse(hit.record.payload));
    std::vector<Highlight>& of_hit = highlights.emplace_back();
    for (const auto& [name, field] : fields) {
      VECTRON_RETURN_IF_ERROR(HighlightField(payload, field, *root.tree->highlight, &of_hit));
    }
    std::stable_sort(of_hit.begin(), of_hit.end(), IsBetterHighlight);
  }
  return highlights;
}

}  // namespace vectron::gateway
