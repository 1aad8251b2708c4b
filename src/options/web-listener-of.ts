// Completes the option `web` for the server, for `start` and the library.
import { fileURLToPath } from 'node:url'
import { isFolder, toLocation } from '../api/history/archive-location.ts'
import type { WebListener } from '../server/web/web-listener.ts'
import type { NodeOptions } from './node-options.ts'

function folderOf(location = ''): string | undefined {
  const url = URL.parse(toLocation(location))
  return url !== null && isFolder(url) ? fileURLToPath(url) : undefined
}

/** `secretFiles` are further files that the static folder must not hold, by their descriptions. */
export function webListenerOf(
  { web, configDirectory, dataDirectory, http, listenTls, archive, keysTo }: NodeOptions,
  secretFiles: Readonly<Record<string, string | undefined>> = {},
): WebListener | undefined {
  if (web === undefined) return undefined
  const privatePaths = {
    'the config directory': configDirectory,
    'the data directory': dataDirectory,
    'the archive': folderOf(archive),
    'the backup of the keys': folderOf(keysTo),
    'the key of --web-cert': web.tls?.key,
    'the key of --http-cert': (http?.tls ?? listenTls)?.key,
    ...secretFiles,
  }
  return { ...web, host: web.host ?? '127.0.0.1', privatePaths }
}
