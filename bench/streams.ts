// Measures event streams: how a replay at full speed affects the latency of commands, and what 1,000 followers cost.

import { createControlClient } from '../src/client/control-client.ts'
import { fillNode } from './fill-store.ts'
import { atRate, type Measurement, measure } from './measure.ts'
import { processOf, startChildNode } from './nodes.ts'
import { readStreams } from './read-streams.ts'
import { atLeast, formatCount, inMs, inPercent, plain, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import { extraAccountId } from './settings.ts'

const followers = 1000
const commandsPerSecond = 1000

await runPart(async (settings, cleanUp) => {
  const { folder, accounts, events } = settings
  await fillNode(folder, { events, accounts })
  const node = await startChildNode(folder, 'library-node', cleanUp)
  const client = createControlClient({ socketPath: node.control })
  cleanUp(() => client.close())
  const send = async (number: number, type: string, data: unknown): Promise<void> => {
    const outcome = await client.execute('bank_account', extraAccountId(number % accounts), { type, data })
    if (outcome.type === 'rejected') throw new Error(outcome.message)
  }
  const deposit = (number: number): Promise<void> => send(number, 'DepositMoney', { amount: 1 })
  await Promise.all(Array.from({ length: accounts }, (_, number) => send(number, 'OpenAccount', {})))
  const commands = (): Promise<Measurement> => measure({ ...settings, inFlight: 1, send: deposit })
  await measure({ inFlight: 32, warmUpMs: settings.compileMs, durationMs: 1, send: deposit })

  const alone = await commands()
  const replay = await readStreams({
    socketPath: node.control,
    range: 'from=start&until=now',
    streams: 1,
  })
  const besideReplay = await commands()
  const replayed = await replay.stop()

  /** Offers 1,000 commands per second, and resolves with the cores that the node used. */
  const sendAtRate = async (): Promise<{
    readonly cores: number
    readonly sent: number
    readonly seconds: number
  }> => {
    const before = await processOf(node.control)
    const durationMs = settings.warmUpMs + settings.durationMs
    const sent = await atRate({ perSecond: commandsPerSecond, durationMs, send: deposit })
    const cores = ((await processOf(node.control)).cpuSeconds - before.cpuSeconds) / sent.seconds
    return { cores, ...sent }
  }
  const without = await sendAtRate()
  const following = await readStreams({ socketPath: node.control, range: 'from=now', streams: followers })
  const beside = await sendAtRate()
  const followed = await following.stop()
  const latency = ({ p50Ms, p99Ms }: Measurement) => ({ p50: inMs(p50Ms), p99: inMs(p99Ms) })
  const load = ({ sent, seconds, cores }: typeof beside) => ({
    'commands per second': plain(sent / seconds),
    'share of a core': inPercent(cores),
  })
  return [
    row('streams', 'alone', latency(alone)),
    row('streams', `during a replay of ${formatCount(events)} events`, {
      ...latency(besideReplay),
      'events replayed per second': plain(replayed.events / replayed.seconds),
    }),
    row('followers', '0', load(without)),
    row('followers', formatCount(followers), {
      ...load(beside),
      'share of the events that each received': atLeast(99, inPercent(followed.events / beside.sent)),
      'events per second for each, per core': atLeast(
        1000,
        plain(followed.events / beside.seconds / beside.cores),
      ),
    }),
    row('ratios', 'p99 of commands alone ÷ during a replay', {
      value: atLeast(0.5, plain(alone.p99Ms / besideReplay.p99Ms)),
    }),
  ]
})
