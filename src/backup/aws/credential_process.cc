#include "backup/aws/credential_process.h"

#include <absl/cleanup/cleanup.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <system_error>

namespace vectron::backup::aws {
namespace {

constexpr std::chrono::seconds kProcessTimeout{20};
constexpr size_t kProcessOutputBytesMax = 64 << 10;

Status ProcessError(const std::string& problem) {
  return MakeError(Reason::kUnavailable, "credential_process " + problem);
}

Status SpawnError(int error) {
  return ProcessError("cannot be started: " + std::generic_category().message(error));
}

// The child gets none of the server's files and none of its signal settings.
StatusOr<pid_t> SpawnShell(std::string command, int output_fd) {
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, output_fd, STDOUT_FILENO);
  posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
  posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t signals;
  sigemptyset(&signals);
  posix_spawnattr_setsigmask(&attributes, &signals);
  sigfillset(&signals);
  posix_spawnattr_setsigdefault(&attributes, &signals);
  posix_spawnattr_setflags(&attributes,
                           POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETPGROUP);
  std::string shell = "/bin/sh";
  std::string flag = "-c";
  const std::array<char*, 4> arguments = {shell.data(), flag.data(), command.data(), nullptr};
  pid_t pid = 0;
  const int error =
      posix_spawn(&pid, shell.c_str(), &actions, &attributes, arguments.data(), environ);
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&actions);
  if (error != 0) return SpawnError(error);
  return pid;
}

}  // namespace

StatusOr<std::string> RunCredentialProcess(const std::string& command, Runtime* runtime) {
  std::array<int, 2> fds = {};
  if (pipe2(fds.data(), O_CLOEXEC) != 0) return SpawnError(errno);
  const absl::Cleanup close_pipe = [&] {
    for (const int fd : fds) close(fd);
  };
  fcntl(fds[0], F_SETFL, O_NONBLOCK);
  VECTRON_ASSIGN_OR_RETURN(const pid_t pid, SpawnShell(command, fds[1]));
  std::string output(kProcessOutputBytesMax, '\0');
  size_t size = 0;
  const Deadline deadline = runtime->Now() + kProcessTimeout;
  while (size < output.size() && runtime->Now() < deadline) {
    int status = 0;
    const bool has_exited = waitpid(pid, &status, WNOHANG) != 0;
    const ssize_t count = read(fds[0], output.data() + size, output.size() - size);
    if (count > 0) size += static_cast<size_t>(count);
    if (has_exited && status == 0) return output.substr(0, size);
    if (has_exited) {
      return ProcessError(WIFEXITED(status)
                              ? fmt::format("failed with exit code {}", WEXITSTATUS(status))
                              : "was killed");
    }
    runtime->SleepFor(std::chrono::milliseconds(10));
  }
  kill(-pid, SIGKILL);
  waitpid(pid, nullptr, 0);
  return ProcessError(size < output.size() ? "did not finish in time" : "printed too much");
}

}  // namespace vectron::backup::aws
