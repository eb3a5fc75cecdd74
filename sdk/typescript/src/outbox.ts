// Writes messages inside the caller's own PostgreSQL transaction, so that they are published only if it commits.
// `sealane outbox init` creates the table, and `sealane outbox relay` publishes its rows.
import { currentTrace, traced } from "./trace.js";
import type { Payload } from "./types.js";
import { encodePayload, newKey, timestamp } from "./values.js";

interface Common {
  /** A UUID, which becomes the idempotency key. Default: a new one. */
  id?: string;
  payload?: Payload;
  content_type?: string;
  ordering_key?: string;
  attributes?: Record<string, string>;
  traceparent?: string;
  tracestate?: string;
}

interface ForStream {
  stream: string;
  event_type?: string;
  origin_stream?: string;
}

interface ForDestination {
  destination: string;
  headers?: Record<string, string>;
  deliver_at?: Date | string;
  expire_at?: Date | string;
}

/** One row. */
export type Message = Common & (ForStream | ForDestination);

/** A node-postgres client on which the transaction was begun. */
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

// postgres.js encodes a value by the type of its parameter, and would quote JSON text a second time.
const casts: Record<string, string> = {
  attributes: "::text::jsonb",
  headers: "::text::jsonb",
  deliver_at: "::text::timestamptz",
  expire_at: "::text::timestamptz",
};

function execute(transaction: AnyTransaction, statement: string, values: never[]): PromiseLike<unknown> {
  const outside = (fix: string) => new TypeError(`a pool would run the insert outside the transaction; pass ${fix}`);
  const has = (name: string) => name in Object(transaction);
  if (has("unsafe")) {
    if (has("reserve")) throw outside("the argument of the callback of sql.begin()");
    return (transaction as PostgresTransaction).unsafe(statement, values);
  }
  if (has("raw") && has("queryBuilder")) {
    const knex = transaction as KnexTransaction;
    if (!knex.isTransaction) throw outside("the transaction of knex.transaction()");
    return knex.raw(statement.replace(/\$\d+/g, "?"), values);
  }
  if (has("idleCount")) throw outside("the client of pool.connect()");
  if (!has("query")) throw new TypeError("the transaction is not one of node-postgres, Knex or postgres.js");
  return (transaction as Transaction).query(statement, values);
}

/** Adds a row and resolves to its ID. It does not commit. */
export async function insert(transaction: AnyTransaction, message: Message): Promise<string> {
  const m: Common & Partial<ForStream & ForDestination> = traced(message, currentTrace());
  const [payload, content_type] = encodePayload(m.payload, m.content_type);
  const row = {
    id: m.id || newKey(),
    stream: m.stream || null,
    destination: m.destination || null,
    payload,
    content_type,
    ordering_key: m.ordering_key ?? "",
    attributes: JSON.stringify(m.attributes ?? {}),
    traceparent: m.traceparent ?? "",
    tracestate: m.tracestate ?? "",
    event_type: m.event_type ?? "",
    origin_stream: m.origin_stream ?? "",
    headers: JSON.stringify(m.headers ?? {}),
    deliver_at: timestamp(m.deliver_at) ?? null,
    expire_at: timestamp(m.expire_at) ?? null,
  };
  const unknown = Object.keys(m).find((name) => !Object.hasOwn(row, name));
  if (unknown) throw new TypeError(`unknown field ${unknown}`);
  const columns = Object.keys(row);
  const parameters = columns.map((name, i) => `$${i + 1}${casts[name] ?? ""}`);
  // There is no RETURNING, so that the application needs only the INSERT privilege.
  const statement = `INSERT INTO sealane_outbox (${columns.join()}) VALUES (${parameters.join()})`;
  await execute(transaction, statement, Object.values(row) as never[]);
  return row.id;
}
