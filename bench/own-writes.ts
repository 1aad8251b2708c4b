// Measures what two defaults cost a client of three nodes: the check of a caller's command id, and reading its own writes. With
// `--against`, the other checkout reads with an explicit token. The clusters take short turns, so that a change in the machine's
// speed affects both.
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { connect } from '../src/client/connect.ts'
import { executable } from '../test/support/executable.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import { measure } from './measure.ts'
import { measureCommand } from './measure-command.ts'
import { median, plain, row } from './report/figures.ts'
import { createScope, runPart } from './run-part.ts'
import type { CleanUp } from './settings.ts'

const accounts = 64
const deposit = { type: 'DepositMoney', data: { amount: 1 } }

async function startSide(
  built: string,
  folder: string,
  cleanUp: CleanUp,
  { needsToken, flags }: { readonly needsToken: boolean; readonly flags: readonly string[] },
) {
  const options = { nodes: 3, queries: ['balance.ts'], flags, executable: join(built, 'bin/glyn-node.js') }
  const { nodes, control } = await startHttpCluster(folder, cleanUp, options)
  const library: { connect: typeof connect } = await import(pathToFileURL(join(built, 'dist/index.js')).href)
  const { token } = await control.tokens.create('own-writes', {
    may: ['execute bank_account/*', 'query balance', 'status'],
  })
  const urls = nodes.flatMap(({ http }) => http ?? [])
  const [writer, reader] = [await library.connect(urls, { token }), await library.connect(urls, { token })]
  for (const client of [writer, reader]) cleanUp(() => client.close())
  const amounts = new Map<string, number>()
  for (let number = 0; number < accounts; number += 1) {
    await writer.execute('bank_account', `a-${number}`, { type: 'OpenAccount', data: {} })
    amounts.set(`a-${number}`, 0)
  }
  let count = 0
  const nextId = (): string => `a-${++count % accounts}`

  async function write(id: string, options: { readonly commandId?: string }): Promise<string> {
    const outcome = await writer.execute('bank_account', id, deposit, options)
    if (outcome.type === 'rejected' || outcome.replayed)
      throw new Error(`${id} got ${JSON.stringify(outcome)}`)
    amounts.set(id, (amounts.get(id) ?? 0) + 1)
    return outcome.token
  }

  async function expectAmount(id: string, min: number, asked: Promise<unknown>): Promise<void> {
    const answer = (await asked) as { readonly amount: number } | null
    if (answer === null || answer.amount < min)
      throw new Error(`${id} has ${min}, but the answer is ${JSON.stringify(answer)}`)
  }
  await reader.query('balance', 'get', { id: 'a-0' }, { after: 'now' })

  return {
    command: async () => void (await write(nextId(), { commandId: `payment/${count}` })),
    lookup(id = nextId()) {
      return expectAmount(id, 0, reader.query('balance', 'get', { id }))
    },
    async commandAndLookup(id = nextId()) {
      const after = await write(id, {})
      await expectAmount(
        id,
        amounts.get(id) ?? 0,
        writer.query('balance', 'get', { id }, needsToken ? { after } : {}),
      )
    },
  }
}

const loads = [
  ['commands with caller-chosen ids', 'command', 32],
  ['commands with caller-chosen ids', 'command', 1],
  ['lookups by a client that has written nothing', 'lookup', 32],
  ['a command and a lookup', 'commandAndLookup', 32],
  ['a command and a lookup', 'commandAndLookup', 1],
] as const

await runPart(async ({ otherPackage, folder, compileMs, durationMs, samples }, cleanUp) => {
  const own = dirname(dirname(executable))
  const packages = otherPackage === null ? [own] : [own, otherPackage]
  // A secret adds a layer of encryption. On loopback, 0.12.0 would run without one, unlike on several machines.
  const flags = ['--secret-file', join(folder, 'swarm.key')]
  await measureCommand('keygen', join(folder, 'swarm.key'))
  /** For each load, the rates of this checkout and the other in adjacent turns. */
  const turns = new Map<(typeof loads)[number], number[][]>()
  // The cluster that starts second is often faster, so each checkout starts first once.
  for (const first of packages.keys()) {
    const scope = createScope(cleanUp)
    const sides: Awaited<ReturnType<typeof startSide>>[] = []
    for (const at of startingAt(first, packages.length))
      sides[at] = await startSide(packages[at] as string, join(folder, `${first}-${at}`), scope.cleanUp, {
        needsToken: at > 0,
        flags,
      })
    for (const load of loads) {
      const [, call, inFlight] = load
      const rateOf = async (at: number, turnMs: number): Promise<number> =>
        (await measure({ inFlight, warmUpMs: 0, durationMs: turnMs, send: async () => sides[at]?.[call]() }))
          .perSecond
      if (inFlight > 1) await Promise.all(sides.map((_, at) => rateOf(at, 2 * compileMs)))
      for (let pair = 0; pair < 2 * samples + 1; pair += 1) {
        const turn: number[] = []
        for (const at of startingAt(pair, sides.length)) turn[at] = await rateOf(at, durationMs / 3)
        turns.getOrInsert(load, []).push(turn)
      }
    }
    await scope.end()
  }
  return [...turns].map(([[label, , inFlight], ofLoad]) => {
    const [ours = Number.NaN, theirs] = median(ofLoad, ([one = 0, other = 1]) => one / other)
    return row('own-writes', `${label}, ${inFlight} in flight`, {
      'this checkout': plain(ours),
      ...(theirs !== undefined && {
        'the other checkout': plain(theirs),
        'this ÷ the other': { ...plain(ours / theirs), required: { min: 0.9 }, goal: { min: 1 } },
      }),
    })
  })
})

/** Returns the numbers below `count`, beginning with that of this turn. */
function startingAt(turn: number, count: number): number[] {
  return Array.from({ length: count }, (_, offset) => (turn + offset) % count)
}
