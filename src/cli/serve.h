#pragma once

namespace CLI {
class App;
}

namespace vectron::cli {

// Adds `vectron serve` to `app`. The command runs until a signal stops it, and then stores the
// process's exit code in `exit_code`.
void AddServeCommand(CLI::App* app, int* exit_code);

}  // namespace vectron::cli
