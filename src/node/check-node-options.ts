// Validates the options of `createNode`. See also `check-option-names.ts`.
import { existsSync } from 'node:fs'
import { checkOptionNames, type OptionNames } from '../api/check-option-names.ts'
import { GlynError } from '../core/errors.ts'
import type { TlsFiles } from '../server/tls-files.ts'
import type { HttpOptions, NodeOptions } from './node-options.ts'

const nodeOptions: OptionNames<NodeOptions> = {
  topic: true,
  scope: true,
  dataDirectory: true,
  store: true,
  configDirectory: true,
  reload: true,
  listen: true,
  announce: true,
  bootstrap: true,
  expect: true,
  partitions: true,
  replicas: true,
  replaceAfterMs: true,
  compressAfter: true,
  archive: true,
  keysTo: true,
  keepLocalMs: true,
  archiveAlone: true,
  zone: true,
  role: true,
  name: true,
  secret: true,
  nextSecret: true,
  control: true,
  http: true,
  answerMbMax: true,
  ownProcess: true,
  mdns: true,
  log: true,
  aggregates: true,
  queries: true,
  handlers: true,
  processes: true,
  timing: true,
  certificateEnds: true,
  onProgress: true,
  onFatal: true,
  onLeft: true,
  signal: true,
}
const httpOptions: OptionNames<HttpOptions> = {
  host: true,
  port: true,
  token: true,
  tls: true,
  origins: true,
  accessLog: true,
  keepAliveMs: true,
}
const tlsFiles: OptionNames<TlsFiles> = { cert: true, key: true, clientCa: true }
const timing: OptionNames<NonNullable<NodeOptions['timing']>> = {
  tickMs: true,
  electionTicks: true,
  heartbeatTicks: true,
}

/** Matches a path with leftover quotes, a trailing newline or an unexpanded `~`. */
const malformedPath = /^~(?=$|[/\\])|^(["']).*\1$|[\r\n]$/s

/**
 * Throws INVALID_ARGUMENT for a misspelled option, and for a malformed path that would create an empty data directory
 * next to the intended one. Logs other unknown options.
 */
export function checkNodeOptions(options: NodeOptions): void {
  const { dataDirectory, compressAfter = 0 } = options
  if (typeof dataDirectory === 'string' && malformedPath.test(dataDirectory) && !existsSync(dataDirectory))
    throw new GlynError(
      'INVALID_ARGUMENT',
      `dataDirectory is ${JSON.stringify(dataDirectory)}; allowed: a folder, without quotes or a line end around it, and with its whole path in place of ~`,
    )
  if (!Number.isSafeInteger(compressAfter) || compressAfter < 0)
    throw new GlynError(
      'INVALID_ARGUMENT',
      `compressAfter is ${compressAfter}; allowed: a whole number of events, such as 1000000, or left out`,
    )
  const ignored = [
    ...checkOptionNames('createNode', options, nodeOptions),
    ...checkOptionNames('createNode({ http })', options.http, httpOptions),
    ...checkOptionNames('createNode({ http: { tls } })', options.http?.tls, tlsFiles),
    ...checkOptionNames('createNode({ timing })', options.timing, timing),
  ]
  if (ignored.length > 0)
    options.log?.warn({ options: ignored }, 'these are no options of createNode, and are ignored')
}
