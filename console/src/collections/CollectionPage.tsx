import { Button, Group, Stack, Tabs, TextInput, Title } from "@mantine/core";
import { useEffect, useState } from "react";
import { Link, useLocation } from "wouter";

import { collectionPath, queryPath, searchPath } from "../api/client";
import { useCollection } from "../api/queries";
import type { CollectionProps } from "../api/types";
import { QueryResult } from "../components/states";
import { Backups } from "./Backups";
import { Overview } from "./Overview";
import { Points } from "./Points";
import { Projection } from "./Projection";
import { StatusBadge } from "./summary";
import { Tenants } from "./Tenants";
import { textSearches } from "./textSearch";

const TABS = [
  { id: "overview", label: "Overview", Content: Overview },
  { id: "points", label: "Points", Content: Points },
  { id: "tenants", label: "Tenants", Content: Tenants },
  { id: "projection", label: "Projection", Content: Projection },
  { id: "backups", label: "Backups", Content: Backups },
];

function SearchBox(props: CollectionProps & { text: string; onChange: (text: string) => void }) {
  const { name, collection, text, onChange } = props;
  const [, navigate] = useLocation();
  const canSearch = textSearches(collection).length > 0;
  return (
    <form
      role="search"
      style={{ flex: "1 1 240px" }}
      onSubmit={(event) => {
        event.preventDefault();
        navigate(searchPath(name, text.trim()));
      }}
    >
      <TextInput
        type="search"
        aria-label="Search"
        value={text}
        onChange={(event) => onChange(event.target.value)}
        disabled={!canSearch}
        placeholder={
          canSearch
            ? "Ask a question, or type keywords"
            : "A search by text needs a vector field with a model, or a text index"
        }
      />
    </form>
  );
}

export function CollectionPage(props: { name: string; tab?: string; question: string }) {
  const { name, tab, question } = props;
  const [, navigate] = useLocation();
  const query = useCollection(name);
  const [text, setText] = useState(question);
  useEffect(() => setText(question), [question]);
  const tabs = TABS.filter(
    ({ id }) => id !== "tenants" || query.data?.config.params.sharding_method,
  );
  const current = tabs.find(({ id }) => id === tab) ?? tabs[0];
  return (
    <Stack>
      <Group>
        <Title size="h2">{name}</Title>
        {query.isSuccess && <StatusBadge collection={query.data} />}
        {query.data && (
          <SearchBox name={name} collection={query.data} text={text} onChange={setText} />
        )}
        <Button component={Link} href={queryPath(name, text.trim())} ml="auto">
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
            {(collection) => <current.Content {...{ name, collection, question }} />}
          </QueryResult>
        </Tabs.Panel>
      </Tabs>
    </Stack>
  );
}
