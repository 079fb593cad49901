import { Button, Group, NativeSelect, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type FormEvent, useEffect, useState } from "react";
import { Link } from "wouter";

import { collectionPath, request } from "../api/client";
import { toJson } from "../api/json";
import { queryPoints } from "../api/queries";
import type { CollectionProps, Point, PointId } from "../api/types";
import { using, vectorFields, vectorFieldOptions } from "../api/vectors";
import { Panel } from "../components/Panel";
import { PointTable } from "../components/PointTable";
import { Empty, QueryResult } from "../components/states";
import { parseFilter } from "./filter";
import { type TextSearch, textSearches } from "./textSearch";

const PAGE_SIZE = 20;

interface ListProps extends CollectionProps {
  filter: string;
  tenant?: PointId;
  onFindSimilar?: (point: Point) => void;
}

function AllPoints({ name, filter, tenant, onFindSimilar }: ListProps) {
  // The first point id of each page, from the second page to the current one.
  const [offsets, setOffsets] = useState<PointId[]>([]);
  const query = useQuery({
    queryKey: ["scroll", name, filter, toJson([tenant, offsets])],
    queryFn: ({ signal }) =>
      request<{ points: Point[]; next_page_offset?: PointId | null }>(
        "POST",
        `${collectionPath(name)}/points/scroll`,
        {
          filter: parseFilter(filter),
          shard_key: tenant,
          offset: offsets.at(-1),
          limit: PAGE_SIZE,
        },
        signal,
      ),
  });
  const next = query.data?.result.next_page_offset;
  const button = { variant: "default", size: "xs" };
  const actions = (
    <>
      <Button
        {...button}
        disabled={!offsets.length}
        onClick={() => setOffsets(offsets.slice(0, -1))}
      >
        Previous
      </Button>
      <Button
        {...button}
        disabled={query.isSuccess && next == null}
        onClick={() => next != null && setOffsets([...offsets, next])}
      >
        Next
      </Button>
    </>
  );
  return (
    <Panel title={`Page ${offsets.length + 1}`} actions={actions}>
      <QueryResult query={query}>
        {({ result: { points } }) =>
          points.length > 0 ? (
            <PointTable collection={name} points={points} onFindSimilar={onFindSimilar} />
          ) : filter || tenant ? (
            <Empty title="No point matches the filter" />
          ) : (
            <Empty title="This collection is empty">
              Add points with PUT {collectionPath(name)}/points, or with any Qdrant client.
            </Empty>
          )
        }
      </QueryResult>
    </Panel>
  );
}

/** The results of the query that `body` returns. It is a function because a bad filter throws. */
function Hits(props: ListProps & { queryKey: unknown[]; body: () => object; emptyTitle: string }) {
  const { name, filter, tenant } = props;
  const query = useQuery({
    queryKey: ["hits", name, filter, toJson([tenant, ...props.queryKey])],
    queryFn: async ({ signal }) => {
      const body = { ...props.body(), shard_key: tenant, limit: PAGE_SIZE, with_payload: true };
      return (await queryPoints(name, body, signal)).result.points;
    },
  });
  return (
    <QueryResult query={query}>
      {(points) =>
        points.length > 0 ? (
          <PointTable collection={name} points={points} onFindSimilar={props.onFindSimilar} />
        ) : (
          <Empty title={props.emptyTitle} />
        )
      }
    </QueryResult>
  );
}

function SimilarPoints(props: ListProps & { id: PointId; onClose: () => void }) {
  const { collection, filter, id } = props;
  const fields = vectorFields(collection);
  const [field, setField] = useState(fields[0].name);
  const actions = (
    <>
      {fields.length > 1 && (
        <NativeSelect
          size="xs"
          aria-label="Vector"
          data={vectorFieldOptions(fields)}
          value={field}
          onChange={(event) => setField(event.target.value)}
        />
      )}
      <Button variant="default" size="xs" onClick={props.onClose} autoFocus>
        Back
      </Button>
    </>
  );
  return (
    <Panel title={`Similar to point ${id}`} actions={actions}>
      <Hits
        {...props}
        queryKey={["similar", id, field]}
        body={() => ({ query: id, ...using(field), filter: parseFilter(filter) })}
        emptyTitle="No similar points"
      />
    </Panel>
  );
}

function SearchResults(props: ListProps & { question: string; searches: TextSearch[] }) {
  const { name, filter, tenant, question, searches } = props;
  const [label, setLabel] = useState<string>();
  const search = searches.find((each) => each.label === label) ?? searches[0];
  const actions = (
    <>
      <NativeSelect
        size="xs"
        aria-label="Kind of search"
        data={searches.map((each) => each.label)}
        value={search.label}
        onChange={(event) => setLabel(event.target.value)}
      />
      <Button variant="default" size="xs" component={Link} href={`${collectionPath(name)}/points`}>
        Back to all points
      </Button>
    </>
  );
  return (
    <Panel title="Search results" actions={actions}>
      <Hits
        {...props}
        queryKey={["text", question, search.label]}
        body={() => search.query(question, parseFilter(filter))}
        emptyTitle={filter || tenant ? "No results that match the filter" : "No results"}
      />
    </Panel>
  );
}

export function Points({ question, ...props }: CollectionProps & { question: string }) {
  const [filter, setFilter] = useState("");
  const [source, setSource] = useState<Point>();
  useEffect(() => setSource(undefined), [question]);
  const searches = textSearches(props.collection);
  const [tenant, setTenant] = useState<string>();
  const hasVectors = vectorFields(props.collection).length > 0;
  const list = { ...props, filter, tenant, onFindSimilar: hasVectors ? setSource : undefined };
  function applyFilter(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    const form = new FormData(event.currentTarget);
    setFilter(String(form.get("filter")).trim());
    setTenant(String(form.get("tenant") ?? "") || undefined);
  }
  return (
    <>
      <form onSubmit={applyFilter}>
        <Group gap="xs">
          {props.collection.config.params.sharding_method && (
            <TextInput name="tenant" aria-label="Tenant" placeholder="All tenants" />
          )}
          <TextInput
            name="filter"
            aria-label="Filter"
            placeholder="color = red and price < 10, or a filter in JSON"
            flex={1}
            spellCheck={false}
          />
          <Button type="submit" variant="light">
            Apply filter
          </Button>
        </Group>
      </form>
      {source && (
        <SimilarPoints
          {...list}
          tenant={source.shard_key}
          id={source.id}
          onClose={() => setSource(undefined)}
        />
      )}
      {/* Hidden instead of unmounted, so that it remembers the current page. */}
      <div hidden={source !== undefined}>
        {question && searches.length > 0 ? (
          <SearchResults {...list} question={question} searches={searches} />
        ) : (
          <AllPoints key={toJson([filter, tenant])} {...list} />
        )}
      </div>
    </>
  );
}
