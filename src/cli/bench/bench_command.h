#pragma once

namespace CLI {
class App;
}

namespace vectron::cli {

// Adds `vectron bench` and its subcommands to `app`. The subcommand that runs stores the process's
// exit code in `exit_code`.
void AddBenchCommand(CLI::App* app, int* exit_code);

}  // namespace vectron::cli
