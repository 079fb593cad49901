#include "backup/archive.h"

#include <archive.h>
#include <archive_entry.h>
#include <fmt/format.h>

#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "backup/streams.h"
#include "base/sha256.h"

namespace vectron::backup {
namespace {

constexpr char kTarManifestName[] = "manifest";
constexpr uint64_t kTarBlockBytes = 512;
constexpr size_t kTarBufferBytes = 1 << 20;

using TarHandle = std::unique_ptr<archive, int (*)(archive*)>;

std::string TarNameOf(const BackupFile& file) { return "files/" + file.sha256; }

// One header block, and the contents padded to whole blocks.
uint64_t TarEntryBytes(uint64_t size_bytes) {
  return (1 + (size_bytes + kTarBlockBytes - 1) / kTarBlockBytes) * kTarBlockBytes;
}

std::string_view TarErrorText(archive* tar) {
  const char* text = archive_error_string(tar);
  return text == nullptr ? "unknown error" : text;
}

class TarWriter {
 public:
  explicit TarWriter(const ArchiveSink& sink) : sink_(sink) {}
  // Makes OnWrite fail, so that libarchive cannot pad an unfinished entry and append the end marker
  // when `tar_` is freed.
  ~TarWriter() { status_ = absl::CancelledError(); }

  Status Open() {
    // Unlike pax, the GNU format needs no extra headers for files over 8 GiB.
    archive_write_set_format_gnutar(tar_.get());
    archive_write_set_bytes_per_block(tar_.get(), 0);
    return ToStatus(archive_write_open(tar_.get(), this, nullptr, OnWrite, nullptr));
  }

  Status Add(const std::string& name, uint64_t size_bytes, ByteSource* source) {
    const std::unique_ptr<archive_entry, void (*)(archive_entry*)> entry(archive_entry_new(),
                                                                         archive_entry_free);
    archive_entry_set_pathname(entry.get(), name.c_str());
    archive_entry_set_mode(entry.get(), AE_IFREG | 0600);
    archive_entry_set_size(entry.get(), static_cast<la_int64_t>(size_bytes));
    VECTRON_RETURN_IF_ERROR(ToStatus(archive_write_header(tar_.get(), entry.get())));
    for (uint64_t left = size_bytes; left > 0;) {
      VECTRON_ASSIGN_OR_RETURN(const size_t bytes, source->Read(buffer_));
      if (bytes == 0 || bytes > left) return Corruption(name + " has the wrong size");
      VECTRON_RETURN_IF_ERROR(ToStatus(archive_write_data(tar_.get(), buffer_.data(), bytes)));
      left -= bytes;
    }
    return OkStatus();
  }

  Status Finish() { return ToStatus(archive_write_close(tar_.get())); }

 private:
  static la_ssize_t OnWrite(archive*, void* argument, const void* data, size_t bytes) {
    auto* self = static_cast<TarWriter*>(argument);
    if (self->status_.ok()) self->status_ = self->sink_({static_cast<const char*>(data), bytes});
    return self->status_.ok() ? static_cast<la_ssize_t>(bytes) : -1;
  }

  Status ToStatus(la_ssize_t result) const {
    if (result >= 0 || !status_.ok()) return status_;
    return Internal(fmt::format("cannot write the archive: {}", TarErrorText(tar_.get())));
  }

  const ArchiveSink& sink_;
  Status status_;  // The sink's first error.
  std::vector<char> buffer_ = std::vector<char>(kTarBufferBytes);
  // Declared last because freeing it calls OnWrite, which uses the other members.
  const TarHandle tar_{archive_write_new(), archive_write_free};
};

// Iterates over the entries of a tar file. Read() returns the contents of the current entry.
class TarReader final : public ByteSource {
 public:
  struct Entry {
    std::string name;
    uint64_t size_bytes = 0;
  };

  explicit TarReader(ByteSource* source) : source_(source) {}

  Status Open() {
    // No other format and no decompression filter is enabled.
    archive_read_support_format_tar(tar_.get());
    const int result = archive_read_open(tar_.get(), this, nullptr, OnRead, nullptr);
    return result == ARCHIVE_OK ? OkStatus() : Failure();
  }

  // Returns nullopt after the last entry.
  StatusOr<std::optional<Entry>> Next() {
    archive_entry* entry = nullptr;
    const int result = archive_read_next_header(tar_.get(), &entry);
    if (result == ARCHIVE_EOF) return std::optional<Entry>();
    if (result != ARCHIVE_OK) return Failure();
    const char* name = archive_entry_pathname(entry);
    if (name == nullptr || archive_entry_filetype(entry) != AE_IFREG ||
        archive_entry_hardlink(entry) != nullptr || archive_entry_sparse_count(entry) > 0) {
      return Corruption("the archive has an entry that is not a regular file");
    }
    return std::optional(Entry{name, static_cast<uint64_t>(archive_entry_size(entry))});
  }

  StatusOr<size_t> Read(std::span<char> buffer) override {
    const la_ssize_t bytes = archive_read_data(tar_.get(), buffer.data(), buffer.size());
    if (bytes < 0) return Failure();
    // libarchive fills the holes of a sparse file with zeros, so a small archive could expand to a
    // huge output. Next() cannot detect every sparse file, so also check that the output never
    // exceeds the input.
    output_bytes_ += static_cast<uint64_t>(bytes);
    if (output_bytes_ > input_bytes_) return Corruption("the archive has a sparse file");
    return static_cast<size_t>(bytes);
  }

