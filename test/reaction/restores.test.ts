// What comes behind a restore is never taken for what was lost: neither by other systems, nor by partitions that know more than others,
// as those of a backup without a restore point do.
import t from 'tap'
import { fillStore } from '../../src/backup/restore-backup.ts'
import { writeBackup } from '../../src/backup/write-backup.ts'
import { silentLog } from '../../src/core/log.ts'
import { partitionOf } from '../../src/core/partition-of.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { send } from '../../src/reaction/actions.ts'
import { defineHandler } from '../../src/reaction/define-handler.ts'
import { defineProcess } from '../../src/reaction/define-process.ts'
import { instanceType } from '../../src/reaction/process-aggregate.ts'
import { refusedKey } from '../../src/reaction/refused-commands.ts'
import { settle } from '../../src/runtime/enter-cluster.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { createMemoryCluster, type MemoryNode } from '../runtime/memory-cluster.ts'
import { eventually } from '../support/eventually.ts'

const partitions = 8
const signal = AbortSignal.timeout(60_000)
const add = { type: 'Add', data: { by: 1 } }

const relay = defineProcess({
  name: 'relay',
  filter: { aggregateTypes: ['counter'] },
  correlate: ({ aggregate }) => (aggregate.id === 'a' ? 'a' : null),
  emptyState: null,
  react: () => [send('counter', 'b', add)],
})

t.test('a step behind the restore is not answered by what a lost one did', async t => {
  const instance = { type: instanceType('relay'), id: 'a' }
  const [ofA, ofInstance, ofB] = [{ type: 'counter', id: 'a' }, instance, { type: 'counter', id: 'b' }].map(
    key => partitionOf(key, partitions),
  )
  t.equal(new Set([ofA, ofInstance, ofB]).size, 3, 'they are in three partitions')
  const keys: string[] = []
  const mail = defineHandler({
    name: 'mail',
    startFrom: 'beginning',
    handle: ({ aggregate }, { idempotencyKey }) => void (aggregate.id === 'a' && keys.push(idempotencyKey)),
  })
  const plugins = { handlers: [mail], processes: [{ definition: relay, file: null }] }
  const totalOf = async (node: MemoryNode, id: string): Promise<unknown> => (await node.load(id)).state

  const before = createMemoryCluster({ partitions })
  t.teardown(() => before.stop())
  const old = await before.start('old', plugins)
  const heads = new Map<number, number>()
  for (const id of old.parts.dataPartitions()) heads.set(id, await old.parts.logCopy.head(id, signal))
  await old.execute('a', add)
  await eventually(async () => JSON.stringify(await totalOf(old, 'b')) === '{"total":1}', 'b was told')
  await eventually(() => keys.length === 1, 'and the handler')

  // As earlier releases made them: each partition ends at another moment, that of the instance first.
  const copy: typeof old.parts.logCopy = {
    ...old.parts.logCopy,
    head: async (id, ending) =>
      id === ofInstance ? (heads.get(id) ?? 0) : await old.parts.logCopy.head(id, ending),
  }
  const settings = old.parts.state().settings
  if (settings === undefined) throw new Error('the cluster has no settings')
  const bytes = writeBackup({
    copy,
    restorePoints: { make: async () => ({ type: 'none', why: 'a test' }) },
    settings: () => settings,
    timeMs: 0,
    signal,
  })
  const store = createMemoryStore()
  const timeMs = 1_900_000_000_000
  await fillStore(bytes, 'backup', { store, peerId: 'new', clusterId: 'restored', timeMs, signal })

  keys.length = 0
  const after = createMemoryCluster({ partitions })
  t.teardown(() => after.stop())
  const node = await after.start('new', { ...plugins, store })
  await settle(node.parts, { ...settings, clusterId: 'restored' }, {
    ...{ topic: 'test', scope: 'default', partitions, replicas: 3, role: 'full', bootstrap: [] },
    ...{ clock: systemClock, log: silentLog },
  } as Parameters<typeof settle>[2])
  const listed = async (): Promise<readonly { readonly entry: string; readonly code: string }[]> => {
    const key = refusedKey('relay')
    const { state } = await node.parts.host.load(partitionOf(key, partitions), key)
    return Object.values(state as object) as readonly { entry: string; code: string }[]
  }
  await eventually(async () => (await listed()).length === 1, 'the command is listed')
  t.match(await listed(), [{ entry: '1.0/a', code: 'answered_before_restore', attempt: 2 }])
  t.strictSame(await totalOf(node, 'b'), { total: 1 }, 'it was not done twice')

  await node.execute('a', add, { commandId: 'later' })
  await eventually(
    async () => JSON.stringify(await totalOf(node, 'b')) === '{"total":2}',
    'the next one counts',
  )
  t.equal((await listed()).length, 1)
  await eventually(() => keys.length >= 2, 'the handler has both events')
  t.strictSame([...new Set(keys)], ['mail:counter/a/1', `mail:counter/a/2:${timeMs}`])
})
