// Prototypes of two indexes beyond memory: clustered lists, and a paged graph (ADR 96).
//
//   beyond_memory truth|graph DATA WORK
//   beyond_memory lists DATA WORK LIST_SIZE_MAX COPIES
//   beyond_memory search-lists|search-graph DATA WORK EFFORT:RESCORED...
//
// DATA has base.fvecs and query.fvecs, with unit vectors. Needs AVX-512. Compile it with -O3
// -march=native -fassociative-math, and link it like filter_bench.
//
// For a search in a memory cgroup, set COLD=1, or COLD=2 to also overlap the reads of nodes. L2=1
// chooses lists by Euclidean distance instead of by angle.

#include <fcntl.h>
#include <immintrin.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdio>
#include <cstring>
#include <numeric>
#include <set>
#include <string>
#include <unordered_set>
#include <vector>

#include "base/check.h"
#include "base/runtime.h"
#include "index/hnsw_index.h"
#include "index/rabitq_quantizer.h"

using namespace vectron;
using namespace vectron::index;
using Vector = std::vector<float>;
using Scored = std::pair<float, uint32_t>;  // Negated inner product, and a number.

namespace {

constexpr size_t kK = 10, kBlock = 64;
size_t dim;
std::string directory;
const bool is_spherical = getenv("L2") == nullptr;
const float shortlist = getenv("SHORTLIST") ? atof(getenv("SHORTLIST")) : 1.5;
const bool is_cold = getenv("COLD") != nullptr;

double Cpu() { return static_cast<double>(clock()) / CLOCKS_PER_SEC; }
double Now() {
  return std::chrono::duration<double>(std::chrono::steady_clock::now().time_since_epoch()).count();
}
struct File {
  explicit File(const std::string& path) : fd(open(path.c_str(), O_RDONLY)) {
    struct stat s;
    if (fstat(fd, &s) != 0) perror(path.c_str()), exit(1);
    size = s.st_size;
    data = static_cast<uint8_t*>(mmap(nullptr, size, PROT_READ, MAP_SHARED, fd, 0));
  }
  void Preload() const {
    for (size_t at = 0; at < size; at += 4096) static_cast<volatile uint8_t*>(data)[at];
    Random();
  }
  void Random() const {
    madvise(data, size, MADV_RANDOM);
    posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
  }
  void Prefetch(size_t at, size_t bytes) const {
    if (is_cold) posix_fadvise(fd, at, bytes, POSIX_FADV_WILLNEED);
  }
  size_t count() const { return size / (4 * dim + 4); }
  const float* Row(size_t i) const { return reinterpret_cast<float*>(data) + i * (dim + 1) + 1; }
  int fd;
  size_t size;
  uint8_t* data;
};
template <typename T>
void Save(const std::string& name, const std::vector<T>& items) {
  FILE* file = fopen((directory + "/" + name).c_str(), "wb");
  fwrite(items.data(), sizeof(T), items.size(), file);
  fflush(file), fsync(fileno(file)), fclose(file);
}
template <typename T>
std::vector<T> Load(const std::string& name) {
  File file(directory + "/" + name);
  std::vector<T> items(reinterpret_cast<T*>(file.data),
                       reinterpret_cast<T*>(file.data + file.size));
  munmap(file.data, file.size);
  return items;
}
template <typename T>
float Dot(const float* a, const T* b) {
  float sum = 0;
  for (size_t d = 0; d < dim; ++d) sum += a[d] * b[d];
  return sum;
}
void KeepBest(std::vector<Scored>& items, size_t count) {
  if (items.size() <= count) return;
  std::nth_element(items.begin(), items.begin() + count, items.end());
  items.resize(count);
}

// A block has the sign bits of 64 vectors, with byte j of vector i at j * 64 + i, and then their
// scales, offsets and numbers. An estimate is scale * <query, signs> + offset.
size_t BlockBytes() { return kBlock * (dim / 8 + 12); }
void SetEntry(uint8_t* blocks, size_t i, const float* signs, float scale, float offset,
              uint32_t number) {
  uint8_t* block = blocks + i / kBlock * BlockBytes();
  i %= kBlock;
  for (size_t j = 0; j < dim / 8; ++j) {
    block[j * kBlock + i] =
        _mm256_cmp_ps_mask(_mm256_loadu_ps(signs + 8 * j), __m256{}, _CMP_GT_OQ);
  }
  uint8_t* tail = block + kBlock * dim / 8 + 4 * i;
  memcpy(tail, &scale, 4), memcpy(tail + 256, &offset, 4), memcpy(tail + 512, &number, 4);
}
// FastScan (André et al., 2015): a table of 16 sums for each four dimensions.
struct Tables {
  explicit Tables(const float* query) : sums(dim * 4) {
    float widest = 1e-30f;
    for (size_t g = 0; g < dim; g += 4) {
      float width = 0;
      for (size_t d = g; d < g + 4; ++d) width += std::abs(query[d]);
      widest = std::max(widest, width), low -= width;
    }
    step = 2 * widest / 127;
    for (size_t g = 0; g < dim; g += 4) {
      __m512 sum{};
      constexpr __mmask16 kBits[] = {0xAAAA, 0xCCCC, 0xF0F0, 0xFF00};
      for (size_t d = 0; d < 4; ++d) {
        sum = _mm512_mask_add_ps(sum, query[g + d] > 0 ? kBits[d] : ~kBits[d], sum,
                                 _mm512_set1_ps(2 * std::abs(query[g + d]) / step));
      }
      _mm_storeu_epi8(&sums[g * 4], _mm512_cvtepi32_epi8(_mm512_cvtps_epi32(sum)));
    }
  }
  // Appends the entries whose negated estimate is below *limit, and keeps about `count` of them.
  void Scan(const uint8_t* blocks, size_t entries, float base, size_t count, float* limit,
            std::vector<Scored>* best) const {
    for (size_t first = 0; first < entries; first += kBlock, blocks += BlockBytes()) {
      __m512i both{}, odd{};
      const __m512i mask = _mm512_set1_epi8(15);
      for (size_t j = 0; j < dim / 8; ++j) {
        __builtin_prefetch(blocks + j * kBlock + 2048);
        const __m512i bits = _mm512_loadu_si512(blocks + j * kBlock);
        const auto look_up = [&](size_t g, __m512i nibbles) {
          return _mm512_shuffle_epi8(_mm512_broadcast_i32x4(_mm_loadu_epi8(&sums[g * 16])),
                                     nibbles & mask);
        };
        const __m512i sum =
            _mm512_add_epi8(look_up(2 * j, bits), look_up(2 * j + 1, _mm512_srli_epi16(bits, 4)));
        both = _mm512_add_epi16(both, sum), odd = _mm512_add_epi16(odd, _mm512_srli_epi16(sum, 8));
      }
      uint16_t totals[2][32];
      _mm512_storeu_si512(totals[0], _mm512_sub_epi16(both, _mm512_slli_epi16(odd, 8)));
      _mm512_storeu_si512(totals[1], odd);
      const auto* tail = reinterpret_cast<const float*>(blocks + kBlock * dim / 8);
      float values[kBlock], lowest = INFINITY;
      for (size_t i = 0; i < 32; ++i)
        values[2 * i] = totals[0][i], values[2 * i + 1] = totals[1][i];
      for (size_t i = 0; i < kBlock; ++i) {
        values[i] = -(base + tail[i] * (low + step * values[i]) + tail[kBlock + i]);
        lowest = std::min(lowest, values[i]);
      }
      if (lowest >= *limit) continue;
      for (size_t i = 0; i < std::min(kBlock, entries - first); ++i) {
        if (values[i] < *limit)
          best->push_back({values[i], std::bit_cast<uint32_t>(tail[128 + i])});
      }
      if (best->size() >= 2 * count) {
        KeepBest(*best, count);
        *limit = std::max_element(best->begin(), best->end())->first;
      }
    }
  }
  std::vector<uint8_t> sums;
  float low = 0, step;
};

// Centroids are 8-bit vectors, which are found by scanning their sign bits.
struct Centroids {
  void Set(size_t i, const Vector& mean) {
    if (i == steps.size()) {
      steps.push_back(0), squares.push_back(0), bytes.resize((i + 1) * dim);
      blocks.resize((i / kBlock + 1) * BlockBytes());
    }
    float peak = 1e-30f, l1 = 1e-30f, square = 0;
    for (float x : mean) peak = std::max(peak, std::abs(x)), l1 += std::abs(x), square += x * x;
    steps[i] = peak / 127;
    for (size_t d = 0; d < dim; ++d) bytes[i * dim + d] = std::rint(mean[d] / steps[i]);
    const Vector stored = Get(i);
    squares[i] = Dot(stored.data(), stored.data());
    SetEntry(blocks.data(), i, mean.data(), (is_spherical ? std::sqrt(square) : square) / l1,
             is_spherical ? 0 : -square / 2, i);
  }
  Vector Get(size_t i) const {
    Vector vector(dim);
    for (size_t d = 0; d < dim; ++d) vector[d] = steps[i] * bytes[i * dim + d];
    return vector;
  }
  float Distance(const float* x, size_t i) const {  // Half the squared distance, less a constant.
    const float product = steps[i] * Dot(x, &bytes[i * dim]);
    return is_spherical ? -product / std::sqrt(squares[i]) : squares[i] / 2 - product;
  }
  std::vector<Scored> Nearest(const float* x, const Tables& tables, size_t count) const {
    std::vector<Scored> best;
    float limit = INFINITY;
    tables.Scan(blocks.data(), steps.size(), 0, count * shortlist + 12, &limit, &best);
    KeepBest(best, count * shortlist + 12);
    for (size_t i = 0; i < best.size(); ++i) {
      for (size_t d = 0; d < dim && i + 2 < best.size(); d += 64) {
        __builtin_prefetch(&bytes[best[i + 2].second * dim + d]);
      }
      best[i].first = Distance(x, best[i].second);
    }
    std::sort(best.begin(), best.end());
    best.resize(std::min(count, best.size()));
    return best;
  }
  std::vector<int8_t> bytes;
  std::vector<uint8_t> blocks;
  Vector steps, squares;
};

// Maintains lists as SPFresh does (Xu et al., 2023), with second copies as in SOAR (Sun et al.,
// 2023). Members are kept in memory, and the reads and writes of a stored index are counted.
void BuildLists(const File& base, size_t size_max, size_t copies) {
  const size_t count = base.count();
  const RandomRotation rotation(dim);
  Vector rows(count * dim);
  for (size_t i = 0; i < count; ++i) memcpy(&rows[i * dim], base.Row(i), 4 * dim);
  const double start = Cpu();
  Centroids centroids;
  constexpr uint32_t kCopy = 1u << 31;
  std::vector<std::vector<uint32_t>> lists;
  size_t written = 0, read = 0;
  const auto row = [&](uint32_t member) { return &rows[(member & ~kCopy) * dim]; };
  std::vector<uint32_t> full;
  const auto append = [&](uint32_t list, uint32_t member) {
    lists[list].push_back(member), ++written;
    if (lists[list].size() == size_max + 1) full.push_back(list);
  };
  const auto has = [&](uint32_t list, uint32_t member) {
    return std::count(lists[list].begin(), lists[list].end(), member ^ kCopy) > 0;
  };
  const auto second = [&](const float* x, const std::vector<Scored>& near) {
    Vector residual = centroids.Get(near[0].second);
    const float stretch =
        is_spherical ? -near[0].first / std::sqrt(centroids.squares[near[0].second]) : 1;
    for (size_t d = 0; d < dim; ++d) residual[d] = x[d] - stretch * residual[d];
    const float square = Dot(residual.data(), residual.data()) + 1e-9f;
    const float along = Dot(residual.data(), x);
    Scored best{INFINITY, 0};
    for (size_t i = 1; i < near.size(); ++i) {
      const uint32_t c = near[i].second;
      const float scale = is_spherical ? -near[i].first / std::sqrt(centroids.squares[c]) : 1;
      const float p =
          along - scale * centroids.steps[c] * Dot(residual.data(), &centroids.bytes[c * dim]);
      best = std::min(
          best, {(is_spherical ? near[i].first * std::abs(near[i].first) : 2 * near[i].first) +
                     p * p / square,
                 c});
    }
    return best.second;
  };
  const auto split = [&](uint32_t list, bool may_move) {
    const std::vector<uint32_t> members = std::exchange(lists[list], {});
    const size_t n = members.size();
    read += n;
    Vector before(n), means[2], axis(dim);
    for (size_t i = 0; i < n; ++i) before[i] = centroids.Distance(row(members[i]), list);
    for (size_t d = 0; d < dim; ++d) axis[d] = row(members[0])[d] - row(members[n - 1])[d];
    std::vector<Scored> order(n);
    size_t cut = n / 2;
    float middle = 0;
    for (int round = 0; round < 4; ++round) {
      for (size_t i = 0; i < n; ++i) order[i] = {Dot(axis.data(), row(members[i])), i};
      std::sort(order.begin(), order.end());
      if (round > 0) {
        cut = std::lower_bound(order.begin(), order.end(), Scored{middle, 0}) - order.begin();
        cut = std::clamp(cut, n / 4, n - n / 4);
      }
      for (int side = 0; side < 2; ++side) {
        means[side].assign(dim, 0);
        float total = 0;
        for (size_t i = side ? cut : 0; i < (side ? n : cut); ++i) {
          const uint32_t member = members[order[i].second];
          const float weight = member & kCopy ? 0.25f : 1;
          const float* x = row(member);
          for (size_t d = 0; d < dim; ++d) means[side][d] += weight * x[d];
          total += weight;
        }
        for (float& x : means[side]) x /= total;
      }
      for (size_t d = 0; d < dim; ++d) axis[d] = means[1][d] - means[0][d];
      if (is_spherical) {
        const float a = std::sqrt(Dot(means[0].data(), means[0].data()));
        const float b = std::sqrt(Dot(means[1].data(), means[1].data()));
        for (size_t d = 0; d < dim; ++d) axis[d] = means[1][d] / b - means[0][d] / a;
        continue;
      }
      middle = (Dot(means[1].data(), means[1].data()) - Dot(means[0].data(), means[0].data())) / 2;
    }
    const uint32_t halves[] = {list, static_cast<uint32_t>(lists.size())};
    lists.emplace_back();
    for (int side = 0; side < 2; ++side) centroids.Set(halves[side], means[side]);
    std::vector<uint32_t> moved;
    for (size_t i = 0; i < n; ++i) {
      const uint32_t member = members[order[i].second], half = halves[i >= cut];
      const bool is_worse = centroids.Distance(row(member), half) > before[order[i].second];
      is_worse&& may_move && !(member & kCopy) ? moved.push_back(member) : append(half, member);
    }
    for (uint32_t member : moved) {
      const auto near = centroids.Nearest(row(member), Tables(row(member)), 2);
      append(near[has(near[0].second, member)].second, member);
    }
  };
  for (uint32_t i = 0; i < count; ++i) {
    float* x = row(i);
    rotation.Apply(x);
    if (i == 0) centroids.Set(0, Vector(x, x + dim)), lists.emplace_back();
    const auto near = centroids.Nearest(x, Tables(x), copies > 1 ? 12 : 1);
    append(near[0].second, i);
    if (near.size() > 1) append(second(x, near), i | kCopy);
    // Without a limit, splits and moves of near-duplicates cause each other without end.
    for (int splits = 0; !full.empty(); ++splits) {
      const uint32_t list = full.back();
      full.pop_back();
      if (lists[list].size() > size_max) split(list, splits < 4);
    }
  }
  const double clustered = Cpu();
  std::vector<uint8_t> file;
  std::vector<std::pair<uint64_t, uint64_t>> places;
  size_t entries = 0;
  for (size_t list = 0; list < lists.size(); ++list) {
    const size_t at = file.size(), n = lists[list].size();
    places.push_back({at, n}), entries += n;
    file.resize(at + (n + kBlock - 1) / kBlock * BlockBytes());
    const Vector c = centroids.Get(list);
    Vector r(dim);
    for (size_t i = 0; i < n; ++i) {
      const float* x = row(lists[list][i]);
      float square = 0, l1 = 1e-30f, product = 0, signs = 0;
      for (size_t d = 0; d < dim; ++d) {
        r[d] = x[d] - c[d];
        square += r[d] * r[d], l1 += std::abs(r[d]), product += c[d] * r[d];
        signs += r[d] > 0 ? c[d] : -c[d];
      }
      SetEntry(&file[at], i, r.data(), square / l1, product - square / l1 * signs,
               lists[list][i] & ~kCopy);
    }
  }
  // Each write of an entry needs its code.
  const double cpu = clustered - start + (Cpu() - clustered) * written / entries;
  printf(
      "lists: %.0f CPU us, %.0f B written, %.1f vectors read, %.0f B stored, %.1f B in memory "
      "per vector; %zu lists\n",
      cpu * 1e6 / count, 1.0 * written * (dim / 8 + 12) / count, 1.0 * read / count,
      1.0 * file.size() / count, 1.0 * lists.size() * (dim + dim / 8 + 36) / count, lists.size());
  Save("lists", file), Save("places", places), Save("bytes", centroids.bytes);
  Save("blocks", centroids.blocks), Save("steps", centroids.steps);
  Save("squares", centroids.squares);
}

RabitqQuantizer TrainQuantizer(const File& base) {
  return RabitqQuantizer::Train(
      Metric::kCosine, dim, 1, 500,
      [&](size_t i, float* row) { memcpy(row, base.Row(i * (base.count() / 500)), 4 * dim); },
      BestKernels());
}

template <typename Search>
void Measure(const std::string& name, const File& queries, Search search) {
  const auto truth = Load<float>("truth");
  std::vector<double> times;
  size_t found = 0;
  // A cold run warms up on other queries than it measures.
  const size_t half = queries.count() / 2, step = is_cold ? 2 : 1;
  for (size_t i = 0; i < half; i += step) search(queries.Row(is_cold ? i : half + i));
  for (size_t q = half; q < queries.count(); q += step) {
    const double start = Now();
    const std::vector<Scored> hits = search(queries.Row(q));
    times.push_back(Now() - start);
    for (const Scored& hit : hits) found += hit.first <= truth[q] + 1e-5f;
  }
  std::sort(times.begin(), times.end());
  printf("%s: recall %.3f, p50 %.2f ms\n", name.c_str(), 1.0 * found / kK / times.size(),
         times[times.size() / 2] * 1e3);
}

// Builds today's graph, on 8-bit codes, and stores each node's 1-bit code with its links.
void BuildGraph(const File& base, const File& queries) {
  HnswIndex index({.runtime = &SystemRuntime(),
                   .dimension = static_cast<uint32_t>(dim),
                   .metric = Metric::kCosine,
                   .full_scan_threshold_components = 0});
  const size_t count = base.count(), loaded = count - 1000;
  const Graph& graph = index.core().graph;
  const auto insert = [&](size_t begin, size_t end) {
    for (size_t i = begin; i < end; ++i) VECTRON_CHECK_OK(index.Put({base.Row(i), dim}, i));
    while (index.IndexPending(64) > 0) {
    }
  };
  const auto links = [&](size_t end) {
    std::vector<Slot> all(end * 32);
    for (size_t i = 0; i < end; ++i) std::copy_n(graph.BaseLinks(i), 32, &all[i * 32]);
    return all;
  };
  double start = Cpu();
  insert(0, loaded);
  printf("graph: %.0f CPU us per vector in bulk\n", (Cpu() - start) * 1e6 / loaded);
  const auto before = links(loaded);
  start = Cpu();
  insert(loaded, count);
  const double cpu = Cpu() - start;
  const auto after = links(count);
  size_t changed = 1000;
  for (size_t i = 0; i < loaded; ++i) changed += memcmp(&before[i * 32], &after[i * 32], 128) != 0;
  const RabitqQuantizer quantizer = TrainQuantizer(base);
  const size_t node_bytes = 128 + quantizer.padded_bytes();
  printf("graph: a batch of 1,000 takes %.0f CPU us and changes %.1f nodes of %zu B per vector\n",
         cpu * 1e3, changed / 1e3, node_bytes);
  std::vector<uint8_t> file(count * node_bytes);
  std::vector<Slot> entries;
  for (size_t i = 0; i < count; ++i) {
    memcpy(&file[i * node_bytes], &after[i * 32], 128);
    quantizer.Encode(base.Row(i), &file[i * node_bytes + 128]);
    if (graph.LevelOf(i) >= (count > 200'000 ? 3 : 2)) entries.push_back(i);
  }
  Save("graph", file), Save("entries", entries), Save("centroid", quantizer.centroid());
  Save("radius", Vector{quantizer.radius()});
  for (uint32_t ef : {10, 16, 24, 32, 48, 64, 96, 128}) {
    Measure("graph in memory, ef " + std::to_string(ef), queries, [&](const float* query) {
      std::vector<Scored> hits;
      const auto found = index.Search({query, dim}, {.ef = ef});
      for (const Hit& hit : *found) hits.push_back({hit.distance - 1, hit.slot});
      return hits;
    });
  }
}

std::vector<Scored> Rescore(const File& base, const float* query, std::vector<Scored> best,
                            size_t count) {
  std::sort(best.begin(), best.end());
  std::unordered_set<uint32_t> seen;
  std::erase_if(best,
                [&](Scored s) { return seen.size() >= count || !seen.insert(s.second).second; });
  const size_t row_bytes = 4 * dim + 4;
  for (const Scored& s : best) base.Prefetch(s.second * row_bytes, row_bytes);
  Vector row(dim);
  for (Scored& s : best) {
    if (pread(base.fd, row.data(), 4 * dim, s.second * row_bytes + 4) < 0) exit(1);
    s.first = -Dot(query, row.data());
  }
  // The originals must not displace the index from the page cache.
  for (size_t i = 0; is_cold && i < best.size(); ++i)
    posix_fadvise(base.fd, best[i].second * row_bytes / 4096 * 4096, 8192, POSIX_FADV_DONTNEED);
  KeepBest(best, kK);
  return best;
}

void SearchLists(const File& base, const File& queries, size_t probes, size_t rescored) {
  static const File lists(directory + "/lists");
  static const auto places = Load<std::pair<uint64_t, uint64_t>>("places");
  static const Centroids centroids{Load<int8_t>("bytes"), Load<uint8_t>("blocks"),
                                   Load<float>("steps"), Load<float>("squares")};
  lists.Preload();
  const RandomRotation rotation(dim);
  size_t scored = 0;
  Measure("lists " + std::to_string(probes) + ":" + std::to_string(rescored), queries,
          [&](const float* query) {
            Vector x(query, query + dim);
            rotation.Apply(x.data());
            const Tables tables(x.data());
            const auto near = centroids.Nearest(x.data(), tables, probes);
            for (auto [_, list] : near) {
              const auto [at, n] = places[list];
              lists.Prefetch(at, (n + kBlock - 1) / kBlock * BlockBytes());
            }
            std::vector<Scored> best;
            float limit = INFINITY;
            for (auto [distance, list] : near) {
              tables.Scan(lists.data + places[list].first, places[list].second,
                          is_spherical ? -distance * std::sqrt(centroids.squares[list])
                                       : centroids.squares[list] / 2 - distance,
                          2 * rescored, &limit, &best);
              scored += places[list].second;
            }
            return Rescore(base, query, best, rescored);
          });
  printf("  %zu codes per search\n", scored / queries.count());
}

// A beam search that expands four nodes at a time, so that their reads overlap, as in DiskANN.
void SearchGraph(const File& base, const File& queries, size_t ef, size_t rescored) {
  static const File nodes(directory + "/graph");
  static const auto entries = Load<Slot>("entries");
  const RabitqQuantizer quantizer(Metric::kCosine, 1, Load<float>("centroid"),
                                  Load<float>("radius")[0], BestKernels());
  nodes.Preload();
  const size_t node_bytes = 128 + quantizer.padded_bytes(), count = base.count();
  std::vector<uint16_t> visited(count);
  uint16_t mark = 0;
  size_t scored = 0;
  Measure("paged graph " + std::to_string(ef) + ":" + std::to_string(rescored), queries,
          [&](const float* query) {
            PreparedQuery prepared;
            quantizer.Prepare(query, &prepared);
            constexpr uint32_t kExpanded = 1u << 31;
            std::vector<Scored> beam;
            std::vector<Slot> next = entries;
            std::vector<const std::byte*> codes;
            Vector distances;
            ++mark;
            for (size_t expanded = 1; expanded > 0;) {
              std::erase_if(next, [&](Slot s) { return std::exchange(visited[s], mark) == mark; });
              codes.clear(), distances.resize(next.size()), scored += next.size();
              for (Slot s : next) {
                codes.push_back(reinterpret_cast<std::byte*>(nodes.data) + s * node_bytes + 128);
                for (int line : {0, 64, 111}) __builtin_prefetch(codes.back() + line);
                if (getenv("COLD") && getenv("COLD")[0] == '2')
                  nodes.Prefetch(s * node_bytes, node_bytes);
              }
              quantizer.Distances(prepared, codes.data(), codes.size(), distances.data());
              for (size_t i = 0; i < next.size(); ++i) {
                const Scored s{distances[i], next[i]};
                if (beam.size() == ef && s >= beam.back()) continue;
                beam.insert(std::lower_bound(beam.begin(), beam.end(), s), s);
                if (beam.size() > ef) beam.pop_back();
              }
              next.clear(), expanded = 0;
              for (size_t i = 0; i < beam.size() && expanded < 4; ++i) {
                if (beam[i].second & kExpanded) continue;
                const auto* links =
                    reinterpret_cast<Slot*>(nodes.data + beam[i].second * node_bytes);
                for (size_t j = 0; j < 32 && links[j] != kNoSlot; ++j)
                  next.push_back(links[j] & ~kExpanded);
                beam[i].second |= kExpanded, ++expanded;
              }
            }
            for (Scored& s : beam) s.second &= ~kExpanded;
            return Rescore(base, query, beam, rescored);
          });
  printf("  %zu codes per search\n", scored / queries.count());
}

// Saves the k-th best distance of the measured queries.
void Truth(const File& base, const File& queries) {
  std::vector<Vector> best(queries.count(), Vector(kK, INFINITY));
  for (size_t first = 0; first < base.count(); first += 8) {
    const size_t n = std::min<size_t>(8, base.count() - first);
    const std::byte* rows[8];
    float products[8];
    for (size_t i = 0; i < n; ++i)
      rows[i] = reinterpret_cast<const std::byte*>(base.Row(first + i));
    for (size_t q = queries.count() / 2; q < queries.count(); ++q) {
      BestKernels().dot_floats(queries.Row(q), rows, n, dim, products);
      for (size_t i = 0; i < n; ++i) {
        if (-products[i] >= best[q].back()) continue;
        best[q].back() = -products[i];
        std::sort(best[q].begin(), best[q].end());
      }
    }
  }
  Vector truth;
  for (const Vector& distances : best) truth.push_back(distances.back());
  Save("truth", truth);
}

}  // namespace

int main(int argc, char** argv) {
  const std::string command = argv[1], data = argv[2];
  directory = argv[3];
  const File base(data + "/base.fvecs");
  File queries(data + "/query.fvecs");
  dim = *reinterpret_cast<uint32_t*>(base.data);
  // The queries are in the order of the source tree, so shuffle them before they are halved.
  std::vector<uint8_t> shuffled(queries.size);
  for (size_t i = 0, n = queries.count(), bytes = 4 * dim + 4; i < n; ++i) {
    memcpy(&shuffled[i * bytes], queries.data + i * 617 % n * bytes, bytes);
  }
  queries.data = shuffled.data();
  if (command == "truth") Truth(base, queries);
  if (command == "graph") BuildGraph(base, queries);
  if (command == "lists") BuildLists(base, atoi(argv[4]), atoi(argv[5]));
  if (!command.starts_with("search")) return 0;
  base.Random();
  for (int i = 4; i < argc; ++i) {
    const size_t effort = atoi(argv[i]), rescored = atoi(strchr(argv[i], ':') + 1);
    (command == "search-lists" ? SearchLists : SearchGraph)(base, queries, effort, rescored);
  }
}
