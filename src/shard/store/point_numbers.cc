#include "shard/store/point_numbers.h"

#include <fmt/format.h>

#include <array>
#include <bit>
#include <map>
#include <utility>

#include "base/budget.h"
#include "index/postings/posting_list.h"
#include "shard/store/tenant_table.h"

namespace vectron::shard {
namespace {

using index::LoadUnaligned;

// The keys of the column family are a tag and:
constexpr char kByKeyTag = 'I';     // a point's key. The value is its number.
constexpr char kBitmapTag = 'L';    // a number / kBitsPerWord / kWordsPerChunk. The value has bits.
constexpr char kByNumberTag = 'N';  // a number. The value is its point's key.

constexpr uint64_t kBitsPerWord = 64;
constexpr uint64_t kWordsPerChunk = 16;
constexpr uint64_t kNumbersPerChunk = kBitsPerWord * kWordsPerChunk;
using BitmapChunk = std::array<uint64_t, kWordsPerChunk>;

// A cached page has the offsets of this many keys and of their end, and then the keys.
constexpr uint64_t kKeysPerPage = 64;
static_assert(kKeysPerPage * (kPointKeyBytesMax + 4) < UINT16_MAX);

std::string BigEndian(uint64_t number) {
  std::string bytes;
  index::AppendBytesOf(std::byteswap(number), &bytes);
  return bytes;
}

Status MalformedNumbersError(const Store& store) {
  return Corruption(
      fmt::format("database {}: the points' numbers are malformed", store.database().dir()));
}

StatusOr<uint64_t> FromBigEndian(const Store& store, std::string_view bytes) {
  if (bytes.size() != sizeof(uint64_t)) return MalformedNumbersError(store);
  return std::byteswap(LoadUnaligned<uint64_t>(bytes.data()));
}

StatusOr<BitmapChunk> DecodeChunk(const Store& store, std::string_view bytes) {
  if (bytes.size() != sizeof(BitmapChunk)) return MalformedNumbersError(store);
  return LoadUnaligned<BitmapChunk>(bytes.data());
}

std::string ByKeyKey(std::string_view key) { return kByKeyTag + std::string(key); }

}  // namespace

Status MissingRecordError(const Store& store) {
  return Corruption(
      fmt::format("database {}: the points do not match their numbers", store.database().dir()));
}

StatusOr<std::vector<Number>> NumberReader::Find(std::span<const std::string> keys) const {
  std::vector<Number> numbers(keys.size());
  if (keys.empty()) return numbers;
  std::vector<std::string> tagged;
  tagged.reserve(keys.size());
  for (const std::string& key : keys) tagged.push_back(ByKeyKey(key));
  const std::vector<std::string_view> views(tagged.begin(), tagged.end());
  std::vector<storage::PinnedValue> values(keys.size());
  VECTRON_ASSIGN_OR_RETURN(
      const std::vector<bool> found,
      store_.database().MultiGet(Store::kNumbers, views, values, {.snapshot = snapshot_}));
  for (size_t i = 0; i < keys.size(); ++i) {
    if (!found[i]) continue;
    VECTRON_ASSIGN_OR_RETURN(numbers[i],
                             FromBigEndian(store_, {values[i].data(), values[i].size()}));
  }
  return numbers;
}

// A page lacks the numbers that were dead when it was read, but no later ones, because only full
// pages are cached.
Status NumberReader::LoadPage(uint64_t page_number) {
  page_number_ = page_number;
  const index::PageCache::Key cache_key(store_.cache_owner(), page_number);
  page_ = store_.cache() == nullptr ? nullptr : store_.cache()->Find(cache_key);
  const Number first = page_number * kKeysPerPage;
  if (page_ != nullptr || store_.cache() == nullptr || first + kKeysPerPage > end_)
    return OkStatus();
  ChargeWork(kKeysPerPage * work::kLookup);
  std::array<uint16_t, kKeysPerPage + 1> offsets{};
  std::string page(sizeof(offsets), '\0');
  size_t count = 0;
  const auto add = [&](Number number, std::string_view key) {
    for (; count <= number - first; ++count) offsets[count] = static_cast<uint16_t>(page.size());
    page += key.substr(0, kPointKeyBytesMax);
    return true;
  };
  VECTRON_RETURN_IF_ERROR(ForEachByNumber(first, first + kKeysPerPage, add));
  add(first + kKeysPerPage, {});
  std::memcpy(page.data(), offsets.data(), sizeof(offsets));
  page.shrink_to_fit();
  page_ = std::make_shared<const std::string>(std::move(page));
  store_.cache()->Insert(cache_key, page_);
  return OkStatus();
}

StatusOr<std::string_view> NumberReader::CachedKeyOf(Number number) {
  if (number / kKeysPerPage != page_number_)
    VECTRON_RETURN_IF_ERROR(LoadPage(number / kKeysPerPage));
  if (page_ != nullptr) {
    const char* const offsets = page_->data() + number % kKeysPerPage * sizeof(uint16_t);
    const auto [begin, end] = LoadUnaligned<std::array<uint16_t, 2>>(offsets);
    if (begin < end) return std::string_view(*page_).substr(begin, end - begin);
  }
  return std::string_view();
}

StatusOr<std::vector<std::string>> NumberReader::KeysOf(std::span<const Number> numbers) {
  std::vector<std::string> keys;
  std::vector<std::string> tagged;
  keys.reserve(numbers.size());
  for (const Number number : numbers) {
    VECTRON_ASSIGN_OR_RETURN(const std::string_view cached, CachedKeyOf(number));
    keys.emplace_back(cached);
    if (cached.empty()) tagged.push_back(kByNumberTag + BigEndian(number));
  }
  if (tagged.empty()) return keys;
  const std::vector<std::string_view> views(tagged.begin(), tagged.end());
  std::vector<storage::PinnedValue> values(views.size());
  VECTRON_ASSIGN_OR_RETURN(
      const std::vector<bool> found,
      store_.database().MultiGet(Store::kNumbers, views, values, {.snapshot = snapshot_}));
  size_t next = 0;
  for (std::string& key : keys) {
    if (!key.empty()) continue;
    if (found[next]) key = values[next].ToString();
    ++next;
  }
  return keys;
}

StatusOr<std::string_view> NumberReader::KeyOf(Number number) {
  VECTRON_ASSIGN_OR_RETURN(const std::string_view cached, CachedKeyOf(number));
  if (!cached.empty()) return cached;
  ChargeWork(work::kRecord);
  VECTRON_ASSIGN_OR_RETURN(auto key,
                           store_.database().Get(Store::kNumbers, kByNumberTag + BigEndian(number),
                                                 {.snapshot = snapshot_}));
  key_ = std::move(key).value_or("");
  return std::string_view(key_);
}

StatusOr<PointId> NumberReader::IdOf(Number number) {
  VECTRON_ASSIGN_OR_RETURN(const std::string_view key, KeyOf(number));
  if (key.empty()) return MissingRecordError(store_);
  return PointId::FromKey(key);
}

StatusOr<LiveNumbers> NumberReader::ReadLive(const StoreState& state) const {
  constexpr size_t kBufferedMax = 1 << 16;
  NumberSet live;
  std::vector<Number> buffered;
  const auto it = store_.database().NewIterator(
      Store::kNumbers, KeysWithPrefix(std::string(1, kBitmapTag), snapshot_));
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    VECTRON_ASSIGN_OR_RETURN(const uint64_t chunk, FromBigEndian(store_, it->key().substr(1)));
    VECTRON_ASSIGN_OR_RETURN(const BitmapChunk words, DecodeChunk(store_, it->value()));
    for (uint64_t i = 0; i < kWordsPerChunk; ++i) {
      for (uint64_t bits = words[i]; bits != 0; bits &= bits - 1)
        buffered.push_back(chunk * kNumbersPerChunk + i * kBitsPerWord + std::countr_zero(bits));
    }
    if (buffered.size() >= kBufferedMax) live |= NumberSet::Of(std::exchange(buffered, {}));
  }
  VECTRON_RETURN_IF_ERROR(it->status());
  live |= NumberSet::Of(buffered);
  if (live.size() != state.hash.point_count) return MissingRecordError(store_);
  return LiveNumbers(std::move(live), state.totals.next_number);
}

