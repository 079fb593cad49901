vectron_library(vectron_index
  SOURCES
    bulk/bulk_builder.cc
    bulk/candidate_search.cc
    bulk/distance_matrix.cc
    checkpoint/checkpoint_file.cc
    checkpoint/checkpoint_reader.cc
    checkpoint/checkpoint_writer.cc
    checkpoint/rate_limited_file.cc
    checkpoint/spanning_tree_restorer.cc
    checkpoint/vector_restorer.cc
    quantization_noise.cc
    code_store.cc
    components.cc
    external_vectors.cc
    filter/filtered_graph_search.cc
    filter/slot_filter.cc
    free_slots.cc
    graph/consolidator.cc
    graph/graph.cc
    graph/entry_points.cc
    graph/graph_builder.cc
    graph/neighbor_selector.cc
    graph/graph_search.cc
    graph/remaining_candidates.cc
    hnsw_index.cc
    index_core.cc
    ivf/ivf_codes.cc
    ivf/ivf_files.cc
    ivf/ivf_search.cc
    ivf/ivf_tree.cc
    ivf/ivf_updater.cc
    ivf/ivf_writer.cc
    kernels/kernels.cc
    kernels/kernels_scalar.cc
    memory/epoch.cc
    memory/slab.cc
    memory/slab_array.cc
    metric_space.cc
    multi/multi_checkpoint.cc
    multi/multi_index.cc
    dot_product_scale.cc
    postings/index_file.cc
    postings/live_numbers.cc
    postings/max_score.cc
    postings/number_set.cc
    postings/page_cache.cc
    postings/posting_list.cc
    postings/postings.cc
    postings/segment.cc
    postings/segment_builder.cc
    postings/sparse_vector.cc
    quantizer.cc
    rabitq_quantizer.cc
    random_rotation.cc
    search/quantization_error_model.cc
    search/example_search.cc
    search/full_scan.cc
    search/low_bit_rescorer.cc
    search/search_plan.cc
    search/searcher.cc
    unindexed_queue.cc
    vector_space.cc
    vector_store.cc
  DEPS vectron_model roaring::roaring)

# The index has loops that only -O3 vectorizes and unrolls.
target_compile_options(vectron_index PRIVATE $<$<CONFIG:Release>:-O3>)

# Each file of kernels is compiled for its own instruction set.
if(CMAKE_SYSTEM_PROCESSOR MATCHES "x86_64|AMD64")
  target_sources(vectron_index PRIVATE
    kernels/kernels_avx2.cc kernels/kernels_avx512.cc kernels/kernels_avx512_vnni.cc)
  set(avx512 -mavx2 -mfma -mavx512f -mavx512bw -mavx512vl -mavx512dq)
  set_source_files_properties(kernels/kernels_avx2.cc PROPERTIES COMPILE_OPTIONS "-mavx2;-mfma")
  set_source_files_properties(kernels/kernels_avx512.cc PROPERTIES COMPILE_OPTIONS "${avx512}")
  set_source_files_properties(kernels/kernels_avx512_vnni.cc PROPERTIES
    COMPILE_OPTIONS "${avx512};-mavx512vnni")
elseif(CMAKE_SYSTEM_PROCESSOR MATCHES "aarch64|arm64")
  target_sources(vectron_index PRIVATE kernels/kernels_neon.cc kernels/kernels_neon_dotprod.cc)
  set_source_files_properties(kernels/kernels_neon_dotprod.cc PROPERTIES
    COMPILE_OPTIONS "-march=armv8.2-a+dotprod")
endif()

vectron_test(index_test
  OPTIMIZED
  SOURCES
    bulk/bulk_builder_test.cc
    bulk/distance_matrix_test.cc
    checkpoint/checkpoint_test.cc
    deletion_test.cc
    filter/filter_test.cc
    free_slots_test.cc
    graph/candidate_pool_test.cc
    graph/graph_test.cc
    graph/entry_points_test.cc
    graph/visited_test.cc
    hnsw_index_test.cc
    ivf/ivf_test.cc
    kernels/kernels_test.cc
    low_bit_index_test.cc
    magnitudes_test.cc
    multi/multi_index_test.cc
    postings/postings_test.cc
    quantizer_test.cc
    rabitq_quantizer_test.cc
    reachability_test.cc
    recall_test.cc
    search/example_search_test.cc
    search/full_scan_test.cc
    search/search_plan_test.cc
    search/search_test.cc
    testing/fixtures.cc
    testing/synthetic_datasets.cc
    vectors_on_disk_test.cc
  DEPS vectron_index roaring::roaring ZLIB::ZLIB
  SINGLE_THREADED
  SHARDS 4
  TIMEOUT 600)

vectron_test(index_threads_test
  OPTIMIZED
  SOURCES
    bulk/bulk_threads_test.cc
    checkpoint/checkpoint_runs_test.cc
    memory/epoch_test.cc
    stress_test.cc
    testing/fixtures.cc
    vector_store_test.cc
  DEPS vectron_index ZLIB::ZLIB
  TIMEOUT 300)
