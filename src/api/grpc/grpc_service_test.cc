#include "api/grpc/grpc_service.h"

#include <gmock/gmock.h>
#include <google/rpc/error_details.pb.h>
#include <grpcpp/generic/generic_stub.h>
#include <gtest/gtest.h>

#include <limits>

#include "base/runtime.h"
#include "base/thread.h"
#include "gateway/testing/fake_cluster.h"
#include "net/grpc/grpc_server.h"
#include "net/grpc/service.h"
#include "net/grpc/status.h"
#include "net/testing/grpcpp_client.h"
#include "telemetry/request_observer.h"
#include "vectron/v1/vectron.grpc.pb.h"

// Tests the service over loopback with a real client, server and gateway.

namespace vectron::api {
namespace {

using std::chrono::milliseconds;
using ::testing::HasSubstr;
using ::testing::StartsWith;
namespace v1 = ::vectron::v1;

constexpr float kNaN = std::numeric_limits<float>::quiet_NaN();

class GrpcServiceTest : public ::testing::Test {
 protected:
  void SetUp() override {
    Limits limits;
    limits.request_bytes_max = 4 << 20;
    gateway::GatewayOptions options = cluster_.OptionsFor(SystemRuntime());
    options.limits = limits;
    gateway_ = gateway::MakeGateway(std::move(options));
    access_ = std::make_unique<auth::AccessControl>(auth::AccessControlOptions{
        .gateway = gateway_.get(), .clock = &SystemRuntime(), .observer = &observer_});
    service_ = MakeGrpcService({.access = access_.get(),
                                .runtime = &SystemRuntime(),
                                .limits = limits,
                                .decode_budget = decode_budget_});
    auto server = net::GrpcServer::Start(
        &SystemRuntime(), {.listen = "127.0.0.1:0", .message_bytes_max = limits.request_bytes_max},
        {service_.get()});
    ASSERT_TRUE(server.ok()) << server.status();
    server_ = *std::move(server);
    channel_ = net::MakeGrpcppChannel(server_->address());
    stub_ = v1::Vectron::NewStub(channel_);
  }

  void TearDown() override { server_->Shutdown(milliseconds(1000)); }

  // Calls a method and returns the status that the client receives.
  template <typename Method, typename Request, typename Response>
  grpc::Status Call(Method method, const Request& request, Response* response,
                    milliseconds timeout = milliseconds(10'000)) {
    grpc::ClientContext context;
    net::SetTimeout(timeout, &context);
    return ((*stub_).*method)(&context, request, response);
  }
  template <typename Response, typename Method, typename Request>
  Status CallStatus(Method method, const Request& request) {
    Response response;
    return net::FromGrpcStatus(Call(method, request, &response));
  }

  void Create(uint32_t shard_count, v1::Metric metric = v1::METRIC_L2) {
    v1::CreateCollectionRequest request;
    request.mutable_config()->set_name("c");
    request.mutable_config()->set_shard_count(shard_count);
    v1::VectorConfig* vector = request.mutable_config()->add_vectors();
    vector->set_dimension(2);
    vector->set_metric(metric);
    v1::CreateCollectionResponse response;
    const grpc::Status status = Call(&v1::Vectron::Stub::CreateCollection, request, &response);
    ASSERT_TRUE(status.ok()) << status.error_message();
    EXPECT_EQ(response.collection().shards_size(), static_cast<int>(shard_count));
  }

  static v1::Point* AddPoint(uint64_t id, std::initializer_list<float> values,
                             google::protobuf::RepeatedPtrField<v1::Point>* points) {
    v1::Point* point = points->Add();
    point->mutable_id()->set_number(id);
    point->mutable_vector()->Add(values.begin(), values.end());
    return point;
  }

  static v1::StoreVectorRequest MakeStoreRequest(uint64_t first, uint64_t count) {
    v1::StoreVectorRequest request;
    request.set_collection("c");
    for (uint64_t id = first; id < first + count; ++id) {
      AddPoint(id, {static_cast<float>(id), 1}, request.mutable_points());
    }
    return request;
  }

  Status StoreStatus(const v1::StoreVectorRequest& request) {
    return CallStatus<v1::WriteResponse>(&v1::Vectron::Stub::StoreVector, request);
  }

  static v1::SearchRequest Query(std::initializer_list<float> values, uint32_t k) {
    v1::SearchRequest request;
    request.set_collection("c");
    v1::Query* query = request.add_queries();
    query->mutable_vector()->Add(values.begin(), values.end());
    query->set_k(k);
    return request;
  }

  Status SearchStatus(const v1::SearchRequest& request) {
    return CallStatus<v1::SearchResponse>(&v1::Vectron::Stub::Search, request);
  }

  Budget::Options decode_budget_;  // Read by SetUp.
  gateway::FakeCluster cluster_{3};
  std::unique_ptr<gateway::Gateway> gateway_;
  telemetry::RequestObserver observer_{{}, &SystemRuntime(), &cluster_.metrics};
  std::unique_ptr<auth::AccessControl> access_;
  std::unique_ptr<net::Service> service_;
  std::unique_ptr<net::GrpcServer> server_;
  std::shared_ptr<grpc::Channel> channel_;
  std::unique_ptr<v1::Vectron::Stub> stub_;
};

TEST_F(GrpcServiceTest, StoresSearchesGetsAndDeletes) {
  Create(2);
  v1::StoreVectorRequest store = MakeStoreRequest(0, 20);
  store.mutable_points(5)->set_payload(R"({ "a" : 1.50, "b":["x"] })");
  v1::Point* text_id_point = store.add_points();
  text_id_point->mutable_id()->set_text("hello");
  text_id_point->add_vector(5.1f);
  text_id_point->add_vector(1);
  v1::WriteResponse stored;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::StoreVector, store, &stored).ok());
  EXPECT_EQ(stored.changed_count(), 21u);
  EXPECT_EQ(stored.token().shards_size(), 2);

