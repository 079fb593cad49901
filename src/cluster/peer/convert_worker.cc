#include "cluster/peer/schema_data.h"
#include "cluster/peer/wire_value.h"
#include "cluster/worker_api.h"

// Wire schemas for the types in worker_api.h. New fields must be appended at the end.

namespace vectron::cluster {
namespace wire {

template <>
struct EnumRange<Consistency> {
  static constexpr Consistency kFirst = Consistency::kLinearizable;
  static constexpr Consistency kLast = Consistency::kEventual;
};
template <>
struct EnumRange<UpdateMode> {
  static constexpr UpdateMode kFirst = UpdateMode::kUpsert;
  static constexpr UpdateMode kLast = UpdateMode::kUpdateOnly;
};
template <>
struct EnumRange<ExampleScoring::Kind> {
  static constexpr auto kFirst = ExampleScoring::Kind::kBestScore;
  static constexpr auto kLast = ExampleScoring::Kind::kWeightedSum;
};

// Writes ---------------------------------------------------------------------

template <>
struct Schema<NamedVector> {
  using V = NamedVector;
  static constexpr auto kFields = FieldsOf<V>(&V::name, &V::values, &V::indices, &V::vector_count);
};

template <>
struct Schema<Point> {
  static constexpr auto kFields = FieldsOf<Point>(&Point::id, &Point::vectors, &Point::payload);
};

template <>
struct Schema<UpsertPoints> {
  static constexpr auto kFields =
      FieldsOf<UpsertPoints>(&UpsertPoints::points, &UpsertPoints::mode, &UpsertPoints::condition);
};

template <>
struct Schema<DeletePoints> {
  static constexpr auto kFields = FieldsOf<DeletePoints>(&DeletePoints::ids);
};

template <>
struct EnumRange<PayloadPath::Step::Kind> {
  static constexpr auto kFirst = PayloadPath::Step::Kind::kKey;
  static constexpr auto kLast = PayloadPath::Step::Kind::kEveryElement;
};

template <>
struct Schema<PayloadPath::Step> {
  using S = PayloadPath::Step;
  static constexpr auto kFields = FieldsOf<S>(&S::kind, &S::key, &S::element);
};

template <>
struct Schema<PayloadPath> {
  static constexpr auto kFields = FieldsOf<PayloadPath>(&PayloadPath::steps);
};

template <>
struct Schema<SetPayload> {
  static constexpr auto kFields =
      FieldsOf<SetPayload>(&SetPayload::ids, &SetPayload::payload, &SetPayload::at);
};

template <>
struct Schema<OverwritePayload> {
  static constexpr auto kFields =
      FieldsOf<OverwritePayload>(&OverwritePayload::ids, &OverwritePayload::payload);
};

template <>
struct Schema<DeletePayloadKeys> {
  using K = DeletePayloadKeys;
  static constexpr auto kFields = FieldsOf<K>(&K::ids, &K::keys, &K::paths);
};

template <>
struct Schema<ClearPayload> {
  static constexpr auto kFields = FieldsOf<ClearPayload>(&ClearPayload::ids);
};

template <>
struct Schema<UpdateVectors> {
  static constexpr auto kFields =
      FieldsOf<UpdateVectors>(&UpdateVectors::points, &UpdateVectors::condition);
};

template <>
struct Schema<DeleteVectors> {
  static constexpr auto kFields =
      FieldsOf<DeleteVectors>(&DeleteVectors::ids, &DeleteVectors::names);
};

template <>
struct EnumRange<ChangeIdSet::Kind> {
  static constexpr auto kFirst = ChangeIdSet::Kind::kReplace;
  static constexpr auto kLast = ChangeIdSet::Kind::kDelete;
};

template <>
struct Schema<ChangeIdSet> {
  using C = ChangeIdSet;
  static constexpr auto kFields = FieldsOf<C>(&C::name, &C::kind, &C::ids, &C::source);
};

template <>
struct Schema<WriteSession> {
  using S = WriteSession;
  static constexpr auto kFields = FieldsOf<S>(&S::session, &S::sequence, &S::acked_below);
};

template <>
struct Schema<CatalogStamp> {
  using S = CatalogStamp;
  static constexpr auto kFields = FieldsOf<S>(&S::version, &S::via_alias);
};

template <>
struct Schema<ShardRoute> {
  static constexpr auto kFields =
      FieldsOf<ShardRoute>(&ShardRoute::shard, &ShardRoute::version, &ShardRoute::catalog);
};

template <>
struct Schema<WriteRequest> {
  using R = WriteRequest;
  // The deadline is sent as the gRPC timeout.
  static constexpr auto kFields =
      FieldsOf<R>(&R::route, &R::session, &R::op, Local(&R::deadline), &R::not_after);
};

template <>
struct Schema<WriteResult> {
  static constexpr auto kFields =
      FieldsOf<WriteResult>(&WriteResult::index, &WriteResult::changed_count);
};

// Reads ----------------------------------------------------------------------

template <>
struct Schema<ReadOptions> {
  using R = ReadOptions;
  // The deadline is sent as the gRPC timeout, and cancellation as a stream reset.
  static constexpr auto kFields =
      FieldsOf<R>(&R::consistency, &R::min_index, Local(&R::deadline), Local(&R::cancelled),
                  Local(&R::must_offload), &R::work_max, &R::memory_bytes_max);
};

template <>
struct Schema<Select> {
  static constexpr auto kFields =
      FieldsOf<Select>(&Select::payload, &Select::vectors, &Select::vector_names,
                       &Select::payload_include, &Select::payload_exclude);
};

template <>
struct Schema<SearchQuery::Hit> {
  using H = SearchQuery::Hit;
  static constexpr auto kFields = FieldsOf<H>(&H::score, &H::id);
};

template <>
struct Schema<QueryVector> {
  static constexpr auto kFields =
      FieldsOf<QueryVector>(&QueryVector::values, &QueryVector::indices);
};

template <>
struct Schema<ExampleScoring> {
  using E = ExampleScoring;
  static constexpr auto kFields = FieldsOf<E>(&E::kind, &E::positives, &E::negatives, &E::weights);
};

template <>
struct Schema<SearchExplanation> {
  using E = SearchExplanation;
  static constexpr auto kFields =
      FieldsOf<E>(&E::plan, &E::matching_count, &E::compared_count, &E::phases_us);
};

template <>
struct Schema<SearchQuery> {
  using Q = SearchQuery;
  static constexpr auto kFields =
      FieldsOf<Q>(&Q::vector_name, &Q::vector, &Q::k, &Q::ef, &Q::exact, &Q::score_threshold,
                  &Q::after, &Q::offset, &Q::filter, &Q::indices, &Q::examples, &Q::explain);
};

template <>
struct Proxy<SharedQueries> {
  using Type = std::vector<SearchQuery>;
  static const Type& To(const SharedQueries& queries) { return queries.all(); }
  static SharedQueries From(Type queries) { return SharedQueries(std::move(queries)); }
};

template <>
struct Schema<Record> {
  using R = Record;
  static constexpr auto kFields =
      FieldsOf<R>(&R::id, &R::version, &R::vectors, &R::payload, &R::order_value);
};

template <>
struct Schema<ScoredRecord> {
  static constexpr auto kFields =
      FieldsOf<ScoredRecord>(&ScoredRecord::record, &ScoredRecord::score);
};

template <>
struct Schema<OrderBy> {
  static constexpr auto kFields =
      FieldsOf<OrderBy>(&OrderBy::path, &OrderBy::is_descending, &OrderBy::start_from);
};

template <>
struct Schema<ScrollQuery> {
  using Q = ScrollQuery;
  static constexpr auto kFields = FieldsOf<Q>(&Q::from, &Q::limit, &Q::filter, &Q::order_by,
                                              &Q::sample_seed, &Q::id_set, &Q::explain);
};

template <>
struct Schema<ScrollPage> {
  static constexpr auto kFields =
      FieldsOf<ScrollPage>(&ScrollPage::records, &ScrollPage::next, &ScrollPage::explanation);
};

template <>
struct Schema<SearchRequest> {
  using R = SearchRequest;
  static constexpr auto kFields =
      FieldsOf<R>(&R::route, &R::read, &R::queries, &R::select, &R::ef_search);
};

template <>
struct Schema<SearchResponse> {
  using R = SearchResponse;
  static constexpr auto kFields =
      FieldsOf<R>(&R::read_index, &R::seen_index, &R::results, &R::explanations, &R::work_used);
};

template <>
struct Schema<GetRequest> {
  using R = GetRequest;
  static constexpr auto kFields = FieldsOf<R>(&R::route, &R::read, &R::ids, &R::select);
};

template <>
struct Schema<GetResponse> {
  using R = GetResponse;
  static constexpr auto kFields =
      FieldsOf<R>(&R::read_index, &R::seen_index, &R::records, &R::work_used);
};

template <>
struct Schema<ScrollRequest> {
  using R = ScrollRequest;
  static constexpr auto kFields =
      FieldsOf<R>(&R::route, &R::read, &R::query, &R::select, &R::page_memory_bytes_max);
};

template <>
struct Schema<ScrollResponse> {
  using R = ScrollResponse;
  static constexpr auto kFields =
      FieldsOf<R>(&R::read_index, &R::seen_index, &R::page, &R::work_used);
};

template <>
struct Schema<CountRequest> {
  static constexpr auto kFields =
      FieldsOf<CountRequest>(&CountRequest::route, &CountRequest::read, &CountRequest::filter);
};

template <>
struct Schema<CountResponse> {
  using R = CountResponse;
  static constexpr auto kFields =
      FieldsOf<R>(&R::read_index, &R::seen_index, &R::stats, &R::work_used);
};

template <>
struct Schema<FieldAggregation> {
  static constexpr auto kFields = FieldsOf<FieldAggregation>(
      &FieldAggregation::path, &FieldAggregation::limit, &FieldAggregation::merges_uuids);
};

template <>
struct Schema<SparseIndexAggregation> {
  static constexpr auto kFields = FieldsOf<SparseIndexAggregation>(
      &SparseIndexAggregation::vector_name, &SparseIndexAggregation::indices);
};

template <>
struct Schema<IdSetAggregation> {
  static constexpr auto kFields = FieldsOf<IdSetAggregation>(&IdSetAggregation::name);
};

template <>
struct Schema<AggregationQuery> {
  static constexpr auto kFields =
      FieldsOf<AggregationQuery>(&AggregationQuery::spec, &AggregationQuery::filter);
};

template <>
struct Schema<AggregationResult> {
  static constexpr auto kFields =
      FieldsOf<AggregationResult>(&AggregationResult::point_count, &AggregationResult::counts);
};

template <>
struct Schema<AggregationRequest> {
  using R = AggregationRequest;
  static constexpr auto kFields = FieldsOf<R>(&R::route, &R::read, &R::query);
};

template <>
struct Schema<AggregationResponse> {
  using R = AggregationResponse;
  static constexpr auto kFields =
      FieldsOf<R>(&R::read_index, &R::seen_index, &R::aggregation, &R::work_used);
};

template <>
struct Schema<MarkRequest> {
  static constexpr auto kFields =
      FieldsOf<MarkRequest>(&MarkRequest::route, Local(&MarkRequest::deadline));
};

template <>
struct Schema<MarkResult> {
  static constexpr auto kFields = FieldsOf<MarkResult>(&MarkResult::index);
};

template <>
struct Schema<VerifyRequest> {
  using R = VerifyRequest;
  static constexpr auto kFields = FieldsOf<R>(&R::route, &R::read, &R::mark);
};

template <>
struct Schema<CompactRequest> {
  using R = CompactRequest;
  static constexpr auto kFields = FieldsOf<R>(&R::route, &R::read, &R::mark);
};

template <>
struct Schema<CompactResult> {
  static constexpr auto kFields = FieldsOf<CompactResult>(&CompactResult::store_bytes);
};

template <>
struct Schema<ContentHash> {
  using H = ContentHash;
  static constexpr auto kFields = FieldsOf<H>(&H::point_count, &H::low, &H::high);
};

}  // namespace wire

VECTRON_DEFINE_CODEC(WriteRequest);
VECTRON_DEFINE_CODEC(WriteResult);
VECTRON_DEFINE_CODEC(SearchRequest);
VECTRON_DEFINE_CODEC(SearchResponse);
VECTRON_DEFINE_CODEC(GetRequest);
VECTRON_DEFINE_CODEC(GetResponse);
VECTRON_DEFINE_CODEC(ScrollRequest);
VECTRON_DEFINE_CODEC(ScrollResponse);
VECTRON_DEFINE_CODEC(CountRequest);
VECTRON_DEFINE_CODEC(CountResponse);
VECTRON_DEFINE_CODEC(AggregationRequest);
VECTRON_DEFINE_CODEC(AggregationResponse);
VECTRON_DEFINE_CODEC(CompactRequest);
VECTRON_DEFINE_CODEC(CompactResult);
VECTRON_DEFINE_CODEC(MarkRequest);
VECTRON_DEFINE_CODEC(MarkResult);
VECTRON_DEFINE_CODEC(VerifyRequest);
VECTRON_DEFINE_CODEC(ContentHash);

}  // namespace vectron::cluster
