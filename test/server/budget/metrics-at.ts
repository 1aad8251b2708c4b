// Reads metrics through the control socket, which no share counts.
import { once } from 'node:events'
import { get } from 'node:http'
import { text } from 'node:stream/consumers'

/** The result returns the sum of the samples that begin with `prefix`, and throws if there is none. */
export const metricsAt = (socketPath: string) => async (prefix: string) => {
  const [response] = await once(get({ socketPath, path: '/metrics' }), 'response')
  const samples = (await text(response)).split('\n').filter(line => line.startsWith(prefix))
  if (samples.length === 0) throw new Error(`there is no metric ${prefix}`)
  return samples.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
}