  v1::SearchRequest search = Query({5, 1}, 3);
  search.mutable_select()->set_payload(true);
  search.mutable_select()->set_vectors(true);
  v1::SearchResponse found;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::Search, search, &found).ok());
  ASSERT_EQ(found.results_size(), 1);
  ASSERT_EQ(found.results(0).points_size(), 3);
  const v1::ScoredRecord& best = found.results(0).points(0);
  EXPECT_EQ(best.id().number(), 5u);
  EXPECT_EQ(best.score(), 0);
  EXPECT_EQ(best.payload(), R"({ "a" : 1.50, "b":["x"] })");
  ASSERT_EQ(best.vector_size(), 2);
  EXPECT_EQ(best.vector(0), 5);
  EXPECT_EQ(found.results(0).points(1).id().text(), "hello");

  v1::GetVectorsRequest get;
  get.set_collection("c");
  get.add_ids()->set_text("hello");
  get.add_ids()->set_number(1000);
  get.add_ids()->set_number(7);
  v1::GetVectorsResponse get_response;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::GetVectors, get, &get_response).ok());
  ASSERT_EQ(get_response.points_size(), 2);
  EXPECT_EQ(get_response.points(0).id().text(), "hello");
  EXPECT_EQ(get_response.points(1).id().number(), 7u);
  EXPECT_GT(get_response.points(1).version(), 0u);
  EXPECT_EQ(get_response.points(1).vector_size(), 0);

  v1::DeleteVectorsRequest remove;
  remove.set_collection("c");
  *remove.mutable_ids() = get.ids();
  ASSERT_TRUE(Call(&v1::Vectron::Stub::DeleteVectors, remove, &stored).ok());
  EXPECT_EQ(stored.changed_count(), 2u);
  v1::CountRequest count;
  count.set_collection("c");
  v1::CountResponse count_response;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::Count, count, &count_response).ok());
  EXPECT_EQ(count_response.count(), 19u);
}

TEST_F(GrpcServiceTest, SparseVectorsRoundTrip) {
  v1::CreateCollectionRequest create;
  create.mutable_config()->set_name("c");
  v1::VectorConfig* words = create.mutable_config()->add_vectors();
  words->set_name("words");
  words->set_kind(v1::VECTOR_KIND_SPARSE);
  v1::CreateCollectionResponse created;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::CreateCollection, create, &created).ok());
  v1::StoreVectorRequest store;
  store.set_collection("c");
  v1::Point* point = store.add_points();
  point->mutable_id()->set_number(1);
  v1::NamedVector* vector = point->add_vectors();
  vector->set_name("words");
  for (const uint32_t index : {7u, 4'000'000'000u}) {
    vector->add_indices(index);
    vector->add_values(0.5F);
  }
  v1::WriteResponse stored;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::StoreVector, store, &stored).ok());
  v1::SearchRequest search;
  search.set_collection("c");
  search.mutable_select()->set_vectors(true);
  v1::Query* query = search.add_queries();
  query->set_vector_name("words");
  query->set_k(1);
  query->add_vector(1);
  query->add_indices(7);
  v1::SearchResponse found;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::Search, search, &found).ok());
  ASSERT_EQ(found.results(0).points_size(), 1);
  EXPECT_EQ(found.results(0).points(0).vectors(0).SerializeAsString(), vector->SerializeAsString());
}

