#include "index/hnsw/vector_store.h"

#include <gtest/gtest.h>

#include <atomic>
#include <cmath>
#include <cstring>
#include <limits>
#include <thread>
#include <vector>

#include "base/random.h"
#include "index/testing/fake_vector_source.h"
#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

using testing::ClusteredVectors;
using testing::MakeIndex;
using testing::PutAll;
using testing::SearchOrDie;
using testing::TempFile;
using testing::Vectors;

constexpr size_t kDimension = 37;  // Odd, and not a multiple of the vectorized chunk size.

// Returns a vector of byte values that depends on `slot`.
std::vector<float> ByteValuedVector(uint64_t slot, size_t dimension = kDimension) {
  std::vector<float> vector(dimension);
  for (size_t d = 0; d < dimension; ++d) vector[d] = static_cast<float>((slot * 31 + d * 7) % 256);
  return vector;
}

std::vector<float> ReadStoredVector(const VectorStore& store, Slot slot) {
  std::vector<float> scratch;
  const float* stored = store.Vector(slot, &scratch, nullptr);
  return std::vector<float>(stored, stored + scratch.size());
}

bool SameBits(const std::vector<float>& a, const std::vector<float>& b) {
  return a.size() == b.size() && std::memcmp(a.data(), b.data(), a.size() * sizeof(float)) == 0;
}

// Fills slots [0, count).
void FillWithBytes(uint64_t count, VectorStore* store) {
  for (uint64_t i = 0; i < count; ++i) {
    ASSERT_TRUE(store->Write(static_cast<Slot>(i), ByteValuedVector(i).data()));
  }
}

// Expects the vectors that FillWithBytes wrote, stored either as floats or in a narrower type.
void ExpectContents(const VectorStore& store, uint64_t count, bool is_narrow) {
  for (uint64_t i = 0; i < count; ++i) {
    const auto slot = static_cast<Slot>(i);
    EXPECT_EQ(!VectorStore::IsFloats(store.Row(slot)), is_narrow) << i;
    EXPECT_TRUE(SameBits(ReadStoredVector(store, slot), ByteValuedVector(i))) << i;
  }
}

TEST(FitsInBytes, AcceptsOnlyIntegersInByteRange) {
  for (const size_t dimension : {size_t{1}, size_t{15}, size_t{16}, size_t{17}, size_t{100}}) {
    const std::vector<float> bytes = ByteValuedVector(3, dimension);
    EXPECT_TRUE(FitsInBytes(bytes.data(), dimension)) << dimension;
    for (size_t d = 0; d < dimension; ++d) {
      for (const float non_byte :
           {-0.0f, -1.0f, 0.5f, 255.5f, 256.0f, 1e-30f, std::numeric_limits<float>::denorm_min(),
            std::nextafter(255.0f, 0.0f), 1e30f}) {
        std::vector<float> vector = bytes;
        vector[d] = non_byte;
        EXPECT_FALSE(FitsInBytes(vector.data(), dimension)) << non_byte << " at " << d;
      }
    }
  }
}

