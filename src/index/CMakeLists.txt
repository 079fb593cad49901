vectron_library(vectron_index
  SOURCES
    common/checkpoint_policy.cc
    common/components.cc
    common/dot_product_scale.cc
    common/effort.cc
    common/example_search.cc
    common/index_file.cc
    common/live_numbers.cc
    common/metric_space.cc
    common/number_set.cc
    common/page_cache.cc
    common/quantizer.cc
    common/rabitq_quantizer.cc
    common/random_rotation.cc
    common/rate_limited_file.cc
    common/slot_map.cc
    factory.cc
    hnsw/bulk/bulk_builder.cc
    hnsw/bulk/candidate_search.cc
    hnsw/bulk/distance_matrix.cc
    hnsw/checkpoint/checkpoint_file.cc
    hnsw/checkpoint/checkpoint_reader.cc
    hnsw/checkpoint/checkpoint_writer.cc
    hnsw/checkpoint/spanning_tree_restorer.cc
    hnsw/checkpoint/vector_restorer.cc
    hnsw/code_store.cc
    hnsw/external_vectors.cc
    hnsw/filter/filtered_graph_search.cc
    hnsw/filter/slot_filter.cc
    hnsw/free_slots.cc
    hnsw/graph/beam_growth.cc
    hnsw/graph/consolidator.cc
    hnsw/graph/entry_points.cc
    hnsw/graph/graph.cc
    hnsw/graph/graph_builder.cc
    hnsw/graph/graph_search.cc
    hnsw/graph/neighbor_selector.cc
    hnsw/graph/remaining_candidates.cc
    hnsw/hnsw.cc
    hnsw/hnsw_index.cc
    hnsw/index_core.cc
    hnsw/memory/epoch.cc
    hnsw/memory/slab.cc
    hnsw/memory/slab_array.cc
    hnsw/quantization_noise.cc
    hnsw/search/full_scan.cc
    hnsw/search/graph_example_search.cc
    hnsw/search/low_bit_rescorer.cc
    hnsw/search/quantization_error_model.cc
    hnsw/search/search_plan.cc
    hnsw/search/searcher.cc
    hnsw/unindexed_queue.cc
    hnsw/vector_space.cc
    hnsw/vector_store.cc
    hnsw/width_choice.cc
    index.cc
    ivf/ivf_codes.cc
    ivf/ivf_directory.cc
    ivf/ivf_edits.cc
    ivf/ivf_files.cc
    ivf/ivf_index.cc
    ivf/ivf_search.cc
    ivf/ivf_tree.cc
    ivf/ivf_updater.cc
    ivf/ivf_writer.cc
    kernels/kernels.cc
    kernels/kernels_scalar.cc
    multi/multi_checkpoint.cc
    multi/multivector_set.cc
    postings/max_score.cc
    postings/posting_list.cc
    postings/postings.cc
    postings/postings_index.cc
    postings/postings_reader.cc
    postings/segment.cc
    postings/segment_builder.cc
    postings/sparse_vector.cc
    postings/terms.cc
  DEPS vectron_model vectron_proto_internal roaring::roaring)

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
    common/checkpoint_policy_test.cc
    common/effort_test.cc
    common/quantizer_test.cc
    common/rabitq_quantizer_test.cc
    hnsw/bulk/bulk_builder_test.cc
    hnsw/bulk/distance_matrix_test.cc
    hnsw/checkpoint/checkpoint_test.cc
    hnsw/deletion_test.cc
    hnsw/filter/filter_test.cc
    hnsw/free_slots_test.cc
    hnsw/graph/candidate_pool_test.cc
    hnsw/graph/entry_points_test.cc
    hnsw/graph/graph_test.cc
    hnsw/graph/visited_test.cc
    hnsw/hnsw_test.cc
    hnsw/low_bit_index_test.cc
    hnsw/magnitudes_test.cc
    hnsw/reachability_test.cc
    hnsw/recall_test.cc
    hnsw/search/full_scan_test.cc
    hnsw/search/graph_example_search_test.cc
    hnsw/search/recall_target_test.cc
    hnsw/search/search_plan_test.cc
    hnsw/search/search_test.cc
    hnsw/vectors_on_disk_test.cc
    hnsw/width_choice_test.cc
    ivf/ivf_edits_test.cc
    ivf/ivf_test.cc
    kernels/kernels_test.cc
    multi/multivector_set_test.cc
    postings/postings_test.cc
    testing/fixtures.cc
    testing/synthetic_datasets.cc
  DEPS vectron_index roaring::roaring ZLIB::ZLIB
  SINGLE_THREADED
  SHARDS 4
  TIMEOUT 600)

vectron_test(index_threads_test
  OPTIMIZED
  SOURCES
    hnsw/bulk/bulk_threads_test.cc
    hnsw/checkpoint/checkpoint_runs_test.cc
    hnsw/memory/epoch_test.cc
    hnsw/stress_test.cc
    hnsw/vector_store_test.cc
    testing/fixtures.cc
  DEPS vectron_index ZLIB::ZLIB
  TIMEOUT 300)
