// Runs a test in a time zone of its choice.
import type { Test } from 'tap'

/** Sets the time zone of this process until the test ends. */
export function inTimeZone(t: Test, zone: string): void {
  const before = process.env['TZ']
  t.teardown(() => {
    if (before === undefined) delete process.env['TZ']
    else process.env['TZ'] = before
  })
  process.env['TZ'] = zone
}
