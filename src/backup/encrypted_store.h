#pragma once

#include <memory>
#include <string_view>

#include "backup/key_ring.h"
#include "backup/object_store.h"

namespace vectron::backup {

inline constexpr std::string_view kEncryptedObjectMagic = "VTRNENC1";

// Returns a store that encrypts and authenticates the contents of objects with libsodium's
// secretstream (XChaCha20-Poly1305), and keeps them in `store`. A stored object consists of:
//
//   8 bytes   kEncryptedObjectMagic
//   8 bytes   EncryptionKey::id
//   24 bytes  the stream's header
//   messages  64 KiB of contents each, and then a shorter one with the tag FINAL
//
// The additional data of each message is the object's key, so an object cannot take the place of
// another. Empty objects, such as locks, stay empty so that they fit on a full disk. A caller must
// therefore not trust an object for being empty, nor trust a listing.
//
// A stream yields only authenticated bytes. It fails with INCOMPATIBLE_FORMAT if `keys` lacks the
// object's key, and with CORRUPTION if the object is not encrypted or was changed.
std::unique_ptr<ObjectStore> MakeEncryptedStore(std::unique_ptr<ObjectStore> store, KeyRing keys);

}  // namespace vectron::backup
