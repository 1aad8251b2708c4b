// All settings of the CLI, with their schemas. Everyday commands use only `read-settings.ts`, because this file loads zod.
import { z } from 'zod'
import { GlynError } from '../../core/errors.ts'
import { nodeSettings } from '../../options/node-settings.ts'
import { valueKinds } from '../../options/setting-values.ts'
import { connectionValues, type SettingValue } from '../../options/text-values.ts'
import {
  type LoadedSettings,
  readSettings,
  type SettingName,
  type Settings,
  type Sources,
} from './read-settings.ts'

export type { LoadedSettings }

const { contactAddress } = valueKinds

const settings = {
  ...nodeSettings,
  ...connectionValues,
  peer: { ...contactAddress, schema: contactAddress.schema.optional() },
}

/** Like {@link readSettings}, for any of the settings. */
export const loadSettings = <const Name extends SettingName>(
  keys: readonly Name[],
  sources: Sources,
): LoadedSettings<Name> => readSettings(settings, keys, sources)

/** Parses one value as `loadSettings` does. Throws INVALID_ARGUMENT naming what is allowed. */
export function parseSetting<Name extends SettingName>(key: Name, value: string): Settings<Name>[Name] {
  const { schema, allowed }: SettingValue = settings[key]
  const result = schema.safeParse(value)
  if (result.success) return result.data as Settings<Name>[Name]
  throw new GlynError('INVALID_ARGUMENT', `${key} is ${JSON.stringify(value)}; allowed: ${allowed}`)
}

/** Returns the values of an enum setting, or null for any other name. */
export function choicesOf(name: string): readonly string[] | null {
  const setting = Object.entries<SettingValue>(settings).find(([key]) => key === name)
  const schema = setting?.[1].schema
  const inner = schema instanceof z.ZodDefault ? schema.unwrap() : schema
  return inner instanceof z.ZodEnum ? inner.options.map(String) : null
}