  // Consumes the padding that tar programs add after the end marker.
  Status Finish() {
    for (size_t total = 0; total <= kTarBufferBytes;) {
      VECTRON_ASSIGN_OR_RETURN(const size_t bytes, source_->Read(buffer_));
      if (bytes == 0) return OkStatus();
      total += bytes;
    }
    return Corruption("the archive is followed by other data");
  }

 private:
  static la_ssize_t OnRead(archive*, void* argument, const void** data) {
    auto* self = static_cast<TarReader*>(argument);
    const StatusOr<size_t> bytes = self->source_->Read(self->buffer_);
    self->status_.Update(bytes.status());
    if (!bytes.ok()) return -1;
    self->input_bytes_ += *bytes;
    *data = self->buffer_.data();
    return static_cast<la_ssize_t>(*bytes);
  }

  Status Failure() const {
    if (!status_.ok()) return status_;
    return Corruption(fmt::format("the archive is not a complete, uncompressed tar file: {}",
                                  TarErrorText(tar_.get())));
  }

  ByteSource* const source_;
  Status status_;  // The source's first error.
  uint64_t input_bytes_ = 0;
  uint64_t output_bytes_ = 0;
  std::vector<char> buffer_ = std::vector<char>(kTarBufferBytes);
  const TarHandle tar_{archive_read_new(), archive_read_free};
};

// Encodes the manifest without archive_sha256, because an archive cannot contain its own hash,
// and without the fields that have a meaning only in one target.
std::string EncodeTarManifest(Manifest manifest) {
  manifest.archive_sha256.clear();
  manifest.sequence = 0;
  manifest.key_id.clear();
  return EncodeManifest(manifest);
}

StatusOr<Manifest> ReadTarManifest(TarReader* tar) {
  VECTRON_ASSIGN_OR_RETURN(const std::optional<TarReader::Entry> entry, tar->Next());
  if (!entry.has_value() || entry->name != kTarManifestName ||
      entry->size_bytes > kManifestBytesMax) {
    return Corruption(
        "the archive does not start with a Vectron manifest (Qdrant's format is not supported)");
  }
  VECTRON_ASSIGN_OR_RETURN(const std::string bytes, ReadAll(tar, kManifestBytesMax));
  VECTRON_ASSIGN_OR_RETURN(Manifest manifest, DecodeManifest(bytes));
  // WriteArchive never stores this field, so any value found here cannot be trusted.
  manifest.archive_sha256.clear();
  return manifest;
}

}  // namespace

uint64_t ArchiveBytes(const Manifest& manifest) {
  uint64_t bytes = TarEntryBytes(EncodeTarManifest(manifest).size());
  for (const BackupFile& file : DistinctFiles(manifest)) bytes += TarEntryBytes(file.size_bytes);
  return bytes + 2 * kTarBlockBytes;  // The end marker.
}

Status WriteArchive(const Manifest& manifest, const ArchiveFileOpener& open,
                    const ArchiveSink& sink) {
  TarWriter tar(sink);
  VECTRON_RETURN_IF_ERROR(tar.Open());
  const std::string encoded = EncodeTarManifest(manifest);
  StringSource encoded_source(encoded);
  VECTRON_RETURN_IF_ERROR(tar.Add(kTarManifestName, encoded.size(), &encoded_source));
  for (const BackupFile& file : DistinctFiles(manifest)) {
    VECTRON_ASSIGN_OR_RETURN(const std::unique_ptr<ByteSource> source, open(file));
    VECTRON_RETURN_IF_ERROR(tar.Add(TarNameOf(file), file.size_bytes, source.get()));
  }
  return tar.Finish();
}

StatusOr<std::string> HashArchive(const Manifest& manifest, const ArchiveFileOpener& open,
                                  const std::function<Status()>& check) {
  Sha256 hash;
  const ArchiveSink sink = [&](std::string_view bytes) {
    hash.Update(bytes);
    return check();
  };
  VECTRON_RETURN_IF_ERROR(WriteArchive(manifest, open, sink));
  return hash.FinishHex();
}

StatusOr<std::unique_ptr<BackupImport>> ReadArchive(ByteSource* source,
                                                    const BackupImportFactory& begin) {
  TarReader tar(source);
  VECTRON_RETURN_IF_ERROR(tar.Open());
  VECTRON_ASSIGN_OR_RETURN(Manifest manifest, ReadTarManifest(&tar));
  std::map<std::string, BackupFile> missing;
  for (const BackupFile& file : DistinctFiles(manifest)) missing.emplace(TarNameOf(file), file);
  VECTRON_ASSIGN_OR_RETURN(std::unique_ptr<BackupImport> import, begin(std::move(manifest)));
  for (;;) {
    VECTRON_ASSIGN_OR_RETURN(const std::optional<TarReader::Entry> entry, tar.Next());
    if (!entry.has_value()) break;
    const auto expected = missing.extract(entry->name);
    if (expected.empty() || expected.mapped().size_bytes != entry->size_bytes) {
      return Corruption(fmt::format("the archive's entry '{}' does not match its manifest",
                                    entry->name.substr(0, 100)));
    }
    VECTRON_RETURN_IF_ERROR(import->AddFile(expected.mapped().sha256, &tar));
  }
  if (!missing.empty()) return Corruption("the archive is missing " + missing.begin()->first);
  VECTRON_RETURN_IF_ERROR(tar.Finish());
  return import;
}

}  // namespace vectron::backup
