// Loads the settings as `start` would, but reports problems instead of throwing.
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { type GlynError, hasCode } from '../../core/errors.ts'
import { type DoctorCheck, type DoctorOptions, notOk, ok } from '../../offline/doctor/doctor-check.ts'
import { nodeSettingNames } from '../../options/node-settings.ts'
import type { Complaint } from '../../options/read-glyn-yaml.ts'
import type { Io } from '../io.ts'
import { findPath } from './clean-value.ts'
import { loadSettings } from './settings.ts'
import { sourcesOf } from './sources-of.ts'

/** A missing setting is not an error here, because it may be passed on the command line of `start`. */
export function checkSettings(
  io: Io,
  flags: { readonly dataDir?: string; readonly config?: string },
): {
  readonly check: DoctorCheck
  readonly dataDirectory: string
  readonly configDirectory: string | null
  readonly sharesThreads: boolean
} {
  const complaints: Complaint[] = []
  try {
    loadSettings(nodeSettingNames, sourcesOf(io, flags))
  } catch (error) {
    if (!hasCode(error, 'INVALID_CONFIGURATION')) throw error
    complaints.push(...complaintsOf(error).filter(({ value }) => value !== undefined))
  }
  const text = complaints.map(
    ({ key, source, value, allowed }) =>
      `${key} is ${JSON.stringify(value)} (from ${source}); allowed: ${allowed}`,
  )
  const check =
    text.length === 0
      ? ok('settings', 'the flags, the environment and glyn.yaml are valid')
      : notOk('settings', text.join('; '), { remedy: 'correct these settings, or the node will not start' })
  // Resolve the paths even if a setting is invalid, so that the other checks can still run.
  const config = resolve(io.cwd, findPath(flags.config ?? (io.env['GLYN_CONFIG'] || './config'), io))
  return {
    check,
    dataDirectory: resolve(io.cwd, dataDirectoryOf(io, flags)),
    configDirectory: existsSync(config) ? config : null,
    sharesThreads: sharesThreads(io, flags),
  }
}

function sharesThreads(io: Io, flags: { readonly config?: string }): boolean {
  try {
    return loadSettings(['shared-threads'], sourcesOf(io, flags)).settings['shared-threads'] !== undefined
  } catch (error) {
    // The check of the settings reports this error.
    if (hasCode(error, 'INVALID_CONFIGURATION')) return false
    throw error
  }
}

/** Returns the database that commits the log, if the settings name one. Throws INVALID_CONFIGURATION for a wrong URL or module. */
export async function configuredDatabase(
  io: Io,
  flags: { readonly config?: string },
): Promise<DoctorOptions['database']> {
  const { store } = loadSettings(['store'], sourcesOf(io, flags)).settings
  if (store === 'sqlite' || store === 'memory') return undefined
  return await (await import('../../node/store-from-text.ts')).logFromText(store, io.cwd)
}

const complaintsOf = (error: GlynError): readonly Complaint[] =>
  (error.details as { readonly complaints?: readonly Complaint[] } | undefined)?.complaints ?? []

function dataDirectoryOf(io: Io, flags: { readonly dataDir?: string }): string {
  try {
    return loadSettings(['data-dir'], sourcesOf(io, flags)).settings['data-dir']
  } catch (error) {
    if (hasCode(error, 'INVALID_CONFIGURATION')) return flags.dataDir ?? (io.env['GLYN_DATA_DIR'] || './data')
    throw error
  }
}
