#include "gateway/query/text_plan.h"

#include <absl/strings/ascii.h>
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <tuple>

#include "base/budget.h"
#include "model/payload/filter_index_options.h"
#include "model/text/unicode.h"
#include "vectron/model/filter.pb.h"

namespace vectron::gateway {
namespace {

constexpr size_t kQueryTextBytesMax = 64 << 10;
constexpr size_t kQueryWordsMax = 4'096;
// A misspelled word stands for this many terms: the closest ones, and of those the most frequent.
constexpr size_t kCorrectionsMax = 16;
// The weight of a prefix's completions, relative to the word itself.
constexpr double kCompletionWeight = 0.5;
// The total weight of the corrections of a word for which there is a closer match. With the default
// k and b, they then cannot outrank that match in a text of up to 9 times the average length.
constexpr double kLesserCorrectionsWeight = 0.1;

// Short words have too many neighbors, and a number or a code with another digit is another one.
uint32_t TyposAllowedIn(std::string_view word) {
  if (std::any_of(word.begin(), word.end(), absl::ascii_isdigit)) return 0;
  const size_t length = CountCharacters(word);
  return length < 4 || length > 64 ? 0 : length < 8 ? 1 : 2;
}

// Returns the texts between pairs of quotation marks.
std::vector<std::string_view> QuotedPhrases(std::string_view text) {
  std::vector<std::string_view> phrases;
  const char* begin = nullptr;
  for (int32_t c = 0; !text.empty();) {
    const char* const at = text.data();
    const int32_t previous = std::exchange(c, ConsumeCodePoint(&text));
    if (begin == nullptr && previous >= '0' && previous <= '9') continue;  // As in 27" monitor.
    if (c != '"' && c != U'“' && c != U'”' && c != U'„') continue;
    if (begin != nullptr) phrases.emplace_back(begin, at);
    begin = begin == nullptr ? text.data() : nullptr;
  }
  return phrases;
}

// Whether a '*' ends the word that `rest` follows, unlike in "a*b".
bool MarksPrefix(std::string_view rest) {
  if (!rest.starts_with('*')) return false;
  rest.remove_prefix(1);
  return rest.empty() || !IsWordCharacter(ConsumeCodePoint(&rest));
}

Status TextLimitExceeded(size_t limit, std::string_view what) {
  return MakeError(Reason::kLimitExceeded,
                   fmt::format("the text query has more than {} {}", limit, what));
}

}  // namespace

uint64_t TextPlan::Field::CountOf(const std::string& term) const {
  const auto found = counts.find(term);
  return found == counts.end() ? 0 : found->second;
}

double TextPlan::Field::Idf(uint64_t count) const {
  // The two counts may be of different moments.
  const auto others = static_cast<double>(point_count - std::min(count, point_count));
  return std::log(1 + (others + 0.5) / (static_cast<double>(count) + 0.5));
}

StatusOr<TextPlan> TextPlan::Make(const TextQuery& query, const std::string& default_field,
                                  const PayloadSchema& schema) {
  if (query.fields.empty() == default_field.empty()) {
    return InvalidArgument(
        "a text query must name its payload field in either 'using' or 'fields'");
  }
  if (query.fields.size() > kTextFieldsMax) return TextLimitExceeded(kTextFieldsMax, "fields");
  if (query.text.size() > kQueryTextBytesMax) return TextLimitExceeded(kQueryTextBytesMax, "bytes");
  std::vector<std::pair<std::string, float>> fields = query.fields;
  if (fields.empty()) fields.emplace_back(default_field, 1);
  TextPlan plan;
  plan.k_ = query.k;
  plan.b_ = query.b;
  for (const auto& [name, weight] : fields) {
    if (!(weight > 0 && weight <= 1e6F)) {
      return InvalidArgument(fmt::format(
          "the weight of '{}' is {}, but must be above 0 and at most 1000000", name, weight));
    }
    VECTRON_ASSIGN_OR_RETURN(IndexedText index, RequireTextIndex(schema, name));
    plan.fields_.push_back({std::move(index.path), TextAnalyzer::For(index.analysis), weight});
    VECTRON_RETURN_IF_ERROR(plan.AnalyzeWords(query, &plan.fields_.back()));
  }
  if (query.has_syntax) VECTRON_RETURN_IF_ERROR(plan.RequirePhrases(query.text));
  return plan;
}

Status TextPlan::AnalyzeWords(const TextQuery& query, Field* field) {
  const std::string_view text = query.text;
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kRecord + text.size() * work::kTokenizedByte));
  const bool indexes_spellings = field->analyzer->analysis().tokenizer == Tokenizer::kAuto;
  std::vector<Word>& words = field->words;
  size_t prefix_count = 0;
  field->analyzer->ForEachTerm(text, TextAnalyzer::Role::kRanking, [&](const auto& term) {
    if (words.size() > kQueryWordsMax) return;
    Word& word =
        words.emplace_back(Word{std::string(term.text), term.weight, {}, {term.begin, term.end}});
    if (term.spelling.empty()) return;
    if (query.has_syntax && MarksPrefix(text.substr(term.end))) {
      ++prefix_count;
      word.pattern = TermPattern{std::string(term.spelling)};
      if (word.weight == 0) word.weight = 1;
    } else if (const uint32_t edits = query.tolerates_typos ? TyposAllowedIn(term.spelling) : 0) {
      word.pattern = TermPattern{std::string(indexes_spellings ? term.spelling : term.text), edits};
    }
  });
  if (words.size() > kQueryWordsMax) return TextLimitExceeded(kQueryWordsMax, "terms");
  if (prefix_count > kTermPatternsMax) return TextLimitExceeded(kTermPatternsMax, "prefixes");
  const auto is_stopword = [](const Word& word) { return word.weight == 0; };
  if (std::all_of(words.begin(), words.end(), is_stopword)) {
    for (Word& word : words) word.weight = 1;
  }
  std::erase_if(words, is_stopword);
  // In a long query, only the longest words are corrected.
  const auto priority = [](const Word& word) -> size_t {
    if (!word.pattern.has_value()) return 0;
    return word.pattern->edits_max == 0 ? SIZE_MAX : word.pattern->text.size();
  };
  std::stable_sort(words.begin(), words.end(),
                   [&](const Word& a, const Word& b) { return priority(a) > priority(b); });
  if (words.size() > kTermPatternsMax && words[kTermPatternsMax].pattern.has_value())
    warnings_.push_back(kTyposNotCorrected);
  for (size_t i = kTermPatternsMax; i < words.size(); ++i) words[i].pattern.reset();
  return OkStatus();
}

