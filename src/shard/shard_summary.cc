#include "shard/shard_summary.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <utility>

#include "base/atomic_file.h"
#include "base/logging.h"
#include "shard/state/shard_state.h"
#include "storage/files.h"
#include "vectron/internal/shard_summary.pb.h"

namespace vectron::shard {
namespace {

constexpr char kSummaryFile[] = "/SUMMARY";
constexpr std::string_view kSummaryMagic = "VTRNSUMM";
constexpr uint32_t kSummaryFormat = 1;

StatusOr<std::string> DescribeFiles(const std::string& path) {
  std::string text;
  for (const std::string& dir : {path + "/store", IndexDirOf(path)}) {
    VECTRON_ASSIGN_OR_RETURN(std::vector<std::string> names, storage::ListDirectory(dir));
    std::sort(names.begin(), names.end());
    for (const std::string& name : names) {
      std::error_code error;  // The size is then -1.
      text += fmt::format("{} {}\n", name, std::filesystem::file_size(dir + "/" + name, error));
    }
  }
  return text;
}

StatusOr<SavedSummary> DecodeSummary(std::string_view file, const std::string& path) {
  VECTRON_ASSIGN_OR_RETURN(
      const std::string_view bytes,
      VerifyChecksumAndUnwrap(kSummaryMagic, kSummaryFormat, file, path + kSummaryFile));
  internal::ShardSummary message;
  if (!message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())))
    return Corruption(fmt::format("cannot parse {}{}", path, kSummaryFile));
  VECTRON_ASSIGN_OR_RETURN(ShardDescriptor descriptor, DecodeDescriptor(message.shard()));
  ShardSummary summary;
  summary.descriptor = std::make_shared<const ShardDescriptor>(std::move(descriptor));
  summary.durable = LogIndex(message.applied());
  StoreState& state = summary.state;
  state.hash = {summary.durable, message.point_count(), message.hash_low(), message.hash_high()};
  state.totals = {message.next_number(), message.vector_bytes()};
  std::copy_n(message.vector_counts().begin(),
              std::min<size_t>(message.vector_counts().size(), kVectorFieldsMax),
              state.totals.vector_counts.begin());
  state.garbage = {message.garbage_record_bytes(), message.garbage_vector_count()};
  state.fence = {message.fence().by_name(), message.fence().by_alias()};
  state.resharding = message.resharding();
  summary.stats.indexed_vector_count = message.vector_count();
  summary.stats.index_bytes = message.index_bytes();
  summary.stats.shrinkable_index_bytes = message.shrinkable_index_bytes();
  summary.stats.store_bytes = message.disk_bytes();
  for (const auto& codes : message.codes())
    summary.stats.codes.push_back({codes.field(), codes.bits(), codes.reason()});
  summary.store = {message.store_disk_bytes(), message.store_blob_bytes(),
                   message.store_blob_garbage_bytes()};
  summary.indexes_key = message.indexes_key();
  for (const auto& field : message.field_counts())
    summary.field_counts[field.path()] = field.count();
  summary.hash_quantiles.assign(message.hash_quantiles().begin(), message.hash_quantiles().end());

  VECTRON_ASSIGN_OR_RETURN(const std::string files, DescribeFiles(path));
  VECTRON_ASSIGN_OR_RETURN(const auto marker, ReadWholeFile(path + kCorruptionMarkerFile));
  return SavedSummary{std::move(summary), files == message.files() && !marker.has_value()};
}

}  // namespace

Status SaveSummary(const ShardSummary& summary, const std::string& path) {
  internal::ShardSummary message;
  VECTRON_ASSIGN_OR_RETURN(*message.mutable_files(), DescribeFiles(path));
  const StoreState& state = summary.state;
  EncodeDescriptor(*summary.descriptor, message.mutable_shard());
  message.mutable_fence()->set_by_name(state.fence.min_version_by_name);
  message.mutable_fence()->set_by_alias(state.fence.min_version_by_alias);
  *message.mutable_resharding() = state.resharding;
  message.set_applied(summary.durable.value());
  message.set_point_count(state.hash.point_count);
  message.set_hash_low(state.hash.low);
  message.set_hash_high(state.hash.high);
  message.set_next_number(state.totals.next_number);
  message.set_vector_bytes(state.totals.vector_bytes);
  for (const uint64_t count : state.totals.vector_counts) message.add_vector_counts(count);
  message.set_garbage_record_bytes(state.garbage.record_bytes);
  message.set_garbage_vector_count(state.garbage.vector_count);
  message.set_vector_count(summary.stats.indexed_vector_count);
  message.set_index_bytes(summary.stats.index_bytes);
  message.set_shrinkable_index_bytes(summary.stats.shrinkable_index_bytes);
  message.set_disk_bytes(summary.stats.store_bytes);
  for (const FieldCodes& codes : summary.stats.codes) {
    internal::ShardSummary::Codes* const entry = message.add_codes();
    entry->set_field(codes.field);
    entry->set_bits(codes.bits);
    entry->set_reason(codes.reason);
  }
  message.set_store_disk_bytes(summary.store.disk_bytes);
  message.set_store_blob_bytes(summary.store.blob_bytes);
  message.set_store_blob_garbage_bytes(summary.store.blob_garbage_bytes);
  message.set_indexes_key(summary.indexes_key);
  for (const auto& [field, count] : summary.field_counts) {
    internal::ShardSummary::FieldCount* entry = message.add_field_counts();
    entry->set_path(field);
    entry->set_count(count);
  }
  for (const uint64_t hash : summary.hash_quantiles) message.add_hash_quantiles(hash);
  return WriteFileAtomically(path + kSummaryFile, WrapWithChecksum(kSummaryMagic, kSummaryFormat,
                                                                   message.SerializeAsString()));
}

Status RemoveSummary(const std::string& path) { return storage::RemoveTree(path + kSummaryFile); }

std::optional<SavedSummary> ReadSummary(const std::string& path) {
  const StatusOr<std::optional<std::string>> file = ReadWholeFile(path + kSummaryFile);
  if (file.ok() && !file->has_value()) return std::nullopt;
  StatusOr<SavedSummary> saved = file.ok() ? DecodeSummary(**file, path) : file.status();
  if (saved.ok()) return *std::move(saved);
  VECTRON_LOG_WARN("{}; opening the store instead", saved.status().ToString());
  return std::nullopt;
}

}  // namespace vectron::shard
