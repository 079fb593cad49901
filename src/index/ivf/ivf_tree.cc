#include "index/ivf/ivf_tree.h"

#include <algorithm>
#include <cmath>

#include "base/budget.h"

namespace vectron::index {
namespace {

// To find n nodes, a search reads enough groups to see this many times n, and at least this many.
// Groups are far less compact than lists, and a centroid costs a few hundred times less than a
// list.
constexpr size_t kSeenPerWanted = 128;
constexpr size_t kGroupCountMin = 16;
// A list that is only nearly the nearest costs an insertion little recall.
constexpr size_t kInsertionGroupCount = 8;

// The largest product in a node exceeds that of its centroid by about this share of what its radius
// allows (optimistic routing: Bruch et al., 2024). Without it, long vectors would not be found.
double OptimismOf(const IvfSpace& space) {
  return std::min(1.0, 2 / std::sqrt(static_cast<double>(space.dimension())));
}

}  // namespace

IvfNode EmptyIvfNode(const IvfSpace& space, uint32_t level) {
  IvfNode node;
  node.level = level;
  node.centroid = std::make_shared<Centroid>(std::vector<float>(space.row_size()), 1.0);
  node.chunks = {{.codes = JoinCodes(space, {})}};
  return node;
}

StatusOr<std::vector<bool>> ReadRows(const IvfSpace& space, const VectorSource& source,
                                     std::span<const IvfMember> members, std::vector<float>* rows) {
  rows->resize(members.size() * space.row_size());
  std::vector<VectorSource::Request> requests;
  for (size_t i = 0; i < members.size(); ++i) {
    requests.push_back({.label = members[i].number(),
                        .vector = {&(*rows)[i * space.row_size()], space.dimension()}});
  }
  VECTRON_RETURN_IF_ERROR(source.Read(requests));
  std::vector<bool> found;
  std::vector<float> vector;
  for (const VectorSource::Request& request : requests) {
    found.push_back(request.is_found);
    vector.assign(request.vector.begin(), request.vector.end());
    if (!request.is_found) vector.assign(vector.size(), 0);
    space.MakeRow(vector.data(), request.vector.data());
  }
  return found;
}

IvfTree::IvfTree(std::shared_ptr<const IvfContext> context) : context_(std::move(context)) {
  Put(root_, std::make_shared<IvfNode>(EmptyIvfNode(space(), 0)));
}

std::shared_ptr<const IvfTree> IvfTree::Snapshot() {
  ++version_;
  return std::shared_ptr<const IvfTree>(new IvfTree(*this));
}

void IvfTree::Put(IvfNodeId id, std::shared_ptr<const IvfNode> node) {
  while (id >= id_end()) pages_.push_back(std::make_shared<Page>(Page{version_, {}}));
  std::shared_ptr<Page>& page = pages_[id / kPageSize];
  if (page->version != version_)
    page = std::make_shared<Page>(Page{version_, page->nodes, page->versions});
  page->versions[id % kPageSize] = version_;
  std::shared_ptr<const IvfNode>& place = page->nodes[id % kPageSize];
  if (place != nullptr) Count(*place, -1);
  place = std::move(node);
  if (place != nullptr) Count(*place, 1);
}

std::vector<IvfNodeId> IvfTree::ChangedSince(uint64_t version) const {
  std::vector<IvfNodeId> ids;
  for (size_t page = 0; page < pages_.size(); ++page) {
    for (size_t i = 0; pages_[page]->version >= version && i < kPageSize; ++i) {
      if (pages_[page]->versions[i] >= version)
        ids.push_back(static_cast<IvfNodeId>(page * kPageSize + i));
    }
  }
  return ids;
}

void IvfTree::Change(IvfNodeId id, absl::FunctionRef<void(IvfNode&)> change) {
  // Most changes append, which would otherwise double the capacity.
  const auto changed = std::make_shared<IvfNode>();
  changed->members.reserve(node(id).members.size() + 1);
  changed->chunks.reserve(node(id).chunks.size() + (node(id).chunks.back().codes ? 0 : 1));
  *changed = node(id);
  change(*changed);
  Put(id, changed);
}

void IvfTree::Count(const IvfNode& node, int sign) {
  constexpr size_t kOverheadBytes = 128;  // Of the allocations and shared pointers.
  const auto add = [sign](uint64_t& total, size_t count) {
    total += static_cast<uint64_t>(sign) * count;
  };
  const IvfChunk& last = node.chunks.back();
  const size_t resident_bytes = last.codes != nullptr ? last.codes->size() : 0;
  add(totals_.memory_bytes, kOverheadBytes + sizeof(IvfNode) + sizeof(Centroid) +
                                node.centroid->bytes().size() + resident_bytes +
                                node.members.size() * sizeof(IvfMember) +
                                node.chunks.size() * sizeof(IvfChunk));
  if (node.level > 0) return;
  add(totals_.list_count, 1);
  add(totals_.chunk_count, node.chunks.size());
  add(totals_.unsaved_bytes, resident_bytes);
  size_t vector_count = 0;
  for (const IvfMember member : node.members) vector_count += member.is_spilled() ? 0 : 1;
  add(totals_.vector_count, vector_count);
}

// Vectors are clustered by distance even then, so that a list's codes are precise.
bool IvfTree::SeeksProducts(Purpose purpose) const {
  return purpose == Purpose::kSearch && space().metric() == Metric::kDot;
}

IvfTree::Match IvfTree::Compare(const Probe& probe, Purpose purpose, IvfNodeId id) const {
  const Centroid& centroid = *node(id).centroid;
  const double product = probe.ProductWith(centroid);
  // The distance would favor the short centroids of diffuse lists.
  if (space().metric() == Metric::kCosine)
    return {centroid.norm() > 0 ? -product / centroid.norm() : 0, id, product};
  if (!SeeksProducts(purpose)) return {probe.SquaredDistanceTo(centroid, product), id, product};
  return {-product - OptimismOf(space()) * probe.norm() * node(id).radius, id, product};
}

std::vector<IvfTree::Match> IvfTree::Nearest(Probe& probe, Purpose purpose, uint32_t level,
                                             size_t count, const ListSet* among) const {
  if (level == node(root_).level) return {Compare(probe, purpose, root_)};
  const size_t typical_size = context_->list_size_max * 2 / 3;
  // The lists that are left out make the wanted ones that much rarer.
  const size_t rank =
      among != nullptr ? count * totals_.list_count / std::max<size_t>(among->count, 1) : count;
  size_t group_count = purpose == Purpose::kInsertion
                           ? kInsertionGroupCount
                           : std::max(kGroupCountMin, kSeenPerWanted * rank / typical_size);
  for (;; group_count *= 2) {
    const std::vector<Match> groups = Nearest(probe, purpose, level + 1, group_count);
    std::vector<Match> nearest = Descend(probe, purpose, groups, count, among);
    if (nearest.size() == count || groups.size() < group_count) return nearest;
  }
}

std::vector<IvfTree::Match> IvfTree::Descend(Probe& probe, Purpose purpose,
                                             std::span<const Match> groups, size_t count,
                                             const ListSet* among) const {
  const bool seeks_products = SeeksProducts(purpose);
  const Probe::Measure measure = seeks_products || space().metric() == Metric::kCosine
                                     ? Probe::Measure::kNegatedProduct
                                     : Probe::Measure::kSquaredDistance;
  const double optimism = OptimismOf(space()) * probe.norm();
  // The root's centroid may be far from its members, so that their estimates cannot rank them.
  const bool is_root = groups.front().id == root_;
  const size_t kept_max = is_root ? node(root_).members.size() : 3 * count + 16;
  std::vector<std::pair<double, IvfNodeId>> bounds;
  bounds.reserve(kept_max * 3 / 2 + context_->list_size_max);
  double limit = HUGE_VAL;
  const auto trim = [&] {
    std::nth_element(bounds.begin(), bounds.begin() + static_cast<ptrdiff_t>(kept_max),
                     bounds.end());
    limit = bounds[kept_max].first;
    bounds.resize(kept_max);
  };
  for (const Match& match : groups) {
    const IvfNode& group = node(match.id);
    ChargeWork(group.members.size() * 2 * work::kStep);
    const auto is_wanted = [among](IvfMember member) { return among->has[member.node()] != 0; };
    if (among != nullptr && std::none_of(group.members.begin(), group.members.end(), is_wanted))
      continue;
    const std::span<double> values =
        probe.Estimate(measure, *group.centroid, match.product, group.chunks[0].codes)
            .Bounds(is_root ? 2 : 1);
    for (size_t i = 0; seeks_products && i < values.size(); ++i)
      values[i] -= optimism * node(group.members[i].node()).radius;
    for (size_t i = 0; i < values.size(); ++i) {
      if (values[i] < limit && (among == nullptr || is_wanted(group.members[i]))) [[unlikely]]
        bounds.emplace_back(values[i], group.members[i].node());
    }
    if (bounds.size() > kept_max * 3 / 2) trim();
  }
  if (bounds.size() > kept_max) trim();
  std::sort(bounds.begin(), bounds.end());
  const size_t compared_max = bounds.size();
  ChargeWork(compared_max * work::DistanceCost(space().row_size()));

  std::vector<Match> nearest;  // A heap with the farthest on top.
  nearest.reserve(std::min(count, compared_max) + 1);
  for (size_t i = 0; i < compared_max; ++i) {
    if (nearest.size() == count && bounds[i].first > nearest.front().key) break;
    // Each step of the way to a centroid's bytes is a cache miss.
    const auto ahead = [&](size_t steps) {
      return Find(bounds[std::min(i + steps, compared_max - 1)].second);
    };
    __builtin_prefetch(&ahead(6)->centroid);
    __builtin_prefetch(ahead(4)->centroid.get());
    const std::string& bytes = ahead(2)->centroid->bytes();
    for (size_t at = 0; at < bytes.size(); at += 64) __builtin_prefetch(&bytes[at]);
    nearest.push_back(Compare(probe, purpose, bounds[i].second));
    std::push_heap(nearest.begin(), nearest.end());
    if (nearest.size() <= count) continue;
    std::pop_heap(nearest.begin(), nearest.end());
    nearest.pop_back();
  }
  std::sort_heap(nearest.begin(), nearest.end());
  return nearest;
}

}  // namespace vectron::index
