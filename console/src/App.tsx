import {
  Button,
  Container,
  Group,
  Paper,
  Text,
  useComputedColorScheme,
  useMantineColorScheme,
} from "@mantine/core";
import { useTimeout } from "@mantine/hooks";
import { useState } from "react";
import { ErrorBoundary } from "react-error-boundary";
import { Link, Redirect, Route, Switch, useLocation } from "wouter";

import { useCollectionNames } from "./api/queries";
import { BackupsPage } from "./backups/BackupsPage";
import { ClusterPage } from "./cluster/ClusterPage";
import { CollectionPage } from "./collections/CollectionPage";
import { CollectionsPage } from "./collections/CollectionsPage";
import { ApiKeyButton } from "./components/ApiKeyButton";
import { ErrorAlert, Loading } from "./components/states";
import logo from "./logo.svg";
import { QueryPage } from "./query/QueryPage";
import { RequestsPage } from "./requests/RequestsPage";

const PAGES = {
  "/cluster": "Cluster",
  "/collections": "Collections",
  "/query": "Query",
  "/requests": "Requests",
  "/backups": "Backups",
};

/** A server without collections starts where it can get some. */
function StartPage() {
  const { data, isPending } = useCollectionNames();
  // A node that is slow to list them has a problem, which the cluster page shows.
  const [hasWaited, setHasWaited] = useState(false);
  useTimeout(() => setHasWaited(true), 2000, { autoInvoke: true });
  if (isPending && !hasWaited) return <Loading />;
  return <Redirect to={data?.length === 0 ? "/collections" : "/cluster"} replace />;
}

export function App() {
  const [location] = useLocation();
  const { toggleColorScheme } = useMantineColorScheme();
  const isDark = useComputedColorScheme() === "dark";
  return (
    <>
      <Paper component="header" radius={0} style={{ borderWidth: "0 0 1px" }}>
        <Container size="xl" py="xs">
          <Group gap="xs">
            <img src={logo} alt="" width={28} height={28} />
            <Text fw={700} size="lg" mr="lg">
              Vectron
            </Text>
            <Group component="nav" gap={4} mr="auto">
              {Object.entries(PAGES).map(([path, name]) => (
                <Button
                  key={path}
                  component={Link}
                  href={path}
                  {...(location.startsWith(path)
                    ? { variant: "light", "aria-current": "page" }
                    : { variant: "subtle", color: "gray" })}
                >
                  {name}
                </Button>
              ))}
            </Group>
            <Group gap="xs">
              <ApiKeyButton />
              <Button variant="default" size="xs" onClick={toggleColorScheme}>
                {isDark ? "Light theme" : "Dark theme"}
              </Button>
            </Group>
          </Group>
        </Container>
      </Paper>
      <Container component="main" size="xl" py="lg">
        <ErrorBoundary
          resetKeys={[location]}
          fallbackRender={({ error }) => (
            <ErrorAlert error={error as Error} note="Reload the page to continue." />
          )}
        >
          <Switch>
            <Route path="/cluster" component={ClusterPage} />
            <Route path="/collections" component={CollectionsPage} />
            <Route<{
              name: string;
              tab?: string;
              question?: string;
            }> path="/collections/:name/:tab?/:question?">
              {({ name, tab, question = "" }) => (
                <CollectionPage
                  key={name}
                  name={decodeURIComponent(name)}
                  tab={tab}
                  question={decodeURIComponent(question)}
                />
              )}
            </Route>
            <Route<{ name?: string; question?: string }> path="/query/:name?/:question?">
              {({ name, question = "" }) => (
                <QueryPage
                  name={name && decodeURIComponent(name)}
                  question={decodeURIComponent(question)}
                />
              )}
            </Route>
            <Route path="/requests" component={RequestsPage} />
            <Route path="/backups" component={BackupsPage} />
            <StartPage />
          </Switch>
        </ErrorBoundary>
      </Container>
    </>
  );
}
