// The cluster secret: a libp2p pre-shared key, which is 95 bytes of text in three lines.
import { randomBytes } from 'node:crypto'
import { GlynError } from '../../core/errors.ts'
import { tryDecodeText } from '../../core/text/decode-text.ts'

const firstLine = '/key/swarm/psk/1.0.0/'
const secondLine = '/base16/'

/** Generates the contents of a new secret file. */
export const createSwarmKey = (): Uint8Array =>
  Buffer.from(`${firstLine}\n${secondLine}\n${randomBytes(32).toString('hex')}`)

/**
 * Normalizes a secret to the form that libp2p expects. Throws INVALID_CONFIGURATION with the reason. `name` identifies
 * the source in messages, which never show the secret.
 */
export function parseSwarmKey(bytes: Uint8Array, name: string): Uint8Array {
  const fail = (what: string): never => {
    throw new GlynError(
      'INVALID_CONFIGURATION',
      `${name} is not a cluster secret: ${what}; allowed: three lines, ${firstLine}, ${secondLine} and 64 hex digits, as keygen writes them`,
    )
  }
  if (bytes.length === 0) return fail('it is empty')
  if (bytes.length > 1024) return fail(`it has ${bytes.length} bytes`)
  const text = tryDecodeText(bytes) ?? fail('it is not UTF-8 text (it may be in UTF-16), so save it as UTF-8')
  const lines = text
    .split(/[\r\n]+/)
    .map(line => line.trim())
    .filter(line => line !== '')
  if (lines.length !== 3) return fail(`it has ${lines.length} lines`)
  if (lines[0] !== firstLine) return fail(`its first line is not ${firstLine}`)
  if (lines[1] !== secondLine) return fail(`its second line is not ${secondLine}`)
  const digits = lines[2] ?? ''
  if (digits.length !== 64) return fail(`its key has ${digits.length} digits`)
  if (!/^[0-9a-fA-F]+$/.test(digits)) return fail('its key has characters that are not hex digits')
  return Buffer.from(`${firstLine}\n${secondLine}\n${digits.toLowerCase()}`)
}
