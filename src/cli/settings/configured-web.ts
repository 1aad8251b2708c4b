// Finds the files of the public listener in the settings, for `doctor`.
import { resolve } from 'node:path'
import { hasCode } from '../../core/errors.ts'
import type { DoctorOptions } from '../../offline/doctor/doctor-check.ts'
import { webListenerOf } from '../../options/web-listener-of.ts'
import type { Io } from '../io.ts'
import { loadSettings } from './settings.ts'
import { sourcesOf } from './sources-of.ts'

const secretFiles = ['web-key', 'http-key', 'secret-file', 'next-secret-file', 'http-token-file'] as const

export function configuredWeb(
  io: Io,
  flags: object,
  directories: Pick<DoctorOptions, 'dataDirectory' | 'configDirectory'>,
): NonNullable<DoctorOptions['web']> {
  try {
    const { settings } = loadSettings(
      ['web-static', 'web-cert', 'archive', 'keys-to', ...secretFiles],
      sourcesOf(io, flags),
    )
    const pathOf = (path: string | undefined): string | undefined => path && resolve(io.cwd, path)
    const [folder, cert, key] = [settings['web-static'], settings['web-cert'], settings['web-key']].map(
      pathOf,
    )
    const { archive, 'keys-to': keysTo } = settings
    const { privatePaths = {} } =
      webListenerOf(
        { web: { port: 0 }, ...directories, ...(archive && { archive }), ...(keysTo && { keysTo }) },
        Object.fromEntries(secretFiles.map(name => [`the file of --${name}`, pathOf(settings[name])])),
      ) ?? {}
    return { ...(folder && { files: { folder, privatePaths } }), tls: { cert, key } }
  } catch (error) {
    // The check of the settings reports this error.
    if (hasCode(error, 'INVALID_CONFIGURATION')) return {}
    throw error
  }
}
