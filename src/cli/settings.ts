// Loads settings from flags, GLYN_* variables, glyn.yaml and defaults, in that order of precedence. A setting has the
// same name in every source.
import { existsSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { multiaddr } from '@multiformats/multiaddr'
import { z } from 'zod'
import { GlynError } from '../core/errors.ts'
import { limits } from '../core/limits.ts'
import { archiveLocations, isArchiveLocation } from '../features/archive/locations/open-object-store.ts'
import { contactAddresses, parseContactAddress } from '../mesh/listen-address.ts'
import { cleanParts, cleanPath, cleanValue, findPath, findPlaceholder, isForeignPath } from './clean-value.ts'
import { type Complaint, readGlynYaml } from './read-glyn-yaml.ts'
import { findStrayVariables, variableOf } from './variables.ts'

interface Setting {
  readonly schema: z.ZodType
  /** The description that follows "allowed: " in messages. */
  readonly allowed: string
  readonly isList?: boolean
  /** True if the value is the path of a file or folder. */
  readonly isPath?: boolean
  /** True if the value may contain a password, which messages must redact. */
  readonly hasSecret?: boolean
}

const wholeNumber = (min: number, max: number) => z.coerce.number().int().min(min).max(max)
const address = (isFine: (names: readonly string[]) => boolean) =>
  z.string().refine(text => {
    try {
      return isFine(
        multiaddr(text)
          .getComponents()
          .map(({ name }) => name),
      )
    } catch {
      // The value is not a multiaddr. The complaint describes what is allowed.
      return false
    }
  })
const transport = address(names => names.includes('tcp'))
function isContactAddress(text: string): boolean {
  try {
    parseContactAddress(text)
    return true
  } catch {
    // The complaint says what is allowed.
    return false
  }
}
const boolean = z.preprocess(
  value => (/^(true|1)$/i.test(String(value)) ? true : /^(false|0)$/i.test(String(value)) ? false : value),
  z.boolean(),
)
const name = z.string().regex(/^[A-Za-z0-9][A-Za-z0-9_.-]{0,127}$/)
const text = z.string().min(1)
const hostAndPort = z
  .string()
  .regex(/^(\[[0-9a-fA-F:]+\]|[^\s:/[\]]+):\d{1,5}$/)
  .refine(value => Number(value.slice(value.lastIndexOf(':') + 1)) <= 65_535)
const nameForm = 'letters, digits, _ . -, at most 128'
/** Accepts free-form names, such as those of machines. */
const nameOfNode = z.string().regex(/^(?! )[^\p{Cc}\p{Cs}\uFEFF]{1,128}(?<! )$/u)

/** This is more nodes than a deployment plausibly starts at once. */
const expectMax = 100

const keepAliveMsMax = 86_400_000
/** The memory limit of a thread. */
const answerMbHighest = 512

/** Parses a duration to milliseconds. Only 0 needs no unit. */
const duration = z.coerce
  .string()
  .regex(/^(0|\d{1,6}[smhd])$/)
  .transform(value => Number.parseInt(value, 10) * (msOf[value.at(-1) ?? ''] ?? 0))
const msOf: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 }

