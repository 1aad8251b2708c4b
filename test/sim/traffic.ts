// `npm run sim:traffic`: prints the traffic per command and node, by cluster size. The counts are the same on every machine.
import { countTraffic } from './count-traffic.ts'

const head = [
  'nodes',
  '`copies`',
  'commands per second',
  'Raft messages',
  'calls',
  'gossip messages',
  'Raft bytes',
  'bytes of calls',
  'gossip bytes',
  'events handled',
  'idle messages per second',
  'leaderships',
]
const print = (cells: readonly unknown[]): void => void process.stdout.write(`| ${cells.join(' | ')} |\n`)

print(head)
print(head.map(() => '---:'))
for (const [perSecond, copies] of [
  [1000, 2],
  [100, 2],
])
  for (const nodes of [3, 10, 30]) {
    const traffic = await countTraffic({ nodes, partitions: 32, queries: 3, copies, perSecond, seconds: 2 })
    const { messages, bytes, handled, idleMessagesPerSecond, leaderships } = traffic
    print([
      nodes,
      copies ?? 'omitted',
      perSecond.toLocaleString('en'),
      ...Object.values(messages).map(count => count.toFixed(2)),
      ...Object.values(bytes).map(Math.round),
      handled.toFixed(1),
      Math.round(idleMessagesPerSecond),
      `${leaderships.min} to ${leaderships.max}`,
    ])
  }
