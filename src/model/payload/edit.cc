#include "model/payload/edit.h"

#include <absl/container/flat_hash_map.h>
#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/budget.h"
#include "base/check.h"
#include "base/json_scanner.h"
#include "base/string_map.h"

namespace vectron {
namespace {

using Step = PayloadPath::Step;

// Bounds the scanner's recursion. Stored payloads are never this deep.
constexpr size_t kDepthMax = 1'000;

// The byte range of a payload's text to replace.
struct EditRange {
  size_t begin = 0;
  size_t end = 0;
  size_t steps_taken = 0;  // Number of leading path steps that exist in the payload.
  // True if an object on the path lacks the next step's key. The range is then empty, and lies just
  // before that object's closing brace.
  bool is_missing_key = false;
  bool follows_member = false;  // Whether a member inserted here needs a leading comma.
};

// Finds the range that a path refers to in one pass over the text. If a key appears more than once,
// its last occurrence is used. An instance can be used only once.
class EditRangeFinder {
 public:
  EditRangeFinder(std::string_view text, std::span<const Step> steps)
      : scanner_(text, kDepthMax), steps_(steps) {}

  // Returns nullopt if the path indexes past the end of an array.
  StatusOr<std::optional<EditRange>> Find() {
    VECTRON_RETURN_IF_ERROR(ScanValue(0));
    return range_;
  }

 private:
  // Scans the next value, which is reached by the first `step_index` steps.
  Status ScanValue(size_t step_index) {
    scanner_.SkipSpace();
    if (step_index < steps_.size()) {
      const bool is_key = steps_[step_index].kind == Step::Kind::kKey;
      if (scanner_.Peek() == (is_key ? '{' : '[')) {
        return is_key ? ScanObject(step_index) : ScanArray(step_index);
      }
    }
    const size_t begin = scanner_.offset();
    VECTRON_RETURN_IF_ERROR(scanner_.SkipValue(step_index));
    range_ = EditRange{.begin = begin, .end = scanner_.offset(), .steps_taken = step_index};
    return OkStatus();
  }

  Status ScanObject(size_t step_index) {
    VECTRON_RETURN_IF_ERROR(scanner_.Consume('{', "an object"));
    scanner_.SkipSpace();
    const bool is_empty = scanner_.Peek() == '}';
    bool is_found = false;
    while (scanner_.Peek() != '}') {
      std::string_view raw;
      VECTRON_RETURN_IF_ERROR(scanner_.ConsumeString(&raw));
      scanner_.SkipSpace();
      VECTRON_RETURN_IF_ERROR(scanner_.Consume(':', "':'"));
      const bool matches = UnescapeJsonString(raw) == steps_[step_index].key;
      is_found = is_found || matches;
      VECTRON_RETURN_IF_ERROR(matches ? ScanValue(step_index + 1)
                                      : scanner_.SkipValue(step_index + 1));
      scanner_.SkipSpace();
      if (!scanner_.TryConsume(',')) break;
      scanner_.SkipSpace();
    }
    if (!is_found) {
      range_ = EditRange{.begin = scanner_.offset(),
                         .end = scanner_.offset(),
                         .steps_taken = step_index,
                         .is_missing_key = true,
                         .follows_member = !is_empty};
    }
    return scanner_.Consume('}', "'}'");
  }

  Status ScanArray(size_t step_index) {
    VECTRON_RETURN_IF_ERROR(scanner_.Consume('[', "an array"));
    scanner_.SkipSpace();
    range_.reset();  // Discard the match from an earlier duplicate key.
    for (uint64_t i = 0; scanner_.Peek() != ']'; ++i) {
      const bool matches = i == steps_[step_index].element;
      VECTRON_RETURN_IF_ERROR(matches ? ScanValue(step_index + 1)
                                      : scanner_.SkipValue(step_index + 1));
      scanner_.SkipSpace();
      if (!scanner_.TryConsume(',')) break;
      scanner_.SkipSpace();
    }
    return scanner_.Consume(']', "']'");
  }

