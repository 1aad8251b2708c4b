// What the announcer writes into the DHT: a record that holders take, also after the clock of the machine was set back.
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createMemoryNetwork } from '../../src/mesh/memory/memory-mesh.ts'
import { createAnnouncer } from '../../src/registry/announcer.ts'
import { openPlacementRecord, placementRecordRules } from '../../src/registry/placement-record.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

t.test('a record is later than the one before, also when the clock was set back', async t => {
  const clock = createManualClock()
  const real = createMemoryNetwork({ clock }).createMesh({ peerId: 'a' })
  await real.start()
  const rules = placementRecordRules({ scope: 's', mesh: real, partitionsMax: 32 })
  const issued: number[] = []
  const refused: unknown[] = []
  const mesh: typeof real = {
    ...real,
    async putRecord(key, value) {
      await rules.validate(key, value).catch((error: unknown) => refused.push(error))
      issued.push((await openPlacementRecord(key, value, { scope: 's', mesh: real })).issuedAtMs)
      return { acknowledged: 1 }
    },
  }
  let wallTimeMs = 2_000_000
  const announcer = createAnnouncer({
    mesh,
    clock,
    log: silentLog,
    scope: 's',
    partitions: () => [1],
    holders: () => [],
    recordOf: partition => ({
      clusterId: 'c1',
      partition,
      term: 3,
      leader: 'a',
      addresses: [],
      replicas: ['a'],
      issuedAtMs: wallTimeMs,
      partitions: 1,
      groupedTypes: [],
      groupNames: {},
    }),
  })
  t.teardown(() => announcer.stop())
  for (const time of [2_000_000, 1_000_000, 1_000_100, 3_000_000]) {
    wallTimeMs = time
    announcer.announce(1)
    await clock.advance(2000)
  }
  t.same(refused, [])
  t.same(issued, [2_000_000, 2_000_001, 2_000_002, 3_000_000])
})

t.test('everything is announced again when a member comes, and not for clients', async t => {
  const clock = createManualClock()
  const network = createMemoryNetwork({ clock })
  const mesh = network.createMesh({ peerId: 'a' })
  await mesh.start()
  let announced: string[] = []
  const holders: string[] = []
  const announcer = createAnnouncer({
    mesh: {
      ...mesh,
      async putRecord(key) {
        announced.push(key.slice(key.lastIndexOf('/') + 1))
        return { acknowledged: 1 }
      },
    },
    clock,
    log: silentLog,
    scope: 's',
    partitions: () => [1, 2, 3],
    holders: () => [...holders],
    recordOf: partition =>
      partition === 3
        ? undefined
        : {
            clusterId: 'c1',
            partition,
            term: 3,
            leader: 'a',
            addresses: [],
            replicas: ['a'],
            issuedAtMs: 1,
            partitions: 2,
            groupedTypes: [],
            groupNames: {},
          },
  })
  announcer.start()
  t.teardown(() => announcer.stop())
  const afterwards = async (): Promise<readonly string[]> => {
    announced = []
    await clock.advance(10_000)
    return announced
  }
  const client = network.createMesh({ peerId: 'client', mode: 'client' })
  await client.start()
  const connecting = client.connect('/memory/a', { signal: AbortSignal.timeout(10_000) })
  t.same(await afterwards(), [])
  await connecting
  holders.push('b')
  announcer.holdersChanged()
  t.same(await afterwards(), ['1', '2'])
  announcer.holdersChanged()
  t.same(await afterwards(), [])
})
