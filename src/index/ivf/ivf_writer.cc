#include "index/ivf/ivf_writer.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <atomic>
#include <cmath>
#include <utility>

#include "base/check.h"
#include "base/coverage_mark.h"
#include "base/thread.h"
#include "index/ivf/ivf_files.h"

namespace vectron::index {
namespace {

using Match = IvfTree::Match;
constexpr IvfTree::Purpose kInsertion = IvfTree::Purpose::kInsertion;

constexpr size_t kSecondListCandidates = 8;
// A list with less than this fraction of the maximum size is dissolved.
constexpr size_t kSmallListDivisor = 8;
// Splits and reassignments cause each other, for near-duplicates without end. So only the first few
// splits after a change reassign, or the first rounds of splits after a batch.
constexpr int kReassigningSplitsMax = 4;
constexpr int kReassigningRoundsMax = 2;
// The lists of a batch are chosen among the existing ones, so it must be smaller than the tree.
constexpr uint64_t kBatchDivisor = 8;
// This much work, about a millisecond, justifies starting a thread.
constexpr size_t kVectorsPerThread = 32;
constexpr size_t kListsPerThread = 64;
constexpr int kTwoMeansRounds = 4;

size_t PositionOf(const IvfNode& node, Number number) {
  const auto found = std::find_if(node.members.begin(), node.members.end(),
                                  [number](IvfMember member) { return member.number() == number; });
  return static_cast<size_t>(found - node.members.begin());
}

}  // namespace

size_t CountLostOriginals(const IvfNode& node, const LiveMembers& live) {
  size_t count = node.lost_original_count;
  for (size_t i = 0; node.level == 0 && i < node.original_count && i < node.members.size(); ++i)
    count += live.IsKnownDead(node.members[i].number()) ? 1 : 0;
  return count;
}

IvfWriter::IvfWriter(IvfTree tree, std::shared_ptr<const VectorSource> source, Runtime* runtime)
    : tree_(std::move(tree)),
      space_(tree_.space()),
      size_max_(tree_.context().list_size_max),
      source_(std::move(source)),
      runtime_(runtime),
      groups_(tree_.id_end()) {
  for (IvfNodeId id = tree_.id_end(); id-- > 0;) {
    const IvfNode* const node = tree_.Find(id);
    if (node == nullptr) free_ids_.push_back(id);
    if (node == nullptr || node->level == 0) continue;
    for (const IvfMember member : node->members) groups_[member.node()] = id;
  }
}

void IvfWriter::InParallel(size_t count, size_t count_per_thread,
                           absl::FunctionRef<void(size_t)> run) const {
  size_t thread_count = std::max<size_t>(count / count_per_thread, 1);
  if (thread_count > 1) thread_count = std::min<size_t>(thread_count, UsableCores());
  std::atomic<size_t> next{0};
  runtime_->RunInParallel("ivf-insert", static_cast<int>(thread_count), [&](int) {
    for (size_t i = next++; i < count; i = next++) run(i);
  });
}

Status IvfWriter::Insert(std::span<const Vector> vectors, const LiveMembers& live) {
  while (!vectors.empty()) {
    const size_t count =
        std::min<size_t>(vectors.size(), tree_.totals().vector_count / kBatchDivisor + 1);
    VECTRON_RETURN_IF_ERROR(InsertBatch(vectors.first(count), live));
    vectors = vectors.subspan(count);
  }
  return OkStatus();
}

Status IvfWriter::InsertBatch(std::span<const Vector> vectors, const LiveMembers& live) {
  const auto rows = std::make_unique_for_overwrite<float[]>(vectors.size() * space_.row_size());
  const size_t copy_count = tree_.totals().list_count > 1 ? 2 : 1;
  std::vector<Placement> placements(copy_count * vectors.size());
  InParallel(vectors.size(), kVectorsPerThread, [&](size_t i) {
    const Number number = vectors[i].number;
    VECTRON_CHECK(number <= IvfMember::kNumberMax);
    float* const row = &rows[i * space_.row_size()];
    space_.MakeRow(vectors[i].values, row);
    Probe probe(&space_, row);
    const std::vector<Match> nearest = tree_.Nearest(probe, kInsertion, 0, kSecondListCandidates);
    placements[copy_count * i] = {nearest[0].id, {IvfMember(number), row}};
    if (copy_count == 1) return;
    placements[2 * i + 1] = {ChooseSecondList(row, probe, nearest),
                             {IvfMember(number, /*is_spilled=*/true), row}};
  });
  // These own the rows of the placements after the first round.
  std::vector<Clustering> clusterings;
  for (int round = 0; !placements.empty(); ++round) {
    VECTRON_ASSIGN_OR_RETURN(
        clusterings, Place(std::exchange(placements, {}), round < kReassigningRoundsMax, live));
    VECTRON_RETURN_IF_ERROR(SplitFullNodes(live));
    for (const Clustering& clustering : clusterings) {
      for (const Entry& entry : clustering.reassigned) placements.push_back({0, entry});
    }
    InParallel(placements.size(), kVectorsPerThread,
               [&](size_t i) { placements[i].id = ChooseNode(0, placements[i].entry); });
  }
  return OkStatus();
}

StatusOr<std::vector<IvfWriter::Clustering>> IvfWriter::Place(std::vector<Placement> placements,
                                                              bool may_reassign,
                                                              const LiveMembers& live) {
  struct Addition {
    IvfNodeId id;
    std::vector<Entry> entries;
  };
  std::stable_sort(placements.begin(), placements.end(),
                   [](const Placement& a, const Placement& b) { return a.id < b.id; });
  std::vector<Addition> additions;
  for (const auto& [id, entry] : placements) {
    if (additions.empty() || additions.back().id != id) additions.push_back({id, {}});
    additions.back().entries.push_back(entry);
  }
  const auto first_full =
      std::stable_partition(additions.begin(), additions.end(), [this](const Addition& addition) {
        return tree_.node(addition.id).members.size() + addition.entries.size() <= size_max_;
      });
  const std::span<const Addition> fitting(additions.begin(), first_full);
  const std::span<const Addition> full(first_full, additions.end());

  std::vector<PagePtr> codes(fitting.size());
  InParallel(fitting.size(), kListsPerThread,
             [&](size_t i) { codes[i] = Encode(fitting[i].id, fitting[i].entries); });
  std::vector<StatusOr<Clustering>> results(full.size());
  InParallel(full.size(), std::max<size_t>(kIvfListSizeMax / size_max_, 1), [&](size_t i) {
    results[i] = Cluster(full[i].id, full[i].entries, may_reassign, live);
  });

  for (size_t i = 0; i < fitting.size(); ++i) Append(fitting[i].id, fitting[i].entries, codes[i]);
  std::vector<Clustering> clusterings;
  for (size_t i = 0; i < full.size(); ++i) {
    CoverageMark("ivf_list_split");
    VECTRON_ASSIGN_OR_RETURN(clusterings.emplace_back(), std::move(results[i]));
    Replace(full[i].id, std::move(clusterings.back().nodes));
  }
  return clusterings;
}

void IvfWriter::Renumber(const IvfEdits& edits) {
  absl::flat_hash_map<Number, Number> numbers(edits.size());
  for (const auto& [member, number] : edits.All()) {
    VECTRON_CHECK(number <= IvfMember::kNumberMax);
    numbers[member] = number;
  }
  const auto is_edited = [&](IvfMember member) { return numbers.contains(member.number()); };
  for (IvfNodeId id = 0; id < tree_.id_end(); ++id) {
    const IvfNode* const list = tree_.Find(id);
    if (list == nullptr || list->level > 0 ||
        std::none_of(list->members.begin(), list->members.end(), is_edited)) {
      continue;
    }
    tree_.Change(id, [&](IvfNode& node) {
      for (IvfMember& member : node.members) {
        if (const auto found = numbers.find(member.number()); found != numbers.end())
          member = IvfMember(found->second, member.is_spilled());
      }
      node.has_unsaved_numbers = true;
    });
  }
}

// A query misses the first list if it points along the residual. So the second is a near one whose
// residual points elsewhere (SOAR: Sun et al., NeurIPS 2023).
IvfNodeId IvfWriter::ChooseSecondList(const float* row, const Probe& probe,
                                      std::span<const Match> nearest) const {
  const auto centroid_of = [this](const Match& match) -> const Centroid& {
    return *tree_.node(match.id).centroid;
  };
  const auto stretch_of = [&](const Match& match) {
    const double norm = centroid_of(match).norm();
    return space_.metric() == Metric::kCosine && norm > 0 ? match.product / norm / norm : 1;
  };
  std::vector<float> residual = centroid_of(nearest[0]).Decode();
  std::transform(residual.begin(), residual.end(), row, residual.begin(),
                 [stretch = static_cast<float>(stretch_of(nearest[0]))](float c, float x) {
                   return x - stretch * c;
                 });
  space_.ScaleToUnit(residual.data());
  const Probe direction(&space_, residual.data());
  const double along = space_.Product(residual.data(), row);
  Match best{HUGE_VAL, nearest[1].id};
  for (const Match& match : nearest.subspan(1)) {
    const Centroid& centroid = centroid_of(match);
    const double square = space_.metric() == Metric::kCosine
                              ? match.key * std::abs(match.key)
                              : probe.SquaredDistanceTo(centroid, match.product);
    const double parallel = along - stretch_of(match) * direction.ProductWith(centroid);
    best = std::min(best, Match{square + parallel * parallel, match.id});
  }
  return best.id;
}

std::vector<float> IvfWriter::RowOf(IvfNodeId id) const {
  std::vector<float> row = tree_.node(id).centroid->Decode();
  if (space_.metric() == Metric::kCosine) space_.ScaleToUnit(row.data());
  return row;
}

PagePtr IvfWriter::Encode(IvfNodeId id, std::span<const Entry> entries) const {
  std::vector<const float*> rows;
  for (const Entry& entry : entries) rows.push_back(entry.row);
  return EncodeRows(space_, *tree_.node(id).centroid, rows);
}

void IvfWriter::Append(IvfNodeId id, std::span<const Entry> entries, const PagePtr& codes) {
  tree_.Change(id, [&](IvfNode& node) {
    node.members.reserve(node.members.size() + entries.size());
    for (size_t i = 0; i < entries.size(); ++i) {
      node.radius = std::max(node.radius, ResidualNormOf(space_, codes, i));
      node.members.push_back(entries[i].member);
    }
    const IvfChunk last = node.chunks.back();
    if (last.codes != nullptr || last.count == 0) node.chunks.pop_back();
    PagePtr joined = codes;
    if (last.codes != nullptr) {
      joined = JoinCodes(space_, {{{last.codes, 0, last.count}, {codes, 0, entries.size()}}});
    }
    node.chunks.push_back({CodeCountOf(space_, joined), joined});
  });
  if (tree_.node(id).level == 0) {
    WidenGroups(id);
  } else {
    for (const Entry& entry : entries) {
      groups_[entry.member.node()] = id;
      WidenGroups(entry.member.node());
    }
  }
  if (tree_.node(id).members.size() > size_max_) full_ids_.push_back(id);
}

IvfNodeId IvfWriter::ChooseNode(uint32_t level, Entry entry) const {
  Probe probe(&space_, entry.row);
  const std::vector<Match> nearest = tree_.Nearest(probe, kInsertion, level, level == 0 ? 2 : 1);
  const IvfNode& first = tree_.node(nearest.front().id);
  const bool has_twin = PositionOf(first, entry.member.number()) < first.members.size();
  return has_twin ? nearest.back().id : nearest.front().id;
}

void IvfWriter::WidenGroups(IvfNodeId id) {
  if (space_.metric() != Metric::kDot) return;  // Only a search for products uses the radii.
  for (; id != tree_.root(); id = groups_[id]) {
    const IvfNode& group = tree_.node(groups_[id]);
    const float radius =
        std::hypot(tree_.node(id).radius,
                   ResidualNormOf(space_, group.chunks[0].codes, PositionOf(group, id)));
    if (radius <= group.radius) return;
    tree_.Change(groups_[id], [radius](IvfNode& node) {
      node.radius = radius;
      node.chunks[0].file = nullptr;
    });
  }
}

IvfNodeId IvfWriter::Allocate(IvfNode node) {
  if (free_ids_.empty()) {
    free_ids_.push_back(static_cast<IvfNodeId>(groups_.size()));
    groups_.emplace_back();
  }
  const IvfNodeId id = free_ids_.back();
  free_ids_.pop_back();
  tree_.Put(id, std::make_shared<IvfNode>(std::move(node)));
  return id;
}

void IvfWriter::Free(IvfNodeId id) {
  tree_.Put(id, nullptr);
  free_ids_.push_back(id);
}

void IvfWriter::Remove(IvfNodeId id) {
  Free(id);
  const IvfNodeId group = groups_[id];
  if (tree_.node(group).members.size() == 1) return Remove(group);
  tree_.Change(group, [&](IvfNode& node) {
    const size_t position = PositionOf(node, id);
    if (position < node.original_count) {
      --node.original_count;
      ++node.lost_original_count;
    }
    const IvfChunk old = node.chunks[0];
    node.chunks[0] = {
        old.count - 1,
        JoinCodes(space_, {{{old.codes, 0, position}, {old.codes, position + 1, old.count}}})};
    node.members.erase(node.members.begin() + static_cast<ptrdiff_t>(position));
  });
  for (;;) {
    const IvfNodeId root = tree_.root();
    if (tree_.node(root).level == 0 || tree_.node(root).members.size() > 1) return;
    tree_.set_root(tree_.node(root).members[0].node());
    Free(root);
  }
}

Status IvfWriter::SplitFullNodes(const LiveMembers& live) {
  for (int split_count = 0; !full_ids_.empty();) {
    const IvfNodeId id = full_ids_.back();
    full_ids_.pop_back();
    const IvfNode* const node = tree_.Find(id);
    if (node == nullptr || node->members.size() <= size_max_) continue;
    VECTRON_RETURN_IF_ERROR(Recluster(id, split_count++ < kReassigningSplitsMax, live));
  }
  return OkStatus();
}

StatusOr<std::vector<IvfWriter::Entry>> IvfWriter::ReadEntries(const IvfNode& node,
                                                               const LiveMembers& live,
                                                               std::vector<float>* rows) const {
  std::vector<IvfMember> members = node.members;
  std::vector<bool> found(members.size(), true);
  if (node.level == 0) {
    std::erase_if(members, [&](IvfMember member) { return live.IsKnownDead(member.number()); });
    VECTRON_ASSIGN_OR_RETURN(found, ReadRows(space_, *source_, members, rows));
  } else {
    for (const IvfMember member : members) {
      const std::vector<float> row = RowOf(member.node());
      rows->insert(rows->end(), row.begin(), row.end());
    }
  }
  std::vector<Entry> entries;
  for (size_t i = 0; i < members.size(); ++i) {
    if (found[i]) entries.push_back({members[i], &(*rows)[i * space_.row_size()]});
  }
  return entries;
}

Status IvfWriter::Recluster(IvfNodeId id, bool may_reassign, const LiveMembers& live) {
  const uint32_t level = tree_.node(id).level;
  VECTRON_ASSIGN_OR_RETURN(Clustering clustering, Cluster(id, {}, may_reassign, live));
  Replace(id, std::move(clustering.nodes));
  for (const Entry& entry : clustering.reassigned) Append(ChooseNode(level, entry), entry);
  return OkStatus();
}

StatusOr<IvfWriter::Clustering> IvfWriter::Cluster(IvfNodeId id, std::span<const Entry> added,
                                                   bool may_reassign,
                                                   const LiveMembers& live) const {
  std::vector<float> rows;
  VECTRON_ASSIGN_OR_RETURN(std::vector<Entry> entries, ReadEntries(tree_.node(id), live, &rows));
  entries.insert(entries.end(), added.begin(), added.end());
  Clustering clustering;
  std::vector<std::span<Entry>> parts;
  if (tree_.node(id).level == 0 && entries.size() <= size_max_ / kSmallListDivisor) {
    CoverageMark("ivf_list_dissolved");
    clustering.reassigned = entries;
  } else {
    parts.push_back(entries);
  }
  while (!parts.empty()) {
    const std::span<Entry> part = parts.back();
    parts.pop_back();
    if (part.size() > size_max_ / 4 * 3) {
      const size_t cut = Bisect(part);
      parts.insert(parts.end(), {part.subspan(cut), part.first(cut)});
    } else {
      clustering.nodes.push_back(
          MakeNode(id, part, may_reassign ? &clustering.reassigned : nullptr));
    }
  }
  clustering.rows.resize(clustering.reassigned.size() * space_.row_size());
  float* kept = clustering.rows.data();
  for (Entry& entry : clustering.reassigned) {
    const float* const row = std::exchange(entry.row, kept);
    kept = std::copy_n(row, space_.row_size(), kept);
  }
  return clustering;
}

void IvfWriter::Replace(IvfNodeId id, std::vector<IvfNode> nodes) {
  const uint32_t level = tree_.node(id).level;
  if (id == tree_.root()) {
    if (nodes.empty()) return tree_.Put(id, std::make_shared<IvfNode>(EmptyIvfNode(space_, 0)));
    tree_.set_root(Allocate(EmptyIvfNode(space_, level + 1)));
    Append(tree_.root(), {IvfMember(id), RowOf(id).data()});
  }
  for (IvfNode& node : nodes) {
    const IvfNodeId added = Allocate(std::move(node));
    for (const IvfMember member : tree_.node(added).members) {
      if (level > 0) groups_[member.node()] = added;
    }
    const std::vector<float> row = RowOf(added);
    const Entry entry{IvfMember(added), row.data()};
    Append(ChooseNode(level + 1, entry), entry);
  }
  Remove(id);
}

std::vector<float> IvfWriter::MeanOf(std::span<const Entry> entries) const {
  // Spilled members are not near the list's own, and would pull all centroids together.
  const auto weight_of = [](const Entry& entry) { return entry.member.is_spilled() ? 0.25f : 1; };
  float total = 0;
  for (const Entry& entry : entries) total += weight_of(entry);
  // Adding up differences keeps the digits of rows that are far from the origin.
  const float* const first = entries[0].row;
  std::vector<float> mean(space_.row_size());
  for (const Entry& entry : entries) {
    const float weight = weight_of(entry) / total;
    for (size_t d = 0; d < mean.size(); ++d) mean[d] += weight * (entry.row[d] - first[d]);
  }
  for (size_t d = 0; d < mean.size(); ++d) mean[d] += first[d];
  return mean;
}

// Two-means, where each cluster gets at least a quarter. So even equal vectors are divided.
size_t IvfWriter::Bisect(std::span<Entry> entries) const {
  const size_t count = entries.size();
  size_t cut = count / 2;
  std::vector<float> low(entries.front().row, entries.front().row + space_.row_size());
  std::vector<float> high(entries.back().row, entries.back().row + space_.row_size());
  std::vector<float> axis(space_.row_size());
  std::vector<std::pair<float, Entry>> projected(count);
  std::vector<const std::byte*> rows(count);
  std::vector<float> products(count);
  for (int round = 0; round < kTwoMeansRounds; ++round) {
    if (round > 0) {
      low = MeanOf(entries.first(cut));
      high = MeanOf(entries.subspan(cut));
    }
    if (space_.metric() == Metric::kCosine) {
      space_.ScaleToUnit(low.data());
      space_.ScaleToUnit(high.data());
    }
    std::transform(high.begin(), high.end(), low.begin(), axis.begin(), std::minus());
    const bool has_axis = space_.ScaleToUnit(axis.data()) > 0;
    const float middle =
        (space_.Product(axis.data(), low.data()) + space_.Product(axis.data(), high.data())) / 2;
    size_t low_count = 0;
    for (size_t i = 0; i < count; ++i) rows[i] = reinterpret_cast<const std::byte*>(entries[i].row);
    space_.kernels().dot_floats(axis.data(), rows.data(), count, axis.size(), products.data());
    for (size_t i = 0; i < count; ++i) {
      projected[i] = {products[i], entries[i]};
      low_count += projected[i].first < middle ? 1 : 0;
    }
    std::stable_sort(projected.begin(), projected.end(),
                     [](const auto& a, const auto& b) { return a.first < b.first; });
    for (size_t i = 0; i < count; ++i) entries[i] = projected[i].second;
    if (round > 0 && has_axis) cut = std::clamp(low_count, count / 4, count - count / 4);
  }
  return cut;
}

IvfNode IvfWriter::MakeNode(IvfNodeId old, std::span<const Entry> entries,
                            std::vector<Entry>* reassigned) const {
  const std::vector<float> mean = MeanOf(entries);
  // Returns the distance of each entry from a centroid, in the order in which insertions see them.
  std::vector<float> difference(mean.size());
  const auto distances_from = [&](std::vector<float> center) {
    if (space_.metric() == Metric::kCosine) space_.ScaleToUnit(center.data());
    std::vector<double> distances;
    for (const Entry& entry : entries) {
      std::transform(center.begin(), center.end(), entry.row, difference.begin(), std::minus());
      distances.push_back(space_.NormOfRow(difference.data()));
    }
    return distances;
  };
  const std::vector<double> before = distances_from(tree_.node(old).centroid->Decode());
  const std::vector<double> after = distances_from(mean);
  std::vector<double> sorted = after;
  std::sort(sorted.begin(), sorted.end());

  IvfNode node;
  node.level = tree_.node(old).level;
  std::vector<Entry> originals;
  std::vector<const float*> rows;
  for (size_t i = 0; i < entries.size(); ++i) {
    // The nearest one stays, so that the node is not empty.
    const bool moves = reassigned != nullptr && !entries[i].member.is_spilled() &&
                       after[i] > std::max(before[i], sorted[0]);
    (moves ? *reassigned : originals).push_back(entries[i]);
    if (moves) continue;
    node.members.push_back(entries[i].member);
    rows.push_back(entries[i].row);
  }
  node.centroid = std::make_shared<Centroid>(MeanOf(originals), sorted[sorted.size() / 4]);
  node.members.shrink_to_fit();
  node.original_count = static_cast<uint32_t>(rows.size());
  node.chunks = {{rows.size(), EncodeRows(space_, *node.centroid, rows)}};
  for (size_t i = 0; i < rows.size(); ++i) {
    const float below = node.level > 0 ? tree_.node(node.members[i].node()).radius : 0;
    node.radius =
        std::max(node.radius, std::hypot(ResidualNormOf(space_, node.chunks[0].codes, i), below));
  }
  return node;
}

Status IvfWriter::Recenter(IvfNodeId id, const LiveMembers& live) {
  VECTRON_RETURN_IF_ERROR(Recluster(id, /*may_reassign=*/false, live));
  return SplitFullNodes(live);
}

Status IvfWriter::Consolidate(IvfNodeId id, size_t first_chunk, const LiveMembers& live) {
  const IvfNode& old = tree_.node(id);
  if (old.level > 0) {
    tree_.Change(id, [](IvfNode& node) { node.chunks[0].file = nullptr; });
    return OkStatus();
  }
  size_t live_count = 0;
  for (const IvfMember member : old.members) live_count += !live.IsKnownDead(member.number());
  if (live_count < old.members.size() &&
      (live_count <= size_max_ / kSmallListDivisor ||
       2 * CountLostOriginals(old, live) > old.original_count + old.lost_original_count)) {
    return Recenter(id, live);
  }

  std::vector<IvfChunkRef> refs;
  AppendChunkRefs(old, &refs);
  refs.erase(refs.begin(), refs.begin() + static_cast<ptrdiff_t>(first_chunk));
  VECTRON_ASSIGN_OR_RETURN(const std::vector<PagePtr> codes,
                           ReadChunks(tree_.context(), *source_, refs, Caching::kBypass));
  tree_.Change(id, [&](IvfNode& node) {
    node.members.resize(refs[0].first_member);
    std::vector<CodeRange> ranges;
    for (size_t r = 0; r < refs.size(); ++r) {
      for (size_t i = 0; i < old.chunks[refs[r].chunk].count; ++i) {
        const IvfMember member = old.members[refs[r].first_member + i];
        if (live.IsKnownDead(member.number())) {
          const uint32_t lost = refs[r].first_member + i < old.original_count ? 1 : 0;
          node.original_count -= lost;
          node.lost_original_count += lost;
          continue;
        }
        node.members.push_back(member);
        if (ranges.empty() || ranges.back().codes != codes[r] || ranges.back().end != i)
          ranges.push_back({codes[r], i, i});
        ++ranges.back().end;
      }
    }
    node.chunks.resize(first_chunk);
    if (first_chunk == 0) node.member_file = nullptr;
    node.chunks.push_back({node.members.size() - refs[0].first_member, JoinCodes(space_, ranges)});
    node.members.shrink_to_fit();
    node.chunks.shrink_to_fit();
  });
  return OkStatus();
}

}  // namespace vectron::index
