// Measures the CPU time of a command to a large state, with and without `frozenState`, beside a minimal server that runs the
// same code. The three take short turns, so that a change in the machine's speed affects all of them.
import { deepStrictEqual } from 'node:assert'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePort } from '../test/support/postgres-server.ts'
import { createHttpClient, type HttpClient } from './load/http-client.ts'
import { measure } from './measure.ts'
import { clientOf, settled, startChildNode, usageOf } from './nodes.ts'
import { formatCount, inMicros, median, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import { startServer } from './server.ts'
import type { BenchSettings, CleanUp } from './settings.ts'

const inFlight = 32

interface System {
  readonly client: HttpClient
  cpuSeconds(): Promise<number>
}

interface Workload {
  readonly shape: 'list' | 'map'
  readonly cards: number
}

async function startLimit({ folder }: BenchSettings, cleanUp: CleanUp): Promise<System> {
  const port = await freePort()
  const client = createHttpClient(`http://127.0.0.1:${port}`)
  cleanUp(() => client.close())
  const cpuSeconds = async (): Promise<number> => Number(await client.call('/cpu-seconds'))
  const program = fileURLToPath(new URL('state-limit-server.ts', import.meta.url))
  const args = [program, `${port}`, join(folder, 'limit.db')]
  await startServer(process.execPath, { args, probe: cpuSeconds, cleanUp })
  return { client, cpuSeconds }
}

/** Each variant has its own node, because V8 compiles code for the kinds of objects that it has seen. */
async function startNode(
  folder: string,
  frozenState: boolean,
  cleanUp: CleanUp,
  built: string | null = null,
): Promise<System> {
  const config = join(folder, 'config')
  mkdirSync(join(config, 'aggregates'), { recursive: true })
  cpSync(new URL('state-aggregates.ts', import.meta.url), join(config, 'code.ts'))
  for (const shape of ['list', 'map'])
    writeFileSync(
      join(config, `aggregates/${shape}.ts`),
      `import { ${shape} } from '../code.ts'\nexport default { type: '${shape}', ${frozenState ? 'frozenState: true, ' : ''}...${shape} }\n`,
    )
  const token = crypto.randomUUID()
  const node = await startChildNode(folder, 'node', cleanUp, {
    config,
    flags: ['--http', '127.0.0.1:0'],
    environment: { GLYN_HTTP_TOKEN: token },
    executable: built === null ? undefined : join(built, 'bin/glyn-node.js'),
  })
  await settled(clientOf(node, cleanUp), 1)
  const client = createHttpClient(node.http ?? '', { authorization: `Bearer ${token}` })
  cleanUp(() => client.close())
  return { client, cpuSeconds: async () => (await usageOf([node])).cpuSeconds }
}

/** Creates the aggregate of a workload. A turn returns the CPU time of a command in µs, and checks every card's votes. */
async function deal({ client, cpuSeconds }: System, { shape, cards }: Workload) {
  const path = `/v1/aggregates/${shape}/of-${cards}`
  const prepare = (command: string): Buffer[] =>
    Array.from({ length: cards }, (_, card) =>
      client.prepare(`${path}/commands`, { command, data: { card } }),
    )
  const deals = prepare('Deal')
  while (deals.length > 0) await Promise.all(deals.splice(0, inFlight).map(client.send))
  const requests = prepare('Vote')
  const votes = requests.map(() => 0)

  async function send(number: number): Promise<void> {
    const card = (number * 7) % cards
    votes[card] = (votes[card] ?? 0) + 1
    const answer = await client.send(requests[card] as Buffer)
    deepStrictEqual(JSON.parse(answer).type, 'accepted')
  }

  return async (durationMs: number): Promise<number> => {
    const before = await cpuSeconds()
    const { count } = await measure({ inFlight, warmUpMs: 0, durationMs, send })
    const micros = (((await cpuSeconds()) - before) * 1e6) / count
    const { state } = (await client.call(path)) as {
      state: { cards: Record<string, { id: number; votes: number }> }
    }
    const found = Object.values(state.cards).sort((a, b) => a.id - b.id)
    deepStrictEqual(
      found.map(card => card.votes),
      votes,
    )
    return micros
  }
}

await runPart(async (settings, cleanUp) => {
  const {
    folder,
    otherPackage,
    largeStates: { few, many, turnMs },
  } = settings
  const systems = new Map([
    ['the limit', await startLimit(settings, cleanUp)],
    ['with `frozenState`', await startNode(join(folder, 'frozen'), true, cleanUp)],
    ['without', await startNode(join(folder, 'copied'), false, cleanUp)],
  ])
  if (otherPackage !== null)
    systems.set('the other checkout', await startNode(join(folder, 'other'), false, cleanUp, otherPackage))
  const workloads: readonly Workload[] = [
    { shape: 'list', cards: few },
    { shape: 'map', cards: few },
    { shape: 'list', cards: many },
  ]
  // All workloads warm up before the first is measured, which would otherwise pay for compiling the node.
  const prepared = []
  for (const workload of workloads) {
    const sides = []
    for (const [name, system] of systems) {
      const takeTurn = await deal(system, workload)
      await takeTurn(settings.compileMs / 2)
      sides.push({ name, takeTurn, micros: [] as number[] })
    }
    prepared.push({ workload, sides })
  }
  const rows: Row[] = []
  for (const { workload, sides } of prepared) {
    for (let turn = 0; turn < 2 * settings.samples - 1; turn += 1)
      for (const side of turn % 2 === 0 ? sides : sides.toReversed())
        side.micros.push(await side.takeTurn(turnMs))

    const label = `a ${workload.shape} of ${formatCount(workload.cards)}`
    const [limit, frozen] = sides
    for (const side of sides) {
      rows.push(row('large-states', label, { [side.name]: inMicros(median(side.micros, Number)) }))
      if (side === limit) continue
      const ratio = median(
        side.micros.map((micros, turn) => micros / (limit?.micros[turn] ?? Number.NaN)),
        Number,
      )
      const bounds = side === frozen && { required: { max: 6 }, goal: { max: 2.5 } }
      rows.push(
        row('ratios', `CPU time of a command to ${label}, ${side.name} ÷ the limit`, {
          value: { ...plain(ratio), ...bounds },
        }),
      )
    }
  }
  return rows
})
