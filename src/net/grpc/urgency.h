#pragma once

#include <cstdint>

namespace vectron::net {

// An experimental HTTP/2 setting, which other servers ignore. A client includes it in its first
// SETTINGS frame if its requests are cheap and must not queue behind those of other clients.
inline constexpr int32_t kUrgentSetting = 0xf056;

// Returns true if the client of a new connection sent kUrgentSetting. Only peeks at the data.
bool IsUrgent(int fd);

}  // namespace vectron::net
