#pragma once

namespace CLI {
class App;
}

namespace vectron::cli {

// Adds `vectron serve` to `app`. When selected, it runs until stopped by a signal and stores its
// result in `exit_code`.
void AddServeCommand(CLI::App* app, int* exit_code);

}  // namespace vectron::cli
