#pragma once

namespace CLI {
class App;
}

namespace vectron::cli {

// Adds `vectron cert` to `app`. Running it sets `*exit_code`.
void AddCertCommand(CLI::App* app, int* exit_code);

}  // namespace vectron::cli
