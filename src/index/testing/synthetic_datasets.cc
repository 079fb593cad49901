#include "index/testing/synthetic_datasets.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>

namespace vectron::index::testing {
namespace {

using Rows = std::vector<float>;

void AppendNormalRow(size_t dimension, double deviation, Random& random, Rows* rows) {
  for (size_t d = 0; d < dimension; ++d) {
    rows->push_back(static_cast<float>(deviation * Normal(random)));
  }
}

// Returns `count` rows, each normally distributed around a random row of `centers`.
Rows SampleAround(const Rows& centers, size_t dimension, double deviation, size_t count,
                  Random& random) {
  Rows rows;
  rows.reserve(count * dimension);
  for (size_t i = 0; i < count; ++i) {
    const size_t center = random.Below(centers.size() / dimension) * dimension;
    AppendNormalRow(dimension, deviation, random, &rows);
    float* const row = rows.data() + i * dimension;
    for (size_t d = 0; d < dimension; ++d) row[d] += centers[center + d];
  }
  return rows;
}

Rows NormalRows(size_t count, size_t dimension, double deviation, Random& random) {
  Rows rows;
  rows.reserve(count * dimension);
  for (size_t i = 0; i < count; ++i) AppendNormalRow(dimension, deviation, random, &rows);
  return rows;
}

// Replaces one in every `period` rows with an outlier from make().
template <typename Make>
void InjectOutliers(size_t period, const Make& make, SyntheticDataset* data) {
  for (size_t i = period / 2; i < data->count(); i += period) {
    const Rows row = make();
    std::copy(row.begin(), row.end(), &data->base[i * data->dimension]);
    data->outliers.push_back(static_cast<uint32_t>(i));
  }
}

SyntheticDataset OneHot(size_t count, size_t query_count, Random& random) {
  constexpr size_t kVocabularySize = 256;
  const auto documents = [&](size_t document_count) {
    Rows rows(document_count * kVocabularySize, 0.0f);
    for (size_t i = 0; i < document_count; ++i) {
      for (uint64_t words = 1 + random.Below(3); words > 0; --words) {
        rows[i * kVocabularySize + random.Below(kVocabularySize)] += 1;
      }
    }
    return rows;
  };
  SyntheticDataset data{.dimension = kVocabularySize, .base = documents(count)};
  data.queries = documents(query_count);
  return data;
}

SyntheticDataset Recommender(size_t count, size_t query_count, Random& random) {
  constexpr size_t kFactors = 30;
  SyntheticDataset data{.metric = Metric::kDot, .dimension = kFactors + 1};
  for (size_t i = 0; i < count; ++i) {
    AppendNormalRow(kFactors, 0.3, random, &data.base);
    data.base.push_back(static_cast<float>(-2 * std::log(1 - random.Uniform())));
  }
  for (size_t i = 0; i < query_count; ++i) {
    AppendNormalRow(kFactors, 1, random, &data.queries);
    data.queries.push_back(1);
  }
  return data;
}

SyntheticDataset ExactDuplicates(size_t count, size_t query_count, Random& random) {
  constexpr size_t kDimension = 64;
  constexpr uint32_t kGroupSize = 70;
  const size_t groups = (count + kGroupSize - 1) / kGroupSize;
  const Rows originals = NormalRows(groups, kDimension, 1, random);
  SyntheticDataset data{.metric = Metric::kDot, .dimension = kDimension, .k = kGroupSize};
  const auto add = [&](size_t group, Rows* rows) {
    const auto first = originals.begin() + static_cast<ptrdiff_t>(group * kDimension);
    rows->insert(rows->end(), first, first + kDimension);
  };
  for (size_t i = 0; i < count; ++i) add(i % groups, &data.base);
  for (size_t i = 0; i < query_count; ++i) add(random.Below(groups), &data.queries);
  return data;
}

SyntheticDataset RareTopic(size_t count, size_t query_count, Random& random) {
  constexpr size_t kDimension = 128;
  constexpr size_t kOutlierPeriod = 200;  // One row in this many is on the rare topic.
  const Rows topics = NormalRows(2, kDimension, 2, random);
  const Rows common(topics.begin(), topics.begin() + kDimension);
  const Rows rare(topics.begin() + kDimension, topics.end());
  SyntheticDataset data{.metric = Metric::kCosine, .dimension = kDimension};
  data.base = SampleAround(common, kDimension, 1, count, random);
  InjectOutliers(
      kOutlierPeriod, [&] { return SampleAround(rare, kDimension, 1, 1, random); }, &data);
  data.queries = SampleAround(common, kDimension, 1, query_count, random);
  return data;
}

SyntheticDataset Outliers(size_t count, size_t query_count, Random& random) {
  constexpr size_t kDimension = 128;
  constexpr size_t kOutlierPeriod = 1000;
  const Rows centers = NormalRows(100, kDimension, 1, random);
  SyntheticDataset data{.dimension = kDimension};
  data.base = SampleAround(centers, kDimension, 0.5, count, random);
  InjectOutliers(kOutlierPeriod, [&] { return NormalRows(1, kDimension, 5, random); }, &data);
  data.queries = SampleAround(centers, kDimension, 0.5, query_count, random);
  return data;
}

// Small clusters that lie outside one large cluster. The queries are new points drawn from the
// small clusters.
SyntheticDataset IsolatedClusters(size_t count, size_t query_count, Random& random) {
  constexpr size_t kDimension = 64;
  constexpr size_t kOutlierPeriod = 20;
  constexpr size_t kGroupSize = 40;
  const Rows centers = NormalRows(count / kOutlierPeriod / kGroupSize + 1, kDimension, 3, random);
  SyntheticDataset data{.dimension = kDimension};
  data.base = NormalRows(count, kDimension, 1, random);
  InjectOutliers(
      kOutlierPeriod, [&] { return SampleAround(centers, kDimension, 0.2, 1, random); }, &data);
  data.queries = SampleAround(centers, kDimension, 0.2, query_count, random);
  return data;
}

SyntheticDataset OffTopic(size_t count, size_t query_count, Random& random) {
  constexpr size_t kDimension = 128;
  constexpr size_t kOutlierPeriod = 200;
  const Rows topics = NormalRows(200, kDimension, 1, random);
  SyntheticDataset data{.metric = Metric::kCosine, .dimension = kDimension};
  data.base = SampleAround(topics, kDimension, 0.5, count, random);
  InjectOutliers(kOutlierPeriod, [&] { return NormalRows(1, kDimension, 1, random); }, &data);
  data.queries = SampleAround(topics, kDimension, 0.5, query_count, random);
  return data;
}

// Nearly all inner products are negative, so the vectors with the smallest norms score best.
SyntheticDataset NegativeProducts(size_t count, size_t query_count, Random& random) {
  constexpr size_t kDimension = 48;
  SyntheticDataset data{.metric = Metric::kDot, .dimension = kDimension};
  for (size_t i = 0; i < count; ++i) {
    const double length = std::exp(Normal(random) / 2);
    for (size_t d = 0; d < kDimension; ++d) {
      data.base.push_back(static_cast<float>(length * (1 + Normal(random))));
    }
  }
  data.queries = SampleAround(Rows(kDimension, -0.7f), kDimension, 1, query_count, random);
  return data;
}

SyntheticDataset FewLargeNorms(size_t count, size_t query_count, Random& random) {
  constexpr size_t kDimension = 32;
  constexpr size_t kOutlierPeriod = 200;
  SyntheticDataset data{.metric = Metric::kDot, .dimension = kDimension};
  data.base = NormalRows(count, kDimension, 1, random);
  InjectOutliers(kOutlierPeriod, [&] { return NormalRows(1, kDimension, 10, random); }, &data);
  data.queries = NormalRows(query_count, kDimension, 1, random);
  return data;
}

SyntheticDataset LogNormal(size_t count, size_t query_count, Random& random) {
  constexpr size_t kDimension = 64;
  SyntheticDataset data{.metric = Metric::kDot, .dimension = kDimension};
  for (size_t i = 0; i < count; ++i) {
    AppendNormalRow(kDimension, std::exp(Normal(random)), random, &data.base);
  }
  data.queries = NormalRows(query_count, kDimension, 1, random);
  return data;
}

// Short vectors are hubs: they are among the nearest neighbors of most other vectors.
SyntheticDataset Hubs(size_t count, size_t query_count, Random& random) {
  constexpr size_t kDimension = 40;
  const auto rows = [&](size_t row_count) {
    Rows result;
    for (size_t i = 0; i < row_count; ++i) {
      AppendNormalRow(kDimension, std::exp(0.6 * Normal(random)), random, &result);
    }
    return result;
  };
  SyntheticDataset data{.dimension = kDimension, .base = rows(count)};
  data.queries = rows(query_count);
  return data;
}

SyntheticDataset Clusters(size_t count, size_t query_count, Random& random) {
  constexpr size_t kDimension = 96;
  const Rows centers = NormalRows(300, kDimension, 1, random);
  SyntheticDataset data{.dimension = kDimension};
  data.base = SampleAround(centers, kDimension, 0.4, count, random);
  data.queries = SampleAround(centers, kDimension, 0.4, query_count, random);
  return data;
}

SyntheticDataset TinyComponents(size_t count, size_t query_count, Random& random) {
  SyntheticDataset data = Clusters(count, query_count, random);
  for (float& x : data.base) x *= 1e-25f;
  for (float& x : data.queries) x *= 1e-25f;
  return data;
}

// Latitudes and longitudes of points in a few towns. The towns are so small, compared with the
// distances between them, that 8-bit scalar quantization gives most points of a town the same code.
SyntheticDataset GeoCoordinates(size_t count, size_t query_count, Random& random) {
  constexpr size_t kTowns = 12;
  Rows towns;
  for (size_t i = 0; i < kTowns; ++i) {
    towns.push_back(static_cast<float>(120 * random.Uniform() - 60));
    towns.push_back(static_cast<float>(360 * random.Uniform() - 180));
  }
  SyntheticDataset data{.dimension = 2};
  data.base = SampleAround(towns, 2, 0.05, count, random);
  data.queries = SampleAround(towns, 2, 0.05, query_count, random);
  return data;
}

SyntheticDataset NearDuplicates(size_t count, size_t query_count, Random& random) {
  constexpr size_t kDimension = 16;
  constexpr size_t kGroupSize = 750;
  const Rows centers = NormalRows((count + kGroupSize - 1) / kGroupSize, kDimension, 1, random);
  SyntheticDataset data{.dimension = kDimension};
  data.base = SampleAround(centers, kDimension, 0.001, count, random);
  data.queries = SampleAround(centers, kDimension, 0.001, query_count, random);
  return data;
}

constexpr DatasetGenerator kGenerators[] = {
    {"one-hot", "bags of one to three words from a vocabulary of 256", OneHot},
    {"recommender", "30 latent factors and a popularity term, inner product", Recommender},
    {"groups", "70 copies of each vector, inner product", ExactDuplicates},
    {"rare-topic", "one vector in 200 belongs to a second topic, cosine", RareTopic},
    {"outliers", "one vector in 1,000 is an outlier", Outliers},
    {"off-topic", "one vector in 200 belongs to no topic, cosine", OffTopic},
    {"islands", "clusters of 40 outside a large cloud, with queries near the clusters",
     IsolatedClusters},
    {"negative-products", "queries point away from nearly all vectors, inner product",
     NegativeProducts},
    {"few-long", "one vector in 200 has ten times the norm of the others, inner product",
     FewLargeNorms},
    {"lognormal", "norms span orders of magnitude, inner product", LogNormal},
    {"hubs", "norms vary widely, Euclidean distance", Hubs},
    {"clusters", "300 Gaussian clusters", Clusters},
    {"tiny", "300 Gaussian clusters, with components of about 1e-25", TinyComponents},
    {"places", "latitude and longitude in 12 towns", GeoCoordinates},
    {"versions", "750 near-duplicates of each vector, differing in the third decimal",
     NearDuplicates},
};

}  // namespace

double Normal(Random& random) {
  return std::sqrt(-2 * std::log(1 - random.Uniform())) *
         std::cos(6.283185307179586 * random.Uniform());
}

std::span<const DatasetGenerator> DatasetGenerators() { return kGenerators; }

StatusOr<SyntheticDataset> GenerateDataset(std::string_view name, size_t count, size_t query_count,
                                           uint64_t seed) {
  std::string names;
  for (const DatasetGenerator& generator : kGenerators) {
    Random random(seed);
    if (generator.name == name) return generator.make(count, query_count, random);
    names += fmt::format("{}{}", names.empty() ? "" : ", ", generator.name);
  }
  return InvalidArgument(fmt::format("unknown dataset {}; valid names are {}", name, names));
}

}  // namespace vectron::index::testing
