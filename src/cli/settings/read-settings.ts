// Loads settings from flags, GLYN_* variables, glyn.yaml and defaults, in that order of precedence. A setting has the
// same name in every source.
import { existsSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { toLocation } from '../../api/history/archive-location.ts'
import { mayBeSecret } from '../../core/text/without-secrets.ts'
import type { NodeSettings } from '../../options/node-settings.ts'
import { settingNames } from '../../options/option-table.ts'
import {
  type Complaint,
  complaintsError,
  readGlynYaml,
  toFileKey,
  toShown,
} from '../../options/read-glyn-yaml.ts'
import { connectionValues, type SettingValue, type ValueOf } from '../../options/text-values.ts'
import { cleanParts, cleanPath, cleanValue, findPath, findPlaceholder, isForeignPath } from './clean-value.ts'
import { findStrayVariables, variableOf } from './variables.ts'

type AllSettings = NodeSettings & {
  readonly [Name in keyof typeof connectionValues]: ValueOf<(typeof connectionValues)[Name]>
}
export type SettingName = keyof AllSettings
export type Settings<Name extends SettingName = SettingName> = Pick<AllSettings, Name>

export interface Sources {
  /** Values by long flag name. An absent flag is undefined, and a list is an array. */
  readonly flags: Readonly<Record<string, unknown>>
  readonly env: Readonly<Record<string, string | undefined>>
  readonly cwd: string
}

export interface LoadedSettings<Name extends SettingName> {
  readonly settings: Settings<Name>
  /** The folder with glyn.yaml, aggregates/, queries/, handlers/ and processes/; null when there is none and none was named. */
  readonly configDirectory: string | null
  /** The settings that were set explicitly. The others have their defaults. */
  readonly explicit: readonly Name[]
  /** Those of them that come from glyn.yaml. */
  readonly fromFile: readonly Name[]
  /** Warnings about values that may not mean what the user intended. */
  readonly notes: readonly string[]
  /** GLYN_* variables that are not settings. */
  readonly unknownVariables: readonly string[]
}

/**
 * Loads the settings in `keys` from all sources. Throws one INVALID_CONFIGURATION for all problems. Each item of
 * `details.complaints` has the key, the source, the value and what is allowed.
 */
export function readSettings<const Name extends SettingName>(
  settings: Readonly<Record<NoInfer<Name>, SettingValue>>,
  keys: readonly Name[],
  sources: Sources,
): LoadedSettings<Name> {
  const complaints: Complaint[] = []
  const configDirectory = findConfigDirectory(sources, complaints)
  const file = readGlynYaml(configDirectory, complaints)
  // A setting that seems to be missing may be in the file that could not be read.
  const isFileUnread = complaints.length > 0 && Object.keys(file).length === 0
  const values: Record<string, unknown> = {}
  const explicit: Name[] = []
  const fromFile: Name[] = []
  const notes: string[] = []
  for (const key of keys) {
    const setting: SettingValue = settings[key]
    const { value, source } = findValue(key, setting, { ...sources, file })
    if (value !== undefined) explicit.push(key)
    if (source === 'glyn.yaml') fromFile.push(key)
    const doubt = typeof value === 'string' ? doubtOf(key, setting, value, sources) : undefined
    const result = setting.schema.safeParse(value)
    if (doubt?.isRefused === true) {
      complaints.push({ key, source, value, allowed: `${setting.allowed}; ${doubt.text}` })
      continue
    }
    if (doubt !== undefined)
      notes.push(`${key} is ${JSON.stringify(toShown(value))} (from ${source}): ${doubt.text}`)
    if (result.success) values[key] = result.data
    else if (value !== undefined || !isFileUnread)
      complaints.push({ key, source, value, allowed: setting.allowed })
  }
  const all = [...settingNames, ...Object.keys(connectionValues)]
  const stray = findStrayVariables(sources.env, { wanted: keys, all })
  // Hide the value, which may be a secret.
  for (const { variable, meant } of stray.misspelt)
    complaints.push({
      key: variable,
      source: 'the environment',
      value: '…',
      allowed: `${meant} (did you mean that?). If it is your own variable, give it a less similar name`,
    })
  if (complaints.length > 0) throw complaintsError(complaints)
  return {
    settings: values as Settings<Name>,
    configDirectory,
    explicit,
    fromFile,
    notes,
    unknownVariables: stray.unknown,
  }
}

/**
 * Detects a probably unintended value. An existing path only gets a warning, because it has worked so far. A new path
 * is rejected, because it would be created empty.
 */
function doubtOf(
  key: string,
  { isPath = false, hasSecret = false }: SettingValue,
  value: string,
  sources: Sources,
): { readonly text: string; readonly isRefused: boolean } | undefined {
  const isNew = isPath && !existsSync(resolve(sources.cwd, value))
  if (isNew && /^(-----BEGIN|\/key\/swarm\/)/.test(value))
    return { text: 'set the path of the file, not its content', isRefused: true }
  // The attempt to read the file reports this value without showing it.
  if (isNew && /-(file|key)$/.test(key) && mayBeSecret(value) && !/^\$\{\w+\}/.test(value)) return undefined
  const placeholder = hasSecret ? undefined : findPlaceholder(value)
  if (placeholder !== undefined)
    return { text: `the placeholder ${placeholder} was not expanded`, isRefused: isNew }
  if (isNew && isForeignPath(value))
    return { text: 'this is not a path on this operating system', isRefused: true }
  const meant = isPath ? cleanPath(value, sources) : value
  if (meant === value) return undefined
  const text = `this path exists, so it is used literally. If you meant ${meant}, stop the node and set exactly that path`
  return { text, isRefused: false }
}

function findValue(
  key: string,
  setting: SettingValue,
  sources: Sources & { readonly file: Record<string, unknown> },
): { value: unknown; source: string } {
  const clean = (value: unknown): unknown => {
    if (setting.isList === true && (typeof value === 'string' || Array.isArray(value)))
      return [value].flat().flatMap(part => (typeof part === 'string' ? cleanParts(part) : [part]))
    if (typeof value !== 'string') return value
    if (setting.isLocation === true && value !== 'off')
      return toLocation(findPath(value, sources), sources.cwd)
    return setting.isPath === true ? findPath(value, sources) : cleanValue(value)
  }
  const flag = sources.flags[key]
  if (flag !== undefined) return { value: clean(flag), source: `--${key}` }
  const variable = variableOf(key)
  const fromEnv = clean(sources.env[variable] ?? '')
  if (fromEnv !== '' && !(Array.isArray(fromEnv) && fromEnv.length === 0))
    return { value: fromEnv, source: variable }
  const fromFile = sources.file[toFileKey(key)]
  if (fromFile !== undefined) return { value: clean(fromFile), source: 'glyn.yaml' }
  return { value: undefined, source: `--${key}, ${variable} or glyn.yaml` }
}

function findConfigDirectory(sources: Sources, complaints: Complaint[]): string | null {
  const flag = sources.flags['config']
  const named = typeof flag === 'string' ? flag : sources.env['GLYN_CONFIG']
  const directory = resolve(sources.cwd, findPath(named || './config', sources))
  if (statSync(directory, { throwIfNoEntry: false })?.isDirectory() === true) return directory
  if (named) {
    complaints.push({
      key: 'config',
      source: typeof flag === 'string' ? '--config' : 'GLYN_CONFIG',
      value: named,
      allowed: 'a folder that exists (`glyn-node init` creates one)',
    })
  }
  return null
}
