#pragma once

namespace CLI {
class App;
}

namespace vectron::cli {

// Adds `vectron backup` and its subcommands to `app`. When a subcommand runs, it stores the
// process exit code in `exit_code`.
void AddBackupCommand(CLI::App* app, int* exit_code);
// Adds the subcommand `clone`, which runs as a job like those of backups, to `vectron admin`.
void AddCloneCommand(CLI::App* admin, int* exit_code);

}  // namespace vectron::cli
