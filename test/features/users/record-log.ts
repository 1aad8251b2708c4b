// A log whose lines a test can read.
import type { Log } from '../../../src/core/log.ts'

export function recordLog(): { readonly log: Log; readonly logged: string[] } {
  const logged: string[] = []
  const at = (level: string) => (fields: object, message: string) =>
    void logged.push(`${level} ${message} ${JSON.stringify(fields)}`)
  return { logged, log: { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') } }
}
