// Validates the options of `createNode`. See also `check-option-names.ts`.

import { checkOptionNames, type OptionNames } from '../api/input/check-option-names.ts'
import {
  type AnyFieldNames,
  droppedFieldsOf,
  findUnknownFields,
  type UnknownField,
} from '../core/code/unknown-fields.ts'
import type { GlynStore } from '../features/glyn-store/index.ts'
import type { TlsFiles } from '../server/tls-files.ts'
import type { HttpOptions, NodeOptions, WebOptions } from './node-options.ts'
import { optionRows, optionTable } from './option-table.ts'

const httpOptions: OptionNames<HttpOptions> = {
  host: true,
  port: true,
  token: true,
  tls: true,
  origins: true,
  ticketOrigins: true,
  accessLog: true,
  keepAliveMs: true,
}
const webOptions: OptionNames<WebOptions> = {
  host: true,
  port: true,
  static: true,
  trustedProxies: true,
  tls: true,
  accessLog: true,
  keepAliveMs: true,
}
const keyPair = { cert: true, key: true } as const
const tlsFiles: OptionNames<TlsFiles> = { cert: true, key: true, clientCa: true }
const timing: OptionNames<NonNullable<NodeOptions['timing']>> = {
  tickMs: true,
  electionTicks: true,
  heartbeatTicks: true,
}

const nodeOptions: AnyFieldNames = {
  ...Object.fromEntries(optionRows.map(([name]) => [name, true] as const)),
  http: { ...httpOptions, tls: tlsFiles },
  web: { ...webOptions, tls: keyPair },
  listenTls: keyPair,
  timing,
}

/**
 * Throws INVALID_ARGUMENT for a misspelled option, and for a value that its row refuses. Returns the other unknown options,
 * including those that the store was created with.
 */
export function checkNodeOptions(options: NodeOptions): readonly UnknownField[] {
  for (const [name, row] of optionRows) if (options[name] !== undefined) row.check?.(options[name])
  checkOptionNames('createNode', options, optionTable)
  checkOptionNames('createNode({ http })', options.http, httpOptions)
  checkOptionNames('createNode({ http: { tls } })', options.http?.tls, tlsFiles)
  checkOptionNames('createNode({ web })', options.web, webOptions)
  checkOptionNames('createNode({ web: { tls } })', options.web?.tls, keyPair)
  checkOptionNames('createNode({ timing })', options.timing, timing)
  const stores = [options.store, (options.store as Partial<GlynStore> | undefined)?.inner]
  return [...findUnknownFields(options, nodeOptions), ...stores.flatMap(droppedFieldsOf)]
}
