import static io.qdrant.client.ConditionFactory.matchKeyword;
import static io.qdrant.client.PointIdFactory.id;
import static io.qdrant.client.QueryFactory.nearest;
import static io.qdrant.client.ValueFactory.value;
import static io.qdrant.client.VectorsFactory.vectors;

import io.grpc.Status;
import io.qdrant.client.QdrantClient;
import io.qdrant.client.QdrantGrpcClient;
import io.qdrant.client.WithPayloadSelectorFactory;
import io.qdrant.client.WithVectorsSelectorFactory;
import io.qdrant.client.grpc.Collections.Distance;
import io.qdrant.client.grpc.Collections.PayloadSchemaType;
import io.qdrant.client.grpc.Collections.VectorParams;
import io.qdrant.client.grpc.Common.Filter;
import io.qdrant.client.grpc.Points.PointStruct;
import io.qdrant.client.grpc.Points.QueryPoints;
import io.qdrant.client.grpc.Points.ScrollPoints;
import java.util.List;
import java.util.concurrent.ExecutionException;

/** Checks Qdrant's Java client against the server at HOST PORT. */
public final class ClientCheck {
  private static final String NAME = "java";

  public static void main(String[] args) throws Exception {
    var channel = QdrantGrpcClient.newBuilder(args[0], Integer.parseInt(args[1]), false).build();
    try (var client = new QdrantClient(channel)) {
      run(client);
    }
    System.out.println("all checks passed");
  }

  private static void run(QdrantClient client) throws Exception {
    check(client.healthCheckAsync().get().getTitle().equals("vectron"), "health check");
    var params = VectorParams.newBuilder().setSize(2).setDistance(Distance.Dot).build();
    client.createCollectionAsync(NAME, params).get();
    client
        .createPayloadIndexAsync(NAME, "color", PayloadSchemaType.Keyword, null, true, null, null)
        .get();
    client.upsertAsync(NAME, List.of(point(1, "red"), point(2, "red"), point(3, "blue"))).get();

    var red = Filter.newBuilder().addMust(matchKeyword("color", "red")).build();
    var query =
        QueryPoints.newBuilder()
            .setCollectionName(NAME)
            .setQuery(nearest(1f, 0f))
            .setFilter(red)
            .setWithPayload(WithPayloadSelectorFactory.enable(true))
            .setWithVectors(WithVectorsSelectorFactory.enable(true));
    var hits = client.queryAsync(query.build()).get();
    var best = hits.get(0);
    check(hits.size() == 2 && best.getId().getNum() == 2 && best.getScore() == 2, hits);
    check(best.getPayloadOrThrow("color").getStringValue().equals("red"), hits);
    check(best.getVectors().getVector().getDense().getDataList().equals(List.of(2f, 1f)), hits);

    client.deleteAsync(NAME, red).get();
    var left = client.scrollAsync(ScrollPoints.newBuilder().setCollectionName(NAME).build()).get();
    check(left.getResultCount() == 1 && left.getResult(0).getId().getNum() == 3, left);
    var info = client.getCollectionInfoAsync(NAME).get();
    check(info.getPointsCount() == 1, info);
    check(info.getConfig().getParams().getVectorsConfig().getParams().equals(params), info);

    client.deleteCollectionAsync(NAME).get();
    try {
      check(false, client.countAsync(NAME).get());
    } catch (ExecutionException error) {
      check(Status.fromThrowable(error).getCode() == Status.Code.NOT_FOUND, error);
    }
  }

  private static PointStruct point(int number, String color) {
    return PointStruct.newBuilder()
        .setId(id(number))
        .setVectors(vectors((float) number, 1f))
        .putPayload("color", value(color))
        .build();
  }

  private static void check(boolean ok, Object context) {
    if (!ok) {
      throw new AssertionError(context);
    }
  }
}
