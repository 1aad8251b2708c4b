import type { Io } from '../io.ts'
import type { Sources } from './read-settings.ts'

/** Builds the sources for `loadSettings`, with the flags keyed by their long names. */
export function sourcesOf(io: Io, flags: object): Sources {
  const byName = Object.entries(flags).map(([key, value]): [string, unknown] => [
    key.replace(/[A-Z]/g, letter => `-${letter.toLowerCase()}`),
    value,
  ])
  return { flags: Object.fromEntries(byName), env: io.env, cwd: io.cwd }
}
