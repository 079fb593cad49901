import { Anchor, Group, NativeSelect, Stack, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { Link, Redirect, useLocation } from "wouter";

import { useCollection, useCollectionNames } from "../api/queries";
import type { CollectionProps } from "../api/types";
import { Empty, QueryResult } from "../components/states";
import { loadExamples } from "./examples";
import { QueryForm } from "./QueryForm";

const pathOf = (name: string) => `/query/${encodeURIComponent(name)}`;

function ExamplesLoader({ name, collection }: CollectionProps) {
  const query = useQuery({
    queryKey: ["examples", name],
    queryFn: () => loadExamples(name, collection),
  });
  return (
    <QueryResult query={query}>
      {(examples) => <QueryForm name={name} collection={collection} examples={examples} />}
    </QueryResult>
  );
}

function CollectionLoader({ name }: { name: string }) {
  return (
    <QueryResult query={useCollection(name)}>
      {(collection) => <ExamplesLoader name={name} collection={collection} />}
    </QueryResult>
  );
}

export function QueryPage({ name }: { name?: string }) {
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
            onChange={(event) => navigate(pathOf(event.target.value))}
          />
        )}
      </Group>
      {name ? (
        <CollectionLoader key={name} name={name} />
      ) : (
        <QueryResult query={names}>
          {([first]) =>
            first ? (
              <Redirect to={pathOf(first)} replace />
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
