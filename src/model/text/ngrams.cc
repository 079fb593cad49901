#include "model/text/ngrams.h"

#include <absl/strings/str_split.h>

#include <algorithm>
#include <string>

#include "base/string_map.h"
#include "model/text/stopwords.h"
#include "model/text/unicode.h"

namespace vectron {
namespace {

bool IsStopWord(std::string_view word) {
  static const StringSet kWords = [] {
    StringSet words;
    for (const char* language : {"chinese", "japanese"}) {
      const std::string list(StopwordsOf(language));
      for (const auto entry : absl::StrSplit(list, ' ')) words.insert(std::string(entry));
    }
    return words;
  }();
  return kWords.contains(word);
}

// Calls visit(run) for each maximal run of segments that satisfy `is_member`.
template <typename IsMember, typename Visit>
void ForEachRun(TextSegments segments, const IsMember& is_member, const Visit& visit) {
  for (auto end = segments.begin(); end != segments.end();) {
    const auto begin = std::find_if(end, segments.end(), is_member);
    end = std::find_if_not(begin, segments.end(), is_member);
    if (begin != end) visit(TextSegments(begin, end));
  }
}

// Visits every substring of `n` characters. Returns false if the text is too short to have one.
bool ForEachNgram(std::string_view text, size_t n, VisitNgram visit) {
  const size_t length = CountCharacters(text);
  for (size_t end = n; end <= length; ++end) {
    visit(FirstCharacters(text, n));
    ConsumeCodePoint(&text);
  }
  return length >= n;
}

// A segment is one piece of the word segmenter's output. A fragment is a segment of fewer than `n`
// characters. The segmenter usually splits a word that is not in its dictionary into fragments.
bool IsFragment(std::string_view segment, size_t n) {
  return CountCharacters(FirstCharacters(segment, n)) < n;
}

}  // namespace

std::string_view JoinSegments(TextSegments segments) {
  if (segments.empty()) return {};
  return {segments.front().begin(), segments.back().end()};
}

void ForEachDocumentNgram(TextSegments segments, size_t n, VisitNgram visit) {
  size_t i = 0;  // the segment in which the n-gram starts
  ForEachNgram(JoinSegments(segments), n, [&](std::string_view ngram) {
    while (ngram.begin() >= segments[i].end()) ++i;
    if (ngram.end() > segments[i].end()) {
      if (IsFragment(segments[i], n) || IsFragment(segments[i + 1], n)) visit(ngram);
    } else if (ngram.size() < segments[i].size() && IsIdeographic(ngram)) {
      visit(ngram);
    }
  });
}

void ForEachCompoundPart(TextSegments segments, VisitNgram visit) {
  // In a phonetic script such as katakana, substrings shorter than this are rarely real words.
  constexpr size_t kPartLenMin = 3;
  // Bounds the total size of the parts, which is quadratic in the word's length.
  constexpr size_t kCompoundLenMax = 24;
  for (const std::string_view word : segments) {
    const size_t length = CountCharacters(word);
    if (length < kPartLenMin || length > kCompoundLenMax) continue;
    if (IsIdeographic(word)) {
      // Visit only the last character, which is often a suffix.
      visit(word.substr(FirstCharacters(word, length - 1).size()));
      continue;
    }
    for (size_t split = kPartLenMin; split + kPartLenMin <= length; ++split) {
      const std::string_view head = FirstCharacters(word, split);
      visit(head);
      visit(word.substr(head.size()));
    }
  }
}

void ForEachQueryNgram(TextSegments segments, size_t n, VisitNgram visit) {
  const auto is_fragment = [n](std::string_view segment) { return IsFragment(segment, n); };
  const auto is_not_stop_word = [](std::string_view word) { return !IsStopWord(word); };
  ForEachRun(segments, is_fragment, [&](TextSegments run) {
    bool has_ngrams = false;
    ForEachRun(run, is_not_stop_word, [&](TextSegments part) {
      has_ngrams |= ForEachNgram(JoinSegments(part), n, visit);
    });
    // If skipping stop words left the whole query without n-grams, assume that the query is a
    // single word that is not in the dictionary, and visit its n-grams including the stop words.
    if (!has_ngrams && run.size() == segments.size()) ForEachNgram(JoinSegments(run), n, visit);
  });
}

}  // namespace vectron
