// For tests on the real clock that need two actions to have different timestamps.
import { eventually } from '../../support/eventually.ts'

export function nextMillisecond(): Promise<void> {
  const startMs = Date.now()
  return eventually(() => Date.now() > startMs, 'the wall clock has advanced')
}