  JsonScanner scanner_;
  const std::span<const Step> steps_;
  std::optional<EditRange> range_;
};

// Builds the value for a path that does not exist yet: `innermost` nested in one object per key
// step. If there is an array step, an empty array replaces that step and everything below it.
// For example, "a.b" gives {"a":{"b":<innermost>}}, and "a[0].b" gives {"a":[]}.
std::string MakeValue(std::span<const Step> steps, std::string_view innermost) {
  std::string text;
  size_t objects = 0;
  for (; objects < steps.size() && steps[objects].kind == Step::Kind::kKey; ++objects) {
    text.push_back('{');
    AppendJsonString(steps[objects].key, &text);
    text.push_back(':');
  }
  text.append(objects == steps.size() ? innermost : "[]");
  text.append(objects, '}');
  return text;
}

// Merges a patch into the objects at a path within a value. An instance can be used only once.
class PayloadMerger {
 public:
  PayloadMerger(std::string_view patch, size_t bytes_max) : patch_(patch), bytes_max_(bytes_max) {}

  // Appends `value` to `out`, with the patch applied at `steps`.
  Status Append(std::string_view value, std::span<const Step> steps, std::string* out) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup + value.size() * work::kParsedByte));
    const auto wildcard = std::find_if(steps.begin(), steps.end(), Step::IsWildcard);
    const auto steps_before_wildcard = static_cast<size_t>(wildcard - steps.begin());
    const bool has_wildcard = wildcard != steps.end();
    VECTRON_ASSIGN_OR_RETURN(const std::optional<EditRange> range,
                             EditRangeFinder(value, steps.first(steps_before_wildcard)).Find());
    if (!range.has_value()) {
      out->append(value);
      return CheckSize(*out);
    }
    const std::string_view existing_value = value.substr(range->begin, range->end - range->begin);
    const bool exists = range->steps_taken == steps_before_wildcard &&
                        existing_value.starts_with(has_wildcard ? '[' : '{');
    out->append(value.substr(0, range->begin));
    if (exists && has_wildcard) {
      VECTRON_RETURN_IF_ERROR(
          AppendArray(existing_value, steps.subspan(steps_before_wildcard + 1), out));
    } else {
      patched_bytes_ += patch_.size();
      VECTRON_ASSIGN_OR_RETURN(const std::string merged,
                               MergeJsonObjects(exists ? existing_value : "", patch_));
      std::string created = MakeValue(steps.subspan(range->steps_taken), merged);
      if (range->is_missing_key) {
        // Strip the braces to add a member to the existing object.
        created = created.substr(1, created.size() - 2);
        if (range->follows_member) created.insert(0, 1, ',');
      }
      out->append(created);
    }
    out->append(value.substr(range->end));
    return CheckSize(*out);
  }

 private:
  // Appends `array`, with the patch applied at `steps` in each element.
  Status AppendArray(std::string_view array, std::span<const Step> steps, std::string* out) {
    JsonScanner scanner(array, kDepthMax);
    VECTRON_RETURN_IF_ERROR(scanner.Consume('[', "an array"));
    out->push_back('[');
    scanner.SkipSpace();
    while (scanner.Peek() != ']') {
      const size_t begin = scanner.offset();
      VECTRON_RETURN_IF_ERROR(scanner.SkipValue(0));
      VECTRON_RETURN_IF_ERROR(Append(array.substr(begin, scanner.offset() - begin), steps, out));
      scanner.SkipSpace();
      if (!scanner.TryConsume(',')) break;
      out->push_back(',');
      scanner.SkipSpace();
    }
    out->push_back(']');
    return OkStatus();
  }

  // Fails if `out` or patched_bytes_ exceeds the limit. Checking `out` alone would not bound the
  // CPU time, because a patch that only removes members adds nothing to the output.
  Status CheckSize(const std::string& out) const {
    if (std::max(out.size(), patched_bytes_) <= bytes_max_) return OkStatus();
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("the payload would exceed {} bytes", bytes_max_));
  }

  const std::string_view patch_;
  const size_t bytes_max_;
  size_t patched_bytes_ = 0;  // Total size of the patches applied so far.
};

