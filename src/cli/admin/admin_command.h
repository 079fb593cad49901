#pragma once

namespace CLI {
class App;
}

namespace vectron::cli {

// Adds `vectron admin` and its subcommands to `app`. The subcommand that the user selects sets
// `*exit_code` when it runs.
void AddAdminCommand(CLI::App* app, int* exit_code);

}  // namespace vectron::cli
