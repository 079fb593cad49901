#pragma once

#include <string>
#include <string_view>

namespace vectron {

// Makes each line of the log a JSON object with "time", "level" and "message". Call it after
// SetUpLogging, before other threads start.
void UseJsonLogFormat();

// Logs `object`, which is a JSON object, at the info level. In the JSON format, it becomes the
// member "record" of a line whose message is `name`.
void LogRecord(std::string_view name, std::string_view object);

// Makes `text` valid UTF-8, as JSON requires. If it is not, replaces all but its ASCII characters.
std::string ToValidUtf8(std::string_view text);

}  // namespace vectron