TEST_F(GrpcServiceTest, ScrollsPageByPage) {
  Create(3);
  v1::WriteResponse stored;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::StoreVector, MakeStoreRequest(0, 25), &stored).ok());
  v1::ScrollRequest request;
  request.set_collection("c");
  request.set_limit(10);
  uint64_t expected = 0;
  for (int pages = 1;; ++pages) {
    v1::ScrollResponse page;
    ASSERT_TRUE(Call(&v1::Vectron::Stub::Scroll, request, &page).ok());
    for (const v1::Record& record : page.points()) EXPECT_EQ(record.id().number(), expected++);
    if (!page.has_next()) {
      EXPECT_EQ(pages, 3);
      break;
    }
    *request.mutable_from() = page.next();
  }
  EXPECT_EQ(expected, 25u);
}

TEST_F(GrpcServiceTest, DifferentUuidFormatsIdentifySamePoint) {
  const std::string canonical = "aaaaaaaa-0000-4000-8000-00000000000f";
  const std::vector<std::string> notations = {"AAAAAAAA-0000-4000-8000-00000000000F",
                                              "aaaaaaaa000040008000-00000000000f",  // Not a UUID.
                                              "{aaaaaaaa-0000-4000-8000-00000000000f}",
                                              "AAAAAAAA00004000800000000000000f", canonical};
  Create(2);
  v1::StoreVectorRequest store;
  store.set_collection("c");
  for (const std::string& notation : notations) {
    AddPoint(0, {1, 1}, store.mutable_points())->mutable_id()->set_text(notation);
  }
  v1::WriteResponse stored;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::StoreVector, store, &stored).ok());

  v1::ScrollRequest scroll;
  scroll.set_collection("c");
  scroll.set_limit(1);
  v1::ScrollResponse page;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::Scroll, scroll, &page).ok());
  EXPECT_EQ(page.points(0).id().text(), canonical);
  EXPECT_EQ(page.next().text(), notations[1]);
  *scroll.mutable_from() = page.next();
  ASSERT_TRUE(Call(&v1::Vectron::Stub::Scroll, scroll, &page).ok());
  EXPECT_FALSE(page.has_next());
  // A UUID in the cursor is normalized too. As written, this one would sort before all the ids.
  scroll.mutable_from()->set_text("BBBBBBBB-0000-4000-8000-000000000000");
  ASSERT_TRUE(Call(&v1::Vectron::Stub::Scroll, scroll, &page).ok());
  EXPECT_EQ(page.points_size(), 0);

  v1::DeleteVectorsRequest remove;
  remove.set_collection("c");
  remove.add_ids()->set_text(notations[0]);
  ASSERT_TRUE(Call(&v1::Vectron::Stub::DeleteVectors, remove, &stored).ok());
  EXPECT_EQ(stored.changed_count(), 1u);
}

TEST_F(GrpcServiceTest, ReportsCollectionsAndClusterStatus) {
  Create(2, v1::METRIC_COSINE);
  v1::GetCollectionRequest get;
  get.set_name("c");
  v1::GetCollectionResponse get_response;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::GetCollection, get, &get_response).ok());
  const v1::VectorConfig& vector = get_response.collection().config().vectors(0);
  EXPECT_EQ(vector.metric(), v1::METRIC_COSINE);
  EXPECT_EQ(vector.quantization(), v1::QUANTIZATION_AUTO);
  EXPECT_EQ(vector.hnsw().m(), 16u);
  EXPECT_EQ(get_response.collection().config().replication_factor(), 1u);
  EXPECT_EQ(get_response.collection().shards(1).hash_last(), ~uint64_t{0});
  v1::ListCollectionsResponse list;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::ListCollections, v1::ListCollectionsRequest(), &list).ok());
  ASSERT_EQ(list.collections_size(), 1);
  EXPECT_EQ(list.collections(0).config().name(), "c");
  v1::ClusterStatusResponse cluster;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::ClusterStatus, v1::ClusterStatusRequest(), &cluster).ok());
  EXPECT_EQ(cluster.cluster_id(), "fake");
  ASSERT_EQ(cluster.workers_size(), 3);
  EXPECT_EQ(cluster.workers(0).state(), v1::WORKER_STATE_UP);
  ASSERT_EQ(cluster.groups_size(), 3);
  EXPECT_EQ(cluster.groups(2).shard_id(), get_response.collection().shards(1).id());
  v1::ChangeClusterRequest change;
  change.mutable_drain_node()->set_node_id(2);
  v1::ChangeClusterResponse changed;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::ChangeCluster, change, &changed).ok());
  EXPECT_EQ(changed.map_version(), cluster.map_version());
  EXPECT_EQ(cluster_.Changes().size(), 1u);
  change.clear_change();
  EXPECT_EQ(
      ReasonOf(CallStatus<v1::ChangeClusterResponse>(&v1::Vectron::Stub::ChangeCluster, change)),
      Reason::kInvalidArgument);
  v1::DropCollectionRequest drop;
  drop.set_name("c");
  v1::DropCollectionResponse dropped;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::DropCollection, drop, &dropped).ok());
  EXPECT_TRUE(dropped.existed());
  ASSERT_TRUE(Call(&v1::Vectron::Stub::DropCollection, drop, &dropped).ok());
  EXPECT_FALSE(dropped.existed());
  EXPECT_EQ(ReasonOf(CallStatus<v1::GetCollectionResponse>(&v1::Vectron::Stub::GetCollection, get)),
            Reason::kCollectionNotFound);
}

