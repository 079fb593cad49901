#pragma once

namespace CLI {
class App;
}

namespace vectron::cli {

// Adds `vectron backup` and its subcommands to `app`. When a subcommand runs, it stores the
// process exit code in `exit_code`.
void AddBackupCommand(CLI::App* app, int* exit_code);

}  // namespace vectron::cli
