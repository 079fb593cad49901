import { Anchor, Group, NativeSelect, Stack, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { Link, Redirect, useLocation } from "wouter";

import { queryPath } from "../api/client";
import { useCollection, useCollectionNames } from "../api/queries";
import type { CollectionProps } from "../api/types";
import { Empty, QueryResult } from "../components/states";
import { loadExamples } from "./examples";
import { QueryForm } from "./QueryForm";

function ExamplesLoader({ name, collection, question }: CollectionProps & { question: string }) {
  const query = useQuery({
    queryKey: ["examples", name, question],
    queryFn: () => loadExamples(name, collection, question),
  });
  return (
    <QueryResult query={query}>
      {(examples) => <QueryForm {...{ name, collection, question, examples }} />}
    </QueryResult>
  );
}

function CollectionLoader({ name, question }: { name: string; question: string }) {
  return (
    <QueryResult query={useCollection(name)}>
      {(collection) => <ExamplesLoader {...{ name, collection, question }} />}
    </QueryResult>
  );
}

export function QueryPage({ name, question }: { name?: string; question: string }) {
  const [, navigate] = useLocation();
  const names = useCollectionNames();
  return (
    <Stack>
      <Group>
        <Title size="h2">Query</Title>
        {name && (
          <NativeSelect
            aria-label="Collection"
            data={[...new Set([...(names.data ?? []), name])]}
            value={name}
            onChange={(event) => navigate(queryPath(event.target.value, question))}
          />
        )}
      </Group>
      {name ? (
        <CollectionLoader key={queryPath(name, question)} name={name} question={question} />
      ) : (
        <QueryResult query={names}>
          {([first]) =>
            first ? (
              <Redirect to={queryPath(first)} replace />
            ) : (
              <Empty title="Nothing to query yet">
                <Anchor component={Link} href="/collections" inherit>
                  Create a collection
                </Anchor>{" "}
                first.
              </Empty>
            )
          }
        </QueryResult>
      )}
    </Stack>
  );
}
