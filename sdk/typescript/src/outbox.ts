// Writes messages inside the caller's own PostgreSQL transaction, so that they are published only if it commits.
// `sealane outbox init` creates the table, and `sealane outbox relay` publishes its rows.
import { readFields } from "./fields.js";
import { currentTrace, traced } from "./trace.js";
import type { Payload, Time } from "./types.js";
import { encodeMessage, newKey } from "./values.js";

export interface Times {
  deliver_at?: Time;
  expire_at?: Time;
}

interface Common extends Times {
  /** A UUID, which becomes the idempotency key. Default: a new one. */
  id?: string;
  /** The customer that the row is for. An empty one, or undefined, is an error. Default: the table's own namespace. */
  namespace?: string;
  payload?: Payload;
  content_type?: string;
  event_type?: string;
  ordering_key?: string;
  attributes?: Record<string, string>;
  traceparent?: string;
  tracestate?: string;
}

interface ForStream {
  stream: string;
  origin_stream?: string;
  /** The payload of each newer version of event_type, by its type. */
  versions?: Record<string, Payload>;
}

interface ForDestination {
  destination: string;
  headers?: Record<string, string>;
}

/** One row. */
export type Message = Common & (ForStream | ForDestination);

/** A node-postgres client on which the transaction was begun, or any transaction with the same method. */
export interface Transaction {
  query(text: string, values: unknown[]): Promise<unknown>;
}

/** The argument of the callback of Knex's transaction(). */
export interface KnexTransaction {
  isTransaction?: boolean;
  raw(text: string, values: never[]): PromiseLike<unknown>;
}

/** The argument of the callback of postgres.js's begin(), or a reserved connection. */
export interface PostgresTransaction {
  unsafe(text: string, values: never[]): PromiseLike<unknown>;
}

type AnyTransaction = Transaction | KnexTransaction | PostgresTransaction;

const timeFields = ["deliver_at", "expire_at"];
const messageFields = [
  ...["id", "namespace", "stream", "destination", "payload", "content_type", "ordering_key", "attributes"],
  ...["traceparent", "tracestate", "event_type", "origin_stream", "versions", "headers", ...timeFields],
];

// postgres.js encodes a value by the type of its parameter, and would quote JSON text a second time.
const casts: Record<string, string> = {
  attributes: "::text::jsonb",
  headers: "::text::jsonb",
  versions: "::text::jsonb",
  deliver_at: "::text::timestamptz",
  expire_at: "::text::timestamptz",
};

const notNullViolation = "23502"; // PostgreSQL's error code
const inTransaction = "T"; // PostgreSQL's status of a connection after BEGIN

/** How to run statements through the value that the caller passed. */
interface Driver {
  run(statement: string, values: never[]): unknown;
  /** Is true if the next statement is certain to run in a transaction. Otherwise only the database can tell. */
  trusted: boolean;
}

interface ClientState {
  readyForQuery?: unknown;
  pipeline?: unknown;
  getTransactionStatus?(): unknown;
}

function outsideTransaction(fix: string, cause?: unknown): TypeError {
  return new TypeError(`the insert would run outside the transaction; pass ${fix}`, cause ? { cause } : {});
}

/** Recognises a library by the members of its objects, so that none is a dependency. */
function driverOf(transaction: AnyTransaction): Driver {
  const members = Object(transaction) as Record<string, unknown>;
  const has = (name: string) => name in members;
  const can = (name: string) => typeof members[name] === "function";
  if (can("raw") && has("queryBuilder")) {
    const knex = transaction as KnexTransaction;
    if (!knex.isTransaction) throw outsideTransaction("the transaction of knex.transaction(), not the pool");
    return { run: (statement, values) => knex.raw(statement.replace(/\$\d+/g, "?"), values), trusted: true };
  }
  // Neon's neon() has both query and unsafe from version 1, and neither before.
  if (typeof transaction === "function" && can("transaction") && can("query") === can("unsafe")) {
    throw outsideTransaction("a Client of Neon after BEGIN, because neon() keeps no transaction open between queries");
  }
  if (can("unsafe")) {
    if (has("reserve")) throw outsideTransaction("the argument of the callback of sql.begin(), not the pool");
    const sql = transaction as PostgresTransaction;
    return { run: (statement, values) => sql.unsafe(statement, values), trusted: false };
  }
  if (has("idleCount")) throw outsideTransaction("the client of pool.connect(), not the pool");
  if (!can("query")) {
    throw new TypeError("the transaction is not one of node-postgres, Knex or postgres.js, and has no method query");
  }
  const client = transaction as Transaction;
  return { run: (statement, values) => client.query(statement, values), trusted: waitsInTransaction(members) };
}

