// Counts the calls and loop iterations in `src` with V8's coverage counters. Unlike time, the count does not depend on the machine.
// It cannot see inside native code, such as one SQL statement or the copy of an array.
import { Session } from 'node:inspector'
import { setFlagsFromString } from 'node:v8'

const source = new URL('../../src/', import.meta.url).href

/** Call it before the code first runs, in a file that has its own process. The returned function gives the count of each file since its previous call. */
export function meterCode(t) {
  // Optimized code does not count its calls.
  setFlagsFromString('--no-turbofan --no-maglev')
  const session = new Session()
  session.connect()
  t.teardown(() => session.disconnect())
  function post(method, parameters = {}) {
    const response = { error: null, result: undefined }
    session.post(method, parameters, (error, result) => Object.assign(response, { error, result }))
    if (response.error !== null) throw response.error
    return response.result
  }
  post('Profiler.enable')
  post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
  const countOf = ({ ranges }) => Math.max(...ranges.map(({ count }) => count))
  return () =>
    new Map(
      post('Profiler.takePreciseCoverage')
        .result.filter(({ url }) => url.startsWith(source) && !url.startsWith(`${source}testing/`))
        .map(({ url, functions }) => [
          url.slice(source.length),
          functions.reduce((sum, one) => sum + countOf(one), 0),
        ]),
    )
}
