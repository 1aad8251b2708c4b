// Validates the options of `createNode`. See also `check-option-names.ts`.
import { checkOptionNames, type OptionNames } from '../api/check-option-names.ts'
import type { TlsFiles } from '../server/tls-files.ts'
import type { HttpOptions, NodeOptions } from './node-options.ts'
import { optionRows, optionTable } from './option-table.ts'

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

/** Throws INVALID_ARGUMENT for a misspelled option, and for a value that its row refuses. Logs other unknown options. */
export function checkNodeOptions(options: NodeOptions): void {
  for (const [name, row] of optionRows) if (options[name] !== undefined) row.check?.(options[name])
  const ignored = [
    ...checkOptionNames('createNode', options, optionTable),
    ...checkOptionNames('createNode({ http })', options.http, httpOptions),
    ...checkOptionNames('createNode({ http: { tls } })', options.http?.tls, tlsFiles),
    ...checkOptionNames('createNode({ timing })', options.timing, timing),
  ]
  if (ignored.length > 0)
    options.log?.warn({ options: ignored }, 'these are no options of createNode, and are ignored')
}