Status TextPlan::RequirePhrases(std::string_view text) {
  constexpr int kPhrasesMax = 32;
  model::Filter all;
  for (const std::string_view phrase : QuotedPhrases(text)) {
    model::Filter any;
    for (const Field& field : fields_) {
      if (field.analyzer->Tokens(phrase, TextAnalyzer::Role::kPhrase).empty()) continue;
      if (!field.analyzer->analysis().supports_phrases()) {
        return InvalidArgument(
            fmt::format("the query has a quoted phrase, but the text index on '{}' was created "
                        "without phrase_matching; remove the quotes, or set 'syntax' to false",
                        field.path.ToString()));
      }
      model::FieldCondition* const condition = any.add_should()->mutable_field();
      condition->set_path(field.path.ToString());
      model::TextMatch* const match = condition->add_predicates()->mutable_text();
      match->set_kind(model::TextMatch::PHRASE);
      match->set_text(std::string(phrase));
    }
    if (any.should_size() > 0) *all.add_must()->mutable_filter() = std::move(any);
    if (all.must_size() > kPhrasesMax) return TextLimitExceeded(kPhrasesMax, "phrases");
  }
  filter_ = FilterRef::Of(std::move(all));
  return OkStatus();
}

std::optional<TermAggregation> TextPlan::NextLookup(size_t number) {
  Field& field = fields_[number];
  TermAggregation lookup{{field.path, field.analyzer->analysis()}};
  std::set<std::string> terms;
  for (const Word& word : field.words) {
    if (field.lookup_count == 0) {
      terms.insert(word.term);
      if (word.pattern.has_value()) lookup.patterns.push_back(*word.pattern);
    }
    for (const auto& [term, edits] : word.expansions) {
      if (field.lookup_count == 1 && !field.counts.contains(term)) terms.insert(term);
    }
  }
  if (terms.empty()) return std::nullopt;
  lookup.terms.assign(terms.begin(), terms.end());
  return lookup;
}

void TextPlan::AddCounts(size_t number, const AggregationResult& result) {
  Field& field = fields_[number];
  field.point_count = result.point_count;
  field.length_sum = result.length_sum;
  for (const auto& [value, count] : result.counts) {
    if (const auto* term = std::get_if<std::string>(&value)) field.counts[*term] = count;
  }
  if (field.lookup_count++ > 0) return;
  for (Word& word : field.words) {
    if (word.pattern.has_value()) Expand(result, *field.analyzer, &word);
  }
}

