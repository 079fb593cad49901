#include "server/membership/generation_file.h"

#include <fmt/format.h>

#include <chrono>
#include <sstream>
#include <utility>

#include "base/logging.h"

namespace vectron::server {
namespace {

constexpr std::string_view kGenerationMagic = "VTRNGENR";
constexpr uint32_t kGenerationFormat = 1;
// The generation is a counter, stored in the data directory, that lets the placement driver detect
// a node started from an old copy of that directory. It advances at every node start and once per
// kGenerationPeriod. A copy is detectable only after the original's generation has advanced, so a
// shorter period detects more recent copies. However, each advance adds an entry to the placement
// driver's Raft log.
constexpr std::chrono::minutes kGenerationPeriod{5};

}  // namespace

StatusOr<GenerationFile::State> GenerationFile::Load(const MirroredFile& file) {
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> text, file.Read());
  // The generation advances only after the placement driver has acknowledged the current one. If
  // there is no file, treat generation 0 as acknowledged, so that it can advance to 1.
  if (!text.has_value()) return State{{}, true};
  State state;
  std::istringstream words(*text);
  words >> state.generation.number >> state.generation.nonce >> state.generation.previous_nonce >>
      state.is_acknowledged;
  if (!words || state.generation.number == 0) return Corruption(file.path() + " is malformed");
  return state;
}

StatusOr<std::unique_ptr<GenerationFile>> GenerationFile::Open(const std::string& dir,
                                                               Runtime* runtime) {
  const MirroredFile stored(dir, "generation", kGenerationMagic, kGenerationFormat);
  VECTRON_ASSIGN_OR_RETURN(const State state, Load(stored));
  std::unique_ptr<GenerationFile> file(new GenerationFile(stored, runtime, state));
  file->RunMaintenance();
  return file;
}

cluster::StoreGeneration GenerationFile::Current() const {
  MutexLock lock(mutex_);
  return state_.generation;
}

void GenerationFile::OnAcknowledged(const cluster::StoreGeneration& generation) {
  MutexLock lock(mutex_);
  if (state_.generation == generation) state_.is_acknowledged = true;
}

bool GenerationFile::Save(const State& state) {
  const cluster::StoreGeneration& generation = state.generation;
  const Status saved =
      file_.Write(fmt::format("{} {} {} {:d}\n", generation.number, generation.nonce,
                              generation.previous_nonce, state.is_acknowledged));
  if (!saved.ok())
    VECTRON_LOG_WARN("failed to save the data directory generation: {}", saved.ToString());
  if (saved.ok()) saved_ = state;
  return saved.ok();
}

void GenerationFile::RunMaintenance() {
  State state;
  {
    MutexLock lock(mutex_);
    state = state_;
  }
  const TimePoint now = runtime_.Now();
  if (state.is_acknowledged && now >= next_generation_time_) {
    const cluster::StoreGeneration& last = state.generation;
    state = {{last.number + 1, runtime_.NewSeed(), last.nonce}, false};
    if (!Save(state)) return;
    next_generation_time_ = now + kGenerationPeriod;
    MutexLock lock(mutex_);
    state_ = state;
  } else if (state != saved_) {
    Save(state);
  }
}

}  // namespace vectron::server