TEST(Components, EveryFiniteHalfRoundTrips) {
  for (uint32_t bits = 0; bits <= 0xffff; ++bits) {
    const int exponent = static_cast<int>(bits >> 10 & 31);
    if (exponent == 31) continue;  // Infinity and NaN.
    // The value of a binary16 number, as IEEE 754 defines it.
    const auto fraction = static_cast<float>((bits & 1023) + (exponent > 0 ? 1024 : 0));
    const std::vector<float> values(
        kDimension, std::ldexp(bits >> 15 != 0 ? -fraction : fraction, std::max(exponent, 1) - 25));
    ASSERT_NE(NarrowestType(values, Datatype::kFloat16), Datatype::kFloat32) << bits;
    std::vector<uint16_t> halves(kDimension);
    EncodeComponents(Datatype::kFloat16, values, halves.data());
    ASSERT_EQ(halves, std::vector<uint16_t>(kDimension, static_cast<uint16_t>(bits)));
    std::vector<float> decoded(kDimension);
    DecodeComponents(Datatype::kFloat16, halves.data(), decoded);
    ASSERT_TRUE(SameBits(decoded, values)) << bits;
  }
  for (const float other : {0.1f, 2049.0f, 65'536.0f, 1e30f, 0x1p-25f, 0x1.8p-24f, 1e-40f}) {
    EXPECT_EQ(NarrowestType({&other, 1}, Datatype::kFloat16), Datatype::kFloat32) << other;
  }
}

TEST(VectorStore, WidensFromBytesToHalvesToFloats) {
  constexpr uint64_t kSlots = 1000;
  EpochManager epochs;
  VectorStore store({.dimension = kDimension, .datatype = Datatype::kFloat16}, epochs, {});
  ASSERT_TRUE(store.Reserve(kSlots + 1).ok());
  FillWithBytes(kSlots, &store);
  for (const auto& [value, type] :
       {std::pair(-0.5f, Datatype::kFloat16), std::pair(0.1f, Datatype::kFloat32)}) {
    const std::vector<float> vector(kDimension, value);
    ASSERT_TRUE(store.Write(kSlots, vector.data()));
    EXPECT_EQ(store.cached_bytes(), (kSlots + 1) * RoundUp(kDimension * ComponentBytes(type), 4));
    ExpectContents(store, kSlots, /*is_narrow=*/type != Datatype::kFloat32);
    EXPECT_TRUE(SameBits(ReadStoredVector(store, kSlots), vector));
  }
}

TEST(VectorStore, StoresByteValuesAsBytes) {
  constexpr uint64_t kSlots = 1000;
  EpochManager epochs;
  VectorStore store({.dimension = kDimension}, epochs, {});
  ASSERT_TRUE(store.Reserve(kSlots).ok());
  FillWithBytes(kSlots, &store);
  ExpectContents(store, kSlots, /*is_narrow=*/true);
  EXPECT_EQ(store.cached_bytes(), kSlots * RoundUp(kDimension, 4));
}

TEST(VectorStore, StoresFloatsWithoutQuantization) {
  EpochManager epochs;
  VectorStore store({.dimension = kDimension, .quantization = Quantization::kNone}, epochs, {});
  ASSERT_TRUE(store.Reserve(1).ok());
  ASSERT_TRUE(store.Write(0, ByteValuedVector(0).data()));
  EXPECT_TRUE(VectorStore::IsFloats(store.Row(0)));
  EXPECT_TRUE(SameBits(ReadStoredVector(store, 0), ByteValuedVector(0)));
}

TEST(VectorStore, ConvertsToFloatsOnFirstNonByteVector) {
  constexpr uint64_t kSlots = 1000;
  constexpr Slot kNonByteSlot = 700;
  EpochManager epochs;
  VectorStore store({.dimension = kDimension}, epochs, {});
  ASSERT_TRUE(store.Reserve(kSlots).ok());
  FillWithBytes(kNonByteSlot, &store);
  const uint64_t bytes_before = store.cached_bytes();
  std::vector<float> non_byte = ByteValuedVector(kNonByteSlot);
  non_byte[5] = -0.0f;
  ASSERT_TRUE(store.Write(kNonByteSlot, non_byte.data()));
  ASSERT_TRUE(store.Write(kNonByteSlot + 1, ByteValuedVector(kNonByteSlot + 1).data()));
  ExpectContents(store, kNonByteSlot, /*is_narrow=*/false);
  EXPECT_TRUE(SameBits(ReadStoredVector(store, kNonByteSlot), non_byte));
  EXPECT_TRUE(
      SameBits(ReadStoredVector(store, kNonByteSlot + 1), ByteValuedVector(kNonByteSlot + 1)));
  EXPECT_GT(store.cached_bytes(), 3 * bytes_before);
}

// The store allocates memory in 16 MiB slabs. A vector of 65,535 floats takes 256 KiB, so a slab
// holds 64 vectors.
TEST(VectorStore, ConvertsOnlyTheAffectedSlab) {
  constexpr size_t kLargeDimension = kDimensionMax;
  constexpr uint64_t kSlots = 130;
  EpochManager epochs;
  VectorStore store({.dimension = kLargeDimension}, epochs, {});
  ASSERT_TRUE(store.Reserve(kSlots).ok());
  for (uint64_t i = 0; i < kSlots; ++i) {
    std::vector<float> vector = ByteValuedVector(i, kLargeDimension);
    if (i == 64) vector[kLargeDimension - 1] = 0.5f;
    ASSERT_TRUE(store.Write(static_cast<Slot>(i), vector.data()));
  }
  for (uint64_t i = 0; i < kSlots; ++i) {
    std::vector<float> vector = ByteValuedVector(i, kLargeDimension);
    if (i == 64) vector[kLargeDimension - 1] = 0.5f;
    const auto slot = static_cast<Slot>(i);
    EXPECT_EQ(!VectorStore::IsFloats(store.Row(slot)), i < 64 || i >= 128) << i;
    EXPECT_TRUE(SameBits(ReadStoredVector(store, slot), vector)) << i;
  }
}

TEST(VectorStore, ByteRowStaysReadableAfterConversionWhileEpochGuardIsHeld) {
  EpochManager epochs;
  VectorStore store({.dimension = kDimension}, epochs, {});
  ASSERT_TRUE(store.Reserve(2).ok());
  ASSERT_TRUE(store.Write(0, ByteValuedVector(0).data()));
  std::vector<float> before(kDimension);
  {
    const EpochManager::Guard guard = epochs.Enter();
    const std::byte* row = store.Row(0);
    const std::vector<float> non_byte(kDimension, 0.25f);
    ASSERT_TRUE(store.Write(1, non_byte.data()));
    epochs.Collect();
    store.Vector(row, before.data(), nullptr);
  }
  epochs.Collect();
  EXPECT_TRUE(SameBits(before, ByteValuedVector(0)));
  EXPECT_TRUE(SameBits(ReadStoredVector(store, 0), ByteValuedVector(0)));
}

TEST(VectorStore, ReadsAreCorrectDuringConcurrentConversion) {
  constexpr uint64_t kSlots = 3000;
  constexpr size_t kLargeDimension = 4096;  // 1,024 slots per slab.
  EpochManager epochs;
  VectorStore store({.dimension = kLargeDimension}, epochs, {});
  ASSERT_TRUE(store.Reserve(kSlots).ok());
  std::atomic<uint64_t> visible{0};
  std::atomic<uint64_t> mismatch_count{0};
  const auto vector_of = [](uint64_t slot) {
    std::vector<float> vector = ByteValuedVector(slot, kLargeDimension);
    if (slot % 1024 == 1000) vector[0] = 0.5f;
    return vector;
  };
  std::vector<std::thread> readers;
  for (uint64_t seed = 0; seed < 2; ++seed) {
    readers.emplace_back([&, seed] {
      Random random(seed);
      while (visible.load() < kSlots) {
        const uint64_t count = visible.load();
        if (count == 0) continue;
        const uint64_t slot = random.Below(count);
        const EpochManager::Guard guard = epochs.Enter();
        if (!SameBits(ReadStoredVector(store, static_cast<Slot>(slot)), vector_of(slot)))
          ++mismatch_count;
      }
    });
  }
  for (uint64_t slot = 0; slot < kSlots; ++slot) {
    ASSERT_TRUE(store.Write(static_cast<Slot>(slot), vector_of(slot).data()));
    visible.store(slot + 1);
    if (slot % 16 == 0) epochs.Collect();
  }
  for (std::thread& reader : readers) reader.join();
  EXPECT_EQ(mismatch_count.load(), 0u);
}

TEST(VectorStore, ByteAndFloatStorageGiveSameDistances) {
  constexpr size_t kCount = 2000;
  constexpr uint32_t kLargeDimension = 96;
  Vectors vectors = testing::ByteVectors(kCount, kLargeDimension, 11);
  const Vectors queries = ClusteredVectors(20, kLargeDimension, 12);
  for (const Metric metric : kMetrics) {
    for (const Quantization quantization : {Quantization::kSq8, Quantization::kNone}) {
      HnswOptions options;
      options.dimension = kLargeDimension;
      options.metric = metric;
      options.quantization = quantization;
      const auto bytes = MakeIndex(options);
      const auto floats = MakeIndex(options);
      // Force float storage, which persists after this vector is deleted.
      const auto first = floats->Put(std::vector<float>(kLargeDimension, 0.5f), 0);
      ASSERT_TRUE(first.ok());
      floats->Delete(*first);
      PutAll(*bytes, vectors);
      for (size_t i = 0; i < kCount; ++i) {
        ASSERT_TRUE(floats->Put(vectors[i], testing::LabelOf(i)).ok());
      }
      if (quantization == Quantization::kSq8) {
        ASSERT_LT(bytes->Stats().cached_bytes, floats->Stats().cached_bytes);
      }
      for (const auto& query : queries) {
        const auto a = SearchOrDie(*bytes, query, {.k = 50, .exact = true});
        const auto b = SearchOrDie(*floats, query, {.k = 50, .exact = true});
        ASSERT_EQ(a.size(), b.size());
        for (size_t i = 0; i < a.size(); ++i) {
          EXPECT_EQ(a[i].label, b[i].label);
          EXPECT_EQ(a[i].distance, b[i].distance);
        }
      }
    }
  }
}

TEST(VectorStore, RestoresFromCheckpoint) {
  constexpr size_t kCount = 5000;
  constexpr uint32_t kLargeDimension = 4096;  // 1,024 slots per slab, 256 per block.
  HnswOptions options;
  options.dimension = kLargeDimension;
  options.m = 4;
  options.ef_construction = 8;
  const auto vector_of = [](size_t i) {
    std::vector<float> vector = ByteValuedVector(i, kLargeDimension);
    if (i == 1500 || i >= 4000) vector[i % kLargeDimension] = -0.0f;
    return vector;
  };
  const auto index = MakeIndex(options);
  for (size_t i = 0; i < kCount; ++i) ASSERT_TRUE(index->Put(vector_of(i), i).ok());
  TempFile file;
  ASSERT_TRUE(index->WriteCheckpoint(*index->TakeSnapshot(), file.path(), 0).ok());
  const auto loaded = testing::LoadCopyOf(*index, file.path());
  ASSERT_TRUE(loaded.ok()) << loaded.status().ToString();
  for (size_t i = 0; i < kCount; ++i) {
    const auto vector = (*loaded)->GetVector(static_cast<Slot>(i));
    ASSERT_TRUE(vector.ok());
    ASSERT_TRUE(SameBits(*vector, vector_of(i))) << i;
  }
  // The loaded index still converts byte slabs to floats when needed.
  ASSERT_TRUE((*loaded)->Put(std::vector<float>(kLargeDimension, 0.5f), kCount).ok());
  EXPECT_TRUE(SameBits(*(*loaded)->GetVector(0), vector_of(0)));
}

TEST(VectorStore, ReadsAreExactWhileSlotsAreReusedAndTheCacheIsEvictedAndFilled) {
  constexpr uint64_t kPoints = 300;
  constexpr uint32_t kLargeDimension = 16'384;  // 256 slots per slab.
  const auto source = std::make_shared<testing::FakeVectorSource>();
  const auto index = MakeIndex(
      {.dimension = kLargeDimension, .m = 2, .ef_construction = 2, .vector_source = source});
  const auto put = [&](uint64_t version) {
    std::vector<float> vector = ByteValuedVector(version, kLargeDimension);
    vector[0] = static_cast<float>(version % 256);
    vector[1] = static_cast<float>(version / 256) + (version % 100 == 0 ? 0.5f : 0.0f);
    source->Add(vector);
    return std::pair(index->Put(vector, version).value(), Fingerprint(vector));
  };
  std::vector<std::pair<Slot, uint64_t>> points;
  for (uint64_t i = 0; i < kPoints; ++i) points.push_back(put(i));
  std::atomic<bool> stop{false};
  std::thread filler([&] {
    while (!stop) index->FillCache();
  });
  std::thread evictor([&] {
    for (uint64_t i = 0; !stop; ++i) {
      index->GetVector(static_cast<Slot>(i % kPoints)).status().IgnoreError();
      if (i % 200 == 0) index->ReleaseCache(i % 400 == 0 ? 1 : UINT64_MAX);
    }
  });
  Random random(1);
  for (uint64_t version = kPoints; version < 3 * kPoints; ++version) {
    auto& point = points[random.Below(kPoints)];
    index->Delete(std::exchange(point, put(version)).first);
    index->IndexPending(2);
    index->Consolidate();
    const auto [slot, fingerprint] = points[random.Below(kPoints)];
    EXPECT_EQ(Fingerprint(index->GetVector(slot).value()), fingerprint);
  }
  stop = true;
  filler.join();
  evictor.join();
  testing::FillAll(*index);
  source->SetError(Internal("must not be read"));
  for (const auto& [slot, fingerprint] : points)
    EXPECT_EQ(Fingerprint(index->GetVector(slot).value()), fingerprint);
}

}  // namespace
}  // namespace vectron::index
