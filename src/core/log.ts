// The logging port: the subset of pino that cluster code may use.

/** The structured fields of a log line, as JSON. Errors go under `err` or `error`. */
export type LogFields = Readonly<Record<string, unknown>>

/** The logger of a node. Pino fits, as does any object with these four methods. */
export interface Log {
  /** Logs details for troubleshooting. */
  debug(fields: LogFields, message: string): void
  /** Logs a significant change. */
  info(fields: LogFields, message: string): void
  /** Logs a problem that the node can tolerate. */
  warn(fields: LogFields, message: string): void
  /** Logs a failure. */
  error(fields: LogFields, message: string): void
}

export const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {} }
