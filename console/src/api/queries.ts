// Requests that several pages share. TanStack Query caches and refetches them.

import { QueryClient, useQuery } from "@tanstack/react-query";

import { collectionPath, get, hasStatus, request } from "./client";
import type { Collection, Point } from "./types";

export const queryClient = new QueryClient({
  // By default, TanStack Query pauses requests while the browser is offline. "always" turns that
  // off, because a node on localhost is still reachable.
  defaultOptions: {
    queries: { networkMode: "always", retry: false, refetchOnWindowFocus: false },
    mutations: { networkMode: "always" },
  },
});

/** A `refetchInterval` that stops polling after a 401 or 403 response. */
export const pollEvery = (intervalMs: number) => (query: { state: { error: Error | null } }) =>
  hasStatus(query.state.error, 401, 403) ? false : intervalMs;

export const useCollectionNames = () =>
  useQuery({
    queryKey: ["collections"],
    queryFn: async () => {
      const { collections } = await get<{ collections: { name: string }[] }>("/collections");
      return collections.map(({ name }) => name).sort();
    },
    refetchInterval: pollEvery(5000),
  });

export const useCollection = (name: string) =>
  useQuery({
    queryKey: ["collection", name],
    queryFn: () => get<Collection>(collectionPath(name)),
    refetchInterval: pollEvery(3000),
  });

export const queryPoints = (collection: string, body: object, signal?: AbortSignal) =>
  request<{ points: Point[] }>("POST", `${collectionPath(collection)}/points/query`, body, signal);