const settings = {
  topic: { schema: name, allowed: nameForm },
  scope: { schema: name.default('default'), allowed: nameForm },
  'data-dir': { schema: text.default('./data'), allowed: 'a folder', isPath: true },
  store: {
    schema: z
      .string()
      .regex(/^(sqlite|memory|postgres(ql)?:\/\/.+)$/)
      .default('sqlite'),
    allowed: 'sqlite, memory, postgres://user:password@host:5432/database',
    hasSecret: true,
  },
  listen: {
    schema: z.array(transport).min(1).default(['/ip4/127.0.0.1/tcp/0']),
    allowed: 'multiaddrs with /tcp/, such as /ip4/127.0.0.1/tcp/4001',
    isList: true,
  },
  announce: {
    schema: z.array(transport).default([]),
    allowed: 'multiaddrs with /tcp/, such as /dns4/node-1.example.org/tcp/4001',
    isList: true,
  },
  bootstrap: {
    schema: z.array(z.string().refine(isContactAddress)).default([]),
    allowed: contactAddresses,
    isList: true,
  },
  expect: {
    schema: wholeNumber(1, expectMax).optional(),
    allowed: `a whole number from 1 to ${expectMax}: how many empty nodes form the cluster`,
  },
  partitions: {
    schema: wholeNumber(1, limits.partitionsMax).default(32),
    allowed: `a whole number from 1 to ${limits.partitionsMax}`,
  },
  replicas: {
    schema: wholeNumber(1, limits.replicasMax)
      .refine(count => count % 2 === 1)
      .default(3),
    allowed: `an odd number from 1 to ${limits.replicasMax}`,
  },
  'replace-after': { schema: duration.optional(), allowed: '0 (never), or a time such as 90s, 10m, 2h' },
  zone: {
    schema: nameOfNode.optional(),
    allowed: 'a text of at most 128 characters, without control characters',
  },
  role: { schema: z.enum(['full', 'query']).default('full'), allowed: 'full, query' },
  http: { schema: hostAndPort.optional(), allowed: 'host:port, such as 127.0.0.1:8080' },
  'http-token-file': { schema: text.optional(), allowed: 'a file', isPath: true },
  'http-cert': { schema: text.optional(), allowed: 'a file with a certificate in PEM', isPath: true },
  'http-key': { schema: text.optional(), allowed: 'a file with the key of http-cert in PEM', isPath: true },
  'http-client-ca': { schema: text.optional(), allowed: 'a file with a certificate in PEM', isPath: true },
  'http-origin': {
    schema: z.array(z.url({ protocol: /^https?$/ }).transform(url => new URL(url).origin)).default([]),
    allowed: 'the address that browsers show, such as https://glyn.example.org',
    isList: true,
  },
  'http-keep-alive': {
    schema: duration.refine(ms => ms > 0 && ms <= keepAliveMsMax).optional(),
    allowed: 'a time of at most a day, such as 72s, 10m: longer than the load balancer in front keeps it',
  },
  'compress-after': {
    schema: wholeNumber(0, Number.MAX_SAFE_INTEGER).optional(),
    allowed: 'a whole number of events, such as 1000000',
  },
  archive: { schema: z.string().refine(isArchiveLocation).optional(), allowed: archiveLocations },
  'keys-to': { schema: z.string().refine(isArchiveLocation).optional(), allowed: archiveLocations },
  'keep-local': {
    schema: duration.refine(ms => ms > 0).optional(),
    allowed: 'a time above 0 with its unit, such as 12h, 30d',
  },
  'archive-alone': { schema: boolean.default(false), allowed: 'true, false' },
  'answer-mb-max': {
    schema: wholeNumber(1, answerMbHighest).optional(),
    allowed: `a whole number from 1 to ${answerMbHighest}`,
  },
  'access-log': { schema: boolean.default(false), allowed: 'true, false' },
  'secret-file': { schema: text.optional(), allowed: 'a file made by `glyn-node keygen`', isPath: true },
  'next-secret-file': { schema: text.optional(), allowed: 'a file made by `glyn-node keygen`', isPath: true },
  mdns: { schema: boolean.default(false), allowed: 'true, false' },
  name: {
    schema: nameOfNode.optional(),
    allowed: 'a text of at most 128 characters, without control characters',
  },
  'log-level': {
    schema: z.enum(['debug', 'info', 'warn', 'error', 'silent']).default('info'),
    allowed: 'debug, info, warn, error, silent',
  },
  'client-cert': { schema: text.optional(), allowed: 'a file with a certificate in PEM', isPath: true },
  'client-key': {
    schema: text.optional(),
    allowed: 'a file with the key of client-cert in PEM',
    isPath: true,
  },
  url: { schema: z.url({ protocol: /^https?$/ }).optional(), allowed: 'http://host:port' },
  peer: {
    schema: z.string().refine(isContactAddress).optional(),
    allowed: contactAddresses,
  },
} as const satisfies Record<string, Setting>

export type SettingName = keyof typeof settings
export type Settings<Name extends SettingName = SettingName> = {
  readonly [Key in Name]: z.output<(typeof settings)[Key]['schema']>
}

/** Parses one value as `loadSettings` does. Throws INVALID_ARGUMENT naming what is allowed. */
export function parseSetting<Name extends SettingName>(key: Name, value: string): Settings<Name>[Name] {
  const { schema, allowed }: Setting = settings[key]
  const result = schema.safeParse(value)
  if (result.success) return result.data as Settings<Name>[Name]
  throw new GlynError('INVALID_ARGUMENT', `${key} is ${JSON.stringify(value)}; allowed: ${allowed}`)
}

/** Returns the values of an enum setting, or null for any other name. */
export function choicesOf(name: string): readonly string[] | null {
  const setting = Object.entries<Setting>(settings).find(([key]) => key === name)
  const schema = setting?.[1].schema
  const inner = schema instanceof z.ZodDefault ? schema.unwrap() : schema
  return inner instanceof z.ZodEnum ? inner.options.map(String) : null
}

/** Returns the description of a setting's allowed values. */
export const allowedFor = (name: SettingName): string => settings[name].allowed

/** Converts a setting's name to its key in glyn.yaml: `data-dir` becomes `dataDir`. */
export const toFileKey = (key: string): string =>
  key.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase())