Status NumberReader::ForEachByNumber(Number begin, Number end, Visitor visit) const {
  const auto it = store_.database().NewIterator(Store::kNumbers,
                                                {.read = {.snapshot = snapshot_},
                                                 .lower_bound = kByNumberTag + BigEndian(begin),
                                                 .upper_bound = kByNumberTag + BigEndian(end)});
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    VECTRON_ASSIGN_OR_RETURN(const Number number, FromBigEndian(store_, it->key().substr(1)));
    if (!visit(number, it->value())) break;
  }
  return it->status();
}

Status NumberReader::ForEachByKey(std::string_view tenant, std::string_view from,
                                  Visitor visit) const {
  const auto it = store_.database().NewIterator(
      Store::kNumbers,
      KeysWithPrefix(ByKeyKey(PointId::KeyPrefixOf(tenant)), snapshot_, ByKeyKey(from)));
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(2 * work::kLookup));
    VECTRON_ASSIGN_OR_RETURN(const Number number, FromBigEndian(store_, it->value()));
    if (!visit(number, it->key().substr(1))) break;
  }
  return it->status();
}

void NumberWriter::Assign(std::string_view key, Number previous) {
  Kill(previous);
  batch_.Put(Store::kNumbers, ByKeyKey(key), BigEndian(next_++));
  assigned_keys_.emplace_back(key);
}

