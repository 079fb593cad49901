// The vectron binary. `vectron serve` runs the database; the other commands are clients and tools.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <string>

#include "cli/admin/admin_command.h"
#include "cli/backup/backup_command.h"
#include "cli/cert.h"
#include "cli/exit_codes.h"
#include "cli/json_output.h"
#include "cli/serve.h"
#include "cli/standby/standby_command.h"
#include "server/version.h"

namespace vectron::cli {
namespace {

std::string VersionText() {
  return fmt::format("vectron {}\nrevision {}\nbuilt with {}\nvector instructions: {}\n",
                     server::Version(), server::Revision(), server::BuildDescription(),
                     server::SimdInstructionSet());
}

std::string VersionJson() {
  JsonOutput json;
  json.Key("version").Value(server::Version());
  json.Key("revision").Value(server::Revision());
  json.Key("build").Value(server::BuildDescription());
  json.Key("vector_instructions").Value(server::SimdInstructionSet());
  return json.Finish();
}

void AddVersionCommand(CLI::App* app) {
  CLI::App* version = app->add_subcommand("version", "Print version and build information");
  auto json = std::make_shared<bool>(false);
  version->add_flag("--json", *json, "print the output as JSON");
  version->callback([json] { fmt::print("{}", *json ? VersionJson() : VersionText()); });
}

// Returns an error message if the leading arguments name an unknown subcommand, and an empty string
// otherwise. CLI11's own message for this mistake says only that a subcommand is required.
std::string UnknownCommandError(const CLI::App& app, int argc, char** argv) {
  const CLI::App* level = &app;
  for (int i = 1; i < argc && argv[i][0] != '-'; ++i) {
    const CLI::App* found = nullptr;
    std::string names;
    for (const CLI::App* command : level->get_subcommands([](const CLI::App*) { return true; })) {
      if (command->get_name() == argv[i]) found = command;
      names += (names.empty() ? "" : ", ") + command->get_name();
    }
    if (names.empty()) return {};
    if (found == nullptr)
      return fmt::format("unknown command '{}'; available commands: {}", argv[i], names);
    level = found;
  }
  return {};
}

int Main(int argc, char** argv) {
  CLI::App app("Vectron: a distributed vector database", "vectron");
  app.require_subcommand(1);
  app.set_version_flag("--version",
                       [] { return std::string("vectron ") + std::string(server::Version()); });
  app.footer(
      "Exit codes:\n  0  success\n  1  runtime failure\n  2  invalid flag, setting or input file\n "
      " 3  the data directory is in use by another process\n  4  the data is corrupt or has an "
      "incompatible format\n  5  the cluster rejects this node: it was removed, its data directory "
      "is outdated, or its\n     version is incompatible\n\nRun 'vectron COMMAND --help' for more "
      "information on a command.");
  int exit_code = kExitOk;
  AddServeCommand(&app, &exit_code);
  AddAdminCommand(&app, &exit_code);
  AddBackupCommand(&app, &exit_code);
  AddStandbyCommand(&app, &exit_code);
  AddCertCommand(&app, &exit_code);
  AddVersionCommand(&app);
  if (const std::string unknown = UnknownCommandError(app, argc, argv); !unknown.empty()) {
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
}  // namespace vectron::cli

int main(int argc, char** argv) { return vectron::cli::Main(argc, argv); }
