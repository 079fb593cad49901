#pragma once

namespace CLI {
class App;
}

namespace vectron::cli {

// Adds `vectron standby`, which sets `exit_code` when it runs.
void AddStandbyCommand(CLI::App* app, int* exit_code);

}  // namespace vectron::cli