/** The keys that glyn.yaml may contain. Client-only settings are excluded. */
const fileSettings = Object.keys(settings)
  .filter(key => !['url', 'peer', 'client-cert', 'client-key'].includes(key))
  .map(toFileKey)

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
  /** Warnings about values that may not mean what the user intended. */
  readonly notes: readonly string[]
  /** GLYN_* variables that are not settings. */
  readonly unknownVariables: readonly string[]
}

/**
 * Loads the settings in `keys` from all sources. Throws one INVALID_CONFIGURATION for all problems. Each item of
 * `details.complaints` has the key, the source, the value and what is allowed.
 */
export function loadSettings<const Name extends SettingName>(
  keys: readonly Name[],
  sources: Sources,
): LoadedSettings<Name> {
  const complaints: Complaint[] = []
  const configDirectory = findConfigDirectory(sources, complaints)
  const file = readGlynYaml(configDirectory, { fileSettings, complaints })
  const values: Record<string, unknown> = {}
  const explicit: Name[] = []
  const notes: string[] = []
  for (const key of keys) {
    const setting: Setting = settings[key]
    const { value, source } = findValue(key, setting, { ...sources, file })
    if (value !== undefined) explicit.push(key)
    const doubt = typeof value === 'string' ? doubtOf(setting, value, sources) : undefined
    const result = setting.schema.safeParse(value)
    if (doubt?.isRefused === true) {
      complaints.push({ key, source, value, allowed: `${setting.allowed}; ${doubt.text}` })
      continue
    }
    if (doubt !== undefined) notes.push(`${key} is ${JSON.stringify(value)} (from ${source}): ${doubt.text}`)
    if (result.success) values[key] = result.data
    else {
      const shown = setting.hasSecret === true ? withoutSecret(value) : value
      complaints.push({ key, source, value: shown, allowed: setting.allowed })
    }
  }
  const stray = findStrayVariables(sources.env, { wanted: keys, all: Object.keys(settings) })
  // Hide the value, which may be a secret.
  for (const { variable, meant } of stray.misspelt)
    complaints.push({
      key: variable,
      source: 'the environment',
      value: '…',
      allowed: `${meant} (did you mean that?), or for a variable of your own a name that is less like it`,
    })
  if (complaints.length > 0) throw toError(complaints)
  return {
    settings: values as Settings<Name>,
    configDirectory,
    explicit,
    notes,
    unknownVariables: stray.unknown,
  }
}

/**
 * Detects a probably unintended value. An existing path only gets a warning, because it has worked so far. A new path
 * is rejected, because it would be created empty.
 */
function doubtOf(
  { isPath = false, hasSecret = false }: Setting,
  value: string,
  sources: Sources,
): { readonly text: string; readonly isRefused: boolean } | undefined {
  const isNew = isPath && !existsSync(resolve(sources.cwd, value))
  const placeholder = hasSecret ? undefined : findPlaceholder(value)
  if (placeholder !== undefined)
    return { text: `nothing has put a value in place of ${placeholder}`, isRefused: isNew }
  if (isNew && isForeignPath(value)) return { text: 'this is no path of this system', isRefused: true }
  const meant = isPath ? cleanPath(value, sources) : value
  if (meant === value) return undefined
  const text = `it is used because it is there. If ${meant} was meant, stop the node and name that, without quotes and blanks`
  return { text, isRefused: false }
}

/** Redacts URL credentials up to the last `@`, and any `password` parameter. */
const withoutSecret = (value: unknown): unknown =>
  typeof value === 'string' ? value.replace(/(:\/*).*@/, '$1…@').replace(/(password=)[^&]*/gi, '$1…') : value

function findValue(
  key: string,
  setting: Setting,
  sources: Sources & { readonly file: Record<string, unknown> },
): { value: unknown; source: string } {
  const clean = (value: unknown): unknown => {
    if (setting.isList === true && (typeof value === 'string' || Array.isArray(value)))
      return [value].flat().flatMap(part => (typeof part === 'string' ? cleanParts(part) : [part]))
    if (typeof value !== 'string') return value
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
      allowed: 'a folder that exists (`glyn-node init` makes one)',
    })
  }
  return null
}

function toError(complaints: readonly Complaint[]): GlynError {
  const lines = complaints.map(({ key, source, value, allowed }) =>
    value === undefined
      ? `${key} is missing: give it by ${source}; allowed: ${allowed}`
      : `${key} is ${JSON.stringify(value)} (from ${source}); allowed: ${allowed}`,
  )
  const message =
    lines.length === 1 ? lines.join() : `${lines.length} settings are wrong:\n  - ${lines.join('\n  - ')}`
  return new GlynError('INVALID_CONFIGURATION', message, { details: { complaints } })
}