TEST_F(GrpcServiceTest, PayloadIndexOptionsRoundTrip) {
  Create(1);
  v1::CreatePayloadIndexRequest create;
  create.set_collection("c");
  create.set_field("a.b");
  const auto error_of = [&] {
    return CallStatus<v1::CreatePayloadIndexResponse>(&v1::Vectron::Stub::CreatePayloadIndex,
                                                      create);
  };
  EXPECT_THAT(std::string(error_of().message()), StartsWith("the payload index type is"));
  // 257 would become the valid type 1 if it were truncated to a byte.
  create.mutable_index()->set_type(static_cast<v1::PayloadType>(257));
  EXPECT_EQ(ReasonOf(error_of()), Reason::kInvalidArgument);
  create.mutable_index()->set_type(v1::PAYLOAD_TYPE_TEXT);
  create.mutable_index()->set_memory(v1::MEMORY_PLACEMENT_CACHED);
  create.mutable_index()->mutable_text()->set_tokenizer(v1::TOKENIZER_MULTILINGUAL);
  create.mutable_index()->mutable_text()->set_lowercase(false);
  v1::CreatePayloadIndexResponse created;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::CreatePayloadIndex, create, &created).ok());
  EXPECT_GT(created.map_version(), 0u);

  v1::GetCollectionRequest get;
  get.set_name("c");
  v1::GetCollectionResponse get_response;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::GetCollection, get, &get_response).ok());
  EXPECT_EQ(get_response.collection().payload_schema().at("a.b").SerializeAsString(),
            create.index().SerializeAsString());

  v1::DropPayloadIndexRequest drop;
  drop.set_collection("c");
  drop.set_field("a.b");
  v1::DropPayloadIndexResponse dropped;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::DropPayloadIndex, drop, &dropped).ok());
  ASSERT_TRUE(Call(&v1::Vectron::Stub::GetCollection, get, &get_response).ok());
  EXPECT_EQ(get_response.collection().payload_schema_size(), 0);
}

TEST_F(GrpcServiceTest, RejectsInvalidPoints) {
  Create(1);
  v1::StoreVectorRequest request = MakeStoreRequest(0, 3);
  request.mutable_points(2)->add_vector(1);
  EXPECT_EQ(StoreStatus(request).message(), "point 2 (id 2): vector: dimension 3, expected 2");
  request = MakeStoreRequest(0, 3);
  request.mutable_points(1)->set_vector(0, kNaN);
  EXPECT_EQ(StoreStatus(request).message(), "point 1 (id 1): vector: component 0 is NaN");
  request.mutable_points(1)->set_vector(0, std::numeric_limits<float>::infinity());
  EXPECT_EQ(StoreStatus(request).message(), "point 1 (id 1): vector: component 0 is infinite");
  EXPECT_EQ(StoreStatus(MakeStoreRequest(0, 0)).message(), "the request has no points");
  request = MakeStoreRequest(0, 3);
  request.mutable_points(1)->clear_id();
  EXPECT_EQ(StoreStatus(request).message(),
            "point 1: the id is missing: set either number or text");
  request.mutable_points(1)->mutable_id()->set_text(std::string(513, 'x'));
  EXPECT_EQ(ReasonOf(StoreStatus(request)), Reason::kLimitExceeded);
  request.mutable_points(1)->mutable_id()->set_text("");
  EXPECT_EQ(StoreStatus(request).message(), "point 1: a point id must not be empty");
  request = MakeStoreRequest(0, 3);
  request.mutable_points(0)->set_payload("[1]");
  EXPECT_THAT(std::string(StoreStatus(request).message()), StartsWith("point 0 (id 0): payload"));
  request.mutable_points(0)->set_payload(R"({"a":)" + std::string(100, '[') +
                                         std::string(100, ']') + "}");
  EXPECT_EQ(ReasonOf(StoreStatus(request)), Reason::kLimitExceeded);
  request.mutable_points(0)->set_payload(R"({"a":")" + std::string(1 << 20, 'x') + R"("})");
  EXPECT_EQ(ReasonOf(StoreStatus(request)), Reason::kLimitExceeded);
  request = MakeStoreRequest(0, 3);
  request.mutable_points(0)->add_vectors()->set_name("other");
  EXPECT_THAT(std::string(StoreStatus(request).message()),
              HasSubstr("has no vector field 'other'"));
  request = MakeStoreRequest(0, 3);
  request.set_collection("nowhere");
  EXPECT_EQ(ReasonOf(StoreStatus(request)), Reason::kCollectionNotFound);
  for (const std::string& name : {std::string("../x"), std::string(), std::string(256, 'x')}) {
    request.set_collection(name);
    EXPECT_EQ(StoreStatus(request).code(), absl::StatusCode::kInvalidArgument) << name;
  }
  EXPECT_TRUE(cluster_.Writes().empty());
}

