// The values that are plain text, which include all that name a node to connect to. They need no schema library, so that
// everyday CLI commands load none. The other kinds of values are in `setting-values.ts`.
import { clusterDefaults } from '../core/limits.ts'

/** The part of a zod schema that settings use. */
export interface Schema<Value> {
  safeParse(value: unknown): { readonly success: true; readonly data: Value } | { readonly success: false }
  default(value: Value): Schema<Value>
}

export type ValueOf<Setting extends SettingValue> = Extract<
  ReturnType<Setting['schema']['safeParse']>,
  { success: true }
>['data']

/** How the text of a setting is parsed. */
export interface SettingValue<Value = unknown> {
  /** Receives undefined if the setting is absent. A schema that rejects undefined makes the setting required. */
  readonly schema: Schema<Value>
  /** The description that follows "allowed: " in messages. */
  readonly allowed: string
  /** True if the flag may be repeated, and the value may be a comma-separated list. */
  readonly isList?: boolean
  /** True if the value is the path of a file or folder. */
  readonly isPath?: boolean
  /** True if the value is a URL, or the path of a folder. */
  readonly isLocation?: boolean
  /** True if the value may contain a password, which messages must redact. */
  readonly hasSecret?: boolean
}

/** Accepts a valid string. Without a default, the setting is required. */
const text = <Absent = never>(
  isValid: (text: string) => boolean,
  ...absent: Absent[]
): Schema<string | Absent> => ({
  safeParse(value) {
    if (value === undefined && absent.length > 0) return { success: true, data: absent[0] as Absent }
    return typeof value === 'string' && isValid(value) ? { success: true, data: value } : { success: false }
  },
  default: value => text(isValid, value),
})

export const isHttpUrl = (url: string): boolean => /^https?:\/\//i.test(url) && URL.canParse(url)

export const identifier = {
  schema: text(name => /^[A-Za-z0-9][A-Za-z0-9_.-]{0,127}$/.test(name)),
  allowed: 'letters, digits, _ . -, at most 128',
}

/** The path of an optional file. */
export const file = (allowed: string) => ({ schema: text(Boolean, undefined), allowed, isPath: true })

/** The settings of the commands that call a node. The option table refers to those that a node has too. */
export const connectionValues = {
  'data-dir': { schema: text(Boolean, './data'), allowed: 'a folder', isPath: true },
  scope: { ...identifier, schema: identifier.schema.default(clusterDefaults.scope) },
  'secret-file': file('a file made by `glyn-node keygen`'),
  'http-token-file': file('a file'),
  'client-cert': file('a PEM certificate file'),
  'client-key': file('a PEM file with the private key of client-cert'),
  url: { schema: text(isHttpUrl, undefined), allowed: 'http://host:port' },
  // Validating an address loads multiaddr, so `loadSettings` does that.
  peer: { schema: text(Boolean, undefined), allowed: 'an address' },
}
