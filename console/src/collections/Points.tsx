import { Button, Group, NativeSelect, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";

import { collectionPath, request } from "../api/client";
import { parseObject, toJson } from "../api/json";
import { queryPoints } from "../api/queries";
import type { CollectionProps, Point, PointId } from "../api/types";
import { using, vectorFields, vectorFieldOptions } from "../api/vectors";
import { Panel } from "../components/Panel";
import { PointTable } from "../components/PointTable";
import { Empty, QueryResult } from "../components/states";

const PAGE_SIZE = 20;

/** Accepts a filter in JSON, or the shorthand `field = value`. */
function parseFilter(text: string) {
  if (!text) return undefined;
  const shorthand = /^([^{=]+?)\s*=\s*(.+)$/.exec(text);
  if (!shorthand) return parseObject(text, "The filter");
  const [, key, value] = shorthand;
  const literal = /^(-?\d+|true|false|".*")$/.test(value) ? value : toJson(value);
  return { must: [{ key, match: parseObject(`{"value": ${literal}}`, "The value") }] };
}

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
            <PointTable points={points} onFindSimilar={onFindSimilar} />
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

function SimilarPoints(props: ListProps & { id: PointId; onClose: () => void }) {
  const { name, collection, filter, tenant, id } = props;
  const fields = vectorFields(collection);
  const [field, setField] = useState(fields[0].name);
  const query = useQuery({
    queryKey: ["similar", name, filter, toJson([tenant, id]), field],
    queryFn: async ({ signal }) => {
      const body = {
        query: id,
        shard_key: tenant,
        ...using(field),
        filter: parseFilter(filter),
        limit: PAGE_SIZE,
        with_payload: true,
      };
      return (await queryPoints(name, body, signal)).result.points;
    },
  });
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
        Back to all points
      </Button>
    </>
  );
  return (
    <Panel title={`Similar to point ${id}`} actions={actions}>
      <QueryResult query={query}>
        {(points) =>
          points.length > 0 ? (
            <PointTable points={points} onFindSimilar={props.onFindSimilar} />
          ) : (
            <Empty title="No similar points" />
          )
        }
      </QueryResult>
    </Panel>
  );
}

export function Points(props: CollectionProps) {
  const [filter, setFilter] = useState("");
  const [source, setSource] = useState<Point>();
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
            placeholder='color = red, or a filter such as {"must": [{"key": "price", "range": {"lt": 10}}]}'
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
      {/* AllPoints is hidden instead of unmounted, so that it remembers the current page. */}
      <div hidden={source !== undefined}>
        <AllPoints key={toJson([filter, tenant])} {...list} />
      </div>
    </>
  );
}
