#pragma once

namespace CLI {
class App;
}

namespace vectron::cli {

// Adds the `vectron serve` subcommand to `app`. The subcommand runs the server until a signal stops
// the server. It then sets `*exit_code` to the code that the process should exit with.
void AddServeCommand(CLI::App* app, int* exit_code);

}  // namespace vectron::cli
