import { Button, Group, Stack, Tabs, Title } from "@mantine/core";
import { Link, useLocation } from "wouter";

import { collectionPath } from "../api/client";
import { useCollection } from "../api/queries";
import { QueryResult } from "../components/states";
import { Backups } from "./Backups";
import { Overview } from "./Overview";
import { Points } from "./Points";
import { Projection } from "./Projection";
import { StatusBadge } from "./summary";
import { Tenants } from "./Tenants";

const TABS = [
  { id: "overview", label: "Overview", Content: Overview },
  { id: "points", label: "Points", Content: Points },
  { id: "tenants", label: "Tenants", Content: Tenants },
  { id: "projection", label: "Projection", Content: Projection },
  { id: "backups", label: "Backups", Content: Backups },
];

export function CollectionPage({ name, tab }: { name: string; tab?: string }) {
  const [, navigate] = useLocation();
  const query = useCollection(name);
  const tabs = TABS.filter(
    ({ id }) => id !== "tenants" || query.data?.config.params.sharding_method,
  );
  const current = tabs.find(({ id }) => id === tab) ?? tabs[0];
  return (
    <Stack>
      <Group>
        <Title size="h2">{name}</Title>
        {query.isSuccess && <StatusBadge collection={query.data} />}
        <Button component={Link} href={`/query/${encodeURIComponent(name)}`} ml="auto">
          Run a query
        </Button>
      </Group>
      <Tabs value={current.id} onChange={(id) => navigate(`${collectionPath(name)}/${id}`)}>
        <Tabs.List mb="md">
          {tabs.map(({ id, label }) => (
            <Tabs.Tab key={id} value={id}>
              {label}
            </Tabs.Tab>
          ))}
        </Tabs.List>
        <Tabs.Panel value={current.id}>
          <QueryResult query={query}>
            {(collection) => <current.Content name={name} collection={collection} />}
          </QueryResult>
        </Tabs.Panel>
      </Tabs>
    </Stack>
  );
}