TEST_F(GrpcServiceTest, LastDuplicateIdWins) {
  Create(2);
  v1::StoreVectorRequest request = MakeStoreRequest(0, 3);
  AddPoint(1, {77, 7}, request.mutable_points());
  v1::WriteResponse stored;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::StoreVector, request, &stored).ok());
  v1::SearchResponse found;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::Search, Query({77, 7}, 1), &found).ok());
  EXPECT_EQ(found.results(0).points(0).id().number(), 1u);
  EXPECT_EQ(found.results(0).points(0).score(), 0);
}

TEST_F(GrpcServiceTest, RejectsInvalidSearches) {
  Create(1);
  EXPECT_EQ(SearchStatus(Query({1}, 3)).message(), "vector: dimension 1, expected 2");
  EXPECT_EQ(SearchStatus(Query({1, kNaN}, 3)).message(), "vector: component 1 is NaN");
  EXPECT_EQ(SearchStatus(Query({1, 1}, 0)).message(), "k is 0, it must be at least 1");
  v1::SearchRequest request = Query({1, 1}, UINT32_MAX);
  request.mutable_queries(0)->set_ef(UINT32_MAX);
  EXPECT_TRUE(SearchStatus(request).ok());
  request = Query({1, 1}, 3);
  request.mutable_queries(0)->set_vector_name("other");
  EXPECT_THAT(std::string(SearchStatus(request).message()), HasSubstr("no vector field 'other'"));
  request.clear_queries();
  EXPECT_EQ(SearchStatus(request).message(), "the request has no queries");
  request = Query({1, 1}, 3);
  request.mutable_read()->set_consistency(static_cast<v1::Consistency>(9));
  EXPECT_EQ(SearchStatus(request).message(), "unknown consistency 9");
  request = Query({1, 1}, 3);
  request.set_collection("nowhere");
  EXPECT_EQ(ReasonOf(SearchStatus(request)), Reason::kCollectionNotFound);
  v1::ScrollRequest scroll;
  scroll.set_collection("c");
  EXPECT_EQ(CallStatus<v1::ScrollResponse>(&v1::Vectron::Stub::Scroll, scroll).message(),
            "limit is 0, it must be at least 1");
}

