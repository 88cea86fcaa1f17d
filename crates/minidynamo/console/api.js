// Calls the router. The access key stays in this module's memory, and goes nowhere else.

/**
 * The documents of `--output json`, as far as the console reads them.
 *
 * @typedef {{id: string, address: string, zone: string, live: boolean, reachable: boolean, replicas: number,
 *   leaders: number, items: number, bytes: number, trouble?: string, draining?: boolean, disk_size_bytes?: number,
 *   disk_free_bytes?: number, storage?: Storage, release?: string, zookeeper_distance_millis?: number}} DataNode
 * @typedef {{received_bytes: number, written_bytes: number, flushed_bytes: number, flushed_plain_bytes: number,
 *   compaction_backlog_bytes: number, recent_millis: number, recent_written_bytes: number, recent_cache_hits: number,
 *   recent_cache_misses: number, recent_disk_reads: number, recent_disk_read_micros: number, limits: string[]}} Storage
 * @typedef {{cluster_id: string, tables: number, shards: number, nodes: DataNode[],
 *   routers: {address: string, controller: boolean, dynamodb_address?: string, backup_store_trouble?: string, backup_keys?: string[], zookeeper_distance_millis?: number}[],
 *   diagnosis: Problem[], triggers?: Trigger[], zones?: Zone[], homes?: Home[],
 *   zookeeper_leader?: string, zookeeper_leader_zone?: string, revoked_keys?: number,
 *   backup_encryption?: {state: string, active_key: string | null, trouble: string | null}}} Status
 * @typedef {{severity: "critical" | "warning" | "info", summary: string, details: string[], advice: string}} Problem
 * @typedef {{name: string, nodes: number, reachable_nodes: number, leaders: number, round_trip_micros: Record<string, number>}} Zone
 * @typedef {{table: string, zone: string, shards: number, led_at_home: number, without_voter: number}} Home
 * @typedef {{uuid: string, table: string, function: string, enabled: boolean, failing: boolean, lag_millis?: number,
 *   last_error?: string | null, dropped_batches?: number, gaps?: number}} Trigger
 * @typedef {{name: string, id: string, state: string, shards: number, replicas: number}} TableSummary
 * @typedef {{node: string, address: string, state: string, applied_index: number, detail?: string}} Replica
 * @typedef {{index: number, leader: string | null, replicas: Replica[], incoming?: string, leaving?: string, splitting?: boolean, split_obstacle?: string}} Shard
 * @typedef {{name: string, state: string, replicas: number, shards: Shard[], outdated?: string}} Placement
 */

/**
 * The documents of DynamoDB's protocol.
 *
 * @typedef {{AttributeName: string, KeyType: "HASH" | "RANGE"}} KeyElement
 * @typedef {{ProvisionedThroughput?: {ReadCapacityUnits: number, WriteCapacityUnits: number},
 *   OnDemandThroughput?: {MaxReadRequestUnits?: number, MaxWriteRequestUnits?: number}}} Capacity
 * @typedef {Capacity & {IndexName: string, KeySchema: KeyElement[], Projection: {ProjectionType: string}, IndexStatus?: string,
 *   ItemCount: number, IndexSizeBytes: number}} Index
 * @typedef {Omit<Index, "KeySchema"> & {VectorAttribute: {AttributeName: string}, Dimensions: number, DistanceFunction: string,
 *   SearchSchema?: {AttributeName: string, SearchSchemaElementType: string}[]}} VectorIndex
 * @typedef {Capacity & {TableName: string, TableArn: string, TableStatus: string, KeySchema: KeyElement[], ItemCount: number,
 *   AttributeDefinitions: {AttributeName: string, AttributeType: string}[], TableSizeBytes: number,
 *   CreationDateTime: number, GlobalSecondaryIndexes?: Index[], LocalSecondaryIndexes?: Index[], VectorIndexes?: VectorIndex[],
 *   DeletionProtectionEnabled?: boolean, BillingModeSummary?: {BillingMode: string},
 *   TableId: string, RestoreSummary?: {FailureMessage?: string, WarningMessage?: string}, LatestStreamArn?: string,
 *   StreamSpecification?: {StreamEnabled: boolean, StreamViewType: string}}} Table
 */

/** What the router says about itself. The console fills it before it shows a view, and keeps it up to date. */
export const about = { keys: false, version: "", controls: false, in_memory: false, backup_store: false, upload_bytes: 0 };

/** An error of the router, or the lack of an answer. */
export class Failure extends Error {
  /**
   * @param {string} reason
   * @param {string} message
   * @param {Record<string, string>} [details]
   */
  constructor(reason, message, details = {}) {
    super(message);
    this.reason = reason;
    this.details = details;
  }
}

/**
 * @param {unknown} error
 * @param {...string} reasons
 * @returns {error is Failure}
 */
export function hasReason(error, ...reasons) {
  return error instanceof Failure && reasons.includes(error.reason);
}

/** @type {Record<string, string>} */
let key = {};

/** Each includes those before it. */
const RIGHTS = ["read", "write", "admin", "operator"];
/** @type {{id: string, right: string, policies?: boolean} | undefined} */
let holder;

