import type { Test } from 'tap'

/** Makes `process.platform` report another system until the end of the test. Node's own modules do not change. */
export function onPlatform(t: Test, platform: NodeJS.Platform): void {
  const real = process.platform
  Object.defineProperty(process, 'platform', { value: platform })
  t.teardown(() => Object.defineProperty(process, 'platform', { value: real }))
}