TEST_F(GrpcServiceTest, RejectsInvalidCollections) {
  const auto error_of = [&](const v1::CreateCollectionRequest& request) {
    return CallStatus<v1::CreateCollectionResponse>(&v1::Vectron::Stub::CreateCollection, request);
  };
  v1::CreateCollectionRequest request;
  v1::CollectionConfig* config = request.mutable_config();
  config->set_name("c");
  config->add_vectors()->set_dimension(2);
  EXPECT_THAT(std::string(error_of(request).message()), StartsWith("vector '': metric is missing"));
  config->mutable_vectors(0)->set_metric(static_cast<v1::Metric>(77));
  EXPECT_EQ(error_of(request).message(), "vector '': unknown metric 77");
  config->mutable_vectors(0)->set_metric(v1::METRIC_DOT);
  config->mutable_vectors(0)->set_dimension(65'536);
  EXPECT_EQ(ReasonOf(error_of(request)), Reason::kLimitExceeded);
  config->mutable_vectors(0)->set_dimension(2);
  for (const std::string& name : {std::string("../x"), std::string(), std::string(256, 'x')}) {
    config->set_name(name);
    EXPECT_EQ(error_of(request).code(), absl::StatusCode::kInvalidArgument) << name;
  }
  config->set_name("c");
  EXPECT_TRUE(error_of(request).ok());
  config->mutable_vectors(0)->set_dimension(3);
  EXPECT_EQ(ReasonOf(error_of(request)), Reason::kCollectionExists);
}

TEST_F(GrpcServiceTest, ErrorsCarryErrorInfo) {
  v1::SearchResponse response;
  const grpc::Status status = Call(&v1::Vectron::Stub::Search, Query({1, 1}, 3), &response);
  EXPECT_EQ(status.error_code(), grpc::StatusCode::NOT_FOUND);
  google::rpc::ErrorInfo info;
  ASSERT_TRUE(net::FindDetail(status, &info));
  EXPECT_EQ(info.domain(), "vectron");
  EXPECT_EQ(info.reason(), "COLLECTION_NOT_FOUND");
}

TEST_F(GrpcServiceTest, ConnectionSurvivesOversizedMessage) {
  Create(1);
  v1::StoreVectorRequest request = MakeStoreRequest(0, 1);
  request.mutable_points(0)->set_payload(std::string(5 << 20, 'x'));
  EXPECT_EQ(StoreStatus(request).code(), absl::StatusCode::kResourceExhausted);
  EXPECT_TRUE(StoreStatus(MakeStoreRequest(0, 1)).ok());
}

TEST_F(GrpcServiceTest, RejectsUnparsableMessage) {
  grpc::GenericStub generic(channel_);
  grpc::ClientContext context;
  net::SetTimeout(milliseconds(10'000), &context);
  const grpc::Slice slice("\xff\xff\xff garbage");
  const grpc::ByteBuffer request(&slice, 1);
  grpc::CompletionQueue queue;
  grpc::ByteBuffer response;
  grpc::Status status;
  auto call = generic.PrepareUnaryCall(&context, "/vectron.v1.Vectron/Search", request, &queue);
  call->StartCall();
  call->Finish(&response, &status, nullptr);
  void* tag = nullptr;
  bool ok = false;
  ASSERT_TRUE(queue.Next(&tag, &ok));
  EXPECT_FALSE(status.ok());
  queue.Shutdown();
  while (queue.Next(&tag, &ok)) {
  }
  Create(1);
  EXPECT_TRUE(SearchStatus(Query({1, 1}, 1)).ok());
}

TEST_F(GrpcServiceTest, PartiallyFailedWriteReportsOutcomePerPoint) {
  Create(2);
  const cluster::CollectionInfo info = cluster_.Info("c");
  cluster_.Inject(info.shards[1].id, {MakeError(Reason::kDiskFull, "disk full")});
  const v1::StoreVectorRequest request = MakeStoreRequest(0, 40);
  v1::WriteResponse response;
  const grpc::Status status = Call(&v1::Vectron::Stub::StoreVector, request, &response);
  EXPECT_EQ(ReasonOf(net::FromGrpcStatus(status)), Reason::kDiskFull);
  v1::WriteOutcome outcome;
  ASSERT_TRUE(net::FindDetail(status, &outcome));
  EXPECT_EQ(outcome.done_count() + outcome.not_done_count(), 40u);
  EXPECT_EQ(outcome.unknown_count(), 0u);
  ASSERT_EQ(outcome.outcomes().size(), 10u);  // Two bits for each of the 40 points.
  for (uint64_t i = 0; i < 40; ++i) {
    const int expected = info.shards[0].range.Contains(PointId(i).ShardingHash())
                             ? v1::WriteOutcome::POINT_OUTCOME_DONE
                             : v1::WriteOutcome::POINT_OUTCOME_NOT_DONE;
    EXPECT_EQ((outcome.outcomes()[i / 4] >> (2 * (i % 4))) & 3, expected) << i;
  }
}

TEST_F(GrpcServiceTest, PerPointOutcomesOfLargeWriteFitInGrpcTrailers) {
  Create(2);
  cluster_.Inject(cluster_.Info("c").shards[1].id, {MakeError(Reason::kDiskFull, "disk full")});
  v1::WriteResponse response;
  const grpc::Status status =
      Call(&v1::Vectron::Stub::StoreVector, MakeStoreRequest(0, 10'000), &response);
  EXPECT_EQ(ReasonOf(net::FromGrpcStatus(status)), Reason::kDiskFull);
  v1::WriteOutcome outcome;
  ASSERT_TRUE(net::FindDetail(status, &outcome));
  EXPECT_EQ(outcome.outcomes().size(), 2'500u);
}

TEST_F(GrpcServiceTest, PropagatesDeadlinesToWorkers) {
  Create(1);
  v1::SearchResponse response;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::Search, Query({1, 1}, 1), &response).ok());
  Deadline deadline = cluster_.Reads().back().second.deadline;
  EXPECT_GT(deadline, SystemRuntime().Now() + milliseconds(5'000));
  // gRPC rounds timeouts up by as much as 1%.
  EXPECT_LE(deadline, SystemRuntime().Now() + milliseconds(10'200));
  // Without a deadline, the gateway's default of 10 s for reads applies.
  grpc::ClientContext context;
  ASSERT_TRUE(stub_->Search(&context, Query({1, 1}, 1), &response).ok());
  deadline = cluster_.Reads().back().second.deadline;
  EXPECT_LE(deadline, SystemRuntime().Now() + milliseconds(10'000));

  cluster_.Inject(cluster_.Info("c").shards[0].id, {MakeError(Reason::kUnavailable, "x")}, 1000);
  const grpc::Status timed_out =
      Call(&v1::Vectron::Stub::Search, Query({1, 1}, 1), &response, milliseconds(100));
  EXPECT_FALSE(timed_out.ok());
}

TEST_F(GrpcServiceTest, CancelledSearchIsNotRetried) {
  Create(1);
  cluster_.Inject(cluster_.Info("c").shards[0].id, {MakeError(Reason::kUnavailable, "electing")},
                  1'000'000);
  grpc::ClientContext context;
  v1::SearchResponse response;
  grpc::Status status;
  std::atomic<bool> completed = false;
  const v1::SearchRequest request = Query({1, 2}, 1);
  stub_->async()->Search(&context, &request, &response, [&](grpc::Status s) {
    status = s;
    completed = true;
  });
  const auto wait = [](auto condition) {
    const TimePoint until = SystemRuntime().Now() + std::chrono::seconds(10);
    while (!condition() && SystemRuntime().Now() < until) {
      SystemRuntime().SleepFor(milliseconds(1));
    }
    return condition();
  };
  ASSERT_TRUE(wait([&] { return cluster_.Reads().size() > 2; }));
  EXPECT_NE(cluster_.Reads()[0].second.cancelled, nullptr);
  context.TryCancel();
  ASSERT_TRUE(wait([&] { return completed.load(); }));
  EXPECT_EQ(status.error_code(), grpc::StatusCode::CANCELLED);
  // The gateway stops retrying and counts the request as cancelled.
  EXPECT_TRUE(wait([&] {
    return RenderMetrics(cluster_.metrics)
        .contains("vectron_gateway_requests_total{operation=\"search\",reason=\"CANCELLED\"} 1");
  }));
}

TEST_F(GrpcServiceTest, StreamsBatchesAndAcknowledgesEach) {
  Create(2);
  grpc::ClientContext context;
  auto stream = stub_->StoreVectors(&context);
  constexpr uint64_t kCount = 50;
  for (uint64_t i = 0; i < kCount; ++i) {
    v1::StoreVectorsRequest message;
    if (i == 0) message.set_collection("c");
    *message.mutable_points() = MakeStoreRequest(i * 100, 100).points();
    // One message is rejected, and the stream continues.
    if (i == 7) message.mutable_points(3)->add_vector(1);
    ASSERT_TRUE(stream->Write(message));
  }
  ASSERT_TRUE(stream->WritesDone());
  std::set<uint64_t> seen;
  v1::StoreVectorsResponse ack;
  while (stream->Read(&ack)) {
    EXPECT_TRUE(seen.insert(ack.message_index()).second);
    EXPECT_EQ(ack.has_error(), ack.message_index() == 7);
    if (ack.has_error()) {
      EXPECT_EQ(ack.error().reason(), "INVALID_ARGUMENT");
      EXPECT_EQ(ack.error().message(), "point 3 (id 703): vector: dimension 3, expected 2");
    } else {
      EXPECT_EQ(ack.changed_count(), 100u);
      EXPECT_EQ(ack.token().shards_size(), 2);
    }
  }
  EXPECT_TRUE(stream->Finish().ok());
  EXPECT_EQ(seen.size(), kCount);
  v1::CountRequest count;
  count.set_collection("c");
  v1::CountResponse count_response;
  ASSERT_TRUE(Call(&v1::Vectron::Stub::Count, count, &count_response).ok());
  EXPECT_EQ(count_response.count(), (kCount - 1) * 100);
}

TEST_F(GrpcServiceTest, StreamAppliesBackpressure) {
  Create(1);
  cluster_.HoldWrites();
  grpc::ClientContext context;
  auto stream = stub_->StoreVectors(&context);
  constexpr uint64_t kCount = 40;
  Thread writer("writer", ThreadPriority::kNormal, [&] {
    for (uint64_t i = 0; i < kCount; ++i) {
      v1::StoreVectorsRequest message;
      message.set_collection("c");
      *message.mutable_points() = MakeStoreRequest(i, 1).points();
      EXPECT_TRUE(stream->Write(message));
    }
    EXPECT_TRUE(stream->WritesDone());
  });
  // The server must stop reading the stream once 8 writes (stream_writes_max) are in flight. Wait
  // for 8 writes, and then a little longer to check that no further write arrives.
  Mutex mutex;
  CondVar never_notified;
  {
    MutexLock lock(mutex);
    for (int i = 0; i < 100 && cluster_.held_write_count() < 8; ++i) {
      never_notified.WaitFor(mutex, milliseconds(20));
    }
    never_notified.WaitFor(mutex, milliseconds(100));
  }
  EXPECT_EQ(cluster_.held_write_count(), 8u);
  cluster_.ReleaseWrites();
  uint64_t ack_count = 0;
  v1::StoreVectorsResponse ack;
  while (stream->Read(&ack)) ++ack_count;
  writer.Join();
  EXPECT_TRUE(stream->Finish().ok());
  EXPECT_EQ(ack_count, kCount);
}

TEST_F(GrpcServiceTest, CancelledStreamCompletesInFlightWrites) {
  Create(1);
  cluster_.HoldWrites();
  grpc::ClientContext context;
  auto stream = stub_->StoreVectors(&context);
  v1::StoreVectorsRequest message;
  message.set_collection("c");
  *message.mutable_points() = MakeStoreRequest(0, 10).points();
  ASSERT_TRUE(stream->Write(message));
  Mutex mutex;
  CondVar never_notified;
  {
    MutexLock lock(mutex);
    while (cluster_.held_write_count() == 0) never_notified.WaitFor(mutex, milliseconds(5));
  }
  context.TryCancel();
  EXPECT_EQ(stream->Finish().error_code(), grpc::StatusCode::CANCELLED);
  cluster_.ReleaseWrites();
  EXPECT_EQ(cluster_.IdsOnShard(cluster_.Info("c").shards[0].id).size(), 10u);
}

class GrpcDecodeBudgetTest : public GrpcServiceTest {
 protected:
  GrpcDecodeBudgetTest() { decode_budget_.memory_bytes_max = 1 << 10; }
};

TEST_F(GrpcDecodeBudgetTest, AppliesToEachStreamedMessage) {
  Create(1);
  grpc::ClientContext context;
  auto stream = stub_->StoreVectors(&context);
  v1::StoreVectorsRequest message;
  message.set_collection("c");
  v1::StoreVectorsResponse ack;

  *message.mutable_points() = MakeStoreRequest(0, 10'000).points();
  ASSERT_TRUE(stream->Write(message));
  ASSERT_TRUE(stream->Read(&ack));
  EXPECT_EQ(ack.error().reason(), "LIMIT_EXCEEDED");
  EXPECT_THAT(ack.error().message(), HasSubstr("memory budget"));

  // The stream remembers the collection name from the first message, although it was rejected.
  message.clear_collection();
  *message.mutable_points() = MakeStoreRequest(0, 1).points();
  ASSERT_TRUE(stream->Write(message));
  ASSERT_TRUE(stream->Read(&ack));
  EXPECT_EQ(ack.changed_count(), 1u);
  ASSERT_TRUE(stream->WritesDone());
  EXPECT_TRUE(stream->Finish().ok());
}

TEST_F(GrpcServiceTest, StreamRejectsMissingCollectionName) {
  grpc::ClientContext context;
  auto stream = stub_->StoreVectors(&context);
  v1::StoreVectorsRequest message;
  *message.mutable_points() = MakeStoreRequest(0, 1).points();
  ASSERT_TRUE(stream->Write(message));
  ASSERT_TRUE(stream->WritesDone());
  v1::StoreVectorsResponse ack;
  ASSERT_TRUE(stream->Read(&ack));
  EXPECT_EQ(ack.error().message(), "collection name must not be empty");
  EXPECT_TRUE(stream->Finish().ok());
}

}  // namespace
}  // namespace vectron::api
