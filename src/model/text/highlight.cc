#include "model/text/highlight.h"

#include <absl/container/flat_hash_map.h>
#include <absl/strings/ascii.h>

#include <algorithm>
#include <span>

#include "base/budget.h"
#include "model/text/text_analyzer.h"
#include "model/text/unicode.h"

namespace vectron {
namespace {

struct Occurrence {
  size_t begin = 0;  // In bytes at first, and then in characters.
  size_t end = 0;
  const float* weight = nullptr;  // Also identifies the term.
};

// Returns the occurrences within `length` characters whose distinct terms weigh the most.
std::span<const Occurrence> BestWindow(std::span<const Occurrence> all, size_t length,
                                       float* score) {
  absl::flat_hash_map<const float*, size_t> counts;
  std::span<const Occurrence> best;
  double sum = 0;
  for (size_t first = 0, last = 0; last < all.size(); ++last) {
    if (counts[all[last].weight]++ == 0) sum += *all[last].weight;
    for (; first < last && all[last].end > all[first].begin + length; ++first) {
      if (--counts[all[first].weight] == 0) sum -= *all[first].weight;
    }
    if (!best.empty() && static_cast<float>(sum) <= *score) continue;
    best = all.subspan(first, last + 1 - first);
    *score = static_cast<float>(sum);
  }
  return best;
}

// The text from character `begin` to `end`.
std::string_view Characters(std::string_view text, size_t begin, size_t end) {
  return FirstCharacters(text.substr(FirstCharacters(text, begin).size()), end - begin);
}

// Shortens the context before a match so that it starts with a sentence, or else with a word.
std::string_view TrimLeadingContext(std::string_view context) {
  size_t start = std::string_view::npos;
  for (const std::string_view stop : {"\n", ". ", "? ", "! ", "。"}) {
    const size_t at = context.find(stop);
    if (at != std::string_view::npos) start = std::min(start, at + stop.size());
  }
  if (start == std::string_view::npos) start = context.find(' ') + 1;  // 0 if there is none
  while (start < context.size() && absl::ascii_isspace(context[start])) ++start;
  return context.substr(start);
}

// Returns the range of at most `length` characters that shows `window` with some context, within
// the range `bounds`.
std::pair<size_t, size_t> PassageAround(std::string_view text, std::span<const Occurrence> window,
                                        size_t length, std::pair<size_t, size_t> bounds) {
  const size_t first = window.front().begin;
  size_t last = first;
  for (const Occurrence& occurrence : window) last = std::max(last, occurrence.end);
  last = std::min({last, first + length, bounds.second});
  const size_t slack = length - (last - first);
  const size_t lead = slack - std::min(slack - slack / 2, bounds.second - last);
  size_t begin = bounds.first;
  if (first > begin + lead) {
    begin = first - CountCharacters(TrimLeadingContext(Characters(text, first - lead, first)));
  }
  if (begin + length >= bounds.second) return {begin, bounds.second};
  const std::string_view tail = Characters(text, last, begin + length);
  return {begin, last + CountCharacters(tail.substr(0, tail.find_last_of(" \n")))};
}

}  // namespace

StatusOr<std::vector<Highlight>> FindHighlights(std::string_view text, const TextAnalyzer& analyzer,
                                                const StringMap<float>& weights,
                                                const HighlightOptions& options) {
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kRecord + text.size() * work::kTokenizedByte));
  std::vector<Occurrence> left;
  analyzer.ForEachTerm(text, TextAnalyzer::Role::kDocument, [&](const TextAnalyzer::Term& term) {
    const auto found = weights.find(term.text);
    if (found != weights.end()) left.push_back({term.begin, term.end, &found->second});
  });
  MemoryCharge memory;
  VECTRON_RETURN_IF_ERROR(memory.Add(left.size() * sizeof(Occurrence)));
  std::sort(left.begin(), left.end(), [](const Occurrence& a, const Occurrence& b) {
    return std::pair(a.begin, a.end) < std::pair(b.begin, b.end);
  });
  size_t byte = 0;
  size_t character = 0;
  for (Occurrence& occurrence : left) {
    character += CountCharacters(text.substr(byte, occurrence.begin - byte));
    byte = occurrence.begin;
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup + occurrence.end - byte));
    occurrence.end = character + CountCharacters(text.substr(byte, occurrence.end - byte));
    occurrence.begin = character;
  }

  std::vector<Highlight> highlights;
  std::vector<std::pair<size_t, size_t>> taken;
  while (!left.empty() && highlights.size() < options.count) {
    VECTRON_RETURN_IF_ERROR(
        ChargeWorkOrFail(left.size() * work::kLookup + text.size() * work::kParsedByte));
    Highlight& highlight = highlights.emplace_back();
    const auto window = BestWindow(left, options.length, &highlight.score);
    std::pair<size_t, size_t> bounds(0, CountCharacters(text));
    for (const auto& [begin, end] : taken) {
      if (end <= window.front().begin) bounds.first = std::max(bounds.first, end);
      if (begin > window.front().begin) bounds.second = std::min(bounds.second, begin);
    }
    const auto passage = taken.emplace_back(PassageAround(text, window, options.length, bounds));
    highlight.text = Characters(text, passage.first, passage.second);
    const auto is_inside = [&](const Occurrence& occurrence) {
      return occurrence.begin >= passage.first && occurrence.begin < passage.second;
    };
    for (const Occurrence& occurrence : left) {
      if (!is_inside(occurrence)) continue;
      const size_t begin = occurrence.begin - passage.first;
      const size_t end = std::min(occurrence.end, passage.second) - passage.first;
      auto& matches = highlight.matches;
      if (matches.empty() || matches.back().second < begin) matches.emplace_back(begin, end);
      matches.back().second = std::max(matches.back().second, end);
    }
    std::erase_if(left, is_inside);
  }
  return highlights;
}

}  // namespace vectron
