// The access token that `dev --users` generates. It is stored, so that an open dashboard survives a restart.
import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { GlynError, messageOf } from '../../core/errors.ts'
import { makeDirectory } from '../../platform/make-directory.ts'
import { writeNewFile } from '../../platform/write-new-file.ts'

/** `start` never reads the file, so the token opens nothing in production. */
export async function developmentToken(dataDirectory: string): Promise<string> {
  makeDirectory(dataDirectory, { what: 'the data directory', mode: 0o700 })
  const file = join(dataDirectory, 'dev-token')
  const token = await writeNewFile(file, `${randomBytes(16).toString('hex')}\n`, 0o600)
    .then(() => readFile(file, 'utf8'))
    .catch((cause: unknown) => {
      const text = `the dashboard's access token cannot be kept in ${file}: ${messageOf(cause)}. Check the permissions, or pass --http-token-file`
      throw new GlynError('INVALID_CONFIGURATION', text, { cause })
    })
  if (/^[0-9a-f]{32}\s*$/.test(token)) return token.trim()
  throw new GlynError('INVALID_CONFIGURATION', `${file} is damaged; delete it to get a new access token`)
}
