// The single table of node options. The name check and the defaults of `createNode`, the flags of `start` and `dev`, the
// GLYN_* variables, the keys of glyn.yaml and docs/reference/settings.md are all derived from it.

import type { NodeOptions } from './node-options.ts'
import type { OptionRow, OptionRows, Setting } from './option-row.ts'
import { archiveRows } from './rows/archive-rows.ts'
import { clusterRows } from './rows/cluster-rows.ts'
import { everydayRows } from './rows/everyday-rows.ts'
import { httpRows } from './rows/http-rows.ts'
import { networkRows } from './rows/network-rows.ts'
import { nodeRows } from './rows/node-rows.ts'

/** Within each group, `--help` lists the flags in the order of these rows. */
export const optionTable = {
  ...everydayRows,
  ...clusterRows,
  ...archiveRows,
  ...httpRows,
  ...networkRows,
  ...nodeRows,
  reload: {},
  ownProcess: {},
  aggregates: {},
  queries: {},
  handlers: {},
  processes: {},
  timing: {},
  certificateEnds: {},
  onProgress: {},
  onFatal: {},
  onLeft: {},
  signal: {},
} as const satisfies Required<OptionRows>

export type OptionTable = typeof optionTable

/** The rows with their option names, in table order. */
export const optionRows = Object.entries(optionTable) as readonly [keyof NodeOptions, OptionRow<unknown>][]

export const nameOf = ({ flag: [usage] }: Setting): string => usage.slice('--'.length).replace(/ .*/, '')

/** The names of the settings of a node, such as `keep-local`, in table order. */
export const settingNames = optionRows
  .flatMap(([, { setting, inputs = [] }]) => (setting === undefined ? inputs : [setting, ...inputs]))
  .flatMap(setting => (setting.value === undefined ? [] : [nameOf(setting)]))
