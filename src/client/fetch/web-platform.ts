// The clock, the console and the command ids of `glyn-node/client`, from web standards alone.
import { startTimer } from '../../time/waiting.ts'
import type { ClientPlatform } from '../retry-policy.ts'

export const clock: ClientPlatform['clock'] = { now: () => performance.now(), after: startTimer }

// biome-ignore lint/suspicious/noConsole: A page has no other log.
export const warn = (text: string): void => console.warn(`glyn-node: ${text}`)

/** Returns a UUIDv7 (RFC 9562). `crypto.randomUUID` gives version 4, and is missing on pages without HTTPS. */
export function createCommandId(): string {
  const time = Date.now().toString(16).padStart(12, '0')
  const random = [...crypto.getRandomValues(new Uint8Array(19))]
  const digits = random.map((byte, index) => (index === 3 ? 8 + (byte & 3) : byte & 15).toString(16))
  return `${time}7${digits.join('')}`.replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}
