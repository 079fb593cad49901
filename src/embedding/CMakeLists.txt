vectron_library(vectron_embedding
  COLD
  SOURCES
    http_embedder.cc
    model_queue.cc
    openai_protocol.cc
    provider_client.cc
    rerank_protocol.cc
    retry_cache.cc
  DEPS vectron_model vectron_net_http)