// Copies a payload, keeping or dropping the values at a set of paths. An instance can be used only
// once.
class PayloadPruner {
 public:
  enum class Keep { kListed, kOthers };

  PayloadPruner(std::string_view text, Keep keep)
      : text_(text), scanner_(text, kDepthMax), keep_(keep) {}

  StatusOr<std::string> Prune(std::span<const PayloadPath> paths) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(text_.size() * work::kParsedByte));
    constexpr uint64_t kTrieNodeWork = 4 * work::kLookup;  // allocates a node and its table
    TrieNode root;
    for (const PayloadPath& path : paths) {
      for (const Step& step : path.steps) {
        VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(kTrieNodeWork + step.key.size()));
      }
      root.AddPath(&path, 0);
    }
    scanner_.SkipSpace();
    VECTRON_RETURN_IF_ERROR(Copy({&root}));
    return std::move(out_);
  }

 private:
  // A node in a trie of all paths. The trie avoids comparing each member of a large payload with
  // thousands of paths. A node takes far more memory than a path step, so children are created
  // lazily, when the scan of the payload reaches their parent.
  struct TrieNode {
    StringMap<std::unique_ptr<TrieNode>> keys;
    absl::flat_hash_map<uint64_t, std::unique_ptr<TrieNode>> elements;
    std::unique_ptr<TrieNode> every_element;
    std::vector<const PayloadPath*> unexpanded;  // Paths whose child node is not created yet.
    size_t depth = 0;                            // The number of steps that lead here.
    bool is_end = false;

    void AddPath(const PayloadPath* path, size_t step_count) {
      depth = step_count;
      if (path->steps.size() == depth) {
        is_end = true;
      } else {
        unexpanded.push_back(path);
      }
    }
    TrieNode* Add(const Step& step) {
      std::unique_ptr<TrieNode>& next = step.kind == Step::Kind::kKey       ? keys[step.key]
                                        : step.kind == Step::Kind::kElement ? elements[step.element]
                                                                            : every_element;
      if (next == nullptr) next = std::make_unique<TrieNode>();
      return next.get();
    }
    bool has_children() const {
      return !unexpanded.empty() || !keys.empty() || !elements.empty() || every_element != nullptr;
    }
  };
  // The trie nodes that match the current value. There can be several, because an element matches
  // both "[2]" and "[]".
  using TrieNodes = std::vector<TrieNode*>;

  Status Expand(TrieNode* node) {
    if (node->unexpanded.empty()) return OkStatus();
    // The factor 2 accounts for each new node's slot in its parent's hash table.
    VECTRON_RETURN_IF_ERROR(memory_.Add(node->unexpanded.size() * 2 * sizeof(TrieNode)));
    for (const PayloadPath* path : std::exchange(node->unexpanded, {})) {
      node->Add(path->steps[node->depth])->AddPath(path, node->depth + 1);
    }
    return OkStatus();
  }

  Status Copy(const TrieNodes& nodes) {
    for (TrieNode* node : nodes) VECTRON_RETURN_IF_ERROR(Expand(node));
    if (scanner_.Peek() == '{') return CopyObject(nodes);
    return scanner_.Peek() == '[' ? CopyArray(nodes) : CopyWhole();
  }

  Status CopyWhole() {
    const size_t begin = scanner_.offset();
    VECTRON_RETURN_IF_ERROR(scanner_.SkipValue(0));
    out_.append(text_.substr(begin, scanner_.offset() - begin));
    return OkStatus();
  }

  Status CopyObject(const TrieNodes& nodes) {
    VECTRON_RETURN_IF_ERROR(scanner_.Consume('{', "an object"));
    out_.push_back('{');
    scanner_.SkipSpace();
    while (scanner_.Peek() != '}') {
      std::string_view raw;
      VECTRON_RETURN_IF_ERROR(scanner_.ConsumeString(&raw));
      scanner_.SkipSpace();
      VECTRON_RETURN_IF_ERROR(scanner_.Consume(':', "':'"));
      scanner_.SkipSpace();
      const std::string key = UnescapeJsonString(raw);
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(nodes.size() * (work::kLookup + key.size())));
      TrieNodes children;
      bool is_listed = false;
      for (const TrieNode* node : nodes) {
        const auto next = node->keys.find(key);
        if (next != node->keys.end()) is_listed |= Follow(next->second.get(), &children);
      }
      VECTRON_RETURN_IF_ERROR(CopyOrSkipChild(children, is_listed, raw.data()));
      scanner_.SkipSpace();
      if (!scanner_.TryConsume(',')) break;
      scanner_.SkipSpace();
    }
    out_.push_back('}');
    return scanner_.Consume('}', "'}'");
  }

  Status CopyArray(const TrieNodes& nodes) {
    VECTRON_RETURN_IF_ERROR(scanner_.Consume('[', "an array"));
    out_.push_back('[');
    scanner_.SkipSpace();
    for (uint64_t i = 0; scanner_.Peek() != ']'; ++i) {
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(nodes.size() * work::kLookup));
      TrieNodes children;
      bool is_listed = false;
      for (const TrieNode* node : nodes) {
        if (node->every_element != nullptr)
          is_listed |= Follow(node->every_element.get(), &children);
        const auto next = node->elements.find(i);
        if (next == node->elements.end()) continue;
        const bool is_end = Follow(next->second.get(), &children);
        // A path that ends in an array index can select an element, but cannot remove one: the
        // later elements would shift, so a retry would remove another element.
        is_listed |= is_end && keep_ == Keep::kListed;
      }
      VECTRON_RETURN_IF_ERROR(CopyOrSkipChild(children, is_listed, nullptr));
      scanner_.SkipSpace();
      if (!scanner_.TryConsume(',')) break;
      scanner_.SkipSpace();
    }
    out_.push_back(']');
    return scanner_.Consume(']', "']'");
  }

  // Adds `next` to `children` if it has children. Returns whether a path ends at `next`.
  static bool Follow(TrieNode* next, TrieNodes* children) {
    if (next->has_children()) children->push_back(next);
    return next->is_end;
  }

  // Copies, partially copies or skips the next value. `is_listed` is true if a path ends at the
  // value, and `children` holds the paths that continue into it. `key` points to the text of the
  // value's key, or is null for an array element.
  Status CopyOrSkipChild(const TrieNodes& children, bool is_listed, const char* key) {
    const bool is_kept = keep_ == Keep::kListed ? is_listed || !children.empty() : !is_listed;
    if (!is_kept) return scanner_.SkipValue(0);
    if (out_.back() != '{' && out_.back() != '[') out_.push_back(',');
    if (key != nullptr) {
      // Copy the key with its quotes and the colon.
      const auto begin = static_cast<size_t>(key - text_.data()) - 1;
      out_.append(text_.substr(begin, scanner_.offset() - begin));
    }
    return is_listed || children.empty() ? CopyWhole() : Copy(children);
  }

  const std::string_view text_;
  JsonScanner scanner_;
  const Keep keep_;
  MemoryCharge memory_;  // For the trie.
  std::string out_;
};

}  // namespace

StatusOr<std::string> MergeIntoPayload(std::string_view payload, const PayloadPath& path,
                                       std::string_view patch, size_t bytes_max) {
  if (path.steps.empty()) return MergeJsonObjects(payload, patch);
  std::string merged;
  VECTRON_RETURN_IF_ERROR(PayloadMerger(patch, bytes_max)
                              .Append(payload.empty() ? "{}" : payload, path.steps, &merged));
  return merged;
}

StatusOr<std::string> RemoveFromPayload(std::string_view payload,
                                        std::span<const PayloadPath> paths) {
  return PayloadPruner(payload.empty() ? "{}" : payload, PayloadPruner::Keep::kOthers).Prune(paths);
}

StatusOr<std::string> SelectFromPayload(std::string_view payload,
                                        std::span<const PayloadPath> paths) {
  return PayloadPruner(payload.empty() ? "{}" : payload, PayloadPruner::Keep::kListed).Prune(paths);
}

}  // namespace vectron