/** A node-postgres client knows the status after its last statement. A ROLLBACK that is under way would end that. */
function waitsInTransaction(client: ClientState): boolean {
  return client.readyForQuery === true && !client.pipeline && client.getTransactionStatus?.() === inTransaction;
}

async function execute(driver: Driver, statement: string, values: unknown[]): Promise<void> {
  const result = driver.run(statement, values as never[]) as Partial<PromiseLike<unknown>> | undefined;
  // Some libraries only build a query, or a fragment of one, in methods with the same names.
  if (typeof result?.then !== "function") {
    throw new TypeError("the transaction returned no promise for a statement, so the statement may never run");
  }
  await (result as PromiseLike<unknown>);
}

function insertStatement(columns: string[], id: string): string {
  const parameters = columns.map((name, i) => (name === "id" ? id : `$${i + 1}${casts[name] ?? ""}`));
  // There is no RETURNING, so that the application needs only the INSERT privilege.
  return `INSERT INTO sealane_outbox (${columns.join()}) VALUES (${parameters.join()})`;
}

/**
 * Inserts the row only if two statements of the driver share a transaction. The first statement makes a setting that
 * ends with its transaction. Without that setting, the second statement has a NULL ID, which the table refuses.
 *
 * A separate check would not do, because the caller may roll back between the check and the insert.
 */
async function insertIfInTransaction(driver: Driver, row: object): Promise<void> {
  await execute(driver, "SELECT set_config('sealane.in_transaction', 'on', true)", []);
  const id = "CASE current_setting('sealane.in_transaction', true) WHEN 'on' THEN $1::uuid END";
  try {
    await execute(driver, insertStatement(Object.keys(row), id), Object.values(row));
  } catch (error) {
    const { code, column, column_name } = Object(error) as Record<string, unknown>;
    if (code !== notNullViolation || (column ?? column_name) !== "id") throw error;
    throw outsideTransaction("a transaction that is still open or a connection after BEGIN, not a pool", error);
  }
}

/** The ID must be the row's first property, because it is the parameter $1. */
async function write<Row extends { id: string }>(transaction: AnyTransaction, row: Row): Promise<string> {
  const driver = driverOf(transaction);
  if (driver.trusted) {
    await execute(driver, insertStatement(Object.keys(row), "$1"), Object.values(row));
  } else {
    await insertIfInTransaction(driver, row);
  }
  return row.id;
}

function rowId(id: string): string {
  if (/^[\da-f]{8}(-?[\da-f]{4}){4}[\da-f]{8}$/i.test(id)) return String(id);
  const mistake = /^(evt|msg)_/.test(id) ? " which is an event or message ID;" : "";
  throw new TypeError(`id is "${id}",${mistake} want the UUID of an outbox row`);
}

/** Adds a row and resolves to its ID. It does not commit, and it rejects unless a transaction is open. */
export async function insert(transaction: AnyTransaction, message: Message): Promise<string> {
  const request = encodeMessage(traced(message, currentTrace()));
  const { id, payload = "", ...columns } = readFields(request, messageFields);
  return write(transaction, { id: id ? rowId(id) : newKey(), payload: Buffer.from(payload, "base64"), ...columns });
}

/**
 * Adds a row that cancels the message whose ID insert returned, if the transaction commits. It resolves to the ID of
 * the new row, in which a relay records the outcome.
 */
export async function cancel(transaction: AnyTransaction, id: string): Promise<string> {
  return write(transaction, { id: newKey(), cancels: rowId(id) });
}

/** Is like cancel, but gives the message new times. No deliver_at means at once, and no expire_at unchanged. */
export async function reschedule(transaction: AnyTransaction, id: string, times: Times = {}): Promise<string> {
  return write(transaction, { id: newKey(), reschedules: rowId(id), ...readFields(times, timeFields) });
}