void NumberWriter::Remove(std::string_view key, Number previous) {
  Kill(previous);
  if (previous != 0) batch_.Delete(Store::kNumbers, ByKeyKey(key));
}

void NumberWriter::Kill(Number number) {
  if (number != 0) dead_.push_back(number);
}

StatusOr<NumberSet> NumberWriter::Finish() {
  std::map<uint64_t, BitmapChunk> flipped;
  const auto flip = [&flipped](Number number) {
    flipped[number / kNumbersPerChunk][number % kNumbersPerChunk / kBitsPerWord] |=
        uint64_t{1} << (number % kBitsPerWord);
  };
  // A memtable inserts a key without a search if it follows the one before. So the keys by number
  // are written together, and not in turn with the keys by id.
  for (const Number number : dead_) {
    batch_.Delete(Store::kNumbers, kByNumberTag + BigEndian(number));
    flip(number);
  }
  for (Number number = begin_; number < next_; ++number) {
    batch_.Put(Store::kNumbers, kByNumberTag + BigEndian(number), assigned_keys_[number - begin_]);
    flip(number);
  }
  for (auto& [chunk, words] : flipped) {
    const std::string key = kBitmapTag + BigEndian(chunk);
    VECTRON_ASSIGN_OR_RETURN(const auto stored, store_.database().Get(Store::kNumbers, key));
    if (stored.has_value()) {
      VECTRON_ASSIGN_OR_RETURN(const BitmapChunk before, DecodeChunk(store_, *stored));
      for (uint64_t i = 0; i < kWordsPerChunk; ++i) words[i] ^= before[i];
    }
    if (words == BitmapChunk{}) {
      batch_.Delete(Store::kNumbers, key);
    } else {
      batch_.Put(Store::kNumbers, key,
                 std::string_view(reinterpret_cast<const char*>(words.data()), sizeof(words)));
    }
  }
  return NumberSet::Of(dead_);
}

StatusOr<PointTotals> MeasurePoints(const Store& store, const storage::Snapshot* snapshot) {
  PointTotals totals;
  const auto it = store.database().NewIterator(
      Store::kPoints, {.read = {.snapshot = snapshot, .fill_cache = false}});
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    VECTRON_ASSIGN_OR_RETURN(const RecordView record, DecodeRecord(it->value()));
    VECTRON_ASSIGN_OR_RETURN(const uint32_t bytes,
                             ReadExactVectorBytes(store, it->key(), record.header, snapshot));
    totals.Count(LiveHeader(record.header, store.schema()), bytes, 1);
  }
  VECTRON_RETURN_IF_ERROR(it->status());
  return totals;
}

Status NumberPointsAfresh(const Store& store) {
  constexpr size_t kBatchBytes = 1 << 20;
  storage::Database& database = store.database();
  VECTRON_ASSIGN_OR_RETURN(StoreState state, store.ReadState());
  const Number first = std::max<Number>(state.totals.next_number, 1);
  VECTRON_ASSIGN_OR_RETURN(state.totals, MeasurePoints(store, nullptr));
  state.totals.next_number = first;
  if (state.hash.point_count > 0) VECTRON_RETURN_IF_ERROR(database.CreateMissingFamilies());

  storage::WriteBatch batch(database);
  // The keys are deleted one by one, because a range deletion would slow down all later iterators.
  for (const storage::Family family : {Store::kNumbers, Store::kPoints}) {
    const auto it = database.NewIterator(family, {.read = {.fill_cache = false}});
    for (it->SeekToFirst(); it->Valid(); batch.Clear()) {
      NumberWriter writer(&store, &batch, &state.totals.next_number);
      for (; it->Valid() && batch.size_bytes() < kBatchBytes; it->Next())
        family == Store::kPoints ? writer.Assign(it->key(), 0) : batch.Delete(family, it->key());
      VECTRON_RETURN_IF_ERROR(writer.Finish().status());
      VECTRON_RETURN_IF_ERROR(database.Write(batch));
    }
    VECTRON_RETURN_IF_ERROR(it->status());
  }
  Store::PutState(state, &batch);
  Store::PutCurrentFormat(&batch);
  VECTRON_RETURN_IF_ERROR(database.Write(batch));
  return database.Flush();
}

}  // namespace vectron::shard
