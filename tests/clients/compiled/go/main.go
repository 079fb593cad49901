// Checks Qdrant's Go client against the server at HOST PORT.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/qdrant/go-client/qdrant"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"
)

const name = "go"

func must[T any](value T, err error) T {
	check(err == nil, err)
	return value
}

func check(ok bool, context any) {
	if !ok {
		log.Panic(context)
	}
}

func point(id uint64, x float32, color string) *qdrant.PointStruct {
	return &qdrant.PointStruct{
		Id:      qdrant.NewIDNum(id),
		Vectors: qdrant.NewVectors(x, 1),
		Payload: qdrant.NewValueMap(map[string]any{"color": color}),
	}
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	client := must(qdrant.NewClient(&qdrant.Config{
		Host:        os.Args[1],
		Port:        must(strconv.Atoi(os.Args[2])),
		GrpcOptions: []grpc.DialOption{grpc.WithDefaultCallOptions(grpc.UseCompressor(gzip.Name))},
	}))
	defer client.Close()
	check(must(client.HealthCheck(ctx)).GetTitle() == "vectron", "health check")

	err := client.CreateCollection(ctx, &qdrant.CreateCollection{
		CollectionName: name,
		VectorsConfig: qdrant.NewVectorsConfig(
			&qdrant.VectorParams{Size: 2, Distance: qdrant.Distance_Dot}),
	})
	check(err == nil, err)
	must(client.CreateFieldIndex(ctx, &qdrant.CreateFieldIndexCollection{
		CollectionName: name,
		FieldName:      "color",
		FieldType:      qdrant.FieldType_FieldTypeKeyword.Enum(),
	}))
	must(client.Upsert(ctx, &qdrant.UpsertPoints{
		CollectionName: name,
		Points:         []*qdrant.PointStruct{point(1, 1, "red"), point(2, 2, "red"), point(3, 3, "blue")},
	}))

	red := &qdrant.Filter{Must: []*qdrant.Condition{qdrant.NewMatch("color", "red")}}
	hits := must(client.Query(ctx, &qdrant.QueryPoints{
		CollectionName: name,
		Query:          qdrant.NewQuery(1, 0),
		Filter:         red,
		WithPayload:    qdrant.NewWithPayload(true),
		WithVectors:    qdrant.NewWithVectors(true),
	}))
	check(len(hits) == 2 && hits[0].Id.GetNum() == 2 && hits[0].Score == 2, hits)
	check(hits[0].Payload["color"].GetStringValue() == "red", hits)
	check(slices.Equal(hits[0].Vectors.GetVector().GetDense().GetData(), []float32{2, 1}), hits)

	must(client.Delete(ctx, &qdrant.DeletePoints{
		CollectionName: name,
		Points:         qdrant.NewPointsSelectorFilter(red),
	}))
	left := must(client.Scroll(ctx, &qdrant.ScrollPoints{CollectionName: name}))
	check(len(left) == 1 && left[0].Id.GetNum() == 3, left)
	info := must(client.GetCollectionInfo(ctx, name))
	check(info.GetPointsCount() == 1, info)
	check(info.Config.Params.VectorsConfig.GetParams().GetSize() == 2, info)

	err = client.DeleteCollection(ctx, name)
	check(err == nil, err)
	_, err = client.Count(ctx, &qdrant.CountPoints{CollectionName: name})
	check(status.Code(err) == codes.NotFound, err)
	fmt.Println("all checks passed")
}
