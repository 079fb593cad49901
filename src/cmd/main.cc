// The vectron binary. `vectron serve` runs the database; the other commands are clients and tools.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <string>

#include "cmd/admin/admin_command.h"
#include "cmd/bench/bench_command.h"
#include "cmd/exit_codes.h"
#include "cmd/serve.h"
#include "cmd/version.h"

namespace vectron::cmd {
namespace {

void AddVersionCommand(CLI::App* app) {
  CLI::App* version = app->add_subcommand("version", "Say which version this is");
  auto json = std::make_shared<bool>(false);
  version->add_flag("--json", *json, "as JSON");
  version->callback([json] { fmt::print("{}", *json ? VersionJson() : VersionText()); });
}

// Returns an error message if the leading arguments name an unknown subcommand, or an empty string.
// CLI11 would only report that a subcommand is required.
std::string UnknownCommand(const CLI::App& app, int argc, char** argv) {
  const CLI::App* level = &app;
  for (int i = 1; i < argc && argv[i][0] != '-'; ++i) {
    const CLI::App* found = nullptr;
    std::string names;
    for (const CLI::App* command : level->get_subcommands([](const CLI::App*) { return true; })) {
      if (command->get_name() == argv[i]) found = command;
      names += (names.empty() ? "" : ", ") + command->get_name();
    }
    if (names.empty()) return {};
    if (found == nullptr) return fmt::format("there is no command '{}', only {}", argv[i], names);
    level = found;
  }
  return {};
}

int Main(int argc, char** argv) {
  CLI::App app("Vectron: a distributed vector database", "vectron");
  app.require_subcommand(1);
  app.set_version_flag("--version",
                       [] { return std::string("vectron ") + std::string(Version()); });
  app.footer(
      "Exit codes: 0 done; 1 something failed; 2 a flag, setting or input file is wrong; 3 the "
      "data "
      "directory\nis in use by another process; 4 the data are corrupt or of another version.\n"
      "'vectron COMMAND --help' says more about each.");
  int exit_code = kExitOk;
  AddServeCommand(&app, &exit_code);
  AddAdminCommand(&app, &exit_code);
  AddBenchCommand(&app, &exit_code);
  AddVersionCommand(&app);
  if (const std::string unknown = UnknownCommand(app, argc, argv); !unknown.empty()) {
    fmt::print(stderr, "vectron: {}\n", unknown);
    return kExitUsage;
  }
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? kExitOk : kExitUsage;
  }
  return exit_code;
}

}  // namespace
}  // namespace vectron::cmd

int main(int argc, char** argv) { return vectron::cmd::Main(argc, argv); }