/**
 * Uses this access key from now on. Fails if the router does not accept it.
 * @param {string} id
 * @param {string} secret
 */
export async function signIn(id, secret) {
  const bytes = new TextEncoder().encode(`${id}:${secret}`);
  const offered = { authorization: `Basic ${btoa(String.fromCodePoint(...bytes))}` };
  const { right, policies } = await post("whoami", {}, offered);
  key = offered;
  holder = { id, right, policies };
}

export function signOut() {
  [key, holder] = [{}, undefined];
}

/** The id of the key in use, the highest right that it may have, and whether it has policies. */
export function keyHolder() {
  return holder;
}

/**
 * Whether to offer what needs this right. The router checks each call itself. Without access keys, it allows everything.
 * @param {"write" | "admin" | "operator"} right
 */
export function may(right) {
  return !holder || RIGHTS.indexOf(holder.right) >= RIGHTS.indexOf(right);
}

export function isSignedIn() {
  return "authorization" in key;
}

/** Whether the router demands a key, and the page has none. */
export function needsKey() {
  return about.keys && !isSignedIn();
}

/**
 * @param {string} path
 * @param {RequestInit} [options]
 * @returns {Promise<string>} The body of the answer.
 */
export async function request(path, options) {
  let response, text;
  try {
    response = await fetch(path, { credentials: "omit", signal: AbortSignal.timeout(70_000), ...options });
    text = await response.text();
  } catch {
    throw new Failure("ROUTER_UNAVAILABLE", "The router does not answer: check that it is running. If you were changing something, check whether that was done.");
  }
  if (response.ok) return text;
  if (response.headers.get("content-type") !== "application/json") {
    throw new Failure("FAILED", `The router answered ${response.status}: ${text.slice(0, 200)}`);
  }
  const { reason, message, details } = JSON.parse(text).error;
  if (reason === "TABLE_NOT_FOUND") dispatchEvent(new Event("tablenotfound"));
  throw new Failure(reason, message, details);
}

/**
 * @param {string} command
 * @param {object} body
 * @param {typeof key} credentials
 * @param {RequestInit} [options]
 */
async function post(command, body, credentials, options) {
  const headers = { "x-minidynamo-console": "1", ...credentials };
  const answer = await request(`api/${command}`, { method: "POST", headers, body: JSON.stringify(body), ...options });
  // The operations that change tags answer with an empty body.
  return JSON.parse(answer || "{}");
}

/**
 * If the router refuses the key in use, the window also gets the event `keyrefused`, with the error as its detail.
 * @param {string} command
 * @param {object} [body]
 * @param {RequestInit} [options]
 * @returns {Promise<any>}
 */
export async function call(command, body = {}, options = {}) {
  const used = key;
  try {
    return await post(command, body, used, options);
  } catch (error) {
    if (hasReason(error, "UNAUTHENTICATED") && used === key && isSignedIn()) dispatchEvent(new CustomEvent("keyrefused", { detail: error }));
    throw error;
  }
}

/**
 * @param {string} operation
 * @param {object} body
 */
export function dynamodb(operation, body) {
  return call(`dynamodb/${operation}`, body);
}

/**
 * The tables that the key may read, without those that serve an index or an export.
 * @returns {Promise<{tables: TableSummary[], outdated?: string}>}
 */
export async function listTables() {
  const list = await call("list-tables");
  const isHidden = (/** @type {TableSummary} */ { name, id }) => name.endsWith(`.index-${id}`) || name.endsWith(`.export-${id}`);
  return { ...list, tables: list.tables.filter((/** @type {TableSummary} */ table) => !isHidden(table)) };
}

/**
 * @param {string} name
 * @returns {Promise<Table>}
 */
export async function describeTable(name) {
  const { Table } = await dynamodb("DescribeTable", { TableName: name });
  if (Table.KeySchema) return Table;
  dispatchEvent(new Event("tablenotfound"));
  throw new Failure("TABLE_NOT_READY", `The table ${name} is being deleted.`);
}

/**
 * @param {string} table
 * @returns {Promise<string>} The attribute that holds an item's expiry. It is empty if items don't expire.
 */
export async function expiryAttribute(table) {
  const { TimeToLiveStatus, AttributeName } = (await dynamodb("DescribeTimeToLive", { TableName: table })).TimeToLiveDescription;
  return TimeToLiveStatus.startsWith("ENABL") ? AttributeName : "";
}

/** @param {Table} table */
export function allIndexesOf(table) {
  return [...indexesOf(table), ...(table.VectorIndexes ?? [])];
}

/**
 * The indexes that a query or a scan can read.
 * @param {Table} table
 */
export function indexesOf(table) {
  return [...(table.GlobalSecondaryIndexes ?? []), ...(table.LocalSecondaryIndexes ?? [])];
}

/**
 * The type of a key attribute.
 * @param {Table} table
 * @param {string} name
 */
export function keyType(table, name) {
  return table.AttributeDefinitions.find((it) => it.AttributeName === name)?.AttributeType ?? "S";
}
