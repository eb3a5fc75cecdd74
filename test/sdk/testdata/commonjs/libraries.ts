// Is only compiled: the client takes the types of these libraries.
import type { Knex } from "knex";
import type { Logger } from "pino";
import type { TransactionSql } from "postgres";
import { type Client, outbox } from "sealane";

export const withKnex = (transaction: Knex.Transaction) => outbox.insert(transaction, { stream: "orders" });
export const withPostgres = (sql: TransactionSql) => outbox.insert(sql, { stream: "orders" });
export const withPino = (client: Client, logger: Logger) => client.consume("workers", () => {}, { logger });
