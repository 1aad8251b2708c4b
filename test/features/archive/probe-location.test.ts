// The probe of a location that allows one write per second to a name, as Cloudflare R2 does.
import t from 'tap'
import { GlynError } from '../../../src/core/errors.ts'
import { probeLocation } from '../../../src/features/archive/locations/probe-location.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.test('it waits between its writes', t =>
  onVirtualTime(t, async ({ clock }) => {
    let content: Buffer | null = null
    let writtenMs = Number.NEGATIVE_INFINITY
    function write(): void {
      if (clock.now() - writtenMs < 1000)
        throw new GlynError('UNAVAILABLE', 'slow down', { details: { isThrottled: true } })
      writtenMs = clock.now()
    }
    const store = {
      async create(_name, bytes) {
        write()
        content ??= bytes
        return content === bytes
      },
      read: async () => content,
      remove: async () => write(),
    }
    const context = {
      store,
      clock,
      closed: new AbortController().signal,
      settings: () => ({ clusterId: 'c' }),
    }
    t.same(await probeLocation(context), { canDelete: true })
  }),
)