void TextPlan::Expand(const AggregationResult& result, const TextAnalyzer& analyzer, Word* word) {
  const bool is_prefix = word->pattern->edits_max == 0;
  size_t match_count = 0;
  for (const auto& [value, count] : result.counts) {
    const auto* const term = std::get_if<std::string>(&value);
    if (term == nullptr || count == 0 || !ChargeWork(work::kLookup)) continue;
    const std::optional<uint32_t> edits = MatchTerm(*word->pattern, *term);
    if (!edits.has_value()) continue;
    // Each shard has reported its own first matches. Later ones may lack the counts of some shards.
    if (++match_count > kPatternTermsMax) return warnings_.push_back(kTooManyCompletions);
    // The index has each word both as it is spelled and stemmed, and only one of them must count.
    std::string stem = *term;
    if (analyzer.analysis().tokenizer == Tokenizer::kAuto) {
      const std::vector<std::string> stems = analyzer.Tokens(*term, TextAnalyzer::Role::kQuery);
      if (stems.size() == 1) stem = stems.front();
    }
    if (stem == word->term) continue;
    // A stem that is shorter than the prefix would match other words too.
    if (is_prefix && !stem.starts_with(word->pattern->text)) stem = *term;
    uint32_t& fewest = word->expansions.try_emplace(std::move(stem), *edits).first->second;
    fewest = std::min(fewest, *edits);
  }
}

std::optional<double> TextPlan::LeastExactWeight(const Word& word) const {
  std::optional<double> least;
  for (const Field& field : fields_) {
    for (const Word& other : field.words) {
      if (other.place != word.place || field.CountOf(other.term) == 0) continue;
      const double weight = field.weight * field.Idf(field.CountOf(other.term));
      least = std::min(least.value_or(weight), weight);
    }
  }
  return least;
}

// The terms for one word share the IDF of the most frequent one, as in Lucene's BlendedTermQuery. A
// rare misspelling in a text would otherwise outrank the word that the user meant.
std::vector<std::pair<std::string, double>> TextPlan::WeighExpansions(const Field& field,
                                                                      const Word& word) const {
  struct Expansion {
    uint32_t edits;
    uint64_t count;
    std::string term;
  };
  std::vector<Expansion> best;
  for (const auto& [term, edits] : word.expansions) {
    if (field.CountOf(term) > 0) best.push_back({edits, field.CountOf(term), term});
  }
  if (best.empty()) return {};
  std::sort(best.begin(), best.end(), [](const Expansion& a, const Expansion& b) {
    return std::tie(a.edits, b.count, a.term) < std::tie(b.edits, a.count, b.term);
  });
  const bool is_prefix = word.pattern->edits_max == 0;
  if (!is_prefix) best.resize(std::min(best.size(), kCorrectionsMax));
  const std::optional<double> exact = LeastExactWeight(word);
  const bool occurs = exact.has_value();
  const uint64_t top_count = std::max(best.front().count, field.CountOf(word.term));
  std::vector<std::pair<std::string, double>> weights;
  for (const Expansion& expansion : best) {
    double weight = word.weight * field.Idf(std::max(top_count, expansion.count));
    if (is_prefix) {
      if (occurs) weight *= kCompletionWeight;
    } else if (occurs || expansion.edits > best.front().edits) {
      if (occurs) weight = std::min(weight, word.weight * *exact / field.weight);
      weight *= kLesserCorrectionsWeight / static_cast<double>(best.size());
    }
    weights.emplace_back(expansion.term, weight);
  }
  return weights;
}

TextScoring TextPlan::Scoring() const {
  TextScoring scoring{.k = k_, .b = b_};
  for (const Field& field : fields_) {
    std::map<std::string, double> weights;  // A term that is repeated counts once.
    const auto add = [&](const std::string& term, double weight) {
      weights[term] = std::max(weights[term], weight);
    };
    for (const Word& word : field.words) {
      add(word.term, word.weight * field.Idf(field.CountOf(word.term)));
      for (const auto& [term, weight] : WeighExpansions(field, word)) add(term, weight);
    }
    TextScoring::Field& out = scoring.fields.emplace_back();
    out.index = {field.path, field.analyzer->analysis()};
    if (field.length_sum > 0 && field.point_count > 0) {
      out.average_length =
          static_cast<float>(field.length_sum) / static_cast<float>(field.point_count);
    }
    for (const auto& [term, weight] : weights) {
      out.terms.emplace_back(term, static_cast<float>(weight * field.weight));
    }
  }
  return scoring;
}

}  // namespace vectron::gateway
