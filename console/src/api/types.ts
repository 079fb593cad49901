// The parts of src/api/rest/openapi.json that the console uses.

export interface Envelope<T> {
  result: T;
  /** Processing time in seconds. */
  time: number;
  explanations?: Explanation[];
  stages?: Stage[];
}

export interface Explanation {
  shard: number;
  plan: string;
  matching_count: number;
  compared_count: number;
  ef?: number;
  phases_us: Record<string, number>;
}

export interface Stage {
  name: string;
  start_us: number;
  duration_us: number;
  shard?: number;
  node?: number;
  outcome?: string;
  phases_us?: Record<string, number>;
}

export interface SlowRequest {
  request_id: string;
  finished_at_ms: number;
  route: string;
  operation: string;
  collection?: string;
  tenant?: string;
  outcome: string;
  duration_us: number;
  stages: Stage[];
  omitted_stage_count?: number;
}

export type PointId = number | bigint | string;

export interface Point {
  id: PointId;
  /** The tenant, in a multi-tenant collection. */
  shard_key?: PointId;
  score?: number;
  payload?: Record<string, unknown>;
  vector?: unknown;
  highlights?: Highlight[];
}

/** A passage of a payload field, with the [begin, end) of each match in code points. */
export interface Highlight {
  field: string;
  text: string;
  matches: [number, number][];
}

export interface VectorParams {
  size: number;
  distance: string;
  multivector_config?: object;
}

/** The counts are missing for a credential that is bound to a tenant. */
export interface DerivedVectors {
  model?: string;
  source?: string[];
  embedded_count?: number;
  pending_count?: number;
  rejected_count?: number;
  error?: string;
  alternate?: DerivedVectors & { state: string };
}

export interface Collection {
  status: "green" | "yellow" | "red";
  optimizer_status: "ok" | { error: string };
  points_count: number;
  indexed_vectors_count: number;
  unindexed_payloads_count?: number;
  /** By dense vector field. */
  vector_indexes?: Record<string, { kind: string; reason: string }>;
  derived_vectors?: Record<string, DerivedVectors>;
  config: {
    params: {
      vectors?: VectorParams | Record<string, VectorParams>;
      sparse_vectors?: Record<string, { modifier?: string }>;
      shard_number: number;
      replication_factor: number;
      sharding_method?: "custom";
    };
    /** By vector field. */
    embedding_models?: Record<string, string>;
    expiry?: { ttl_seconds?: number; field?: string; paused?: boolean };
    tenant_limits?: { max_points?: number; max_bytes?: number };
  };
  payload_schema: Record<
    string,
    { data_type: string; points: number; params?: { scoring?: object } }
  >;
}

export interface Tenant {
  name: string;
  points_count: number;
  size_bytes: number;
}

export interface Snapshot {
  name: string;
  size: number;
  creation_time?: string;
}

export interface Backup {
  name: string;
  created_at?: string;
  label?: string;
  size_bytes?: number;
  collections?: { name: string; points_count: number }[];
  /** Why the backup cannot be read. */
  error?: string;
}

export interface BackupJob {
  kind: string;
  backup: string;
  state: "queued" | "running" | "succeeded" | "failed";
  phase: string;
  total_bytes: number;
  done_bytes: number;
  warnings?: string[];
}

export interface Alias {
  alias_name: string;
  collection_name: string;
}

export interface ClusterNode {
  node_id: number;
  http_address: string;
  roles: string[];
  state: "up" | "draining";
  alive: boolean;
  index_bytes: number;
  store_bytes: number;
}

export interface Replica {
  node_id: number;
  state: "member" | "joining" | "leaving";
  live: boolean;
  lag: number;
  point_count: number;
  failure?: string;
}

/** The Raft group of a shard, or of the placement driver (no `collection` or `shard_id`). */
export interface RaftGroup {
  collection?: string;
  shard_id?: number;
  leader_node_id?: number;
  replica_count: number;
  blocked_reason?: string;
  replicas: Replica[];
  read_replicas: Replica[];
  is_resharding_target?: true;
}

/** A split or a merge. */
export interface Resharding {
  collection: string;
  stage: "waiting" | "copying" | "switching";
  source_shard_ids: number[];
  target_shard_ids: number[];
  point_count: number;
  copied_point_count: number;
  blocked_reason?: string;
}

export interface ClusterStatus {
  node_id: number;
  placement_error?: string;
  nodes: ClusterNode[];
  groups: RaftGroup[];

  reshardings: Resharding[];
  advice: string[];
}

/** The properties of components that show one collection. */
export interface CollectionProps {
  name: string;
  collection: Collection;
}
