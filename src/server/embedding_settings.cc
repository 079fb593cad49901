#include "server/embedding_settings.h"

#include <absl/strings/ascii.h>
#include <absl/strings/numbers.h>
#include <absl/strings/str_split.h>
#include <fmt/format.h>
#include <yaml-cpp/yaml.h>

#include <cstdlib>
#include <optional>
#include <string>

#include "base/atomic_file.h"
#include "model/collection.h"
#include "model/text/bm25.h"
#include "server/access_settings.h"

namespace vectron::server {
namespace {

using embedding::ModelConfig;
using embedding::Protocol;

StatusOr<uint32_t> ParseModelCount(const std::string& text, uint32_t high) {
  uint32_t count = 0;
  if (absl::SimpleAtoi(text, &count) && count >= 1 && count <= high) return count;
  return InvalidArgument(fmt::format("must be an integer from 1 to {}", high));
}

// Converts a base URL to that of the model's endpoint.
StatusOr<std::string> ParseProviderUrl(const std::string& text, const ModelConfig& model) {
  std::string url = text.substr(0, text.find('?'));
  const std::string query = text.substr(url.size());
  while (url.ends_with('/')) url.pop_back();
  if ((!url.starts_with("http://") && !url.starts_with("https://")) || url.contains('@') ||
      text.find_first_of("# ") != std::string::npos) {
    return InvalidArgument(
        "must be an http:// or https:// URL without a user, password or fragment, such as "
        "http://localhost:11434/v1");
  }
  const std::string_view route = model.is_reranker() ? "/rerank" : "/embeddings";
  if (!url.ends_with(route)) url += route;
  return url + query;
}

Status SetProviderKey(std::string key, ModelConfig* model) {
  if (!model->api_key.empty()) return InvalidArgument("the key is given more than once");
  absl::StripAsciiWhitespace(&key);
  VECTRON_RETURN_IF_ERROR(ValidateApiKeyText(key));
  model->api_key = std::move(key);
  return OkStatus();
}

StatusOr<std::string> ReadModelFile(const std::string& path) {
  StatusOr<std::optional<std::string>> text = ReadWholeFile(path);
  if (!text.ok() || !text->has_value()) return InvalidArgument("cannot read the file");
  return std::move(**text);
}

Status SetModelOption(const std::string& key, const std::string& value, ModelConfig* model) {
  if (key == "name") {
    model->name = value;
  } else if (key == "url") {
    VECTRON_ASSIGN_OR_RETURN(model->url, ParseProviderUrl(value, *model));
  } else if (key == "provider-model") {
    model->provider_model = value;
  } else if (key == "api-key") {
    return SetProviderKey(value, model);
  } else if (key == "api-key-file") {
    VECTRON_ASSIGN_OR_RETURN(std::string text, ReadModelFile(value));
    return SetProviderKey(std::move(text), model);
  } else if (key == "api-key-env") {
    const char* const text = std::getenv(value.c_str());
    if (text == nullptr) return InvalidArgument("the environment variable is not set");
    return SetProviderKey(text, model);
  } else if (key == "ca-cert") {
    model->ca_file = value;
    return ReadModelFile(value).status();
  } else if (key == "query-prefix") {
    model->query_prefix = value;
  } else if (key == "passage-prefix") {
    model->passage_prefix = value;
  } else if (key == "protocol" && model->is_reranker()) {
    if (value != "cohere" && value != "tei") return InvalidArgument("must be cohere or tei");
    model->protocol = value == "tei" ? Protocol::kTei : Protocol::kCohere;
  } else if (key == "send-input-type" && !model->is_reranker()) {
    if (value != "true" && value != "false") return InvalidArgument("must be true or false");
    model->sends_input_type = value == "true";
  } else if (key == "dimensions" && !model->is_reranker()) {
    VECTRON_ASSIGN_OR_RETURN(model->dimensions, ParseModelCount(value, kDimensionMax));
  } else if (key == "batch-size") {
    VECTRON_ASSIGN_OR_RETURN(model->batch_size, ParseModelCount(value, 2048));
  } else if (key == "concurrency") {
    VECTRON_ASSIGN_OR_RETURN(model->concurrency, ParseModelCount(value, 64));
  } else if (key == "timeout-seconds") {
    VECTRON_ASSIGN_OR_RETURN(const uint32_t seconds, ParseModelCount(value, 3600));
    model->timeout = std::chrono::seconds(seconds);
  } else {
    return InvalidArgument("unknown option");
  }
  return OkStatus();
}

Status AddModel(ModelConfig model, ServeConfig* config) {
  if (model.name.empty() || model.url.empty()) {
    return InvalidArgument("a model needs a name and a url");
  }
  if (model.name != embedding::kAnyModel) {
    VECTRON_RETURN_IF_ERROR(ValidateModelName(model.name));
  } else if (!model.provider_model.empty()) {
    return InvalidArgument("the model '*' cannot have a provider-model");
  }
  if (IsSameModel(model.name, kBm25Model)) {
    return InvalidArgument(fmt::format("the model {} is built in", kBm25Model));
  }
  if (model.protocol == Protocol::kTei && !model.provider_model.empty()) {
    return InvalidArgument("the protocol tei has no provider-model");
  }
  auto& models = model.is_reranker() ? config->rerank_models : config->embedding_models;
  for (const ModelConfig& other : models) {
    if (!IsSameModel(other.name, model.name)) continue;
    return InvalidArgument(fmt::format("model '{}' is defined twice", model.name));
  }
  models.push_back(std::move(model));
  return OkStatus();
}

// Parses "NAME=URL,...".
Status AddShortModels(const std::string& list, Protocol protocol, ServeConfig* config) {
  for (const absl::string_view item : absl::StrSplit(list, ',')) {
    const std::string text(absl::StripAsciiWhitespace(item));
    const size_t equals = text.find('=');
    if (equals == std::string::npos) return InvalidArgument("must be NAME=URL or a YAML mapping");
    ModelConfig model{.name = text.substr(0, equals), .protocol = protocol};
    VECTRON_ASSIGN_OR_RETURN(model.url, ParseProviderUrl(text.substr(equals + 1), model));
    VECTRON_RETURN_IF_ERROR(AddModel(std::move(model), config));
  }
  return OkStatus();
}

Status AddYamlModel(const YAML::Node& node, Protocol protocol, ServeConfig* config) {
  if (!node.IsMap()) return AddShortModels(node.Scalar(), protocol, config);
  ModelConfig model{.protocol = protocol};
  for (const auto& option : node) {
    const std::string& key = option.first.Scalar();
    const Status status = option.second.IsScalar()
                              ? SetModelOption(key, option.second.Scalar(), &model)
                              : InvalidArgument("must be followed by ': ' and a single value");
    // Without a space after the colon, YAML makes the value a part of the key. Do not quote it.
    const size_t name_length = key.find_first_not_of("abcdefghijklmnopqrstuvwxyz-_");
    if (!status.ok()) return Annotate(status, key.substr(0, name_length));
  }
  return AddModel(std::move(model), config);
}

// The default protocol decides whether these are embedding or reranking models.
template <Protocol kDefault>
Status ParseModels(std::string_view value, ServeConfig* config) {
  const std::string text(absl::StripAsciiWhitespace(std::string(value)));
  if (!text.starts_with('{') && !text.starts_with('['))
    return AddShortModels(text, kDefault, config);
  try {
    const YAML::Node root = YAML::Load(text);
    if (!root.IsSequence()) return AddYamlModel(root, kDefault, config);
    for (const YAML::Node& item : root)
      VECTRON_RETURN_IF_ERROR(AddYamlModel(item, kDefault, config));
    return OkStatus();
  } catch (const YAML::Exception& error) {
    return InvalidArgument(fmt::format("invalid YAML at character {}", error.mark.pos + 1));
  }
}

}  // namespace

std::vector<Setting> EmbeddingSettings() {
  return {
      {.name = "embedding-model",
       .value_name = "NAME=URL",
       .help = "model that embeds the text in requests, and the base URL of its OpenAI-compatible "
               "API, e.g. all-minilm=http://localhost:11434/v1; the name * matches any model; for "
               "more options, give a YAML mapping such as {name: N, url: U, api-key-file: F, "
               "query-prefix: Q, passage-prefix: P}; may be repeated",
       .repeatable = true,
       .takes_yaml = true,
       .parse = ParseModels<Protocol::kOpenAi>,
       .show = [](const ServeConfig&) { return std::string(); }},
      {.name = "rerank-model",
       .value_name = "NAME=URL",
       .help = "model that queries can rerank with, and the base URL of its Cohere-compatible API, "
               "e.g. bge=http://localhost:8000/v1; takes a YAML mapping as --embedding-model does, "
               "such as {name: N, url: U, protocol: tei}; may be repeated",
       .repeatable = true,
       .takes_yaml = true,
       .parse = ParseModels<Protocol::kCohere>,
       .show = [](const ServeConfig&) { return std::string(); }},
  };
}

}  // namespace vectron::server
