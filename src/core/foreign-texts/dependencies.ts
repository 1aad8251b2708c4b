// The errors that Node.js and our dependencies tell apart only by their texts. A pattern applies only to errors with the
// code or the name beside it, or to a call that runs no code of the application.
import { fieldOf } from '../failures/thrown-value.ts'

const texts = {
  // Node.js
  missingPackage: [/^Cannot find package '([^']+)'/, 'ERR_MODULE_NOT_FOUND'],
  missingExport: [/^The requested module .* does not provide an export named '([^']+)'/, 'SyntaxError'],
  unexpectedToken: [/unexpected token/i, 'SyntaxError'],
  unexpectedCharacter: [/lexing error|invalid or unexpected|unexpected character/i, 'SyntaxError'],
  oldLibc: [/version [`']GLIBC_([\d.]+)' not found/, 'ERR_DLOPEN_FAILED'],
  // SQLite and better-sqlite3
  missingFolder: [/^Cannot open database because the directory does not exist$/, 'TypeError'],
  severalStatements: [/^The supplied SQL string contains more than one statement$/, 'RangeError'],
  unbindableValue: [/^SQLite3 can only bind/, 'TypeError'],
  wrongParameters: [/^(?:Too (?:few|many) parameter values|Missing named parameter)/, 'RangeError'],
  missingName: [/^no such /, 'SQLITE_ERROR'],
  missingTable: [/^no such table: (\w+)$/, 'SQLITE_ERROR'],
  abandonedPage: [/^Page \d+:? (?:is )?never used$/],
  // PostgreSQL and pg
  concurrentUpdate: [/concurrently updated/, 'XX000'],
  cancelledWait: [/wait for synchronous replication/],
  deniedFunction: [
    /\b(pg_(?:logical_emit_message|terminate_backend|postmaster_start_time|is_in_recovery)|set_config)\b/,
    '42501',
  ],
  connectTimeout: [/^Connection terminated due to connection timeout|^timeout expired/],
  poolTimeout: [/^timeout exceeded when trying to connect/],
  readTimeout: [/^Query read timeout/],
  connectionLost: [
    /^Connection terminated|^Client has encountered a connection error|^Client was closed|read ECONNRESET/,
  ],
  noTls: [/^The server does not support SSL/],
  /** PostgreSQL uses one code for every refusal by pg_hba.conf, and PgBouncer one for nearly all of its errors. */
  withoutTls: [
    /, (?:no encryption|SSL off)$|^SSL (?:connection is )?required|^connection is insecure/,
    '28000',
    '08P01',
  ],
  withoutClientCertificate: [
    /^connection requires a valid client certificate|^certificate authentication failed/,
    '28000',
  ],
  noPassword: [/^(?:SASL|password must be)|client password must be a string/],
  // libp2p
  dialledSelf: [/dial self/],
  /** This is how an HTTP response fails to parse as a mesh message. */
  otherProtocol: [/missing newline/i],
  hungUp: [/ECONNRESET|unexpected end|closed|reset/i],
  /** The message lists each address with a stack trace. */
  listenError: [/Error: (listen .*)/],
  // Object stores
  objectLock: [/object ?lock|\bWORM\b|retention|legal hold/i],
  // Commander
  excessArguments: [/ but got \d+(: .*)/s, 'commander.excessArguments'],
  unknownOption: [/^error: unknown option '(.*)'/s, 'commander.unknownOption'],
  // Zod
  asyncSchema: [
    /^Encountered Promise during synchronous parse|^Async \w+ encountered during synchronous parse/,
  ],
} as const satisfies Record<string, readonly [pattern: RegExp, ...codesOrNames: string[]]>

export type DependencyText = keyof typeof texts

/** Returns the first group of the pattern, or else the whole match. Returns undefined for any other error. */
export function readDependencyText(error: unknown, text: DependencyText): string | undefined {
  const [pattern, ...sources] = texts[text]
  const [message, code, name] = ['message', 'code', 'name'].map(key => fieldOf(error, key))
  if (
    typeof message !== 'string' ||
    (sources.length > 0 && !sources.some(one => one === code || one === name))
  )
    return undefined
  const found = pattern.exec(message)
  return found?.[1] ?? found?.[0]
}

export const hasDependencyText = (error: unknown, text: DependencyText): boolean =>
  readDependencyText(error, text) !== undefined

/** Node.js names a shortage only in words if a worker cannot start, or a package.json cannot be read. Browsers load this without the table. */
export function shortageInText(error: unknown): 'threads' | 'descriptors' | undefined {
  const [text, code] = [fieldOf(error, 'message'), fieldOf(error, 'code')]
  if (
    typeof text !== 'string' ||
    (code !== 'ERR_WORKER_INIT_FAILED' && code !== 'ERR_INVALID_PACKAGE_CONFIG')
  )
    return undefined
  if (/\bEAGAIN$/.test(text)) return 'threads'
  return /\bE[MN]FILE$|: too many open files\.$/.test(text) ? 'descriptors' : undefined
}
