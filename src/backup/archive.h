#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "backup/backup_service.h"
#include "backup/manifest.h"
#include "backup/object_store.h"
#include "base/error.h"

// A backup as one file, for download and upload. An archive is an uncompressed tar file with the
// entry "manifest", followed by "files/<sha256>" for each of the manifest's distinct files. These
// functions block, and hold only the manifest and one buffer in memory.

namespace vectron::backup {

// Returns the exact number of bytes that WriteArchive produces.
uint64_t ArchiveBytes(const Manifest& manifest);

using ArchiveFileOpener = std::function<StatusOr<std::unique_ptr<ByteSource>>(const BackupFile&)>;
using ArchiveSink = std::function<Status(std::string_view bytes)>;

// Passes the archive to `sink` in pieces of at most 1 MiB. The bytes depend only on the manifest
// and the files. Stops at the first error from `open`, a file read or `sink`, and returns it.
Status WriteArchive(const Manifest& manifest, const ArchiveFileOpener& open,
                    const ArchiveSink& sink);

// Returns the SHA-256 of what WriteArchive produces, in hex. Calls `check` once per piece of the
// archive, so that the caller can cancel: if `check` returns an error, hashing stops.
StatusOr<std::string> HashArchive(const Manifest& manifest, const ArchiveFileOpener& open,
                                  const std::function<Status()>& check);

using BackupImportFactory = std::function<StatusOr<std::unique_ptr<BackupImport>>(Manifest)>;

// Reads a whole archive from `source`. Passes its manifest to `begin` to create a BackupImport, and
// adds the archive's files to that BackupImport. Returns the BackupImport for the caller to commit.
//
// The archive is untrusted: entry names are never used as paths, and the extracted data is never
// larger than the archive. Returns CORRUPTION if the entries do not follow the layout described at
// the top of this file, and INCOMPATIBLE_FORMAT for an unsupported manifest version. Propagates
// errors from `source`, `begin` and the BackupImport.
StatusOr<std::unique_ptr<BackupImport>> ReadArchive(ByteSource* source,
                                                    const BackupImportFactory& begin);

}  // namespace vectron::backup
